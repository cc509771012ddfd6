//! Sharded clusters, with the current state of their nodes.

use portolan_shards::{ClusterView, NodeStatus, NodeView};

use super::section::section;
use crate::table::{count, or_empty, table, word};

/// The clusters section of `portolan status`, with a row for each cluster. Empty if there are none.
pub(super) fn text<'a>(
    clusters: impl Iterator<Item = (&'a String, &'a ClusterView)>,
    width: Option<u16>,
) -> String {
    let rows = clusters.map(|(name, cluster)| {
        let nodes = cluster.shards.iter().flat_map(|shard| &shard.nodes);
        let down = nodes.clone().filter(|it| !is_up(it) && !it.drained).count();
        let drained = nodes.clone().filter(|node| node.drained).count();
        [
            name.clone(),
            cluster.engine.to_string(),
            or_empty((!cluster.mode.is_sharded()).then(|| word(&cluster.mode))),
            or_empty(cluster.tls.as_ref().map(|_| "yes")),
            cluster.shards.len().to_string(),
            nodes.count().to_string(),
            down.to_string(),
            or_empty((drained > 0).then_some(drained)),
        ]
    });
    let rows: Vec<_> = rows.collect();
    if rows.is_empty() {
        return String::new();
    }
    let header = ["CLUSTER", "ENGINE", "MODE", "TLS", "SHARDS", "NODES", "DOWN", "DRAINED"];
    let headline = format!("Clusters: {}", count(rows.len(), "cluster"));
    section(headline, &table(header, rows, width))
}

/// Whether a node is up. A node whose status was not requested counts as up.
fn is_up(node: &NodeView) -> bool {
    matches!(node.status, None | Some(NodeStatus::Up(_)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::clusters::tests::{node, shard};

    #[test]
    fn nodes_that_are_down_are_counted() {
        let nodes = [
            node(json!({"status": {"state": "up", "role": "master", "sequence": 1}})),
            node(json!({"status": {"state": "down", "reason": "no answer"}})),
        ];
        let shards: [Value; 1] = [shard(json!({"nodes": nodes}))];
        let cluster = json!({"name": "c", "version": 1, "engine": "kvrocks", "shards": shards});
        let clusters = BTreeMap::from([("ns/c".to_owned(), from_value(cluster).unwrap())]);
        let expected = "\
Clusters: 1 cluster
CLUSTER  ENGINE   SHARDS  NODES  DOWN
ns/c     kvrocks  1       2      1";
        assert_eq!(text(clusters.iter(), None), expected);
        assert_eq!(text([].into_iter(), None), "");
    }
}
