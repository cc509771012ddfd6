//! Checks that the expected node answers. The identity of a node is its id, not its address: a server that
//! was emptied and restarted answers like the one before, and its replicas copy its empty data.

use portolan_engine::{NodeError, Peer, Probe, Role, Standing};
use tokio::time::timeout;

use super::health::Seen;
use crate::model::{Cluster, Node};
use crate::shards::Shards;

/// The answer, if it comes from the expected node.
pub(super) fn as_meant(node: &Node, seen: Seen) -> Seen {
    let probe = seen?;
    match &probe.id {
        // A node in no cluster accepts the id that it is given.
        Some(id) if *id != node.id && probe.standing != Standing::Outside => {
            Err(NodeError::Stranger(format!(
                "the node {id} answers at its address, not {}; remove it here, and add what runs there now \
                 as a new node",
                node.id
            )))
        }
        _ => Ok(probe),
    }
}

impl Shards {
    /// Finds masters that are gone although a server answers at their address. `seen` is in the order of
    /// [`Cluster::nodes`].
    pub(super) async fn unmask(&self, cluster: &Cluster, seen: &mut [Seen]) {
        for (place, (index, node)) in cluster.nodes().enumerate() {
            if node.role != Role::Master {
                continue;
            }
            if came_back_empty(cluster, index, &seen[place], seen) {
                seen[place] = Err(NodeError::Stranger(
                    "it came back without its data, which its replicas have".into(),
                ));
                continue;
            }
            let Err(error) = &seen[place] else {
                continue;
            };
            let is_evasive = matches!(
                error,
                NodeError::Refused(_) | NodeError::Password(_) | NodeError::Nonsense(_)
            );
            if is_evasive && self.is_lost(cluster, index, seen).await {
                let text =
                    format!("the other nodes have lost it, and the server at its address {error}");
                seen[place] = Err(NodeError::Stranger(text));
            }
        }
    }

    /// Whether a replica is not linked to its master, and sees it as failing or without an address.
    async fn is_lost(&self, cluster: &Cluster, index: usize, seen: &[Seen]) -> bool {
        let Some(master) = cluster.shards[index].master() else {
            return false;
        };
        for (replica, probe) in replicas(cluster, index, seen) {
            if probe.standing == Standing::Gossip && !probe.is_linked {
                let peers = self.peers(cluster, replica).await;
                let entry = peers.iter().find(|peer| peer.id == master.id);
                if entry.is_some_and(|entry| entry.is_failing || entry.addr.is_none()) {
                    return true;
                }
            }
        }
        false
    }

    /// What a node reports about itself and the others; empty if it does not answer in time.
    pub(super) async fn peers(&self, cluster: &Cluster, node: &Node) -> Vec<Peer> {
        let Ok(access) = self.secrets.access(node) else {
            return vec![];
        };
        let peers = self.engines.of(cluster.engine).peers(&access);
        let patience = self.options.with(&cluster.settings).probe_timeout();
        let answer = timeout(patience, peers).await;
        answer.ok().and_then(Result::ok).unwrap_or_default()
    }
}

/// The replicas of a shard that answer as replicas.
pub(super) fn replicas<'a>(
    cluster: &'a Cluster,
    index: usize,
    seen: &'a [Seen],
) -> impl Iterator<Item = (&'a Node, &'a Probe)> {
    let nodes = cluster.nodes().zip(seen);
    nodes.filter_map(move |((at, node), seen)| {
        let probe = seen.as_ref().ok()?;
        let is_replica = node.role == Role::Slave && probe.role == Role::Slave;
        (at == index && is_replica).then_some((node, probe))
    })
}

/// Whether a master is empty and in no cluster, while a replica has its data. A master that has only lost its
/// topology still has its data.
fn came_back_empty(cluster: &Cluster, index: usize, master: &Seen, seen: &[Seen]) -> bool {
    /// Some servers write one entry when they start.
    const NOTHING: u64 = 1;
    let Ok(master) = master else {
        return false;
    };
    let is_empty = master.standing == Standing::Outside && master.sequence <= NOTHING;
    is_empty
        && replicas(cluster, index, seen).any(|(node, probe)| {
            node.has_synced && probe.standing != Standing::Outside && probe.sequence > NOTHING
        })
}

#[cfg(test)]
mod tests {
    use portolan_engine::NodeId;

    use super::*;
    use crate::model::samples::cluster;

    fn says(id: Option<&NodeId>, standing: Standing, role: Role, sequence: u64) -> Seen {
        Ok(Probe {
            id: id.cloned(),
            standing,
            role,
            is_linked: role == Role::Slave,
            last_contact_s: None,
            sequence,
        })
    }

    #[test]
    fn a_node_with_another_id_is_a_stranger() {
        let cluster = cluster(1, 1);
        let node = &cluster.shards[0].nodes[0];
        let other = NodeId::random();
        let judged = |id, standing| as_meant(node, says(id, standing, Role::Master, 5));
        assert!(judged(Some(&node.id), Standing::Gossip).is_ok());
        assert!(
            judged(Some(&other), Standing::Outside).is_ok(),
            "it is told its id"
        );
        assert!(judged(None, Standing::Outside).is_ok());
        for standing in [Standing::Gossip, Standing::At(7)] {
            let stranger = judged(Some(&other), standing);
            assert!(
                matches!(stranger, Err(NodeError::Stranger(_))),
                "{stranger:?}"
            );
        }
    }

    #[test]
    fn a_master_that_is_back_without_what_its_replica_has_is_not_the_master() {
        let cluster = cluster(1, 2);
        let replica = says(None, Standing::At(1), Role::Slave, 90);
        let is_empty = |master: Seen, replica: &Seen| {
            let seen = [master, replica.clone()];
            came_back_empty(&cluster, 0, &seen[0], &seen)
        };
        let outside = |sequence| says(None, Standing::Outside, Role::Master, sequence);
        assert!(is_empty(outside(0), &replica));
        assert!(is_empty(outside(1), &replica));
        assert!(
            !is_empty(outside(90), &replica),
            "it forgot its cluster alone"
        );
        let at = says(None, Standing::At(1), Role::Master, 0);
        assert!(!is_empty(at, &replica), "it knows its cluster");
        let fresh = says(None, Standing::At(1), Role::Slave, 0);
        assert!(!is_empty(outside(0), &fresh), "there never was any data");
    }
}
