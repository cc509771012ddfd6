//! Portolan takes a replica set over from running Sentinels.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisSentinel};
use serde_json::json;

use super::by_hand;
use crate::scene::{Scene, as_sentinels, assert_refused};
use crate::stage::CLUSTER;

#[tokio::test]
async fn sentinels_are_followed_and_warned_of_until_they_stop() {
    let nodes = by_hand(&RedisOptions::standalone(Flavour::Redis7), 3).await;
    let sentinels = RedisSentinel::watching(&nodes, "c", 2, Duration::from_secs(30)).await;
    let mut scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    scene.offer(0, "before", "the import").await.unwrap();

    let addr = sentinels[0].addr();
    let mistyped = json!({"sentinel": {"addr": addr, "master_name": "mistyped"}});
    let path = format!("{CLUSTER}/import");
    assert_refused(&scene.client().post(&path, &mistyped).await, "mistyped");
    scene
        .answers(201, "POST", "/import", json!({"sentinel": {"addr": addr}}))
        .await;
    assert_eq!(scene.statuses().await.unwrap().len(), 3);
    scene.warns("Sentinel", true).await;
    scene.write(20).await;
    scene.all_follow(0).await;

    let reply = sentinels[0].call(&["SENTINEL", "FAILOVER", "c"]).await;
    assert_eq!(reply.text(), "OK");
    let theirs = scene.successor_of(0).await;
    let chosen = format!("+selected-slave slave {}", scene.nodes[theirs].addr());
    assert!(
        sentinels[0].log().contains(&chosen),
        "{}",
        sentinels[0].log()
    );
    scene.write(20).await;
    scene.all_follow(theirs).await;

    drop(sentinels);
    scene.warns("Sentinel", false).await;
    scene.all_follow(theirs).await;
    scene.nodes[theirs].kill();
    scene.successor_of(theirs).await;
    scene.write(20).await;
    // A possible loss may be reported all the same: Sentinels go on publishing at their old master, which counts as a
    // write there.
    assert_eq!(scene.missing().await, 0, "{}", scene.story().await);
}
