//! Reads the history of a zone.

use std::collections::BTreeMap;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::decode;
use portolan_consensus::{Key, Record, Space, State};
use portolan_dns::{DomainName, RecordKey, ZoneName};
use portolan_lines::Service;
use portolan_steering_store::{
    DesiredSets, NameDocument as _, SteeringError, SteeringStore, keys, zone_name,
};
use portolan_types::{Document, Revision, message, now_ms};

use crate::changes::delta::{Delta, DeltaState, DeltaSubject};
use crate::changes::entry::{Part, Start, StoredChange, part_key, time_in};
use crate::changes::plan::{RevertPlan, RevertTarget};
use crate::changes::time::rfc3339;
use crate::changes::transaction::states_of;
use crate::changes::view::{
    ChangeDiff, ChangeFilter, ChangeList, ChangeSummary, DeltaView, DiffWindow, checked_limit,
};

/// How many changes of each entry the history listing shows.
const SHOWN: usize = 3;

/// The history of a zone and its desired state, as of one revision.
pub struct ChangeLog {
    zone: ZoneName,
    state: State,
    /// The stored history entries, oldest first.
    rows: Vec<(Key, Record)>,
}

/// A decoded history entry, with the chunks that hold its changes if all of them are still stored.
struct Loaded {
    id: u64,
    entry: StoredChange,
    parts: Option<Vec<(String, Record)>>,
}

impl ChangeLog {
    /// Opens the history of a zone. Fails if the zone has neither a provider nor a history.
    pub async fn open(store: &SteeringStore, zone: &str) -> Result<Self, SteeringError> {
        let zone = zone_name(zone)?;
        let state = store.member.state(Linearizable).await?;
        let prefix = keys::names_in(keys::CHANGES, &zone);
        let mut rows = Vec::from_iter(state.range(Space::Steering, &prefix, ""));
        if rows.is_empty() {
            store.served_by(&zone, Stale).await?;
        }
        rows.sort_by_key(|(_, record)| record.created);
        Ok(Self { zone, state, rows })
    }

    /// Lists a page of history entries, newest first.
    pub fn list(&self, filter: &ChangeFilter) -> Result<ChangeList, SteeringError> {
        let limit = checked_limit(filter.limit)?;
        let name = filter.name.as_deref().filter(|it| !it.is_empty());
        let name = name.map(|it| DomainName::in_zone(it, &self.zone));
        let name = name.transpose().map_err(|why| SteeringError::invalid("name", why))?;
        let author = filter.author.as_deref().filter(|it| !it.is_empty());
        let before = filter.before.map_or(Revision::LATEST, Revision);
        let (mut entries, mut next) = (Vec::<ChangeSummary>::new(), None);
        for row in self.rows.iter().rev().filter(|it| it.1.created < before) {
            let loaded = self.load(row)?;
            if author.is_some_and(|author| author != loaded.entry.author) {
                continue;
            }
            let Some(changes) = loaded.first_changes(name.as_ref())? else {
                continue;
            };
            if entries.len() == limit {
                next = entries.last().map(|it| it.id);
                break;
            }
            entries.push(loaded.summary(changes));
        }
        Ok(ChangeList { zone: self.zone.clone(), entries, next, earliest_ms: self.earliest_ms()? })
    }

    /// Returns a history entry with a page of its changes.
    pub fn diff(&self, id: u64, window: DiffWindow) -> Result<ChangeDiff, SteeringError> {
        let (mut skip, limit) = (window.offset.unwrap_or(0), checked_limit(window.limit)?);
        let loaded = self.find(id)?;
        let mut changes = Vec::new();
        for (range, part) in loaded.entry.parts.iter().zip(loaded.parts.iter().flatten()) {
            if skip < range.count && changes.len() < limit {
                let (deltas, room) = (deltas_in(part)?, limit - changes.len());
                changes.extend(deltas.iter().skip(skip).take(room).map(DeltaView::from));
            }
            skip = skip.saturating_sub(range.count);
        }
        Ok(ChangeDiff { zone: self.zone.clone(), entry: loaded.summary(Vec::new()), changes })
    }

    /// Plans a revert against the current state. Fails if the changes of an entry to be reverted are not stored any
    /// more.
    pub fn plan(&self, target: RevertTarget) -> Result<RevertPlan, SteeringError> {
        let entries = match target {
            RevertTarget::StoredChange(id) => vec![self.find(id)?],
            RevertTarget::Time(at_ms) => self.since(at_ms)?,
        };
        let mut parts = Vec::new();
        for Loaded { id, parts: own, .. } in entries {
            parts.extend(own.ok_or_else(|| {
                SteeringError::Conflict(message!("dns-entry-cannot-reverted", "the entry {id} cannot be reverted: its changes are not kept, because they exceed the size \
                     of the history; a backup from before it has the records"))
            })?);
        }
        // A large history entry is stored in parts, over several transactions. Other entries may have been written in
        // between, so sort all parts by revision.
        parts.sort_by_key(|(_, record)| record.created);
        let mut deltas = Vec::new();
        for part in &parts {
            deltas.extend(deltas_in(part)?);
        }
        let mut desired = DesiredState::new(&self.state, &self.zone);
        RevertPlan::new(&self.zone, target, deltas, &mut |it| desired.of(it))
    }

