//! Settings that Portolan has replaced get their operator's values back.

use portolan_tests::needs_kvrocks;
use portolan_tests::{Flavour, RedisOptions};
use serde_json::json;

use crate::scene::{Scene, portolan};

async fn has_settings<const N: usize>(scene: &Scene, expected: [(&str, &str); N]) {
    let has_them = async || {
        for (name, value) in expected {
            let found = scene.nodes[0].config(name).await;
            (found == value).then_some(()).ok_or(format!("{name} {found}"))?;
        }
        Ok(())
    };
    scene.until("the master has these settings", has_them).await;
}

#[tokio::test]
async fn the_limits_on_replicas_return_when_portolan_no_longer_sets_them() {
    let own = [("min-replicas-to-write", "1"), ("min-replicas-max-lag", "7")];
    let options =
        RedisOptions::standalone(Flavour::Redis7).with(own[0].0, own[0].1).with(own[1].0, own[1].1);
    let scene = Scene::replica_set(&options, 3).await;
    let portolans = [(own[0].0, "2"), (own[1].0, "2")];
    scene.set(json!({"min_replicas_to_write": 2})).await;
    has_settings(&scene, portolans).await;
    scene.set(json!({})).await;
    has_settings(&scene, own).await;

    scene.set(json!({"min_replicas_to_write": 2})).await;
    has_settings(&scene, portolans).await;
    portolan(&scene.group, "cluster delete ns/c").await;
    has_settings(&scene, own).await;
}

#[tokio::test]
async fn the_settings_that_hold_the_tag_of_kvrocks_return_with_the_end_of_its_cluster() {
    needs_kvrocks!();
    let own = [
        ("migrate-pipeline-size", "33"),
        ("migrate-sequence-gap", "444"),
        ("profiling-sample-record-threshold-ms", "55"),
    ];
    let options = own
        .iter()
        .fold(RedisOptions::standalone(Flavour::Kvrocks), |options, it| options.with(it.0, it.1));
    let scene = Scene::replica_set(&options, 2).await;
    assert_ne!(scene.nodes[0].config(own[0].0).await, own[0].1);
    portolan(&scene.group, "cluster delete ns/c").await;
    has_settings(&scene, own).await;
}
