//! Masters that die together are replaced together.

use std::time::{Duration, Instant};

use portolan_tests::{Flavour, RedisOptions, RedisServer, eventually, hash_slot, needs_kvrocks};

use crate::scene::Scene;
use crate::stage::{alone, kvrocks};

const SHARDS: usize = 10;

/// Between the first decision and the last.
const DECIDED_WITHIN_MS: u64 = 1_000;

/// Between the first shard that takes writes again and the last. It leaves room for a server that gets no processor
/// for a while; one failover in each round of probes would take twice as long.
const SERVED_WITHIN: Duration = Duration::from_secs(3);

/// A key in the middle of a shard's slots.
fn key_of(shard: usize) -> String {
    let middle = (2 * shard + 1) * 16_384 / (2 * SHARDS);
    let mut keys = (0..).map(|n| format!("probe:{n}"));
    let is_near = |key: &String| usize::from(hash_slot(key)).abs_diff(middle) < 100;
    keys.find(is_near).unwrap()
}

/// Writes to each replica until all accept. Returns for how long one was known to refuse while another was known to
/// accept: a delay of this test makes that shorter, never longer.
async fn spread_for_clients(scene: &Scene) -> Duration {
    let mut waiting: Vec<_> = (0..SHARDS).map(|shard| (shard, key_of(shard))).collect();
    let (mut first_accepted, mut last_refused) = (None, Instant::now());
    eventually("all shards take writes", async || {
        for (shard, key) in std::mem::take(&mut waiting) {
            let asked = Instant::now();
            let reply = scene.nodes[2 * shard + 1].call(&["SET", &key, "1"]).await;
            if reply.error().is_some() {
                last_refused = asked;
                waiting.push((shard, key));
            } else {
                first_accepted.get_or_insert_with(Instant::now);
            }
        }
        waiting.is_empty().then_some(()).ok_or(format!("{waiting:?}"))
    })
    .await;
    last_refused.saturating_duration_since(first_accepted.unwrap())
}

async fn ten_masters_are_replaced_together(options: RedisOptions) {
    let nodes = RedisServer::start_many(2 * SHARDS, &options).await;
    let mut scene = Scene::of(alone(), nodes, 2).await;
    scene.write(1_000).await;
    for shard in 0..SHARDS {
        scene.is_copy(2 * shard + 1, 2 * shard).await;
    }
    // For the daemon they die at one moment, however long the kills take.
    scene.daemon().pause();
    scene.nodes.iter_mut().step_by(2).for_each(RedisServer::kill);
    scene.daemon().resume();

    let spread = spread_for_clients(&scene).await;
    let (events, story) = (scene.events().await.unwrap(), scene.story().await);
    let failovers = events.iter().filter(|event| event["kind"] == "failover");
    let times: Vec<u64> = failovers.map(|it| it["at_ms"].as_u64().unwrap()).collect();
    assert_eq!(times.len(), SHARDS, "{story}");
    assert!(times[SHARDS - 1] - times[0] <= DECIDED_WITHIN_MS, "{story}");
    assert!(spread <= SERVED_WITHIN, "{spread:?}\n{story}");
    scene.has_no_event("failover-refused").await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn ten_kvrocks_masters_are_replaced_together() {
    needs_kvrocks!();
    ten_masters_are_replaced_together(kvrocks()).await;
}

#[tokio::test]
async fn ten_valkey_masters_are_replaced_together() {
    ten_masters_are_replaced_together(RedisOptions::new(Flavour::Valkey9)).await;
}