    /// Loads the history entries after a time. Fails if the history does not reach back that far.
    fn since(&self, at_ms: u64) -> Result<Vec<Loaded>, SteeringError> {
        let earliest_ms = self.earliest_ms()?;
        if at_ms < earliest_ms {
            let (zone, asked, earliest) = (&self.zone, rfc3339(at_ms), rfc3339(earliest_ms));
            return Err(SteeringError::invalid(
                "as_of",
                message!(
                    "dns-history-not-reach-back-earliest",
                    "the history of {zone} does not reach back to {asked}; the earliest possible time is {earliest}"
                ),
            ));
        }
        // Members' clocks differ, so the times in the zone's history can be out of order. Do not filter by time. Take
        // every entry from the first one after `at_ms` onwards. Reverting those restores a state that the zone really
        // had.
        let later = self.rows.iter().skip_while(|it| time_in(&it.0) <= at_ms);
        later.map(|row| self.load(row)).collect()
    }

    fn earliest_ms(&self) -> Result<u64, SteeringError> {
        let start: Option<Start> = stored(&self.state, &keys::change_start(&self.zone))?;
        let first_key = self.rows.first().map(|(key, _)| &**key);
        Ok(start.map_or_else(|| start_before(first_key), |it| it.at_ms))
    }

    fn find(&self, id: u64) -> Result<Loaded, SteeringError> {
        let row = self.rows.iter().find(|(_, record)| record.created.0 == id);
        self.load(row.ok_or_else(|| {
            let zone = &self.zone;
            SteeringError::NotFound(message!("dns-history-no-entry-portolan-zone", "the history of {zone} has no entry {id}; `portolan dns zone history {zone}` lists those that are kept"))
        })?)
    }

    fn load(&self, (key, record): &(Key, Record)) -> Result<Loaded, SteeringError> {
        let entry: StoredChange = decode(key, &record.value)?;
        let parts = (0..entry.parts.len()).map(|index| {
            let key = part_key(key, index);
            let record = self.state.get(Space::Steering, &key)?;
            Some((key, record))
        });
        Ok(Loaded { id: record.created.0, parts: parts.collect(), entry })
    }
}

impl Loaded {
    /// Returns the first few record changes of this history entry. If `name` is given, only changes at that name count.
    /// `None` means that there are none. An empty list means that there may be some, but the entry's changes are not
    /// stored.
    fn first_changes(
        &self,
        name: Option<&DomainName>,
    ) -> Result<Option<Vec<DeltaView>>, SteeringError> {
        let ranges = &self.entry.parts;
        let may_have = |index: &usize| name.is_none_or(|name| ranges[*index].covers(name));
        let mut candidates = (0..ranges.len()).filter(may_have);
        let Some(parts) = &self.parts else {
            return Ok(candidates.next().map(|_| Vec::new()));
        };
        for index in candidates {
            let deltas = deltas_in(&parts[index])?;
            let is_there = |delta: &&Delta| name.is_none_or(|name| delta.names().contains(name));
            let found = deltas.iter().filter(is_there).take(SHOWN);
            let found: Vec<DeltaView> = found.map(DeltaView::from).collect();
            if !found.is_empty() {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn summary(self, changes: Vec<DeltaView>) -> ChangeSummary {
        let entry = self.entry;
        ChangeSummary {
            id: self.id,
            at_ms: entry.at_ms,
            author: entry.author,
            kind: entry.kind,
            reverts: entry.reverts,
            reverts_to_ms: entry.reverts_to_ms,
            counts: entry.counts,
            complete: entry.complete,
            revertible: self.parts.is_some(),
            changes,
        }
    }
}

/// The start time for a history that has no stored start: just before its first entry, or the current time if it has
/// none.
pub(crate) fn start_before(first_key: Option<&str>) -> u64 {
    first_key.map_or_else(now_ms, |key| time_in(key).saturating_sub(1))
}

fn deltas_in((key, record): &(String, Record)) -> Result<Vec<Delta>, SteeringError> {
    Ok(decode::<Part>(key, &record.value)?.deltas)
}

fn stored<D: Document>(state: &State, key: &str) -> Result<Option<D>, SteeringError> {
    let record = state.get(Space::Steering, key);
    Ok(record.map(|it| decode(key, &it.value)).transpose()?)
}

/// Looks up the record sets and services of a zone.
pub(crate) struct DesiredState<'a> {
    state: &'a State,
    zone: &'a ZoneName,
    /// The name that was read last, whose record sets are cached in `sets`. Callers ask in the order of names.
    name: Option<DomainName>,
    sets: BTreeMap<RecordKey, DeltaState>,
}

impl<'a> DesiredState<'a> {
    pub(crate) fn new(state: &'a State, zone: &'a ZoneName) -> Self {
        Self { state, zone, name: None, sets: BTreeMap::new() }
    }

    pub(crate) fn of(
        &mut self,
        subject: &DeltaSubject,
    ) -> Result<Option<DeltaState>, SteeringError> {
        match subject {
            DeltaSubject::Service(name) => {
                let service: Option<Service> = stored(self.state, &keys::service(name))?;
                let service = service.filter(|it| it.zone == *self.zone);
                Ok(service.map(|it| DeltaState::Service(Box::new(it))))
            }
            DeltaSubject::Set(set) => {
                if self.name.as_ref() != Some(&set.name) {
                    let key = keys::at_name(DesiredSets::PREFIX, self.zone, &set.name);
                    self.sets = states_of(stored(self.state, &key)?);
                    self.name = Some(set.name.clone());
                }
                Ok(self.sets.get(set).cloned())
            }
        }
    }
}
