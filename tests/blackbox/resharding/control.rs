//! A plan is one thing: it shows its size and progress, and is paused, resumed, cancelled and slowed down as a whole.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use portolan_tests::{Flavour, RedisOptions, WallClock};
use serde_json::{Value, json};

use super::cluster::{KEYS, MIB, VALUE_BYTES, two_shards};
use crate::scene::{Scene, portolan, throughout};
use crate::stage::on_servers;

/// At this rate, the pause after the first step outlasts any story.
pub(super) const CRAWL: u64 = 2_000;

/// Two shards. Policies may move two ranges of the first, which have 64 slots and [`KEYS`] together.
async fn two_ranges(flavour: Flavour) -> Scene {
    let mut scene = two_shards(&RedisOptions::new(flavour), 1).await;
    scene.fill(0..=31, 32).await;
    scene.fill(100..=131, 32).await;
    scene.set(json!({"excluded_slots": ["32-99", "132-16383"]})).await;
    scene
}

async fn moved_slots(scene: &Scene) -> u64 {
    scene.counts().await[1] - 8_192
}

/// Waits until a plan has moved slots, and returns it.
async fn is_under_way(scene: &Scene, id: &Value) -> Value {
    scene
        .until("the plan has moved slots", async || {
            let plan = scene.plan(id).await?;
            if plan["moved"]["slots"].as_u64() > Some(0) { Ok(plan) } else { Err(plan.to_string()) }
        })
        .await
}

/// Applies a plan of two migrations at this rate, and returns it after its first step.
pub(super) async fn started(scene: &Scene, max_bytes_per_s: u64) -> Value {
    let plan = scene.plan_to_drain(json!({"max_bytes_per_s": max_bytes_per_s})).await;
    let reply = scene.act_on_plan(&plan["id"], "apply", json!({})).await;
    assert_eq!(reply.json()["migrations"].as_array().unwrap().len(), 2, "{plan}");
    is_under_way(scene, &plan["id"]).await
}

/// The plan reaches this state before its end and stays there, with true figures and all keys served.
async fn stops_as(scene: &Scene, id: &Value, state: &str) {
    let plan = scene.plan_is(id, state).await;
    let moved = moved_slots(scene).await;
    assert!((1..64).contains(&moved), "{plan}");
    assert_eq!(plan["moved"]["slots"], moved, "{plan}");
    assert_eq!(plan["moved"]["keys"], moved * 32, "{plan}");
    // Longer than the pause between two steps.
    throughout(Duration::from_secs(2), async || {
        scene.has_no_open_slot().await;
        assert_eq!(moved_slots(scene).await, moved);
        assert_eq!(scene.plan(id).await.unwrap()["state"], state);
    })
    .await;
    assert_eq!(scene.nodes[1].keys().await.len() as u64, moved * 32);
    scene.has_lost_nothing().await;
}

on_servers!(a_plan_is_paused_and_resumed: redis_7, redis_8, valkey, kvrocks);
async fn a_plan_is_paused_and_resumed(flavour: Flavour) {
    let scene = two_ranges(flavour).await;
    let id = started(&scene, MIB).await["id"].take();
    scene.act_on_plan(&id, "pause", Value::Null).await;
    stops_as(&scene, &id, "paused").await;

    scene.act_on_plan(&id, "resume", json!({"max_bytes_per_s": 1_000 * MIB})).await;
    let plan = scene.plan_ends(&id, "done").await;
    assert_eq!((&plan["moved"]["slots"], &plan["moved"]["keys"]), (&json!(64), &json!(KEYS)));
    assert_eq!(moved_slots(&scene).await, 64);
    scene.has_lost_nothing().await;
}

on_servers!(a_plan_is_cancelled: redis_7, redis_8, valkey, kvrocks);
async fn a_plan_is_cancelled(flavour: Flavour) {
    let scene = two_ranges(flavour).await;
    let id = started(&scene, MIB).await["id"].take();
    scene.act_on_plan(&id, "cancel", Value::Null).await;
    stops_as(&scene, &id, "cancelled").await;
    scene.answers(409, "POST", &format!("/plans/{id}/resume"), json!({})).await;
    scene.is_calm().await;
}

