//! A cluster that Portolan only watches, judged by what its servers count and keep.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisSentinel, RedisServer, needs_kvrocks};
use portolan_types::TroubleKind::{NodeDrained, VersionConflict};
use serde_json::json;

use crate::backup::staging_copy;
use crate::remedies::Remedy;
use crate::replica_sets::by_hand;
use crate::scene::{
    Scene, as_sentinels, assert_refused, brisk, portolan, portolan_says, throughout,
};
use crate::stage::{CLUSTER, kvrocks};

/// What the manual asks for a user who can change nothing.
const READER: &str =
    "on >secret allchannels +ping +info +config|get +client|setname +pubsub|numsub +psubscribe";

fn redis() -> RedisOptions {
    RedisOptions::standalone(Flavour::Redis7).with_config_file()
}

async fn watched(options: &RedisOptions, count: usize) -> Scene {
    let nodes = by_hand(options, count).await;
    for node in &nodes {
        node.call(&["CONFIG", "RESETSTAT"]).await;
    }
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    portolan(
        &scene.group,
        &format!("cluster import ns/c --nodes {} --mode watch", scene.nodes[0].addr()),
    )
    .await;
    scene.write(20).await;
    scene.all_follow(0).await;
    scene.all_up().await;
    scene
}

/// Fails if a server has got, or refused, a command other than the story's `SET`, those of replication, and those that read.
async fn has_only_been_read(node: &RedisServer) {
    const HARMLESS: &str = "set get mget type strlen getrange pttl keys scan select dbsize \
        ping info psync replconf hello auth config|resetstat config|get client|setname client|setinfo \
        acl|list acl|cat module|list function|list command|list command|count command|info \
        cluster|info cluster|myid cluster|nodes cluster|slots readonly";
    let statistics = node.call(&["INFO", "commandstats"]).await.text().to_owned();
    let names = statistics.lines().filter_map(|it| it.strip_prefix("cmdstat_")?.split(':').next());
    let others =
        BTreeSet::from_iter(names.filter(|name| !HARMLESS.split(' ').any(|it| it == *name)));
    assert!(statistics.contains("cmdstat_info") && others.is_empty(), "{others:?}");
}

async fn says_what_if(scene: &Scene, words: &str) -> String {
    scene
        .until(&format!("an event says {words:?}"), async || {
            let text = scene.told("what-if").await;
            text.contains(words).then(|| text.clone()).ok_or(text)
        })
        .await
}

async fn settings(node: &RedisServer) -> Vec<String> {
    let names: &[&str] = match node.flavour() {
        Flavour::Kvrocks => &[
            "migrate-pipeline-size",
            "migrate-sequence-gap",
            "profiling-sample-record-threshold-ms",
        ],
        _ => {
            &["proc-title-template", "masterauth", "min-replicas-to-write", "min-replicas-max-lag"]
        }
    };
    futures_util::future::join_all(names.iter().map(|name| node.config(name))).await
}

#[tokio::test]
async fn no_fault_and_no_request_sends_a_command() {
    let mut scene = watched(&redis(), 2).await;
    scene.set(json!({"min_replicas_to_write": 1})).await;
    assert_refused(&scene.fail_over(0, json!({"force": true})).await, "only watches");
    assert_refused(
        &scene.client().post(&format!("{CLUSTER}/sync?force=true"), &json!({})).await,
        "only watches",
    );
    let preview = portolan(&scene.group, "cluster preview ns/c").await;
    assert!(
        preview.contains("proc-title-template") && preview.contains("min-replicas-to-write"),
        "{preview}"
    );
    has_only_been_read(&scene.nodes[0]).await;
    assert!(
        scene.nodes[0]
            .call(&["INFO", "commandstats"])
            .await
            .text()
            .contains("cmdstat_set:calls=20,")
    );
    portolan_says(&scene.group, "availability", "only watched").await;

    scene.nodes[0].kill();
    says_what_if(&scene, &format!("would have promoted {}", scene.nodes[1].addr())).await;
    let trouble = scene.trouble("node-down").await;
    assert!(trouble.contains("only watches"), "{trouble}");
    scene.nodes[0].wipe();
    scene.nodes[0].restart().await;
    says_what_if(&scene, "without a failover").await;
    scene.event("writes-lost").await;
    scene.all_follow(0).await;
    scene.group.members[0].stop().await;
    scene.group.members[0].start_ready().await;
    portolan(&scene.group, "cluster delete ns/c").await;
    for node in &scene.nodes {
        has_only_been_read(node).await;
    }
}

