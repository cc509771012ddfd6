//! What measuring the steps of a migration costs the source.

use portolan_tests::{Flavour, RedisOptions, Resp};
use serde_json::json;

use super::cluster::two_shards;
use crate::stage::{config_set, on_servers};

fn count_of(word: &str, answer: &Resp) -> usize {
    match answer {
        Resp::Array(parts) => parts.iter().map(|it| count_of(word, it)).sum(),
        other => usize::from(other.text() == word),
    }
}

// A `SCAN` with `MATCH` skips slots, and passes all deleted keys for each of them. Other clients wait meanwhile.
on_servers!(later_steps_do_not_skip_over_the_slots_that_have_left: kvrocks);
async fn later_steps_do_not_skip_over_the_slots_that_have_left(flavour: Flavour) {
    let mut scene = two_shards(&RedisOptions::new(flavour), 1).await;
    scene.fill(90..=90, 1).await;
    scene.fill(100..=163, 32).await;
    config_set(&scene.nodes[0], "slowlog-max-len", "100000").await;
    config_set(&scene.nodes[0], "slowlog-log-slower-than", "0").await;
    scene.moves(json!({"target": 1, "slot": "100-163"})).await;

    let commands = scene.nodes[0].call(&["SLOWLOG", "GET", "100000"]).await;
    let [skips, steps] = ["MATCH", "MIGRATE"].map(|word| count_of(word, &commands));
    assert!((1..=steps / 2).contains(&skips), "{skips} skips in {steps} steps");
    scene.has_lost_nothing().await;
}