on_servers!(cancelling_the_current_migration_cancels_its_plan: redis_7, kvrocks);
async fn cancelling_the_current_migration_cancels_its_plan(flavour: Flavour) {
    let scene = two_ranges(flavour).await;
    let plan = started(&scene, CRAWL).await;
    let [current, next] = [0, 1].map(|it| plan["moves"][it]["migration"].as_u64().unwrap());
    scene.answers(200, "POST", &format!("/migrations/{current}/cancel"), Value::Null).await;
    stops_as(&scene, &plan["id"], "cancelled").await;
    let next = scene.job_ends(next, "cancelled").await;
    assert_eq!((&next["slots_done"], &next["plan"]), (&json!(0), &plan["id"]), "{next}");
}

on_servers!(a_plan_shows_its_size_and_waits_between_steps_to_keep_its_rate: redis_7, redis_8, valkey, kvrocks);
async fn a_plan_shows_its_size_and_waits_between_steps_to_keep_its_rate(flavour: Flavour) {
    let scene = two_ranges(flavour).await;
    let proposed = scene.plan_to_drain(json!({})).await;
    let (size, written) = (&proposed["size"], (KEYS * VALUE_BYTES) as u64);
    assert_eq!((&size["slots"], &size["keys"]), (&json!(64), &json!(KEYS)), "{proposed}");
    assert!((written / 2..written * 2).contains(&size["bytes"].as_u64().unwrap()), "{proposed}");

    let id = &proposed["id"];
    scene.act_on_plan(id, "apply", json!({"max_bytes_per_s": CRAWL})).await;
    let plan = is_under_way(&scene, id).await;
    assert_eq!(plan["max_bytes_per_s"], CRAWL, "{plan}");
    let least_ms = written / 4 * 1_000 / CRAWL;
    assert!(plan["remaining_ms"].as_u64() > Some(least_ms), "{plan}");
    throughout(Duration::from_secs(2), async || {
        assert!(moved_slots(&scene).await <= 16, "more than one step: {:?}", scene.plan(id).await);
    })
    .await;
    scene.has_no_open_slot().await;
}

#[tokio::test]
async fn the_command_line_starts_pauses_resumes_and_cancels_a_plan() {
    let scene = two_ranges(Flavour::Redis7).await;
    let id = scene.plan_to_drain(json!({"max_bytes_per_s": CRAWL})).await["id"].take();
    let act =
        async |verb: &str| portolan(&scene.group, &format!("slot-plan {verb} ns/c {id}")).await;
    let told = act("run").await;
    assert!(told.contains("started") && !told.contains("done"), "{told}");
    let under_way = is_under_way(&scene, &id).await["state"].take();
    let under_way = under_way.as_str().unwrap();
    for (verb, state) in [("pause", "paused"), ("resume", under_way), ("cancel", "cancelled")] {
        act(verb).await;
        scene.plan_is(&id, state).await;
    }
}

/// Restarts the member with its clock so many seconds ahead. A group that runs ignores steps of the clock.
async fn restart_at(scene: &mut Scene, clock: &WallClock, seconds: i64) {
    let member = &mut scene.group.members[0];
    member.stop().await;
    clock.set(seconds);
    member.start_ready().await;
}

#[tokio::test]
async fn the_plan_of_a_schedule_pauses_when_its_hours_end() {
    const HOUR: i64 = 3_600;
    let mut scene = two_ranges(Flavour::Redis7).await;
    // The member's clock shows the middle of the present hour.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs().cast_signed();
    let (hour, offset, clock) = (now / HOUR % 24, HOUR / 2 - now % HOUR, WallClock::default());
    let member = clock.install(scene.group.members.remove(0));
    scene.group.members.push(member);
    restart_at(&mut scene, &clock, offset + 24 * HOUR).await;

    let schedule = json!({"hours": {"from": hour, "to": hour + 1}, "max_bytes_per_s": CRAWL});
    let id = scene.scheduled_plan(schedule).await["id"].take();
    is_under_way(&scene, &id).await;
    restart_at(&mut scene, &clock, offset + 25 * HOUR).await;
    stops_as(&scene, &id, "paused").await;
}
