//! What measuring plans and steps costs the source.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, Resp};
use serde_json::json;

use super::cluster::{KEYS, ballast, two_shards, with_data};
use crate::scene::Scene;
use crate::stage::{config_set, key_in, on_servers};

fn count_of(word: &str, answer: &Resp) -> usize {
    match answer {
        Resp::Array(parts) => parts.iter().map(|it| count_of(word, it)).sum(),
        other => usize::from(other.text() == word),
    }
}

/// Moves slots from the first shard, and returns the commands that it has got meanwhile.
async fn commands_of_move(scene: &Scene, slots: &str) -> Resp {
    config_set(&scene.nodes[0], "slowlog-max-len", "100000").await;
    config_set(&scene.nodes[0], "slowlog-log-slower-than", "0").await;
    scene.nodes[0].call(&["SLOWLOG", "RESET"]).await;
    scene.moves(json!({"target": 1, "slot": slots})).await;
    scene.nodes[0].call(&["SLOWLOG", "GET", "100000"]).await
}

// A `SCAN` with `MATCH` skips slots, and passes all deleted keys for each of them. Other clients wait meanwhile.
on_servers!(later_steps_do_not_skip_over_the_slots_that_have_left: kvrocks);
async fn later_steps_do_not_skip_over_the_slots_that_have_left(flavour: Flavour) {
    // From slot 90, a skip would pass the first slot that moves.
    for (staying, needs_skip) in [(10, true), (90, false)] {
        let mut scene = two_shards(&RedisOptions::new(flavour), 1).await;
        scene.fill(staying..=staying, 1).await;
        scene.fill(100..=163, 32).await;
        let commands = commands_of_move(&scene, "100-163").await;
        let [skips, steps] = ["MATCH", "MIGRATE"].map(|word| count_of(word, &commands));
        let expected = if needs_skip { 1..=steps / 2 } else { 0..=0 };
        assert!(expected.contains(&skips), "{skips} skips in {steps} steps");
        scene.has_lost_nothing().await;
    }
}

on_servers!(a_later_migration_does_not_skip_over_the_slots_of_an_earlier_one: kvrocks);
async fn a_later_migration_does_not_skip_over_the_slots_of_an_earlier_one(flavour: Flavour) {
    let mut scene = two_shards(&RedisOptions::new(flavour), 1).await;
    scene.fill(60..=263, 16).await;
    scene.moves(json!({"target": 1, "slot": "100-163"})).await;
    // This measures at the other node.
    scene.moves(json!({"target": 0, "slot": "16000"})).await;
    let commands = commands_of_move(&scene, "200-263").await;
    assert_eq!(count_of("MATCH", &commands), 0);
    let job = scene.job(2).await.unwrap();
    assert_eq!(
        (&job["slots"], &job["size"]["keys"]),
        (&json!("200-263"), &json!(64 * 16)),
        "{job}"
    );
    scene.has_lost_nothing().await;
}

on_servers!(no_step_lists_the_slots_that_stay: kvrocks);
async fn no_step_lists_the_slots_that_stay(flavour: Flavour) {
    const STAYING: usize = 20_000;
    let mut scene = two_shards(&RedisOptions::new(flavour), 1).await;
    let tags = Vec::from_iter((100..1_100).map(key_in));
    let pairs = tags.iter().cycle().zip(0..STAYING);
    scene
        .write_pairs(pairs.map(|(tag, n)| (format!("{{{tag}}}{n}"), "v".to_owned())).collect())
        .await;
    scene.fill(1_100..=1_163, 32).await;
    let commands = commands_of_move(&scene, "1100-1163").await;
    let [pages, steps] = ["500", "MIGRATE"].map(|word| count_of(word, &commands));
    let most = steps * STAYING / 500 / 4;
    assert!((steps..=most).contains(&pages), "{pages} pages of 500 keys in {steps} steps");
    scene.has_lost_nothing().await;
}

on_servers!(a_plan_measures_each_key_once: redis_7);
async fn a_plan_measures_each_key_once(flavour: Flavour) {
    // A key that is big enough to have many elements gets a second look.
    let mut scene = two_shards(&RedisOptions::new(flavour), 1).await;
    let small = ballast(0..=63, 32).into_iter().map(|(key, _)| (key, "v".repeat(500)));
    scene.write_pairs(small.collect()).await;
    let plan = scene.plan_to_drain(json!({})).await;
    let moves = plan["moves"].as_array().unwrap().iter();
    assert_eq!(moves.filter_map(|it| it["keys"].as_u64()).sum::<u64>(), KEYS as u64, "{plan}");
    let calls = scene.nodes[0].call(&["INFO", "commandstats"]).await.text();
    assert!(calls.contains(&format!("cmdstat_memory|usage:calls={KEYS},")), "{calls}");
}

on_servers!(a_plan_by_sizes_watches_a_busy_master_only_once: valkey);
async fn a_plan_by_sizes_watches_a_busy_master_only_once(flavour: Flavour) {
    let scene = with_data(flavour, 1).await;
    let load = scene.load(Duration::ZERO).await;
    let plan = scene.plan_to_drain(json!({})).await;
    let figures = plan["figures"].as_array().unwrap().iter();
    assert_eq!(Vec::from_iter(figures.map(|it| &it["metric"])), ["keys", "bytes"], "{plan}");
    let calls = scene.nodes[0].call(&["INFO", "commandstats"]).await.text();
    assert!(calls.contains("cmdstat_cluster|slot-stats:calls=2,"), "{calls}");
    scene.has_served(load).await;
}
