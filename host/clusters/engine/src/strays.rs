//! Finds stray writes: those that a future replica has and its shard does not. Needed for nodes that do not compare
//! their replication histories.

use crate::forks::LogComparison;
use crate::node::{ClusterState, Probe};
use crate::topology::{ReplicaHistory, Role, StrayWrites};

impl ReplicaHistory {
    /// Up to which sequence number the data of a future replica can belong to its shard; none if there is no
    /// limit.
    pub(crate) fn limit(&self, probe: &Probe) -> Option<u64> {
        match probe.cluster_state {
            _ if self.shared_up_to.is_some() && probe.role == Role::Master => self.shared_up_to,
            ClusterState::At(version) if !self.has_foreign_topology => {
                self.forks.shared_since(version.max(1))
            }
            // Someone outside Portolan made the node a master, so none of its data is known to belong to the shard.
            ClusterState::At(_) if probe.role == Role::Master => Some(0),
            // Always return a sequence number up to which the node may share its shard's history, because that makes
            // the caller compare the node's log with its master's. The master may have lost writes while the node was
            // in no cluster.
            ClusterState::Outside => {
                self.forks.shared_since(self.synced_at).or(Some(probe.sequence))
            }
            _ => self.forks.shared_since(self.synced_at),
        }
    }

    /// Whether the logs must be compared, because sequence numbers alone may not show which of a node's writes its
    /// shard lacks. A former master may have lost writes and taken others in their place, and a replica may have got
    /// the new master's writes through the old master.
    pub(crate) fn is_in_doubt(&self, probe: &Probe, limit: u64) -> bool {
        let may_mislead = probe.role == Role::Master || !self.is_recorded && probe.sequence > limit;
        may_mislead && limit > 0 && probe.sequence > 0 && self.shared_up_to.is_none()
    }
}

/// Corrects the sequence number up to which a node's data belongs to its shard, using the comparison of its log with
/// its master's.
pub(crate) fn refine(limit: u64, probe: &Probe, compared: Option<LogComparison>) -> u64 {
    let has_lost = probe.role == Role::Master
        && probe.cluster_state != ClusterState::Outside
        && probe.sequence < limit;
    match compared {
        // Count the node's data as shared with its shard only up to its current sequence number: until the node has its
        // new topology, it may get further writes from the old master.
        Some(LogComparison::Contained) => probe.sequence,
        Some(LogComparison::Diverged { shared: Some(shared), .. }) => limit.min(shared),
        _ if has_lost => 0,
        Some(LogComparison::Diverged { missing, .. }) => {
            limit.min(probe.sequence.saturating_sub(missing))
        }
        None => limit,
    }
}

/// The writes of a node that lie beyond `limit`, the last sequence number that it shares with its shard; `None` if
/// there are none.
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
