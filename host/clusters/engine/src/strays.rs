//! Finds stray writes: writes that a node has and its shard's master lacks. The check runs before the node is made a
//! replica of that master. It is needed for servers that do not compare replication histories themselves.

use crate::forks::LogComparison;
use crate::node::{ClusterState, Probe};
use crate::topology::{ReplicaHistory, Role, StrayWrites};

impl ReplicaHistory {
    /// The highest sequence number that a node can have without having diverged from its shard. Writes beyond it count
    /// as missing at the shard's master. `None` if no such bound applies.
    pub(crate) fn limit(&self, probe: &Probe) -> Option<u64> {
        match probe.cluster_state {
            _ if self.shared_up_to.is_some() && probe.role == Role::Master => self.shared_up_to,
            ClusterState::At(version) if !self.has_foreign_topology => {
                self.forks.shared_since(version.max(1))
            }
            // Someone outside Portolan made the node a master. Return 0, so that all its writes count as possibly
            // missing at the shard's real master.
            ClusterState::At(_) if probe.role == Role::Master => Some(0),
            // Never return `None` for a node that is in no cluster. The caller would then not compare the node's log
            // with its master's. That comparison is needed: the master may have lost writes while the node was away.
            ClusterState::Outside => {
                self.forks.shared_since(self.synced_at).or(Some(probe.sequence))
            }
            _ => self.forks.shared_since(self.synced_at),
        }
    }

    /// Whether a node's log must be compared with its new master's. Sequence numbers alone can mislead in two cases.
    /// First, a former master may have lost writes and then accepted different ones under the same numbers. Second, a
    /// replica's higher number may be harmless: its old master may already be relaying the new master's writes.
    pub(crate) fn is_in_doubt(&self, probe: &Probe, limit: u64) -> bool {
        let may_mislead = probe.role == Role::Master || !self.is_recorded && probe.sequence > limit;
        may_mislead && limit > 0 && probe.sequence > 0 && self.shared_up_to.is_none()
    }
}

/// `limit` estimates the last sequence number up to which a node and its master have the same writes. This corrects the
/// estimate with the result of comparing their logs.
pub(crate) fn refine(limit: u64, probe: &Probe, compared: Option<LogComparison>) -> u64 {
    let has_lost = probe.role == Role::Master
        && probe.cluster_state != ClusterState::Outside
        && probe.sequence < limit;
    match compared {
        // The master has every write that this node has now. So their shared history extends to the node's current
        // sequence number. Later writes on the node do not count as shared, because they may still come from the old
        // master.
        Some(LogComparison::Contained) => probe.sequence,
        Some(LogComparison::Diverged { shared: Some(shared), .. }) => limit.min(shared),
        _ if has_lost => 0,
        Some(LogComparison::Diverged { missing, .. }) => {
            limit.min(probe.sequence.saturating_sub(missing))
        }
        None => limit,
    }
}

/// Counts the writes that a node has and its shard's master lacks. `sequence` is the node's sequence number. Both have
/// the same writes up to the sequence number `limit`. `None` if there are no such writes.
pub(crate) fn beyond(limit: Option<u64>, sequence: u64) -> Option<StrayWrites> {
    let writes = sequence.checked_sub(limit?).filter(|more| *more > 0)?;
    Some(StrayWrites { writes, sequence, has_topology: false })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::forks::Forks;
    use crate::names::NodeId;

    #[test]
    fn a_node_that_missed_a_fork_has_a_limit_whatever_its_role() {
        let mut history = ReplicaHistory {
            id: NodeId::random(),
            forks: Forks::default(),
            synced_at: 3,
            has_foreign_topology: false,
            shared_up_to: None,
            is_recorded: false,
        };
        history.forks.add(1, 0);
        history.forks.add(4, 100);
        history.forks.add(6, 300);
        let limit = |history: &ReplicaHistory, cluster_state, role| {
            history.limit(&Probe::new(cluster_state, role, 0))
        };
        for role in [Role::Master, Role::Slave] {
            assert_eq!(limit(&history, ClusterState::At(3), role), Some(100));
            assert_eq!(limit(&history, ClusterState::At(5), role), Some(300));
            assert_eq!(limit(&history, ClusterState::At(6), role), None);
            let outside = limit(&history, ClusterState::Outside, role);
            assert_eq!(outside, Some(100), "it has lost its topology, not its data");
        }
        let went_back = ReplicaHistory { shared_up_to: Some(40), ..history.clone() };
        assert_eq!(limit(&went_back, ClusterState::At(5), Role::Master), Some(40));
        history.has_foreign_topology = true;
        assert_eq!(limit(&history, ClusterState::At(9), Role::Slave), Some(100));
        assert_eq!(limit(&history, ClusterState::At(9), Role::Master), Some(0));
        history.synced_at = 0;
        let new = limit(&history, ClusterState::Outside, Role::Master);
        assert_eq!(new, Some(0), "emptied, not new");
    }

    #[test]
    fn the_logs_correct_what_the_sequence_numbers_suggest() {
        let limit = |role, sequence, compared| {
            refine(100, &Probe::new(ClusterState::At(1), role, sequence), compared)
        };
        let diverged = |shared| Some(LogComparison::Diverged { shared, missing: 1 });
        assert_eq!(limit(Role::Slave, 120, Some(LogComparison::Contained)), 120);
        assert_eq!(limit(Role::Slave, 120, None), 100);
        assert_eq!(limit(Role::Master, 120, diverged(Some(60))), 60);
        assert_eq!(limit(Role::Master, 120, diverged(None)), 100);
        assert_eq!(limit(Role::Master, 80, Some(LogComparison::Contained)), 80);
        assert_eq!(limit(Role::Master, 80, None), 0);
    }
}
