//! The routes of sharded clusters.

use portolan_access::Scope;
use serde_json::json;

use crate::route::{Route, route};
use crate::shards;

fn at(path: &str) -> Route {
    route(format!("/api/v1/namespaces{path}"), Scope::Shards)
}

fn in_cluster(path: &str) -> Route {
    at(&format!("/{{namespace}}/clusters/{{cluster}}{path}"))
}

#[inline]
pub(super) fn all() -> Vec<Route> {
    let parts = [clusters(), nodes(), slots()];
    parts.into_iter().flatten().collect()
}

#[inline]
fn clusters() -> Vec<Route> {
    vec![
        route("/api/v1/controller/leader", Scope::Status).get(shards::leader, "Get the leader"),
        at("")
            .get(shards::namespaces, "List namespaces")
            .post(shards::create_namespace, "Create a namespace")
            .example(json!({"namespace": "shop"})),
        at("/{namespace}")
            .get(shards::namespace, "Check that a namespace exists")
            .delete(shards::delete_namespace, "Delete a namespace"),
        at("/{namespace}/clusters")
            .get(shards::clusters, "List clusters")
            .post(shards::create_cluster, "Create a cluster")
            .example(json!({"name": "cache", "nodes": ["127.0.0.1:7001"], "replicas": 1})),
        in_cluster("")
            .get(shards::cluster, "Get a cluster")
            .delete(shards::delete_cluster, "Delete a cluster"),
        in_cluster("/import")
            .post(shards::import_cluster, "Import a cluster")
            .example(json!({"nodes": ["127.0.0.1:7001"]})),
        in_cluster("/sync").post(shards::sync, "Push the topology"),
        in_cluster("/settings")
            .get(shards::settings, "Get the settings of a cluster")
            .put(shards::put_settings, "Put the settings of a cluster")
            .example(json!({"failover_after": 5})),
        in_cluster("/mode")
            .get(shards::preview, "Get the mode of a cluster")
            .put(shards::put_mode, "Put the mode of a cluster")
            .example(json!({"mode": "manage"})),
        in_cluster("/password")
            .put(shards::put_password, "Put the password of a cluster")
            .example(json!({"password": "the-new-password"})),
        in_cluster("/tls")
            .put(shards::put_tls, "Put the TLS settings of a cluster")
            .example(json!({"server_name": "cache.example.com"}))
            .delete(shards::delete_tls, "Delete the TLS settings of a cluster"),
        in_cluster("/lag").get(shards::lag, "Get the lag of the replicas of a cluster"),
        in_cluster("/events").get(shards::events, "Read the events of a cluster"),
    ]
}

#[inline]
fn nodes() -> Vec<Route> {
    vec![
        in_cluster("/shards")
            .get(shards::shards, "List shards")
            .post(shards::create_shard, "Create a shard")
            .example(json!({"nodes": ["127.0.0.1:7002"]})),
        in_cluster("/shards/{shard}")
            .get(shards::shard, "Get a shard")
            .patch(shards::change_shard, "Patch a shard")
            .example(json!({"weight": 2, "zone": "east"}))
            .delete(shards::delete_shard, "Delete a shard"),
        in_cluster("/shards/{shard}/failover")
            .post(shards::failover, "Fail over")
            .example(json!({"force": false})),
        in_cluster("/shards/{shard}/nodes")
            .get(shards::nodes, "List nodes")
            .post(shards::create_node, "Add a node")
            .example(json!({"addr": "127.0.0.1:7003", "role": "slave"})),
        in_cluster("/shards/{shard}/nodes/{id}").delete(shards::delete_node, "Delete a node"),
        in_cluster("/nodes/{id}")
            .get(shards::node, "Get a node")
            .patch(shards::change_node, "Set the address of a node")
            .example(json!({"addr": "127.0.0.1:7003", "site": "east", "priority": 10})),
        in_cluster("/nodes/{id}/adopt")
            .post(shards::adopt_node, "Adopt a node")
            .example(json!({"keep_data": false})),
        in_cluster("/nodes/{id}/drain")
            .post(shards::drain_node, "Drain a node")
            .example(json!({"force": false})),
        in_cluster("/nodes/{id}/resume")
            .post(shards::resume_node, "Resume a node")
            .example(json!({"timeout_ms": 5_000})),
    ]
}

#[inline]
fn slots() -> Vec<Route> {
    vec![
        in_cluster("/migrate")
            .post(shards::migrate, "Migrate slots")
            .example(json!({"target": 1, "slot": "1-9"})),
        in_cluster("/migrations").get(shards::migrations, "List migrations"),
        in_cluster("/migrations/{id}/{action}")
            .post(shards::change_migration, "Change a migration"),
        in_cluster("/rebalance")
            .post(shards::rebalance, "Rebalance")
            .example(json!({"policy": "even-slots", "dry_run": true, "max_slots": 16})),
        in_cluster("/plans").get(shards::plans, "List plans"),
        in_cluster("/plans/{id}").get(shards::plan, "Get a plan"),
        in_cluster("/plans/{id}/apply")
            .post(shards::apply, "Apply a plan")
            .example(json!({"max_bytes_per_s": 10_485_760})),
        in_cluster("/plans/{id}/pause").post(shards::pause_plan, "Pause a slot plan"),
        in_cluster("/plans/{id}/resume")
            .post(shards::resume_plan, "Resume a slot plan")
            .example(json!({"max_bytes_per_s": 10_485_760})),
        in_cluster("/plans/{id}/cancel").post(shards::cancel_plan, "Cancel a slot plan"),
        in_cluster("/plans/{id}/explain")
            .get(shards::explain, "Explain a plan")
            .also(|it| it.fails(&[409])),
        in_cluster("/plans/{id}/snapshot")
            .get(shards::plan_snapshot, "Get the snapshot of a plan")
            .also(|it| it.fails(&[409])),
        in_cluster("/load")
            .get(shards::load, "Get the load of shards and slots")
            .also(|it| it.fails(&[409])),
        in_cluster("/automatic")
            .get(shards::automatic, "Get automatic rebalancing")
            .put(shards::put_automatic, "Start automatic rebalancing")
            .example(json!({"policy": "even-slots", "interval_s": 3_600, "max_slots": 16}))
            .delete(shards::delete_automatic, "Stop automatic rebalancing"),
    ]
}
