//! The last changes that were sent to the providers of a zone. The leader adds its own, and any member adds what its
//! site did without a quorum.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{decode, encode};
use portolan_consensus::{Feature, Space, Txn};
use portolan_dns::{BindingName, RecordData, RecordKey, ZoneName};
use portolan_types::{Document, Message, Revision, message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::former_answers::FormerAnswers;
use super::keys::zone_name;
use super::{ActiveCopy, SteeringStore, keys};
use crate::error::SteeringError;

/// A change that was made to a record set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryEntry {
    /// Milliseconds since 1970.
    pub at_ms: u64,
    /// The ID of the member that led then.
    pub by: u64,
    /// The binding through which it was made. It is shown if the zone has, or lately had, more than one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<BindingName>,
    /// `create`, `update` or `delete`.
    pub action: String,
    /// The record set.
    pub key: RecordKey,
    /// Its data before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<RecordData>,
    /// Its data after.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<RecordData>,
    /// Why.
    pub reason: Message,
}

/// The last changes of a zone, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// At most [`History::MAX_ENTRIES`].
    pub entries: VecDeque<HistoryEntry>,
    /// What resolvers may still have from before all changes, also those that are no longer listed. From feature level 3.
    #[serde(default, skip_serializing_if = "FormerAnswers::is_empty")]
    pub former_answers: FormerAnswers,
}

impl Document for History {}

impl History {
    /// How many changes are kept: enough to look back at a bad night, and small enough to be rewritten with
    /// each change.
    pub const MAX_ENTRIES: usize = 200;

    /// The largest history document. Record sets can be large, and their history must not keep the zone from
    /// being updated.
    const MAX_BYTES: usize = 512 << 10;

    /// Adds a change, and drops the oldest if there are too many.
    pub fn push(&mut self, entry: HistoryEntry) {
        self.insert_before(entry, &[]);
    }

    /// Adds a change that is reported late, in front of those in `later`, which followed it and were reported first.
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

    /// The changes at one provider, or at all. They name it only if there is more than one to tell apart.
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

    /// The text to store, without the oldest changes if it would be too large.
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

/// A change and its zone.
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
    /// Lists only the changes at this provider, if one is named. It may have been deleted since.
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
            // The remaining histories were written even earlier.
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

    /// What resolvers may still have of a zone. It looks at the listed changes, too, which an earlier release or a site
    /// without the group may have made.
    pub async fn former_answers(self, zone: &ZoneName) -> Result<FormerAnswers, SteeringError> {
        let stored = self.store.load::<History>(&keys::history(zone), Stale).await?;
        let History { entries, mut former_answers } =
            stored.map(|it| it.document).unwrap_or_default();
        for HistoryEntry { at_ms, key, before, .. } in &entries {
            former_answers.add(key, before.as_ref(), *at_ms, false);
        }
        Ok(former_answers)
    }

    /// The zones that have a history.
    pub async fn zones(self) -> Result<Vec<ZoneName>, SteeringError> {
        let state = self.store.member.state(Stale).await?;
        let rows = state.list(Space::Steering, keys::HISTORIES);
        rows.map(|row| zone_name(&row.key[keys::HISTORIES.len()..])).collect()
    }

    /// Adds a change of a zone's history to a transaction, which then fails if somebody else changes the
    /// history first. A damaged history starts anew.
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
        change(&mut history);
        history.former_answers.expire(now_ms());
        if !self.store.member.has_feature(Feature::Evidence) {
            history.former_answers = FormerAnswers::default();
        }
        let txn = txn.guard(Space::Steering, key.as_str(), revision);
        Ok(txn.put(Space::Steering, key, history.encode()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_keeps_the_newest() {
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