#[tokio::test]
async fn a_user_who_can_change_nothing_sees_the_failover_of_sentinels_compared() {
    let nodes = by_hand(&redis(), 2).await;
    for node in &nodes {
        let line = format!("ACL SETUSER reader {READER}");
        assert_eq!(node.call(&Vec::from_iter(line.split(' '))).await.text(), "OK");
        node.call(&["CONFIG", "REWRITE"]).await;
    }
    let _sentinels = RedisSentinel::watching(&nodes, "c", 3, Duration::from_secs(8)).await;
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    let request = json!({"nodes": [scene.nodes[0].addr()], "username": "reader", "password": "secret", "mode": "watch"});
    scene.answers(201, "POST", "/import", request).await;
    scene.write(20).await;
    scene.all_follow(0).await;
    scene.is_calm().await;
    let refusal = scene.answers(409, "PUT", "/mode", json!({"mode": "manage"})).await;
    assert!(refusal.body.contains("ACL SETUSER reader"), "{}", refusal.body);

    scene.nodes[0].kill();
    scene.is_master(0, 1).await;
    let compared =
        says_what_if(&scene, &format!("Sentinel promoted {}", scene.nodes[1].addr())).await;
    assert!(compared.contains("would have promoted the same node"), "{compared}");
    scene
        .until("the incident has the comparison", async || {
            let list = portolan(&scene.group, "incident list --json").await;
            let number = &serde_json::from_str::<serde_json::Value>(&list).unwrap()["incidents"][0]
                ["number"];
            let shown = portolan(
                &scene.group,
                &format!("incident show {} --json", number.as_u64().ok_or(list)?),
            )
            .await;
            shown.contains(&compared).then_some(()).ok_or(shown)
        })
        .await;
    scene.nodes[0].restart().await;
    scene.all_follow(1).await;
    scene.is_calm().await;
}

async fn a_set_is_taken_over_and_given_back(options: RedisOptions) {
    let mut scene = watched(&options, 2).await;
    let own = settings(&scene.nodes[0]).await;
    scene.nodes[1].call(&["SLAVEOF", "NO", "ONE"]).await;
    let refusal = scene.answers(409, "PUT", "/mode", json!({"mode": "manage"})).await;
    assert!(refusal.body.contains("could overwrite its data"), "{}", refusal.body);
    // Kvrocks follows no server that it still takes for its replica.
    scene
        .until("the old master has lost its replica", async || {
            let count = scene.nodes[0].info("connected_slaves").await.unwrap();
            (count == "0").then_some(()).ok_or(count)
        })
        .await;
    scene.nodes[0].replicate(&scene.nodes[1]).await;
    scene.all_follow(1).await;

    let load = scene.load(Duration::from_millis(5)).await;
    portolan(&scene.group, "cluster set ns/c --mode manage").await;
    assert_ne!(settings(&scene.nodes[0]).await, own);
    scene.hand_over(0, 0).await;
    scene.has_served(load).await;
    scene.all_follow(0).await;

    portolan(&scene.group, "cluster set ns/c --mode watch").await;
    scene.probed().await;
    assert_eq!(settings(&scene.nodes[0]).await, own);
    scene.nodes[0].kill();
    says_what_if(&scene, "would have promoted").await;
    assert_eq!(scene.nodes[1].info("master_port").await, Some(scene.nodes[0].port().to_string()));
    assert_eq!(settings(&scene.nodes[1]).await, own);
}

#[tokio::test]
async fn a_redis_set_is_taken_over_and_given_back() {
    a_set_is_taken_over_and_given_back(redis()).await;
}

#[tokio::test]
async fn a_kvrocks_set_is_taken_over_and_given_back() {
    needs_kvrocks!();
    a_set_is_taken_over_and_given_back(RedisOptions::standalone(Flavour::Kvrocks)).await;
}

