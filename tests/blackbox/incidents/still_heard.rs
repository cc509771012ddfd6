//! A Kvrocks master does not answer the members, and its replica is still linked to it.

use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{Network, Setup, needs_kvrocks};

use crate::scene::{Scene, brisk, throughout};
use crate::stage::kvrocks;

/// Keeps the server busy for six seconds, and then writes.
const LONG_SCRIPT: &str = "
    local function now() local time = redis.call('TIME') return time[1] + time[2] / 1e6 end
    local start = now()
    while now() < start + 6 do end
    return redis.call('SET', KEYS[1], 'done')";

/// The member runs on host 0, the master on host 1.
async fn with_member_apart() -> (Scene, Arc<Network>) {
    let network = Arc::new(Network::new(3));
    let on_host_0 = Setup { network: Some(network.clone()), ..brisk() };
    (Scene::apart(on_host_0, &network).await, network)
}

#[tokio::test]
async fn a_master_that_only_the_members_cannot_reach_stays() {
    needs_kvrocks!();
    let (scene, network) = with_member_apart().await;
    let load = scene.load(Duration::from_millis(20)).await;
    network.cut(0, 1);
    scene.event("node-down").await;
    throughout(Duration::from_secs(3), async || {
        scene.has_no_event("failover").await;
    })
    .await;
    scene.event("failover-refused").await;
    network.mend(0, 1);

    scene.is_calm().await;
    scene.has_served(load).await;
    scene.has_no_event("failover").await;
    scene.is_copy(1, 0).await;
}

#[tokio::test]
async fn a_master_that_runs_a_long_script_stays() {
    needs_kvrocks!();
    let mut scene = Scene::new(&kvrocks(), 1, 2).await;
    scene.write(100).await;
    let script = ["EVAL", LONG_SCRIPT, "1", "result"];
    assert_eq!(scene.nodes[0].call(&script).await.text(), "OK");
    scene.event("node-down").await;
    scene.has_no_event("failover").await;

    scene.is_calm().await;
    scene.is_copy(1, 0).await;
    let result = scene.nodes[1].value("result").await;
    assert_eq!(result, Ok(Some("done".to_owned())));
    scene.has_lost_nothing().await;
}

/// No write arrives at the replica, so the master may be cut off from its clients, too.
#[tokio::test]
async fn an_idle_master_that_only_its_replica_hears_is_replaced_in_the_end() {
    needs_kvrocks!();
    let (mut scene, network) = with_member_apart().await;
    scene.write(100).await;
    network.cut(0, 1);
    scene.event("node-down").await;
    scene.has_no_event("failover").await;
    scene.is_master(0, 1).await;
    scene.event("failover-refused").await;
    network.mend(0, 1);
    scene.is_copy(0, 1).await;
    scene.has_lost_nothing().await;
}
