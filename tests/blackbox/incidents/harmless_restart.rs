//! A master returns with all of its data. Whatever protected its replica meanwhile is undone, and nobody is alarmed.

use portolan_tests::{Flavour, RedisOptions, eventually, needs_kvrocks};
use serde_json::json;

use crate::scene::Scene;
use crate::stage::kvrocks;

const PASSWORD: &str = "secret";

/// One shard with a password, which its replica must still have afterwards.
async fn shard(options: RedisOptions) -> Scene {
    let mut scene = Scene::new(&options.with_password(PASSWORD), 1, 2).await;
    // However long the restart takes, it is no reason for a failover.
    scene.set(json!({"failover_after": 1_000})).await;
    scene.write(1_000).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    scene
}

async fn goes_on_as_before(mut scene: Scene) {
    scene.write(100).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
    scene.has_no_event("failover").await;
    scene.has_no_event("needs-resync").await;
    assert_eq!(scene.nodes[1].config("masterauth").await, PASSWORD);
}

async fn raises_no_alarm(options: RedisOptions) {
    let mut scene = shard(options).await;
    scene.nodes[0].restart().await;
    goes_on_as_before(scene).await;
}

#[tokio::test]
async fn redis_that_returns_with_its_append_only_file_raises_no_alarm() {
    raises_no_alarm(RedisOptions::new(Flavour::Redis7)).await;
}

#[tokio::test]
async fn kvrocks_that_returns_intact_raises_no_alarm() {
    needs_kvrocks!();
    raises_no_alarm(kvrocks().with("use-rsid-psync", "yes")).await;
}

#[tokio::test]
async fn keys_that_expire_while_valkey_is_down_are_no_loss() {
    let mut scene = shard(RedisOptions::new(Flavour::Valkey9)).await;
    let master = &scene.nodes[0];
    for n in 0..50 {
        let key = format!("session:{n}");
        assert_eq!(master.call(&["SET", &key, "1", "PX", "1500"]).await.text(), "OK");
    }
    scene.probed().await;
    scene.nodes[0].kill();
    eventually("the keys have expired", async || {
        let last = scene.nodes[1].value("session:49").await?;
        last.map_or(Ok(()), Err)
    })
    .await;
    scene.nodes[0].restart().await;
    goes_on_as_before(scene).await;
}

#[tokio::test]
async fn a_new_leader_resumes_replication_after_a_harmless_master_restart() {
    needs_kvrocks!();
    let mut scene = shard(kvrocks()).await;
    scene.nodes[0].kill();
    scene.probed().await;
    scene.group.kill9_all();
    scene.nodes[0].restart().await;
    scene.group.restart_all().await;
    goes_on_as_before(scene).await;
}