#[tokio::test]
async fn the_last_copy_outlasts_a_time_of_watching() {
    let mut scene = Scene::replica_set(&redis(), 2).await;
    scene.set(json!({"automatic_failover": false})).await;
    scene.write(20).await;
    scene.all_follow(0).await;
    scene.nodes[0].kill();
    scene.nodes[0].wipe();
    scene.refusal("switched off").await;
    let said = portolan(&scene.group, "cluster set ns/c --mode watch").await;
    assert!(said.contains("may have the last copy"), "{said}");
    scene.nodes[0].restart().await;
    scene.refusal("came back").await;
    portolan(&scene.group, "cluster set ns/c --mode manage --automatic-failover true").await;
    scene.all_follow(1).await;
    assert_eq!(scene.missing().await, 0);
}

/// One group manages the cluster, as another controller would, and a second one watches it.
async fn another_controller_is_followed(options: RedisOptions) {
    let mut owner = Scene::new(&options, 2, 2).await;
    owner.set(json!({"automatic_failover": false})).await;
    owner.write(20).await;
    let watcher = Scene::unmanaged(brisk(), vec![]).await;
    watcher.answers(201, "POST", "/import", json!({"nodes": owner.seeds(), "mode": "watch"})).await;
    let slot = json!({"slot": 5, "target": 1});
    watcher.answers(409, "POST", "/migrate", slot.clone()).await;
    owner.job_is(owner.migrate(slot).await[0], "done").await;
    watcher
        .until("the slot has its new owner", async || {
            let (ours, theirs) = (watcher.shards().await, owner.shards().await);
            (ours[1]["slot_ranges"] == theirs[1]["slot_ranges"])
                .then_some(())
                .ok_or(ours[1].to_string())
        })
        .await;
    watcher.all_up().await;
    owner.nodes[0].kill();
    says_what_if(&watcher, "would have promoted").await;
    throughout(Duration::from_secs(1), async || {
        assert_eq!(owner.nodes[1].info("role").await.as_deref(), Some("slave"));
    })
    .await;
    owner.set(json!({})).await;
    says_what_if(&watcher, "would have promoted the same node").await;
    watcher.answers(200, "POST", "/sync?adopt=true", json!({})).await;
    assert_eq!(watcher.shards().await.len(), 2, "the dead master has stayed in its shard");
    owner.nodes[0].restart().await;
    owner.is_copy(0, 1).await;
    owner.is_calm().await;
    watcher.is_calm().await;

    owner.group.kill9_all();
    portolan(&watcher.group, "cluster set ns/c --mode manage").await;
    owner.nodes[1].kill();
    watcher.master_becomes(0, &owner.nodes[0]).await;
    assert_eq!(owner.missing().await, 0);
}

#[tokio::test]
async fn another_controller_of_kvrocks_is_followed() {
    needs_kvrocks!();
    another_controller_is_followed(kvrocks()).await;
}

#[tokio::test]
async fn another_controller_of_redis_is_followed() {
    another_controller_is_followed(RedisOptions::new(Flavour::Redis7)).await;
}

#[tokio::test]
async fn a_file_imports_for_watching_and_keeps_a_mode_that_it_leaves_out() {
    let scene = Scene::unmanaged(as_sentinels(1), by_hand(&redis(), 2).await).await;
    let file = tempfile::NamedTempFile::with_suffix(".json").unwrap();
    for (mode, is_managed) in [
        (Some("watch"), false),
        (None, false),
        (Some("manage"), true),
        (None, true),
        (Some("watch"), false),
    ] {
        let state =
            json!({"clusters": {"ns/c": {"import": {"nodes": scene.seeds()}, "mode": mode}}});
        std::fs::write(&file, state.to_string()).unwrap();
        let was_managed = settings(&scene.nodes[1]).await[0].contains("portolan");
        let said = portolan(&scene.group, &format!("apply {}", file.path().display())).await;
        assert_eq!(said.contains("user default"), was_managed && !is_managed, "{said}");
        assert_eq!(settings(&scene.nodes[1]).await[0].contains("portolan"), is_managed, "{mode:?}");
    }
}

