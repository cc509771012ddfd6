//! Sample nodes and clusters for the tests of rolling restarts.

use portolan_shards::{ClusterView, NodeView};
use serde_json::{from_value, json};

/// A healthy node at `h:PORT`, with a port from 1 to 9.
pub(crate) fn node(port: u16, role: &str) -> NodeView {
    let node = json!({
        "id": port.to_string().repeat(40), "addr": format!("h:{port}"), "role": role,
        "password": "", "master_auth": "", "created_at": 1, "needs_resync": false,
        "status": {"state": "up", "role": role, "sequence": 1, "process": "first"},
    });
    from_value(node).unwrap()
}

/// A test fixture: a Kvrocks cluster of two shards, with the masters `h:1` and `h:3` and their replicas `h:2` and
/// `h:4`.
pub(crate) fn cluster() -> ClusterView {
    let shards = [1, 3].map(|port| {
        json!({
            "nodes": [node(port, "master"), node(port + 1, "slave")], "id": port,
            "target_shard_index": -1, "migrating_slot": -1, "import_slot": -1,
            "weight": 100, "labels": {}, "draining": false,
        })
    });
    from_value(json!({"name": "c", "version": 1, "engine": "kvrocks", "shards": shards})).unwrap()
}
