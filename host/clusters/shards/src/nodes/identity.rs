//! Checks that the server at a node's address is the expected node, by its id. The address alone is not enough: a
//! server that was emptied and restarted answers at the same address, and its replicas would copy its empty data.

use portolan_engine::{ClusterState, NodeAddr, NodeError, Probe, Role, Stranger, check_identity};
use portolan_types::{Message, message};

use super::Nodes;
use super::provenance::may_be_in_doubt;
use crate::model::{Cluster, Node};
use crate::probed::{ProbeResult, ProbedShard};

/// Checks that the probed server is really `node`. Returns an error if it has another node's id, or if Portolan has
/// marked it as another node. Otherwise returns the probe.
pub(super) fn check_id(cluster: &Cluster, node: &Node, seen: ProbeResult) -> ProbeResult {
    let mut probe = seen?;
    if !cluster.mode.is_sharded() {
        check_identity(&node.id, &probe)?;
        if probe.cluster_state != ClusterState::Outside {
            // Portolan's tag on the server proves which node this is, so use the stored node id. The id in the probe
            // depends on the server's data directory, which may have moved.
            probe.id = Some(node.id.clone());
        }
        return Ok(probe);
    }
    match &probe.id {
        Some(id)
            if *id != node.id && probe.is_alone && probe.is_empty() && probe.is_cluster_down =>
        {
            Err(NodeError::Stranger(Stranger::Blank))
        }
        // A different node id is an error only if the node is in a cluster. A node outside any cluster will take
        // whatever id Portolan gives it.
        Some(id) if *id != node.id && probe.cluster_state != ClusterState::Outside => {
            Err(NodeError::stranger(message!(
                "cluster-node-answers-address-not-remove",
                "the node {id} answers at its address, not {node_id}; remove it here, and add what runs there now \
                 as a new node",
                node_id = node.id
            )))
        }
        _ => Ok(probe),
    }
}

impl Nodes {
    /// Returns the probe of the server at a node's address, or an error if that server is not the node.
    pub(super) async fn identified(
        &self,
        cluster: &Cluster,
        node: &Node,
        seen: ProbeResult,
    ) -> ProbeResult {
        if cluster.is_watched && !cluster.mode.is_sharded() {
            return as_if_tagged(cluster, node, seen?).await;
        }
        let mut probe = check_id(cluster, node, seen)?;
        if may_be_in_doubt(cluster, node, &probe) {
            Box::pin(self.check_provenance(cluster, node, &probe)).await?;
        }
        self.known_processes.remember(&node.id, &probe);
        if cluster.is_left_to_sentinels {
            name_master(cluster, &mut probe).await;
        }
        Ok(probe)
    }

    /// Finds masters whose address is answered by a different server, and replaces their probe results in `seen` with
    /// an error. `seen` is in the order of [`Cluster::nodes`].
    pub(super) async fn detect_impostors(&self, cluster: &Cluster, seen: &mut [ProbeResult]) {
        let mut gone = vec![];
        for shard in cluster.probed(seen) {
            if let Some(reason) = self.why_gone(cluster, shard).await {
                gone.push((shard.index, reason));
            }
        }
        for ((index, node), seen) in cluster.nodes().zip(seen) {
            let reason = gone.iter().find(|(at, _)| *at == index);
            if let (Role::Master, Some((_, reason))) = (node.role, reason) {
                *seen = Err(NodeError::stranger(reason.clone()));
            }
        }
    }

    async fn why_gone(&self, cluster: &Cluster, shard: ProbedShard<'_>) -> Option<Message> {
        if !cluster.mode.is_sharded() {
            return locked_out(shard);
        }
        if came_back_empty(shard) {
            return Some(message!(
                "cluster-came-back-without-data-replicas",
                "it came back without its data, which its replicas have"
            ));
        }
        let (master, seen) = shard.master()?;
        let error = seen.as_ref().err()?;
        let is_evasive = matches!(
            error,
            NodeError::Refused(_) | NodeError::Password(_) | NodeError::InvalidReply(_)
        );
        (is_evasive && self.is_lost(cluster, shard, master).await).then(|| {
            message!(
                "cluster-other-nodes-lost-server-address",
                "the other nodes have lost it, and the server at its address {error}"
            )
        })
    }

    /// Whether at least one replica has lost contact with `master`. That replica's replication link must be down. Its
    /// `CLUSTER NODES` must also list `master` as failing or without an address.
    async fn is_lost(&self, cluster: &Cluster, shard: ProbedShard<'_>, master: &Node) -> bool {
        for (replica, probe) in shard.answering() {
            if probe.cluster_state == ClusterState::Gossip && !probe.is_linked {
                let peers = self.peers(cluster, replica).await;
                let entry = peers.iter().find(|peer| peer.id == master.id);
                if entry.is_some_and(|entry| entry.is_failing || entry.addr.is_none()) {
                    return true;
                }
            }
        }
        false
    }
}

/// Corrects the probes of replicas that report a link, but do not have their master's replication id. A replica that is
/// cut off believes in its link to an earlier process, and one may stay with the server that once had its master's host
/// name. `seen` is in the order of [`Cluster::nodes`].
pub(super) fn detect_other_links(cluster: &Cluster, mut seen: &mut [ProbeResult]) {
    for shard in &cluster.shards {
        let Some((own, rest)) = seen.split_at_mut_checked(shard.nodes.len()) else {
            return;
        };
        seen = rest;
        let at = shard.nodes.iter().position(|it| it.role == Role::Master);
        let master = at.and_then(|at| own[at].as_ref().ok()?.lineage.as_ref());
        let Some(history) = master.map(|it| it.id.clone()) else {
            continue;
        };
        for probe in own.iter_mut().flatten().filter(|it| it.is_linked && !shard.is_left_by(it)) {
            probe.has_other_link = probe.lineage.as_ref().is_some_and(|it| it.id != history);
            probe.is_linked = !probe.has_other_link;
        }
    }
}