#[tokio::test]
async fn a_staging_copy_leaves_a_replica_set_to_production() {
    for mode in ["watch", "manage"] {
        let mut production = Scene::replica_set(&redis(), 2).await;
        production.write(20).await;
        production.all_follow(0).await;
        let staging = staging_copy(&production.group, brisk(), mode).await;
        // The second handover comes after the first round of the copy.
        production.hand_over(0, 1).await;
        portolan_says(&staging, "availability", "ns/c").await;
        production.hand_over(0, 0).await;
        portolan_says(&staging, "cluster preview ns/c", "has the mode watch").await;
        if mode == "manage" {
            portolan_says(&staging, "status --json", "(yielded)").await;
        }
        production.all_follow(0).await;
        production.has_lost_nothing().await;
        production.group.kill9_all();
        portolan(&staging, "cluster delete ns/c").await;
        assert!(settings(&production.nodes[1]).await[0].contains("portolan"), "{mode}");
    }
}

#[tokio::test]
async fn a_drained_node_is_resumed_while_its_cluster_is_watched() {
    let scene = Scene::replica_set(&redis(), 2).await;
    let replica = scene.nodes[1].addr();
    portolan(&scene.group, &format!("node drain ns/c {replica}")).await;
    portolan(&scene.group, "cluster set ns/c --mode watch").await;
    Remedy::of(NodeDrained, &scene.group.members[0], "resume").await.works().await;
    scene.is_calm().await;
}

#[tokio::test]
async fn a_staging_copy_does_not_bring_back_a_node_that_production_removes() {
    let mut production = Scene::new(&RedisOptions::new(Flavour::Redis7), 1, 3).await;
    production.write(20).await;
    production.all_follow(0).await;
    let staging = staging_copy(&production.group, brisk(), "manage").await;
    portolan_says(&staging, "availability", "ns/c").await;
    let id = production.nodes[2].call(&["CLUSTER", "MYID"]).await.text();
    portolan(&production.group, &format!("node delete ns/c 0 {id}")).await;
    let remedy = Remedy::of(VersionConflict, &staging.members[0], "--mode manage").await;
    production.is_calm().await;
    assert_eq!(production.nodes[2].info("role").await.as_deref(), Some("master"));

    production.group.kill9_all();
    remedy.works().await;
    assert_eq!(production.missing().await, 0);
}

#[tokio::test]
async fn a_staging_copy_that_lets_go_leaves_the_settings_of_production() {
    let mut production = Scene::replica_set(&redis(), 2).await;
    production.all_follow(0).await;
    let one = staging_copy(&production.group, brisk(), "manage").await;
    let other = staging_copy(&production.group, brisk(), "manage").await;
    production.group.kill9_all();
    for (staging, line) in [(one, "cluster set ns/c --mode watch"), (other, "cluster delete ns/c")]
    {
        let said = portolan(&staging, line).await;
        assert!(said.contains("portolan node release"), "{said}");
        assert!(settings(&production.nodes[1]).await[0].contains("portolan"), "{line}");
    }
}

#[tokio::test]
async fn a_user_who_can_change_nothing_watches_a_sharded_cluster() {
    let mut owner = Scene::new(&RedisOptions::new(Flavour::Valkey9), 2, 2).await;
    owner.is_calm().await;
    owner.group.kill9_all();
    let line = format!("ACL SETUSER reader {READER} +cluster|info +cluster|myid +cluster|nodes");
    for node in &owner.nodes {
        assert_eq!(node.call(&Vec::from_iter(line.split(' '))).await.text(), "OK");
    }
    let watcher = Scene::unmanaged(brisk(), vec![]).await;
    let request = json!({"nodes": owner.seeds(), "username": "reader", "password": "secret", "mode": "watch"});
    watcher.answers(201, "POST", "/import", request).await;
    watcher.all_up().await;
    watcher.is_calm().await;
    owner.nodes[0].kill();
    says_what_if(&watcher, "would have promoted").await;
}

#[tokio::test]
async fn the_mode_of_the_group_reaches_its_clusters() {
    let scene = watched(&redis(), 2).await;
    let preview = portolan(&scene.group, "group preview").await;
    assert!(preview.contains("ns/c") && preview.contains("proc-title-template"), "{preview}");
    has_only_been_read(&scene.nodes[0]).await;
    for mode in ["manage", "watch"] {
        let said = portolan(&scene.group, &format!("group set --mode {mode}")).await;
        assert_eq!(said.contains("user default"), mode == "watch", "{said}");
        assert_eq!(settings(&scene.nodes[1]).await[0].contains("portolan"), mode == "manage");
    }
}
