//! Redis 8 moves slots with its own atomic migration, which does not stall on big keys.

use std::time::Duration;

use portolan_tests::{Flavour, Resp, lacks_redis_8};
use serde_json::json;

use super::cluster::{SLOTS, calls, with_data};
use crate::scene::Scene;

/// Moves slots under writers, and returns whether the source has sent keys with `MIGRATE`.
async fn moves_key_by_key(scene: &Scene) -> bool {
    let load = scene.load(Duration::from_millis(5)).await;
    scene.moves(json!({"target": 1, "slot": SLOTS})).await;
    scene.has_served(load).await;
    scene.has_no_open_slot().await;
    assert_eq!(scene.counts().await, [8_192 - 64, 8_192 + 64]);
    calls(&scene.nodes[0], "migrate").await > 0
}

#[tokio::test]
async fn redis_8_moves_slots_atomically() {
    if lacks_redis_8() {
        return;
    }
    let scene = with_data(Flavour::Redis8, 2).await;
    assert!(!moves_key_by_key(&scene).await);
}

#[tokio::test]
async fn redis_8_moves_key_by_key_for_a_user_without_the_right_to_migrate_atomically() {
    if lacks_redis_8() {
        return;
    }
    let scene = with_data(Flavour::Redis8, 2).await;
    for node in &scene.nodes {
        let reply = node.call(&["ACL", "SETUSER", "default", "-cluster|migration"]).await;
        assert_eq!(reply, Resp::ok());
    }
    assert!(moves_key_by_key(&scene).await);
    scene.has_no_event("migration-failed").await;
}
