//! Finds the nodes of a Redis or Valkey cluster that do not answer the pings of other nodes. This shows, long before
//! `cluster-node-timeout`, that a machine is unreachable for its peers too and not only for the members.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::NodeId;
use tokio::time::sleep;

use super::health::ProbeHistory;
use crate::model::Cluster;
use crate::nodes::Nodes;

/// A ping that is under way for this long counts as unanswered. It is more than a round trip between continents.
const ROUND_TRIP: Duration = Duration::from_millis(400);
/// At most this many nodes are asked which of their gossip pings are unanswered. A sample suffices, because each node
/// prefers to ping peers that it has not heard from lately.
const WITNESSES: usize = 16;

/// The nodes that have left a ping of another node unanswered.
pub(super) async fn unanswered(
    nodes: &Nodes,
    cluster: &Cluster,
    health: &ProbeHistory,
) -> BTreeSet<NodeId> {
    let answering = cluster.nodes().filter(|(_, node)| health.misses(&node.id) == 0);
    let witnesses = Vec::from_iter(answering.map(|(_, node)| node).take(WITNESSES));
    let mut asked = vec![];
    for witness in witnesses {
        asked.push(async move {
            // Ask this node which peers have not answered its pings. Its ping timestamps use its own clock, so they
            // cannot be compared with ours. Read its list of peers twice instead: a ping in both lists is still
            // unanswered.
            let before = nodes.peers(cluster, witness).await;
            let pinged = before.into_iter().filter_map(|it| Some((it.id, it.pinged_ms?)));
            let pinged = BTreeSet::from_iter(pinged);
            if pinged.is_empty() {
                return vec![];
            }
            sleep(ROUND_TRIP).await;
            let after = nodes.peers(cluster, witness).await;
            let still = after.into_iter().filter_map(|it| Some((it.id, it.pinged_ms?)));
            still.filter(|ping| pinged.contains(ping)).map(|(id, _)| id).collect()
        });
    }
    join_all(asked).await.into_iter().flatten().collect()
}
