//! The most recent changes that were sent to the providers of a zone. The leader records its own changes, and any
//! member records those that its site made while the group had no quorum.

use std::collections::{BTreeSet, HashMap, VecDeque};

use bytes::Bytes;
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{decode, encode};
use portolan_consensus::{Space, Txn};
use portolan_dns::{BindingName, RecordData, RecordKey, ZoneName};
use portolan_types::{Document, Message, Revision, is_ahead, message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::former_answers::FormerAnswers;
use super::keys::zone_name;
use super::{ActiveCopy, SteeringStore, keys};
use crate::error::SteeringError;

/// A change that was made to a record set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryEntry {
    /// When the change was made. Milliseconds since 1970.
    pub at_ms: u64,
    /// The ID of the member that was the leader at the time.
    pub by: u64,
    /// The provider at which the change was made. It is shown if the zone has, or recently had, more than one provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<BindingName>,
    /// `create`, `update` or `delete`.
    pub action: String,
    /// The record set.
    pub key: RecordKey,
    /// The record set's data before the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<RecordData>,
    /// The record set's data after the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<RecordData>,
    /// Why the change was made.
    pub reason: Message,
}

/// The last changes of a zone, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// The changes, oldest first; at most [`History::MAX_ENTRIES`].
    pub entries: VecDeque<HistoryEntry>,
    /// The old record values that resolvers may still have cached, including those of changes that have dropped out of
    /// `entries`.
    #[serde(default, skip_serializing_if = "FormerAnswers::is_empty")]
    pub former_answers: FormerAnswers,
}

impl Document for History {}

impl History {
    /// How many changes are kept: enough to review a night's incident, and few enough to rewrite the document with each
    /// change.
    pub const MAX_ENTRIES: usize = 200;

    /// If changes were recorded by a clock that was ahead, lets no former answer outlast one TTL from now. A value whose
    /// change has dropped out of the entries gets the longest TTL among them.
    fn correct_clock(&mut self, now_ms: u64) {
        if !self.entries.iter().any(|it| is_ahead(it.at_ms, now_ms)) {
            return;
        }
        let mut ttls = HashMap::<&str, u32>::new();
        for before in self.entries.iter().filter_map(|it| it.before.as_ref()) {
            for value in &before.values {
                let ttl = ttls.entry(&value.content).or_default();
                *ttl = before.ttl.max(*ttl);
            }
        }
        let longest = ttls.values().copied().max().unwrap_or(0);
        self.former_answers.cap(|value| {
            let ttl = value.and_then(|it| ttls.get(it)).unwrap_or(&longest);
            now_ms + u64::from(*ttl) * 1_000
        });
    }

    /// The size limit of a history document, in bytes. Record sets can be large, and an oversized history must not
    /// block updates of the zone.
    const MAX_BYTES: usize = 512 << 10;

    /// Adds a change, and drops the oldest if there are too many.
    pub fn push(&mut self, entry: HistoryEntry) {
        self.insert_before(entry, &[]);
    }

    /// Inserts a change that was reported late at its proper place in the history: before the changes in `later`, which
    /// happened after it.
    pub fn insert_before(&mut self, mut entry: HistoryEntry, later: &[HistoryEntry]) {
        let mut at = self.entries.len();
        for later in later.iter().rev() {
            let is_it = |it: &HistoryEntry| it.key == later.key && it.reason == later.reason;
            at = self.entries.range(..at).rposition(is_it).unwrap_or(at);
        }
        if let Some(next) = self.entries.get(at) {
            entry.at_ms = entry.at_ms.min(next.at_ms);
        }
        self.entries.insert(at, entry);
        if self.entries.len() > Self::MAX_ENTRIES {
            self.entries.pop_front();
        }
    }

    /// Returns the zone's history entries for one DNS provider, or for all providers. The entries name their provider
    /// only if the zone has or had more than one.
    fn shown(
        mut self,
        copies: &[ActiveCopy],
        provider: Option<&BindingName>,
    ) -> VecDeque<HistoryEntry> {
        let serving = copies.iter().filter_map(|it| it.binding.as_ref());
        let named = self.entries.iter().filter_map(|it| it.provider.as_ref());
        let all: BTreeSet<&BindingName> = serving.chain(named).collect();
        if provider.is_some_and(|it| !all.contains(it)) {
            return VecDeque::new();
        }
        if all.len() <= 1 {
            self.entries.iter_mut().for_each(|it| it.provider = None);
        } else if provider.is_some() {
            self.entries.retain(|it| it.provider.as_ref() == provider);
        }
        self.entries
    }

    /// Encodes the history for the store, and drops the oldest changes if the document would be too large.
    pub fn encode(&mut self) -> Bytes {
        loop {
            let text = encode(self);
            if text.len() <= Self::MAX_BYTES || self.entries.is_empty() {
                return text;
            }
            let half = self.entries.len().div_ceil(2);
            self.entries.drain(..half);
        }
    }
}

/// An entry of the record change history, with the DNS zone that it belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneChange {
    /// The zone.
    pub zone: ZoneName,
    /// The change.
    #[serde(flatten)]
    pub change: HistoryEntry,
}

/// How many changes are shown at most if those of all zones are listed together.
const MAX_CHANGES: usize = 1_000;

/// The histories of all zones.
#[derive(Clone, Copy)]
pub struct ZoneHistories<'a> {
    pub(super) store: &'a SteeringStore,
    pub(super) provider: Option<&'a str>,
}

