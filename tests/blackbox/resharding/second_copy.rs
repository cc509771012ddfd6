//! A moved key keeps its second copy: slots move only while a replica of the target confirms each step.

use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{Flavour, Network, RedisOptions, RedisServer};
use serde_json::{Value, json};

use super::cluster::{KEYS, MIB, SLOTS, refusals, with_data};
use crate::scene::{Scene, brisk, portolan, throughout};
use crate::stage::on_servers;

const SOURCE: usize = 0;
const TARGET: usize = 2;
const ITS_REPLICA: usize = 3;

/// A step has 1 MiB, and ends with a whole slot. That is an eighth of the keys, or a little more.
const KEYS_OF_A_STEP: usize = KEYS / 5;

/// Two shards of two nodes that can be cut from one another. The first shard has the data.
async fn apart(flavour: Flavour) -> Scene {
    let network = Arc::new(Network::new(4));
    let nodes = RedisServer::start_on(&network, 0..4, &RedisOptions::new(flavour)).await;
    let mut scene = Scene::of(brisk(), nodes, 2).await;
    scene.fill(0..=63, 32).await;
    for master in [SOURCE, TARGET] {
        scene.nodes[master + 1].caught_up_with(&scene.nodes[master]).await;
    }
    scene.probed().await;
    scene
}

/// Waits until a migration waits and says why. It must not end instead.
async fn is_held_back(scene: &Scene, id: u64) -> Value {
    let has_stopped = |job: &Value| match job["state"].as_str() {
        Some("queued") => job["reason"].as_str().is_some_and(|it| it.contains("replica")),
        state => matches!(state, Some("done" | "failed")),
    };
    let job = scene.job_has("stopped", id, has_stopped).await;
    assert_eq!(job["state"], "queued", "{job}");
    job
}

on_servers!(no_slot_moves_to_a_target_that_is_cut_from_its_replica: redis_7, redis_8, valkey, kvrocks);
async fn no_slot_moves_to_a_target_that_is_cut_from_its_replica(flavour: Flavour) {
    let mut scene = apart(flavour).await;
    scene.nodes[TARGET].cut_from(&scene.nodes[ITS_REPLICA]);
    let id = scene.migrate(json!({"target": 1, "slot": SLOTS})).await[0];
    is_held_back(&scene, id).await;

    scene.nodes[TARGET].kill();
    scene.is_master(1, ITS_REPLICA).await;
    assert_eq!(scene.missing().await, 0, "{}", scene.story().await);
}

on_servers!(a_migration_waits_while_the_replica_is_cut_off_and_then_goes_on: redis_7, redis_8, valkey, kvrocks);
async fn a_migration_waits_while_the_replica_is_cut_off_and_then_goes_on(flavour: Flavour) {
    let scene = apart(flavour).await;
    let (target, replica) = (&scene.nodes[TARGET], &scene.nodes[ITS_REPLICA]);
    let id = scene.migrate(json!({"target": 1, "slot": SLOTS, "max_bytes_per_s": MIB})).await[0];
    scene.job_has("moved a slot", id, |job| job["slots_done"].as_u64() > Some(0)).await;
    target.cut_from(replica);
    is_held_back(&scene, id).await;
    throughout(Duration::from_secs(2), async || {
        let (moved, copied) = (target.keys().await.len(), replica.keys().await.len());
        assert!(moved <= copied + KEYS_OF_A_STEP, "{moved} keys have moved, {copied} have a copy");
    })
    .await;

    target.reconnect_to(replica);
    scene.job_ends(id, "done").await;
    assert_eq!(replica.keys().await.len(), KEYS, "done means that the replica has the keys");
    scene.has_lost_nothing().await;
}

