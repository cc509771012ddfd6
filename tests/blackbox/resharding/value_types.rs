//! Kvrocks drops HyperLogLogs and Bloom filters from a migration of the type `redis-command`.

use portolan_tests::{ClusterClient, RedisOptions, Resp, needs_kvrocks};
use serde_json::json;

use super::cluster::two_shards;
use crate::scene::Scene;
use crate::stage::{key_in, kvrocks, old_kvrocks};

/// For each type: its slot, and the commands that write and read an element.
const TYPES: [(u16, &str, &str); 2] = [(5, "PFADD", "PFCOUNT"), (6, "BF.ADD", "BF.CARD")];

/// Two shards. The first has a key of each of the [`TYPES`], and strings in the slots 0 to 9.
async fn with_sketches(options: &RedisOptions) -> Scene {
    let mut scene = two_shards(options, 1).await;
    scene.fill(0..=9, 2).await;
    for (slot, add, _) in TYPES {
        assert_eq!(scene.nodes[0].call(&[add, &key_in(slot), "element"]).await, Resp::Integer(1));
    }
    scene
}

async fn has_its_sketches(scene: &Scene) {
    let mut client = ClusterClient::of(&scene.nodes);
    for (slot, _, count) in TYPES {
        let key = key_in(slot);
        assert_eq!(client.call(&key, &[count, &key]).await, Ok(Resp::Integer(1)), "{count}");
    }
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn all_types_move_from_a_source_that_is_set_to_send_commands() {
    needs_kvrocks!();
    let scene = with_sketches(&kvrocks().with("migrate-type", "redis-command")).await;
    scene.moves(json!({"target": 1, "slot": "0-9"})).await;
    has_its_sketches(&scene).await;
}

async fn only_plain_types_move_to_a_target_without_applybatch(migrate_type: &str) {
    let scene = with_sketches(&old_kvrocks().with("migrate-type", migrate_type)).await;
    for (slot, ..) in TYPES {
        let reply = scene.ask_to_migrate(json!({"target": 1, "slot": slot})).await;
        assert_eq!(reply.status, 409, "slot {slot}: {}", reply.body);
    }
    scene.moves(json!({"target": 1, "slot": "0-4"})).await;
    has_its_sketches(&scene).await;
}

#[tokio::test]
async fn types_that_commands_would_lose_stay_at_their_source() {
    needs_kvrocks!();
    only_plain_types_move_to_a_target_without_applybatch("redis-command").await;
}

/// Such a source falls back to commands by itself.
#[tokio::test]
async fn types_stay_at_a_source_whose_target_takes_no_raw_keys() {
    needs_kvrocks!();
    only_plain_types_move_to_a_target_without_applybatch("raw-key-value").await;
}
