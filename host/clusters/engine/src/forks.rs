//! The points at which a shard's replication history forked.
//!
//! A Kvrocks node that becomes a replica continues from its own sequence number, unless it compares histories
//! (`use-rsid-psync`). If its last writes differ from its new master's, the two silently stay different. To detect
//! this, each change of master is recorded with the new master's sequence number at that time. Suppose a node missed
//! the change, and its sequence number is higher than the recorded one. Then it has writes that the shard lacks. This
//! holds for masters and replicas, however many changes they missed.

use serde::{Deserialize, Serialize};

/// How many changes of master are remembered for a shard. Older ones are merged, not dropped.
const KEPT: usize = 64;

/// A change of a shard's master. `version` is the first topology version with the new master. `sequence` is the
/// sequence number that the new master's data had reached when it took over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Fork {
    version: u64,
    sequence: u64,
}

/// The changes of master in a shard's replication history, oldest first. The first entry marks the start of the
/// history. Entries are in ascending order of both topology version and sequence number. To keep that order, adding an
/// entry removes earlier ones with an equal or higher sequence number.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Forks(Vec<Fork>);

impl Forks {
    /// Records a change of master: from topology version `version` on, the shard's replication history continues from
    /// the sequence number `sequence`.
    pub fn add(&mut self, version: u64, sequence: u64) {
        self.0.retain(|fork| fork.sequence < sequence);
        self.0.push(Fork { version, sequence });
        if self.0.len() > KEPT {
            // The list of master changes is full, so merge its two oldest entries and keep the lower sequence number.
            // This errs on the safe side: a long-absent node may be wrongly reported as having diverged, but real
            // divergence is never missed.
            let oldest = self.0.remove(0);
            self.0[0].sequence = oldest.sequence;
        }
    }

    /// The sequence number at which the shard first changed its master after topology version `version`. A node that is
    /// still on that version has diverged from the shard if it has a higher sequence number. `None` if the master has
    /// not changed since. 0 for a node that was never in the shard (version 0).
    pub fn shared_since(&self, version: u64) -> Option<u64> {
        if version == 0 {
            return Some(0);
        }
        let unheard = self.0.iter().find(|fork| fork.version > version);
        unheard.map(|fork| fork.sequence)
    }

    /// The sequence number that the present master had when it took over.
    pub fn taken_over_at(&self) -> u64 {
        self.0.last().map_or(0, |fork| fork.sequence)
    }

    /// The topology version of the shard's last change of master; 0 if there is none.
    pub fn newest(&self) -> u64 {
        self.0.last().map_or(0, |fork| fork.version)
    }
}

/// How the history of a replica compares with its master's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogComparison {
    /// The master has all of the replica's writes.
    Contained,
    /// The replica has writes that the master lacks.
    Diverged {
        /// The sequence number up to which replica and master have the same writes; `None` if their logs do not go back
        /// that far.
        shared: Option<u64>,
        /// A lower bound on the number of the replica's writes that the master lacks.
        missing: u64,
    },
}

impl LogComparison {
    /// Whether the logs went back far enough to show every write that only the replica has.
    pub(crate) fn is_exact(self) -> bool {
        !matches!(self, Self::Diverged { shared: None, .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_missed_several_masters_is_limited_by_the_earliest_fork() {
        let mut forks = Forks::default();
        forks.add(1, 0);
        forks.add(5, 100);
        forks.add(8, 250);
        assert_eq!(forks.shared_since(8), None);
        assert_eq!(forks.shared_since(7), Some(250));
        assert_eq!(forks.shared_since(4), Some(100), "not the last one's 250");
        assert_eq!(forks.shared_since(0), Some(0));
        // At topology version 9, a lagging replica with only 60 writes becomes the master. So every node with an older
        // topology version now shares at most 60 writes with the master.
        forks.add(9, 60);
        assert_eq!(forks.shared_since(8), Some(60));
        assert_eq!(forks.shared_since(4), Some(60));
        assert_eq!((forks.shared_since(9), forks.newest()), (None, 9));
    }

    #[test]
    fn a_node_that_was_never_in_the_shard_shares_nothing() {
        assert_eq!(Forks::default().shared_since(0), Some(0));
        assert_eq!(Forks::default().shared_since(1), None);
        let mut imported = Forks::default();
        imported.add(5, 600);
        assert_eq!(imported.shared_since(0), Some(0));
    }

    #[test]
    fn merging_old_forks_never_raises_a_limit() {
        let (mut forks, mut all) = (Forks::default(), vec![]);
        for number in 1..=3 * KEPT as u64 {
            forks.add(2 * number, 10 * number);
            all.push((2 * number, 10 * number));
        }
        assert_eq!(forks.0.len(), KEPT);
        for version in 1..=6 * KEPT as u64 {
            let least = all.iter().find(|(fork, _)| *fork > version);
            let exact = least.map(|(_, sequence)| *sequence);
            let found = forks.shared_since(version);
            assert_eq!(found.is_some(), exact.is_some());
            assert!(found <= exact, "version {version}: {found:?}, {exact:?}");
        }
    }
}