// Left alone, Valkey deletes the keys when it promotes such a replica.
on_servers!(a_replica_that_has_keys_without_knowing_of_their_slots_confirms_nothing: valkey);
async fn a_replica_that_has_keys_without_knowing_of_their_slots_confirms_nothing(flavour: Flavour) {
    let mut scene = apart(flavour).await;
    let (target, replica) = (&scene.nodes[TARGET], &scene.nodes[ITS_REPLICA]);
    target.cut_gossip_with(replica);
    let id = scene.migrate(json!({"target": 1, "slot": SLOTS})).await[0];
    is_held_back(&scene, id).await;
    replica.caught_up_with(target).await;
    let moved = target.keys().await.len();
    assert!((1..=KEYS_OF_A_STEP).contains(&moved), "{moved} keys have moved");

    scene.nodes[TARGET].kill();
    scene.is_master(1, ITS_REPLICA).await;
    scene.job_ends(id, "failed").await;
    assert_eq!(scene.missing().await, 0, "{}", scene.story().await);
    // No key is missing, but Portolan cannot know whether the last writes to them are.
    assert_eq!(scene.shards().await[1]["loss"]["count"], 0, "{}", scene.story().await);
    scene.trouble("writes-lost").await;
}

/// Starts a migration, and cuts the target from its replica after the first step has begun and before it ends.
async fn cut_within_a_step(scene: &Scene) -> u64 {
    let id = scene.holds_first_step().await;
    scene.nodes[TARGET].cut_from(&scene.nodes[ITS_REPLICA]);
    scene.lets_step_go().await;
    id
}

on_servers!(the_death_of_a_target_costs_one_step_at_most_and_is_counted: redis_7, redis_8, valkey, kvrocks);
async fn the_death_of_a_target_costs_one_step_at_most_and_is_counted(flavour: Flavour) {
    let mut scene = apart(flavour).await;
    let id = cut_within_a_step(&scene).await;
    is_held_back(&scene, id).await;
    scene.nodes[TARGET].kill();
    // Portolan waits for a master that alone has moved keys, so its operator has to give it up.
    scene.refusal("migrated slots").await;
    let replica = scene.nodes[ITS_REPLICA].id().await;
    let forced = json!({"force": true, "preferred_node_id": replica});
    scene.answers(200, "POST", "/shards/1/failover", forced).await;
    scene.is_master(1, ITS_REPLICA).await;

    let missing = scene.missing().await;
    assert!(missing <= KEYS_OF_A_STEP, "{missing} keys are lost\n{}", scene.story().await);
    if missing == 0 {
        // Only a Kvrocks source still has its copy when a step has ended.
        return assert_eq!(flavour, Flavour::Kvrocks, "the step was not cut off");
    }
    scene.job_ends(id, "failed").await;
    let (loss, story) = (scene.shards().await[1]["loss"].take(), scene.story().await);
    assert_eq!(loss["unit"], "keys", "{loss}\n{story}");
    let counted = usize::try_from(loss["count"].as_u64().unwrap()).unwrap();
    assert!((missing / 2..=missing).contains(&counted), "{missing} keys are lost\n{story}");
    assert!(story.contains(&format!("has lost at least {counted} keys")), "{story}");
    scene.trouble("writes-lost").await;
}

on_servers!(keys_lose_their_second_copy_only_with_consent: redis_7, kvrocks);
async fn keys_lose_their_second_copy_only_with_consent(flavour: Flavour) {
    let scene = with_data(flavour, 2).await;
    let replica = scene.shown(ITS_REPLICA).await["id"].take();
    portolan(&scene.group, &format!("node delete ns/c 1 {}", replica.as_str().unwrap())).await;
    let is_refused =
        |plan: &Value| refusals(plan).iter().any(|(_, why)| why.contains("--accept single-copy"));
    let plan = scene.scheduled_plan(json!({})).await;
    assert!(is_refused(&plan), "{plan}");
    let plan = scene.rebalance(json!({"policy": "even-slots"})).await;
    assert!(is_refused(&plan), "{plan}");
    let (said, _) = crate::command_line::portolan(&scene.group, "migrate ns/c 0-7 --to 1").await;
    assert!(said.contains("--accept single-copy"), "{said}");
    assert_eq!(scene.counts().await, [8_192, 8_192]);

    portolan(&scene.group, "migrate ns/c 0-7 --to 1 --accept single-copy --wait").await;
    // The contract's request knows no consent.
    scene.moves(json!({"target": 1, "slot": "8-15"})).await;
    assert_eq!(scene.counts().await, [8_192 - 16, 8_192 + 16]);
    scene.has_lost_nothing().await;
}
