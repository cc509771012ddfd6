//! A schedule moves slots only while that helps.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_tests::Flavour;
use serde_json::json;

use super::seeded::number_in;
use super::servers::{FIRST_SHARD, can_count, even, figure, fullest, three_shards};
use super::traffic::{Command, Traffic};
use crate::scene::{Scene, portolan, throughout};
use crate::stage::{key_in, on_servers};

/// Waits until the traffic flows.
async fn first_shard_is_hot(scene: &Scene) {
    let is_hot = async || {
        let shares = scene.shares_of_commands().await;
        (shares[0] > 0.9).then_some(()).ok_or(format!("{shares:?}"))
    };
    scene.until("the first shard gets the commands", is_hot).await;
}

on_servers!(a_schedule_tries_one_step_against_a_hot_key_and_waits_for_another_load: redis_7, kvrocks);
async fn a_schedule_tries_one_step_against_a_hot_key_and_waits_for_another_load(flavour: Flavour) {
    let scene = three_shards(flavour, false).await;
    let traffic = Traffic::start(scene.nodes[0].addr(), Command::Get, vec![(key_in(100), 3_000.0)]);
    first_shard_is_hot(&scene).await;
    scene.answers(200, "PUT", "/automatic", json!({"policy": "hot-slots", "interval_s": 10})).await;
    let notice = scene.trouble("balancing-stopped").await;
    assert!(notice.contains("no gain") && notice.contains("nothing was promised"), "{notice}");
    let shown = portolan(&scene.group, "cluster balancing show ns/c").await;
    assert!(shown.contains("waits until the load has changed"), "{shown}");

    let by_hand = scene.rebalance(json!({"policy": "hot-slots"})).await;
    assert!(by_hand["nothing_to_do"][0].to_string().contains("no gain"), "{by_hand}");
    throughout(Duration::from_secs(18), async || assert_eq!(scene.applied_plans().await.len(), 1))
        .await;
    let trial = scene.applied_plans().await.remove(0);
    assert_eq!(
        (&trial["size"]["slots"], &figure(&trial, "ops")["source"]),
        (&json!(1_024), &json!("average"))
    );

    traffic.change(even(7_000.0, FIRST_SHARD));
    scene
        .until("a later plan has helped", async || {
            let plans = scene.applied_plans().await;
            plans
                .iter()
                .any(|it| it["has_gained"] == true)
                .then_some(())
                .ok_or(json!(plans).to_string())
        })
        .await;
    assert_eq!(scene.troubles("balancing-stopped").await, [""; 0]);
    assert!(fullest(&scene.shares_of_commands().await) < 0.75);
}

on_servers!(a_slot_that_no_move_can_relieve_is_named: redis_8, valkey);
async fn a_slot_that_no_move_can_relieve_is_named(flavour: Flavour) {
    let scene = three_shards(flavour, true).await;
    let _traffic =
        Traffic::start(scene.nodes[0].addr(), Command::Get, vec![(key_in(100), 3_000.0)]);
    first_shard_is_hot(&scene).await;
    let plan = scene.rebalance(json!({"policy": "hot-slots"})).await;
    assert_eq!(plan["state"], "nothing-to-do", "{plan}");
    assert!(plan["nothing_to_do"][0].to_string().contains("slot 100 alone"), "{plan}");
}

/// `PORTOLAN_FAULTS_SECONDS` makes it last longer.
#[tokio::test]
async fn a_balanced_cluster_stays_untouched() {
    let time = Duration::from_secs(number_in("PORTOLAN_FAULTS_SECONDS").unwrap_or(20));
    let flavours = [Flavour::Redis7, Flavour::Redis8, Flavour::Valkey9, Flavour::Kvrocks];
    let runs = flavours.into_iter().filter(|it| !it.is_missing()).map(|flavour| async move {
        let mut scene = three_shards(flavour, true).await;
        scene.write(3_000).await;
        let _traffic = Traffic::start(scene.nodes[0].addr(), Command::Get, even(3_600.0, 16_383));
        scene.shares_of_commands().await;
        scene
            .answers(200, "PUT", "/automatic", json!({"policy": "hot-slots", "interval_s": 10}))
            .await;
        tokio::time::sleep(time).await;
        let last = scene
            .until("the schedule has seen the load in the best figure", async || {
                let last = scene.all_plans().await.pop().unwrap_or_default();
                let unit = if can_count(flavour) { "of CPU" } else { "commands/s" };
                let has_seen = last["nothing_to_do"].to_string().contains(unit);
                has_seen.then(|| last.clone()).ok_or(last.to_string())
            })
            .await;
        eprintln!("{flavour:?}: plan {}: {}", last["id"], last["nothing_to_do"]);
        assert_eq!(
            scene.count_events("migration-started").await,
            0,
            "{flavour:?}\n{}",
            scene.story().await
        );
    });
    join_all(runs).await;
}
