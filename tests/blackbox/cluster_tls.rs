//! Nodes that speak TLS, and want a certificate of their clients.

use std::time::Duration;

use portolan_tests::{
    CLUSTERS, Flavour, ManagedCluster, NodeAuthority, RedisOptions, RedisServer, Setup,
    files_containing, hash_slot, lacks_valkey_with_tls, needs_kvrocks,
};
use serde_json::{Value, json};

use crate::scene::{Scene, as_sentinels, assert_refused, brisk, portolan};
use crate::stage::CLUSTER;

/// Three members, so that a failover needs votes, and two shards.
async fn is_managed(flavour: Flavour) {
    let options = RedisOptions::new(flavour).with_tls(&NodeAuthority::new("databases"));
    let nodes = RedisServer::start_many(4, &options.with_password("a-password")).await;
    let setup = Setup { members: Some(3), ..brisk() };
    let mut scene = Scene::of(setup, nodes, 2).await;
    scene.write(50).await;

    let key = scene.nodes[0].keys().await.pop_first().unwrap();
    let request = json!({"target": 1, "slot": hash_slot(&key).to_string()});
    if flavour == Flavour::Kvrocks {
        // Kvrocks 2.14 sends slots in clear, whatever the target speaks.
        let path = format!("{CLUSTER}/migrate");
        assert_refused(&scene.client().post(&path, &request).await, "TLS");
    } else {
        scene.job_is(scene.migrate(request).await[0], "done").await;
        assert!(scene.nodes[2].keys().await.contains(&key));
    }

    scene.hand_over(1, 3).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    scene.nodes[0].kill();
    scene.is_master(0, 1).await;
    scene.write(50).await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn redis_is_managed() {
    is_managed(Flavour::Redis7).await;
}

#[tokio::test]
async fn valkey_is_managed() {
    if !lacks_valkey_with_tls() {
        is_managed(Flavour::Valkey9).await;
    }
}

#[tokio::test]
async fn kvrocks_is_managed() {
    needs_kvrocks!();
    is_managed(Flavour::Kvrocks).await;
}

/// Its replicas announce their clear ports.
#[tokio::test]
async fn a_replica_set_of_kvrocks_is_imported_and_hands_over() {
    needs_kvrocks!();
    let authority = NodeAuthority::new("databases");
    let options = RedisOptions::standalone(Flavour::Kvrocks).with_tls(&authority);
    let nodes = RedisServer::start_many(2, &options.with("tls-auth-clients", "no")).await;
    nodes[1].replicate(&nodes[0]).await;
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    let mut request = json!({"nodes": scene.seeds()});
    let path = format!("{CLUSTER}/import");
    assert_refused(&scene.client().post(&path, &request).await, "TLS");
    request["tls"] = json!({"ca": authority.ca()});
    scene.answers(201, "POST", "/import", request).await;
    assert_eq!(scene.statuses().await.unwrap().len(), 2);
    scene.write(20).await;
    scene.hand_over(0, 1).await;
    scene.write(20).await;
    scene.all_follow(1).await;
    scene.has_lost_nothing().await;

    // Kvrocks leaves these connections open, and answers nothing on them.
    scene.nodes[0].call(&["CLIENT", "KILL", "TYPE", "normal"]).await;
    scene.all_up().await;

    scene.warns("tls-protocols", false).await;
    let both = ["CONFIG", "SET", "tls-protocols", "TLSv1.2 TLSv1.3"];
    assert_eq!(scene.nodes[1].call(&both).await.error(), None);
    scene.warns("tls-protocols", true).await;
}

#[tokio::test]
async fn mistakes_are_named_and_certificates_are_replaced_without_a_restart() {
    let (old, new) = (NodeAuthority::new("old"), NodeAuthority::new("new"));
    let options = RedisOptions::standalone(Flavour::Redis7).with_tls(&old);
    let nodes = RedisServer::start_many(2, &options).await;
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    names_mistakes(&scene, &old, &new).await;

    let mut request = ManagedCluster::request(&scene.nodes, 2);
    request["tls"] = old.settings_valid_for(Duration::from_secs(3_600));
    request["tls"]["server_name"] = json!(NodeAuthority::SERVER_NAME);
    scene.create_from(&request).await;
    scene.write(20).await;
    scene.all_follow(0).await;
    scene.trouble("cluster-certificate").await;

    let garbled = scene.answers(400, "PUT", "/tls", json!({"ca": "no PEM"})).await;
    assert_refused(&garbled, "\"ca");

    let renewed = new.settings();
    let too_early = scene.client().put(&format!("{CLUSTER}/tls"), &renewed).await;
    assert_refused(&too_early, "certificate");
    scene.all_up().await;
    for node in scene.nodes.iter_mut().rev() {
        node.change_authority(&new).await;
    }
    let replaced = scene.answers(200, "PUT", "/tls", renewed.clone()).await;
    scene.is_calm().await;
    scene.hand_over(0, 1).await;
    scene.write(20).await;
    scene.all_follow(1).await;
    scene.has_lost_nothing().await;

    let replies = too_early.body + &replaced.body;
    for tls in [&request["tls"], &renewed] {
        shows_no_key(&scene, tls, &replies).await;
    }
}

async fn names_mistakes(scene: &Scene, right: &NodeAuthority, wrong: &NodeAuthority) {
    let with = |field: &str, value: Value| {
        let mut tls = right.settings();
        tls[field] = value;
        tls
    };
    for (tls, words) in [
        (Value::Null, "TLS"),
        (with("ca", json!(wrong.ca())), "unknown authority"),
        (with("server_name", json!("other.example.test")), "other.example.test"),
        (with("key", wrong.settings()["key"].take()), "key"),
        (json!({"ca": right.ca()}), "client certificate"),
    ] {
        let mut request = ManagedCluster::request(&scene.nodes, 2);
        request["tls"] = tls;
        assert_refused(&scene.client().post(CLUSTERS, &request).await, words);
    }
}

async fn shows_no_key(scene: &Scene, tls: &Value, replies: &str) {
    // The first line of the base64 is nearly the same in all keys.
    let secret = tls["key"].as_str().unwrap().lines().nth(2).unwrap();
    let member = &scene.group.members[0];
    for (place, text) in [
        ("replies", replies.to_owned()),
        ("the view", scene.view().await.to_string()),
        ("events", scene.story().await),
        ("the export", portolan(&scene.group, "export").await),
        ("the log", member.log()),
    ] {
        assert!(!text.contains(secret), "the key is in {place}");
    }
    assert!(!files_containing(member.data(), scene.nodes[0].addr()).is_empty());
    let files = files_containing(member.data(), secret);
    assert!(files.is_empty(), "the key is in {files:?}");
}
