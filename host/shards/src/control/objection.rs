//! Reasons of the nodes themselves against replacing a master that does not answer. A server that runs a long
//! script or copies a huge key is silent for a while and has lost nothing, and a node that has moved answers
//! at another address.

use std::net::IpAddr;
use std::time::Duration;

use portolan_engine::{NodeAddr, NodeError, Peer, has_ended};

use super::health::Seen;
use super::identity::replicas;
use crate::model::{Cluster, Node};
use crate::names::Place;
use crate::shards::Shards;

/// How long a master may be silent while it migrates slots: it does not answer while it moves a huge key.
const MOVING: Duration = Duration::from_secs(30);

impl Shards {
    /// Whether a master is silent because of a migration that Portolan has started.
    pub(super) async fn is_made_busy(
        &self,
        place: &Place,
        cluster: &Cluster,
        index: usize,
        master: &Node,
        seen: &[Seen],
        silence: Duration,
    ) -> bool {
        cluster.engine.hands_over()
            && silence < MOVING
            && !is_replaced(cluster, master, seen)
            && self.nothing_moves(place, cluster, index).await.is_err()
            && !has_ended(&master.addr).await
    }

    /// Why a shard's master must not be replaced although it does not answer as itself, as the replicas see
    /// it; none if they do not watch it.
    pub(crate) async fn objection(
        &self,
        cluster: &Cluster,
        index: usize,
        master: &Node,
        seen: &[Seen],
    ) -> Option<String> {
        let mut nodes = cluster.nodes().zip(seen);
        let (_, here) = nodes.find(|((_, node), _)| node.id == master.id)?;
        for (replica, _) in replicas(cluster, index, seen) {
            let peers = self.peers(cluster, replica).await;
            // Before the dial, which takes long if the master's host is gone.
            if peers.is_empty() {
                continue;
            }
            let is_certain =
                matches!(here, Err(NodeError::Stranger(_))) || has_ended(&master.addr).await;
            if let Some(text) = objection(cluster, index, master, is_certain, &peers) {
                return Some(format!("{text}, as {} sees it", replica.addr));
            }
        }
        None
    }
}

/// Whether another server runs in the place of a master.
fn is_replaced(cluster: &Cluster, master: &Node, seen: &[Seen]) -> bool {
    let mut nodes = cluster.nodes().zip(seen);
    let here = nodes.find(|((_, node), _)| node.id == master.id);
    here.is_some_and(|(_, seen)| matches!(seen, Err(NodeError::Stranger(_))))
}

/// `is_certain` says that the master is no longer at its address, whatever its `peers` report.
fn objection(
    cluster: &Cluster,
    index: usize,
    master: &Node,
    is_certain: bool,
    peers: &[Peer],
) -> Option<String> {
    let slots = &cluster.shards[index].slots;
    let is_known = |peer: &Peer| cluster.nodes().any(|(_, node)| node.id == peer.id);
    let successor = peers
        .iter()
        .find(|peer| !is_known(peer) && !peer.slots.common(slots).is_empty());
    if let Some(successor) = successor {
        return Some(format!(
            "the nodes have made {} the master, which nobody added here: adopt that with POST \
             …/sync?adopt=true",
            successor.addr.as_ref().unwrap_or(&master.addr)
        ));
    }
    let entry = peers.iter().find(|peer| peer.id == master.id)?;
    let addr = entry.addr.as_ref().filter(|_| !entry.is_failing)?;
    if is_elsewhere(&master.addr, addr) {
        return Some(format!(
            "it has moved to {addr}: record that with PATCH …/nodes/{}",
            master.id
        ));
    }
    (!is_certain).then(|| {
        "it is busy, or unreachable only from here: the other nodes do not mark it as failed"
            .to_owned()
    })
}

/// Whether two addresses certainly differ. A name and an IP address can be the same.
fn is_elsewhere(one: &NodeAddr, other: &NodeAddr) -> bool {
    let ip = |addr: &NodeAddr| addr.host().parse::<IpAddr>().ok();
    let ips = ip(one).zip(ip(other));
    one.port() != other.port() || ips.is_some_and(|(one, other)| one != other)
}

#[cfg(test)]
mod tests {
    use portolan_engine::{NodeId, SlotSet};

    use super::*;
    use crate::model::samples::cluster;

    fn peer(id: &NodeId, addr: Option<&str>, is_failing: bool, slots: &SlotSet) -> Peer {
        Peer {
            id: id.clone(),
            addr: addr.map(|addr| addr.parse().unwrap()),
            is_failing,
            slots: slots.clone(),
            epoch: 1,
        }
    }

    #[test]
    fn a_master_that_its_nodes_still_have_is_busy_and_not_dead() {
        let cluster = cluster(2, 2);
        let master = &cluster.shards[0].nodes[0];
        let slots = &cluster.shards[0].slots;
        let says = |is_certain, peers: &[Peer]| objection(&cluster, 0, master, is_certain, peers);
        let there = |addr, is_failing| [peer(&master.id, addr, is_failing, slots)];
        let here = Some("127.0.0.1:1");

        let busy = says(false, &there(here, false)).unwrap();
        assert!(busy.contains("busy"), "{busy}");
        assert_eq!(says(true, &there(here, false)), None, "it has ended");
        assert_eq!(says(false, &there(here, true)), None);
        assert_eq!(says(false, &there(None, false)), None);
        assert_eq!(says(false, &[]), None, "nobody watches it");

        for is_certain in [false, true] {
            let moved = says(is_certain, &there(Some("127.0.0.1:99"), false)).unwrap();
            assert!(moved.contains("moved to 127.0.0.1:99"), "{moved}");
        }
        let named = there(Some("localhost:1"), false);
        assert_eq!(says(true, &named), None, "it may be the same");

        let other = peer(&NodeId::random(), Some("127.0.0.1:50"), false, slots);
        let replaced = says(false, &[other]).unwrap();
        assert!(replaced.contains("127.0.0.1:50 the master"), "{replaced}");
    }
}
