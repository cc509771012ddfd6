//! Summaries of a member's history, and the comparison that tells whether two members have the same history.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_store::log::LogStore;
use portolan_store::raft::{Entry, LogId, Payload};
use portolan_store::{MemberId, Op, State, Store};
use portolan_types::now_ms;
use serde::{Deserialize, Serialize};

use super::divergence::{Branch, Divergence};
use crate::directory::Group;
use crate::history::boots::{self, BootRecord};

/// A summary of a member's history, for comparison with other members. It is sent as JSON, so that a release can add
/// fields.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct HistorySummary {
    member: Branch,
    state: StateSummary,
    /// Checksums of the member's last applied entry and of the last entry in its log. Log ids alone are not enough: an
    /// old copy may be elected in the same term a second time, and then writes other entries under the same ids.
    checksums: Vec<(LogId, u32)>,
    /// The last Raft entry that the member knows to be committed, even if its own log lacks that entry.
    committed: Option<LogId>,
    /// The latest start of any member's daemon that this Raft history records, in milliseconds since 1970. Starting a
    /// member from an old copy of its data can fork the history. That fork then has the later time.
    last_start_ms: u64,
    divergence: Option<Divergence>,
}

/// The parts of a member's state that are compared with other members. They do not depend on the log, which may be
/// purged.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StateSummary {
    applied: Option<LogId>,
    #[serde(rename = "runs")]
    boots: BTreeMap<MemberId, BootRecord>,
}

impl HistorySummary {
    /// The record of the last time that the daemon of the member `id` started, according to this summary.
    pub(super) fn boot_of(&self, id: MemberId) -> Option<&BootRecord> {
        self.state.boots.get(&id)
    }
}

impl StateSummary {
    pub(super) fn of(state: &State) -> Self {
        Self { applied: state.applied, boots: boots::records(state) }
    }

    /// Whether `other` has a record of a daemon start that this member should have but lacks. It should have the record
    /// if it has applied the Raft log that far. A missing record means that the two members' logs have diverged.
    fn has_missed(&self, other: &Self) -> bool {
        let applied = self.applied.map_or(0, |id| id.index);
        other.boots.iter().any(|(id, theirs)| {
            let differs = |ours: &BootRecord| ours.revision <= theirs.revision && !ours.is(theirs);
            theirs.revision <= applied && self.boots.get(id).is_some_and(differs)
        })
    }
}

/// Compares this member's log and state with those of other members.
#[derive(Clone)]
pub(crate) struct HistoryChecker {
    pub(super) group: Arc<Group>,
    pub(super) log: LogStore,
    pub(super) store: Arc<Store>,
    started_ms: u64,
    /// The id of the last Raft log entry that this member had when it started.
    started_with: Option<LogId>,
}

impl HistoryChecker {
    pub(crate) fn new(group: Arc<Group>, log: LogStore, store: Arc<Store>) -> Self {
        Self {
            started_ms: now_ms(),
            started_with: log.last().max(store.last_applied()),
            group,
            log,
            store,
        }
    }

    /// The last Raft log entry that this member has, in its log or already applied.
    pub(super) fn last(&self) -> Option<LogId> {
        self.log.last().max(self.store.last_applied())
    }

    pub(super) fn branch(&self, applied: Option<LogId>) -> Branch {
        let data = self.group.dir.path();
        let data = std::path::absolute(data).unwrap_or_else(|_| data.to_path_buf());
        Branch {
            id: self.group.id,
            addr: self.group.advertise.clone(),
            data: data.display().to_string(),
            entry: applied.map_or(0, |id| id.index),
        }
    }

    pub(super) fn summary(&self) -> HistorySummary {
        let state = StateSummary::of(&self.store.state());
        let ends = [state.applied, self.log.last()].into_iter().flatten();
        let entries = ends.filter_map(|id| self.log.entry(id.index));
        // Find the most recent start of any member's daemon. This daemon's own start may not be in the store yet. Count
        // it too if a leader has been elected since that start.
        let leader = |id: Option<LogId>| id.map(|id| *id.committed_leader_id());
        let has_gone_on = leader(state.applied) > leader(self.started_with);
        let starts = state.boots.values().map(|boot| boot.last.began_ms);
        let last_start_ms = starts.chain(has_gone_on.then_some(self.started_ms)).max();
        HistorySummary {
            member: self.branch(state.applied),
            checksums: entries.map(|it| (it.log_id, checksum(&it))).collect(),
            committed: self.group.history.committed().max(state.applied),
            last_start_ms: last_start_ms.unwrap_or(0),
            divergence: self.group.divergence(),
            state,
        }
    }