impl<'a> ZoneHistories<'a> {
    /// Restricts the listing to the changes at `provider`, if one is given. The provider may have been deleted since.
    #[must_use]
    pub fn at(self, provider: Option<&'a str>) -> Self {
        Self { provider, ..self }
    }

    /// The last changes that were made in all zones, newest first. It decodes only as many histories as it needs.
    pub async fn newest(self, limit: Option<usize>) -> Result<Vec<ZoneChange>, SteeringError> {
        let limit = limit.unwrap_or(MAX_CHANGES);
        if !(1..=MAX_CHANGES).contains(&limit) {
            let message =
                message!("dns-is-not-between-and", "{limit} is not between 1 and {MAX_CHANGES}");
            return Err(SteeringError::invalid("limit", message));
        }
        let state = self.store.member.state(Linearizable).await?;
        let mut stored = Vec::from_iter(state.list(Space::Steering, keys::HISTORIES));
        stored.sort_by_key(|row| std::cmp::Reverse(row.modified));
        let provider = keys::provider_filter(self.provider)?;
        let copies = self.store.copies(Stale).await?;
        let mut changes: Vec<ZoneChange> = Vec::new();
        for key in stored.into_iter().map(|row| row.key) {
            let Some(record) = state.get(Space::Steering, &key) else {
                continue;
            };
            let zone = zone_name(key.strip_prefix(keys::HISTORIES).unwrap_or(&key))?;
            let history: History = decode(&key, &record.value)?;
            // The zones' change histories are visited most recently written first. Stop when a history's newest entry
            // is too old to get into the result, because the remaining histories are older still.
            let newest = history.entries.iter().map(|it| it.at_ms).max();
            let last = changes.get(limit - 1).map(|it| it.change.at_ms);
            if newest.zip(last).is_some_and(|(newest, last)| newest < last) {
                break;
            }
            let entries = history.shown(&copies.of(&zone), provider.as_ref());
            changes.extend(
                entries.into_iter().map(|change| ZoneChange { zone: zone.clone(), change }),
            );
            changes.sort_by_key(|it| std::cmp::Reverse(it.change.at_ms));
            changes.truncate(limit);
        }
        Ok(changes)
    }

    /// The last changes that were made in a zone, newest first.
    pub async fn of_zone(self, zone: &str) -> Result<Vec<HistoryEntry>, SteeringError> {
        let (zone, provider) = (zone_name(zone)?, keys::provider_filter(self.provider)?);
        let key = keys::history(&zone);
        let history = self.store.load::<History>(&key, Linearizable).await?;
        let history = history.map(|stored| stored.document).unwrap_or_default();
        let copies = self.store.copies(Stale).await?.of(&zone);
        let entries = history.shown(&copies, provider.as_ref());
        Ok(entries.into_iter().rev().collect())
    }

    /// Returns the old record values of a zone that resolvers may still have cached. It reads the stored list of such
    /// values, and also scans the zone's history. The scan is needed because sites without a quorum do not update
    /// that list, and old data may lack it.
    pub async fn former_answers(self, zone: &ZoneName) -> Result<FormerAnswers, SteeringError> {
        let stored = self.store.load::<History>(&keys::history(zone), Stale).await?;
        let mut history = stored.map(|it| it.document).unwrap_or_default();
        for HistoryEntry { at_ms, key, before, .. } in &history.entries {
            history.former_answers.add(key, before.as_ref(), *at_ms, false);
        }
        history.correct_clock(now_ms());
        Ok(history.former_answers)
    }

    /// The zones that have a history.
    pub async fn zones(self) -> Result<Vec<ZoneName>, SteeringError> {
        let state = self.store.member.state(Stale).await?;
        let rows = state.list(Space::Steering, keys::HISTORIES);
        rows.map(|row| zone_name(&row.key[keys::HISTORIES.len()..])).collect()
    }

    /// Adds an update of a zone's history to a transaction, guarded against concurrent changes of the history. A
    /// damaged history is replaced by a new one.
    pub async fn amend(
        self,
        txn: Txn,
        zone: &ZoneName,
        change: impl FnOnce(&mut History),
    ) -> Result<Txn, SteeringError> {
        let key = keys::history(zone);
        let record = self.store.member.get(Space::Steering, &key, Stale);
        let record = record.await?;
        let revision = record.as_ref().map_or(Revision::ZERO, |it| it.modified);
        let history = record.and_then(|record| decode(&key, &record.value).ok());
        let mut history: History = history.unwrap_or_default();
        history.correct_clock(now_ms());
        change(&mut history);
        history.former_answers.expire(now_ms());
        let txn = txn.guard(Space::Steering, key.as_str(), revision);
        Ok(txn.put(Space::Steering, key, history.encode()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_keeps_the_newest_entries() {
        let mut history = History::default();
        let key: RecordKey = serde_json::from_value(serde_json::json!(
            {"name": "www.example.com", "type": "A", "line": "default", "set_id": ""}
        ))
        .unwrap();
        for at_ms in 0..=History::MAX_ENTRIES as u64 {
            history.push(HistoryEntry {
                at_ms,
                by: 1,
                provider: None,
                action: "create".into(),
                key: key.clone(),
                before: None,
                after: None,
                reason: "not in the zone".into(),
            });
        }
        assert_eq!(history.entries.len(), History::MAX_ENTRIES);
        assert_eq!(history.entries.front().map(|entry| entry.at_ms), Some(1));
    }
}