/// Fills in the node id and topology version in a probe result. This is for replica sets that Portolan only watches,
/// where it cannot store these values on the servers. The server is identified by its data directory instead. That
/// check is weak, but a mistake does no harm because Portolan only reads from the server.
async fn as_if_tagged(cluster: &Cluster, node: &Node, mut probe: Probe) -> ProbeResult {
    if check_identity(&node.id, &probe).is_err() {
        probe.cluster_state = ClusterState::Outside;
        check_identity(&node.id, &probe)?;
    }
    name_master(cluster, &mut probe).await;
    Ok(Probe {
        id: Some(node.id.clone()),
        cluster_state: ClusterState::At(cluster.version),
        ..probe
    })
}

/// Replaces the master address in a replica's probe by that master's stored address. Other controllers point replicas
/// at an IP address even where the store has a host name.
async fn name_master(cluster: &Cluster, probe: &mut Probe) {
    if let Some(followed) = &probe.follows
        && let Some(followed) = node_at(cluster.nodes().map(|(_, it)| it), followed).await
    {
        probe.follows = Some(followed.addr.clone());
    }
}

/// Returns a reason to treat a replica set's master as gone. Two things must hold: the server at its address rejects
/// Portolan, and no replica is linked to it. A changed password alone would leave the replicas' links intact.
fn locked_out(shard: ProbedShard<'_>) -> Option<Message> {
    let error = shard.master()?.1.as_ref().err()?;
    let mut links = shard.answering().map(|(_, probe)| probe.is_linked).peekable();
    let is_lost = links.peek().is_some() && !links.any(|is_linked| is_linked);
    (is_lost && matches!(error, NodeError::Password(_) | NodeError::InvalidReply(_))).then(|| {
        message!(
            "cluster-other-nodes-lost-server-address",
            "the other nodes have lost it, and the server at its address {error}"
        )
    })
}

/// Whether a master has come back with no data and no cluster topology, while a replica still has the data. False for a
/// master that has lost only its topology and kept its data.
fn came_back_empty(shard: ProbedShard<'_>) -> bool {
    /// The highest sequence number of an empty node: some servers write one entry when they start.
    const NOTHING: u64 = 1;
    let Some((_, Ok(master))) = shard.master() else {
        return false;
    };
    let is_empty = master.cluster_state == ClusterState::Outside && master.sequence <= NOTHING;
    is_empty
        && shard.answering().any(|(node, probe)| {
            node.has_synced
                && probe.cluster_state != ClusterState::Outside
                && probe.sequence > NOTHING
        })
}

/// The node that an address points to, even if the node is stored under another host name.
pub(super) async fn node_at<'a>(
    nodes: impl Iterator<Item = &'a Node>,
    addr: &NodeAddr,
) -> Option<&'a Node> {
    let nodes = Vec::from_iter(nodes);
    if let Some(node) = nodes.iter().find(|node| node.addr == *addr) {
        return Some(node);
    }
    let sockets = addr.sockets().await;
    for node in nodes {
        if !node.addr.sockets().await.is_disjoint(&sockets) {
            return Some(node);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use portolan_engine::NodeId;

    use super::*;
    use crate::model::samples::cluster;

    fn says(
        id: Option<&NodeId>,
        cluster_state: ClusterState,
        role: Role,
        sequence: u64,
    ) -> ProbeResult {
        Ok(Probe { id: id.cloned(), ..Probe::new(cluster_state, role, sequence) })
    }

    #[test]
    fn a_node_with_another_id_is_a_stranger() {
        let cluster = cluster(1, 1);
        let node = &cluster.shards[0].nodes[0];
        let other = NodeId::random();
        let judged =
            |id, cluster_state| check_id(&cluster, node, says(id, cluster_state, Role::Master, 5));
        assert!(judged(Some(&node.id), ClusterState::Gossip).is_ok());
        assert!(judged(Some(&other), ClusterState::Outside).is_ok(), "it is told its id");
        assert!(judged(None, ClusterState::Outside).is_ok());
        for cluster_state in [ClusterState::Gossip, ClusterState::At(7)] {
            let stranger = judged(Some(&other), cluster_state);
            assert!(matches!(stranger, Err(NodeError::Stranger(_))), "{stranger:?}");
        }
    }

    #[test]
    fn a_master_that_returns_empty_while_its_replica_has_data_is_detected() {
        let cluster = cluster(1, 2);
        let replica = says(None, ClusterState::At(1), Role::Slave, 90);
        let is_empty = |master: ProbeResult, replica: &ProbeResult| {
            let seen = [master, replica.clone()];
            cluster.probed(&seen).any(came_back_empty)
        };
        let outside = |sequence| says(None, ClusterState::Outside, Role::Master, sequence);
        assert!(is_empty(outside(0), &replica));
        assert!(is_empty(outside(1), &replica));
        assert!(!is_empty(outside(90), &replica), "it forgot its cluster alone");
        let at = says(None, ClusterState::At(1), Role::Master, 0);
        assert!(!is_empty(at, &replica), "it knows its cluster");
        let fresh = says(None, ClusterState::At(1), Role::Slave, 0);
        assert!(!is_empty(outside(0), &fresh), "there never was any data");
    }
}
