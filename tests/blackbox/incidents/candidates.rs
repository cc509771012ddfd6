//! An operator has told a replica never to become the master.

use portolan_tests::{Flavour, RedisOptions, RedisServer, needs_kvrocks};

use crate::scene::{Scene, brisk};

/// The first replica has the setting; of two equal ones it would be chosen.
async fn is_passed_over(flavour: Flavour, setting: &'static str, value: &str) {
    let usual = RedisOptions::new(flavour);
    let mut nodes = vec![];
    for options in [usual.clone(), usual.clone().with(setting, value), usual] {
        nodes.push(RedisServer::start(options).await);
    }
    let mut scene = Scene::of(brisk(), nodes, 3).await;
    scene.write(100).await;
    scene.is_copy(1, 0).await;
    scene.is_copy(2, 0).await;

    scene.nodes[0].kill();
    let failover = scene.told("failover").await;
    assert!(failover.starts_with(&scene.nodes[2].addr()), "{failover}");
    scene.is_master(0, 2).await;
    scene.write(100).await;
    scene.is_copy(1, 2).await;
    scene.has_lost_nothing().await;

    // Not even as the last one.
    scene.probed().await;
    scene.nodes[2].kill();
    scene.event("failover-refused").await;
    scene.probed().await;
    assert_eq!(scene.count_events("failover").await, 1);
    assert!(scene.nodes[1].follows().await.is_some());
}

#[tokio::test]
async fn a_kvrocks_replica_with_priority_0_is_passed_over() {
    needs_kvrocks!();
    is_passed_over(Flavour::Kvrocks, "slave-priority", "0").await;
}

#[tokio::test]
async fn a_redis_replica_with_priority_0_is_passed_over() {
    is_passed_over(Flavour::Redis7, "replica-priority", "0").await;
}

#[tokio::test]
async fn a_valkey_replica_that_must_not_fail_over_is_passed_over() {
    is_passed_over(Flavour::Valkey9, "cluster-replica-no-failover", "yes").await;
}
