//! What a role learns of a cluster that is not its own, and what it can do to one.

use portolan_tests::{Client, RedisOptions, RedisServer};
use serde_json::{Value, json};

use crate::dns::bind;
use crate::scene::Scene;
use crate::stage::alone;

/// A group with the cluster `ns/c`, its administrator, and a client with one rule.
async fn with_rule(scope: &str, only: &str) -> (Scene, Client, Client) {
    let nodes = RedisServer::start_many(1, &RedisOptions::default()).await;
    let scene = Scene::of(alone(), nodes, 1).await;
    let admin = scene.group.client(0);
    let rule = json!({"scope": scope, "verbs": ["read", "write"], "only": [only]});
    admin.put("/api/v1/access/roles/shop", &json!({"rules": [rule]})).await;
    let made = admin.post("/api/v1/access/tokens", &json!({"name": "shop", "role": "shop"})).await;
    let shop = scene.group.client(0).with_token(made.json()["token"].as_str().unwrap());
    (scene, admin, shop)
}

#[tokio::test]
async fn a_node_conflict_names_the_other_cluster_only_to_roles_that_may_read_it() {
    let (scene, admin, shop) = with_rule("shards", "shop/*").await;
    admin.post("/api/v1/namespaces", &json!({"namespace": "shop"})).await;
    let cluster = json!({"name": "mine", "nodes": [scene.nodes[0].addr()]});
    for (client, words) in
        [(shop, "belongs to another cluster"), (admin, "cluster c in namespace ns")]
    {
        let reply = client.post("/api/v1/namespaces/shop/clusters", &cluster).await;
        assert!(reply.status == 409 && reply.body.contains(words), "{}", reply.complaint());
    }
}

#[tokio::test]
async fn removing_a_service_that_follows_a_cluster_needs_the_right_to_change_it() {
    let (_scene, admin, shop) = with_rule("dns", "a.test").await;
    bind(&admin, "here", &json!({"plugin": "local", "zones": ["a.test"]})).await;
    let (service, apply) = ("/api/v1/dns/services/a", "/api/v1/desired-state/apply");
    let plain = json!({"zone": "a.test", "record": "a"});
    let following =
        json!({"zone": "a.test", "record": "a", "follow": {"namespace": "ns", "cluster": "c"}});
    let made = admin.put(service, &following).await;
    assert!(made.status < 300, "{}", made.complaint());
    for (method, path, body) in [
        ("DELETE", service, Value::Null),
        ("PATCH", service, json!({"follow": null})),
        ("PUT", service, plain.clone()),
        ("POST", apply, json!({"state": {"services": {"a": plain}}})),
        ("POST", apply, json!({"state": {"services": {}, "zones": {"a.test": {}}}, "prune": true})),
    ] {
        let reply = shop.send_json(method, path, &body).await;
        assert_eq!(reply.status, 403, "{method} {body}: {}", reply.complaint());
    }
    assert_eq!(admin.send("DELETE", service, &[], "").await.unwrap().status, 204);
}