    /// Compares another member's summary of its Raft log with this member's. If the logs have diverged, this member
    /// stops serving.
    pub(super) fn compare(&self, theirs: &HistorySummary) {
        if let Some(divergence) = &theirs.divergence {
            self.group.halt(divergence.clone());
        }
        let ours = self.summary();
        let is_rewritten = |(id, sum): &(LogId, u32)| {
            let entry = self.log.entry(id.index);
            entry.is_some_and(|entry| entry.log_id == *id && checksum(&entry) != *sum)
        };
        if self.differs(&ours.state, &theirs.state) || theirs.checksums.iter().any(is_rewritten) {
            let age = |it: &HistorySummary| (it.last_start_ms, it.state.applied, it.member.id);
            let (keep, other) = match age(&ours) < age(theirs) {
                true => (&ours, theirs),
                false => (theirs, &ours),
            };
            self.group.halt(Divergence {
                keep: keep.member.clone(),
                other: other.member.id,
                other_entry: other.member.entry,
                compared: true,
            });
        }
        let history = &self.group.history;
        history.learn_committed(theirs.committed, theirs.member.id);
        history.update_eligibility(self.last());
    }

    /// Whether this member's state conflicts with another member's, so that both cannot come from the same Raft log.
    pub(super) fn differs(&self, ours: &StateSummary, theirs: &StateSummary) -> bool {
        let mut both = ours.applied.into_iter().zip(theirs.applied);
        both.any(|(applied, other)| self.contradicts(applied, other))
            || ours.has_missed(theirs)
            || theirs.has_missed(ours)
    }

    /// Whether two Raft log entries contradict each other, so that no single log can contain both. `applied` is an
    /// entry that this member has applied.
    pub(super) fn contradicts(&self, applied: LogId, other: LogId) -> bool {
        is_in_order(applied, other).map_or_else(
            || {
                // Compare `other` with the local log only if that log contains this member's last applied entry.
                // Otherwise a snapshot is being installed, and the log may still hold entries that were never
                // committed.
                let id_at = |index| self.log.entry(index).map(|entry| entry.log_id);
                id_at(applied.index) == Some(applied)
                    && id_at(other.index).is_some_and(|ours| ours != other)
            },
            |is_in_order| !is_in_order,
        )
    }
}

/// Whether the Raft log ids `other` and `applied` can belong to the same history, given that the leader id never
/// decreases as the index grows. Returns `None` if the ids alone cannot decide that.
fn is_in_order(applied: LogId, other: LogId) -> Option<bool> {
    let leaders = other.committed_leader_id().cmp(applied.committed_leader_id());
    match (leaders, other.index.cmp(&applied.index)) {
        (Ordering::Equal, _) | (Ordering::Greater, Ordering::Greater) => Some(true),
        (Ordering::Less, Ordering::Less) => None,
        _ => Some(false),
    }
}

/// The checksum of a log entry. It covers only keys and values, so that it does not depend on how a release encodes
/// them.
fn checksum(entry: &Entry) -> u32 {
    let mut sum = crc32fast::Hasher::new();
    if let Payload::Normal(command) = &entry.payload {
        for op in &command.0.ops {
            let (Op::Put { key, .. } | Op::Delete { key, .. }) = op;
            sum.update(key.as_bytes());
            if let Op::Put { value, .. } = op {
                sum.update(value);
            }
        }
    }
    sum.finalize()
}

#[cfg(test)]
mod tests {
    use openraft::alias::LeaderIdOf;
    use openraft::vote::RaftLeaderId;
    use portolan_store::raft::TypeConfig;

    use super::*;

    #[test]
    fn leaders_follow_one_another_in_a_log() {
        let id = |term, index| LogId::new(LeaderIdOf::<TypeConfig>::new(term, 1), index);
        let row = |term| [59, 60, 61].map(|index| is_in_order(id(2, 60), id(term, index)));
        assert_eq!(row(1), [None, Some(false), Some(false)]);
        assert_eq!(row(2), [Some(true); 3]);
        assert_eq!(row(3), [Some(false), Some(false), Some(true)]);
    }

    #[test]
    fn boots_travel_under_the_name_that_older_releases_read() {
        let summary = serde_json::to_string(&StateSummary::of(&State::default()));
        assert_eq!(summary.unwrap(), r#"{"applied":null,"runs":{}}"#);
    }
}
