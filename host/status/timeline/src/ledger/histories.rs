//! Records when services, sites, lines and shards go up or down.

use std::collections::BTreeMap;

use portolan_consensus::State;
use portolan_consensus::documents::decode;

use super::{Ledger, load};
use crate::availability::{Condition, Gaps, History, Subject, SubjectKind};
use crate::keys::{self, SPACE};

pub(super) fn last_changes(state: &State) -> BTreeMap<Subject, (u64, Condition)> {
    let rows = state.range(SPACE, keys::AVAILABILITY, "");
    let each = rows.filter_map(|(key, record)| {
        let history: History = decode(&key, &record.value).ok()?;
        Some((keys::subject(&key)?, history.changes().next()?))
    });
    each.collect()
}

impl Ledger {
    /// The last recorded state, such as up or down, of a service, site, line or shard. That state may not have begun
    /// yet, because a recovery is recorded with the future time at which cached DNS answers will expire.
    pub fn condition(&self, subject: &Subject) -> Option<Condition> {
        self.conditions.get(subject).map(|it| it.1)
    }

    /// The last recorded state of a service, site, line or shard, with the time at which that state begins.
    pub fn last_change(&self, subject: &Subject) -> Option<(u64, Condition)> {
        self.conditions.get(subject).copied()
    }

    /// Records that a subject (a service, site, line or shard) is in the state `condition` from `at_ms` on. That time
    /// may be in the past. It may also be in the future, such as when cached DNS answers expire. A subject's first
    /// record is dated no earlier than now.
    pub fn set(&mut self, subject: &Subject, at_ms: u64, condition: Condition) {
        let at_ms = self.recorded(at_ms);
        let at_ms = match self.conditions.get(subject) {
            Some(last) if last.1 == condition && last.0 <= at_ms => return,
            Some(_) => at_ms,
            None => at_ms.max(self.now_ms),
        };
        let history = self.history(subject);
        history.set(at_ms, condition);
        let last = history.changes().next().unwrap_or((at_ms, condition));
        self.conditions.insert(subject.clone(), last);
    }

    /// Records that a service, site, line or shard is in the state `condition` now. Does nothing if its latest record
    /// already has that state. That record may be dated in the future, such as a recovery that waits for DNS caches to
    /// expire.
    pub fn keep(&mut self, subject: &Subject, condition: Condition) {
        if self.condition(subject) != Some(condition) {
            self.set(subject, self.now_ms, condition);
        }
    }

    /// Sets the display name of a service, site, line or shard in the availability history.
    pub fn label(&mut self, subject: &Subject, label: String) {
        let stored = load::<History>(&self.state, &keys::availability(subject));
        if stored.and_then(|it| it.label).as_ref() != Some(&label) {
            self.history(subject).label = Some(label);
        }
    }

    fn history(&mut self, subject: &Subject) -> &mut History {
        let stored = || {
            let is_kept = self.conditions.contains_key(subject);
            is_kept
                .then(|| load(&self.state, &keys::availability(subject)))
                .flatten()
                .unwrap_or_default()
        };
        self.changed_histories.entry(subject.clone()).or_insert_with(stored)
    }

    /// Deletes the availability histories of services, sites, lines or shards that are gone. Looks only at those of
    /// this `kind` whose name begins with `prefix`. `exists` says which ones to keep.
    pub fn retain(&mut self, kind: SubjectKind, prefix: &str, exists: impl Fn(&str) -> bool) {
        let subjects = self.conditions.range(Subject(kind, prefix.to_owned())..).map(|it| it.0);
        let subjects = subjects.take_while(|it| it.0 == kind && it.1.starts_with(prefix));
        for gone in Vec::from_iter(subjects.filter(|it| !exists(&it.1)).cloned()) {
            self.conditions.remove(&gone);
            self.changed_histories.remove(&gone);
            self.writes.push((keys::availability(&gone), None));
        }
    }

    /// Records that no leader has observed anything from `from_ms` until now.
    pub fn add_gap(&mut self, from_ms: u64) {
        let mut gaps: Gaps = load(&self.state, keys::GAPS).unwrap_or_default();
        gaps.add(from_ms.min(self.now_ms), self.now_ms);
        self.put(keys::GAPS.to_owned(), &gaps);
    }
}
