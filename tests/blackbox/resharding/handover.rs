//! A Kvrocks source that has sent a slot serves it again if it gets a topology that still names it as the owner.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use portolan_tests::Treatment::{Hold, Pass};
use portolan_tests::{
    ClusterClient, ManagedCluster, NodeProxy, RedisServer, eventually, needs_kvrocks,
};
use serde_json::json;

use super::cluster::{MIB, ballast, two_shards};
use super::control::{CRAWL, started};
use crate::scene::{brisk, throughout};
use crate::stage::{RealStage, config_set, is_sending, key_in, kvrocks, put, takes_write};

/// Holds the topologies for the owner of slot 0. The first flag lets those pass that leave it the slot, and the second
/// one the handover.
fn hold_topologies(source: &NodeProxy) -> [Arc<AtomicBool>; 2] {
    let flags = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
    let [outdated, handover] = flags.clone();
    source.treat(move |words| {
        if !words.get(1).is_some_and(|it| it.eq_ignore_ascii_case("SETNODES")) {
            return Pass;
        }
        let passes = if words[2].contains("master - 0-") { &outdated } else { &handover };
        if passes.load(SeqCst) { Pass } else { Hold }
    });
    flags
}

/// The topology of the failover is slow on its way to the source, and arrives just after the last key has left.
#[tokio::test]
async fn a_failover_in_another_shard_causes_no_stale_read_before_the_handover() {
    needs_kvrocks!();
    let nodes = RedisServer::start_many(6, &kvrocks()).await;
    let proxy = NodeProxy::start(nodes[0].addr()).await;
    let mut addrs = Vec::from_iter(nodes.iter().map(RedisServer::addr));
    addrs[0] = proxy.addr();
    let cluster = ManagedCluster::create_at(brisk(), &addrs, None, 2).await;
    let mut stage = RealStage::around(cluster, nodes);
    let (key, mut client) = (key_in(0), ClusterClient::new(&addrs, None));
    put(&stage.nodes[0], &key, "old").await;
    client.pipeline_set(ballast(0..=0, 4_000)).await.unwrap();
    stage.all_up().await;
    stage.probed().await;

    config_set(&stage.nodes[0], "migrate-batch-rate-limit-mb", "1").await;
    let id = stage.migrate(json!({"target": 1, "slot": 0})).await[0];
    is_sending(&stage.nodes[0], "start").await;
    let [outdated, handover] = hold_topologies(&proxy);
    stage.nodes[4].kill();
    let (source, target) = (&stage.nodes[0], &stage.nodes[2]);
    stage.master_becomes(2, &stage.nodes[5]).await;
    config_set(source, "migrate-batch-rate-limit-mb", "64").await;
    let is_called_off = eventually("the step has ended", async || {
        let info = source.call(&["CLUSTER", "INFO"]).await.text();
        (!info.contains("state: start")).then(|| info.contains("state: fail")).ok_or(info)
    });
    // A step that was called off for the topology is repeated once the source has that.
    outdated.store(is_called_off.await, SeqCst);
    is_sending(source, "success").await;
    takes_write(target, &key, "new").await;

    outdated.store(true, SeqCst);
    throughout(Duration::from_secs(1), async || {
        let read = source.value(&key).await;
        assert!(read.is_err(), "the source answers {read:?}: {:?}", stage.events().await);
    })
    .await;
    handover.store(true, SeqCst);
    stage.job_is(id, "done").await;
    assert_eq!(client.get(&key).await, Ok(Some("new".into())));
    eventually("the source has deleted its copy, and knows the failover", async || {
        let (left, version) = (source.keys().await.len(), source.topology_version().await);
        let is_current = version == target.topology_version().await;
        (left == 0 && is_current).then_some(()).ok_or(format!("{left} keys, version {version}"))
    })
    .await;
}

/// Pins seed 433966 of the clusters' fault run. A node lifts its ban on writes only when it imports the slots itself.
#[tokio::test]
async fn a_former_source_that_is_promoted_again_takes_writes_to_slots_that_came_back() {
    needs_kvrocks!();
    let mut scene = two_shards(&kvrocks(), 2).await;
    scene.fill(0..=9, 4).await;
    scene.moves(json!({"target": 1, "slot": "0-9"})).await;
    scene.hand_over(0, 1).await;
    scene.moves(json!({"target": 0, "slot": "4-6"})).await;
    scene.hand_over(0, 0).await;
    takes_write(&scene.nodes[0], &key_in(5), "new").await;
    let story = scene.story().await;
    assert_eq!(story.matches("forbids writes to slots").count(), 1, "{story}");
    for id in [2, 3] {
        scene.job_ends(id, "done").await;
    }
    assert_eq!(scene.counts().await, [8_192 - 7, 8_192 + 7]);
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_paused_migration_of_forbidden_slots_does_not_keep_them_forbidden() {
    needs_kvrocks!();
    let mut scene = two_shards(&kvrocks(), 2).await;
    scene.fill(0..=31, 32).await;
    scene.fill(100..=109, 1).await;
    scene.moves(json!({"target": 1, "slot": "100-109"})).await;
    scene.hand_over(0, 1).await;
    scene.moves(json!({"target": 0, "slot": "104-106"})).await;
    scene.set(json!({"excluded_slots": ["32-99", "110-16383"]})).await;
    let plan = started(&scene, CRAWL).await["id"].clone();
    scene.act_on_plan(&plan, "pause", json!(null)).await;
    scene.plan_is(&plan, "paused").await;
    scene.hand_over(0, 0).await;
    takes_write(&scene.nodes[0], &key_in(105), "new").await;
    for id in [4, 5] {
        scene.job_ends(id, "done").await;
    }

    // The detour has borrowed a slot of the paused plan, which still ends with all of them at its target.
    scene.act_on_plan(&plan, "resume", json!({"max_bytes_per_s": 100 * MIB})).await;
    scene.plan_ends(&plan, "done").await;
    assert_eq!(scene.counts().await, [8_192 - 42, 8_192 + 42]);
    scene.has_lost_nothing().await;
}
