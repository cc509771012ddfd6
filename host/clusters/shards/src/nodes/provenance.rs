//! Decides whether the server at a node's address is that node, when it has neither a node id nor the tag that Portolan
//! stores in its settings. A node forgets both if its configuration is generated at each start.
//!
//! The address and the data directory prove nothing, because containers reuse both. Similar keys or sizes prove nothing
//! either. `evidence` collects what a server can prove, and [`identify`] weighs it.

mod evidence;

use portolan_engine::{ClusterState, Doubt, NodeError, Probe, Role, Stranger};

use self::evidence::Candidate;
pub(crate) use self::evidence::log_mark;
use super::Nodes;
use crate::model::{Cluster, Node};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Identity {
    Ours,
    /// The server is somebody else's: it says so, or it lacks a proof that the node would have.
    Foreign,
    /// The server proves nothing, and the node could not have proved itself either.
    Unknown,
}

/// What a server without its tag has shown.
#[derive(Debug, Clone, Copy, Default)]
struct Evidence {
    /// Whether its configuration names this replica set or another. `None` if it names none.
    is_tagged_as_ours: Option<bool>,
    /// Whether its data has this replica set's mark or that of another. `None` if it has none.
    is_marked_as_ours: Option<bool>,
    /// Whether it has a replication id or a log entry of the shard, which the shard did not get from this server.
    has_our_history: bool,
    /// Whether it is configured to follow a node of the shard.
    follows_a_node: bool,
    /// Whether it follows a server outside the shard, or has only such replicas.
    replicates_with_outsiders: bool,
    /// Whether it has no data, or started without data a moment ago.
    is_empty: bool,
    /// Whether its process was already running when the node last answered.
    ran_beside_node: bool,
    /// Whether it has loaded files, and either the node's own files have the mark or a known replication id, or its
    /// log contradicts the shard's.
    lacks_due_proof: bool,
}

fn identify(evidence: Evidence) -> Identity {
    let ours_if = |is_ours| if is_ours { Identity::Ours } else { Identity::Foreign };
    match evidence {
        Evidence { is_tagged_as_ours: Some(is_ours), .. } => ours_if(is_ours),
        Evidence { has_our_history: true, .. } => Identity::Ours,
        Evidence { is_marked_as_ours: Some(is_ours), .. } => ours_if(is_ours),
        Evidence { follows_a_node: true, .. } => Identity::Ours,
        Evidence { replicates_with_outsiders: true, .. } => Identity::Foreign,
        Evidence { is_empty: true, .. } => Identity::Ours,
        Evidence { ran_beside_node: true, .. } | Evidence { lacks_due_proof: true, .. } => {
            Identity::Foreign
        }
        Evidence { .. } => Identity::Unknown,
    }
}

/// Whether a probe can give rise to a [`Doubt`]. Most do not, and need no further question.
pub(super) fn may_be_in_doubt(cluster: &Cluster, node: &Node, probe: &Probe) -> bool {
    let is_adopted = node.adopted.is_some() && node.adopted == probe.process;
    !is_adopted
        && (probe.cluster_state == ClusterState::Outside
            || probe.is_quarantined
            || is_to_be_demoted(cluster, node, probe))
}

/// Whether the server's data would be overwritten only because Portolan makes it a replica. A server that is configured
/// as a replica copies its master anyway, and so does one that learns of its successor by gossip. The data of a master is
/// judged by `control::decide`.
fn is_to_be_demoted(cluster: &Cluster, node: &Node, probe: &Probe) -> bool {
    !cluster.uses_gossip() && (node.role, probe.role) == (Role::Slave, Role::Master)
}

impl Nodes {
    /// Fails with the error of a [`Doubt`] unless the server that answered `probe` may be treated as `node`.
    pub(super) async fn check_provenance(
        &self,
        cluster: &Cluster,
        node: &Node,
        probe: &Probe,
    ) -> Result<(), NodeError> {
        let candidate = Candidate::new(self, cluster, node, probe).await?;
        let is_known = probe.cluster_state != ClusterState::Outside || candidate.is_known_process();
        let identity =
            if is_known { Identity::Ours } else { identify(candidate.evidence().await?) };
        let doubt = match (identity, probe.is_quarantined) {
            (Identity::Ours, true) => Doubt::RestoredAndReadOnly,
            (Identity::Ours, false) => {
                if !is_to_be_demoted(cluster, node, probe) || !candidate.is_restored().await? {
                    return Ok(());
                }
                Doubt::Restored
            }
            (_, true) => Doubt::UnknownAndReadOnly,
            (Identity::Unknown, false) => Doubt::Unknown,
            (Identity::Foreign, false) => Doubt::Foreign,
        };
        Err(NodeError::Stranger(Stranger::Doubted(doubt)))
    }

    /// Whether somebody has replaced the files of a node that has restarted.
    pub(crate) async fn is_restored(
        &self,
        cluster: &Cluster,
        node: &Node,
        probe: &Probe,
    ) -> Result<bool, NodeError> {
        Candidate::new(self, cluster, node, probe).await?.is_restored().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_evidence() -> impl Iterator<Item = Evidence> {
        let answers = [None, Some(true), Some(false)];
        (0..9 * 64_usize).map(move |number| {
            let bit = |at: usize| (number / 9) >> at & 1 == 1;
            Evidence {
                is_tagged_as_ours: answers[number % 3],
                is_marked_as_ours: answers[number / 3 % 3],
                has_our_history: bit(0),
                follows_a_node: bit(1),
                replicates_with_outsiders: bit(2),
                is_empty: bit(3),
                ran_beside_node: bit(4),
                lacks_due_proof: bit(5),
            }
        })
    }

    #[test]
    fn no_data_is_ours_without_a_proof() {
        for it in all_evidence().filter(|it| identify(*it) == Identity::Ours) {
            let is_named = [it.is_tagged_as_ours, it.is_marked_as_ours].contains(&Some(true));
            assert!(is_named || it.has_our_history || it.follows_a_node || it.is_empty, "{it:?}");
            assert_ne!(it.is_tagged_as_ours, Some(false), "{it:?}");
        }
    }

    #[test]
    fn a_server_is_unknown_only_where_ours_could_not_have_proved_itself() {
        let unknown =
            Vec::from_iter(all_evidence().filter(|it| identify(*it) == Identity::Unknown));
        let [it] = unknown[..] else { panic!("{unknown:?}") };
        assert!(!it.lacks_due_proof && !it.ran_beside_node && !it.replicates_with_outsiders);
    }
}
