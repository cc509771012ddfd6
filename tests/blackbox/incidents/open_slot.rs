//! An end of a migration of Redis fails while a slot is half moved.

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_tests::{Flavour, Network, RedisOptions, RedisServer, Resp, eventually};
use portolan_types::TroubleKind::MigrationStalled;
use serde_json::json;

use crate::remedies::Remedy;
use crate::scene::{Scene, brisk};

/// Counters in the slot of `{b}`, which the first shard has.
const COUNTERS: usize = 60_000;
const SLOT: &str = "3300";
const START: i64 = 1_000;

async fn count(node: &RedisServer) -> i64 {
    node.call(&["CLUSTER", "COUNTKEYSINSLOT", SLOT]).await.number()
}

/// Three shards of two nodes. Returns when some counters are at the second, with the id of the migration.
async fn half_moved(nodes: Vec<RedisServer>) -> (Scene, u64) {
    // Without the right to migrate atomically, Redis 8 moves key by key too.
    for node in nodes.iter().filter(|node| node.flavour() == Flavour::Redis8) {
        let reply = node.call(&["ACL", "SETUSER", "default", "-cluster|migration"]).await;
        assert_eq!(reply, Resp::ok());
    }
    let scene = Scene::of(brisk(), nodes, 2).await;
    let fill = "for n = ARGV[1], ARGV[1] + 999 do redis.call('SET', '{b}' .. n, ARGV[2]) end";
    for first in (0..COUNTERS).step_by(1_000) {
        let fill = ["EVAL", fill, "1", "{b}", &first.to_string(), &START.to_string()];
        eventually("the source takes the counters", async || {
            scene.nodes[0].call(&fill).await.error().map_or(Ok(()), |it| Err(it.to_owned()))
        })
        .await;
    }
    scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
    scene.probed().await;
    let id = scene.migrate(json!({"target": 1, "slot": SLOT})).await[0];
    eventually("counters have moved", async || {
        (count(&scene.nodes[2]).await > 1_000).then_some(()).ok_or("too few")
    })
    .await;
    (scene, id)
}

/// Counters that only the target has, for as long as nothing moves.
async fn moved(scene: &Scene) -> Vec<String> {
    let (target, successor) = (scene.nodes[2].keys().await, scene.nodes[1].keys().await);
    assert!(!successor.is_empty(), "the slot has moved as a whole");
    target.difference(&successor).take(20).cloned().collect()
}

async fn has_all_counters(scene: &Scene, id: u64) {
    scene.job_is(id, "done").await;
    let sum = "local sum = 0 for _, key in ipairs(redis.call('KEYS', '{b}*')) do sum = sum + redis.call('GET', key) end return sum";
    let sum = scene
        .until("the target serves the slot", async || {
            match scene.nodes[2].call(&["EVAL", sum, "1", "{b}"]).await {
                Resp::Integer(sum) => Ok(sum),
                other => Err(other.text()),
            }
        })
        .await;
    assert_eq!(sum, START * COUNTERS as i64, "{}", scene.story().await);
}

/// A client that insists on the source's successor is never let to create a counter anew.
async fn successor_redirects(scene: &Scene, keys: &[String]) {
    let mut client = scene.nodes[1].client().await;
    let target = format!(" {SLOT} {}", scene.nodes[2].addr());
    eventually("the successor sends clients to the target", async || {
        for key in keys {
            let reply = client.call(&["INCR", key]).await;
            let refusal = reply.error().unwrap_or_else(|| panic!("{key} was created anew"));
            if refusal.ends_with(&target) {
                return Ok(());
            }
        }
        Err("not yet")
    })
    .await;
}

#[tokio::test]
async fn the_successor_of_a_source_knows_which_keys_have_moved() {
    for flavour in Flavour::redis_releases() {
        let (mut scene, id) =
            half_moved(RedisServer::start_many(6, &RedisOptions::new(flavour)).await).await;
        scene.daemon().pause();
        scene.nodes[0].kill();
        let keys = moved(&scene).await;
        scene.daemon().resume();
        successor_redirects(&scene, &keys).await;
        has_all_counters(&scene, id).await;
        scene.has_no_event("writes-lost").await;
    }
}

#[tokio::test]
async fn a_migration_goes_on_when_the_machine_of_its_source_is_lost() {
    for flavour in Flavour::redis_releases() {
        let network = Arc::new(Network::new(6));
        let options = RedisOptions { node_timeout_ms: 3_000, ..RedisOptions::new(flavour) };
        let (scene, id) = half_moved(RedisServer::start_on(&network, 0..6, &options).await).await;
        // Between two batches, so that no key is on its way.
        scene.daemon().pause();
        scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
        network.unplug(0);
        let keys = moved(&scene).await;
        scene.daemon().resume();
        successor_redirects(&scene, &keys).await;
        has_all_counters(&scene, id).await;
        scene.has_no_event("writes-lost").await;
        scene
            .until("the successor takes part in elections again", async || {
                let abstains = scene.nodes[1].config("cluster-replica-no-failover").await;
                (abstains == "no").then_some(()).ok_or(abstains)
            })
            .await;
    }
}

#[tokio::test]
async fn keys_that_were_created_anew_are_kept_beside_the_originals_and_counted() {
    for flavour in Flavour::redis_releases() {
        let (mut scene, id) =
            half_moved(RedisServer::start_many(6, &RedisOptions::new(flavour)).await).await;
        scene.daemon().pause();
        scene.nodes[0].kill();
        let keys = moved(&scene).await;
        assert_eq!(scene.nodes[1].call(&["CLUSTER", "FAILOVER", "TAKEOVER"]).await, Resp::ok());
        for key in &keys {
            assert_eq!(scene.nodes[1].call(&["INCR", key]).await, Resp::Integer(1));
        }
        scene.daemon().resume();
        has_all_counters(&scene, id).await;
        let told = scene.told("writes-lost").await;
        assert!(told.contains(&format!("up to {} keys", keys.len())), "{told}");
        let all = scene.nodes[2].keys().await;
        let kept = Vec::from_iter(all.iter().filter(|it| it.contains("portolan-conflict:")));
        assert_eq!(kept.len(), keys.len());
        assert_eq!(scene.nodes[2].value(kept[0]).await, Ok(Some("1".to_owned())));
    }
}

#[tokio::test]
async fn a_source_does_not_wait_long_for_a_silent_target() {
    for flavour in Flavour::redis_releases() {
        let nodes = RedisServer::start_many(6, &RedisOptions::new(flavour)).await;
        let (scene, id) = half_moved(nodes).await;
        scene.nodes[2].call(&["CLIENT", "PAUSE", "600000", "WRITE"]).await;
        assert!(scene.told("migration-failed").await.contains("IOERR"));
        scene.nodes[2].call(&["CLIENT", "UNPAUSE"]).await;
        // The source's own record of how long it was told to wait.
        let slow = items(scene.nodes[0].call(&["SLOWLOG", "GET", "128"]).await);
        let mut commands = slow.into_iter().map(|entry| items(items(entry).swap_remove(3)));
        let migrate = commands.find(|words| words[0].text() == "MIGRATE").unwrap();
        assert!(migrate[5].text().parse::<u64>().unwrap() < 2_000);
        has_all_counters(&scene, id).await;
    }
}

fn items(reply: Resp) -> Vec<Resp> {
    match reply {
        Resp::Array(items) => items,
        other => panic!("{other:?} is no list"),
    }
}

#[tokio::test]
async fn a_source_that_restarts_just_after_a_migration_has_lost_nothing() {
    let mut scene = Scene::new(&RedisOptions::new(Flavour::Valkey9), 2, 2).await;
    scene.write(1_000).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    // The leader's last reading of the source has all keys.
    scene.set(json!({"probe_interval_ms": 600_000, "failover_after": 1_000})).await;
    let id = scene.migrate(json!({"target": 1, "slot": "0-7999"})).await[0];
    scene.job_is(id, "done").await;
    scene.nodes[0].restart().await;
    scene.set(json!({"failover_after": 1_000})).await;
    scene.probed().await;
    scene.all_up().await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn slots_move_to_a_new_shard_only_when_it_serves() {
    let options = RedisOptions::new(Flavour::Valkey9);
    let mut scene = Scene::new(&options, 1, 1).await;
    scene.write(100).await;
    scene.nodes.push(RedisServer::start(options).await);
    scene.answers(201, "POST", "/shards", json!({"nodes": [scene.nodes[1].addr()]})).await;
    scene.migrate(json!({"target": 1, "slot": SLOT})).await;
    eventually("the slot has moved", async || {
        let reply = scene.nodes[0].call(&["GET", "{b}"]).await;
        reply.error().map(drop).ok_or("not yet")
    })
    .await;
    assert_eq!(scene.nodes[1].call(&["GET", "{b}"]).await, Resp::Nil);
}

/// The nodes would elect its replica after `cluster-node-timeout`, if the migration had not barred that.
#[tokio::test]
async fn a_source_that_hangs_is_replaced_when_the_nodes_have_given_it_up() {
    let options = RedisOptions { node_timeout_ms: 2_000, ..RedisOptions::new(Flavour::Redis7) };
    let (scene, id) = half_moved(RedisServer::start_many(6, &options).await).await;
    // With these probes, a master that may be stalled gets ten seconds.
    scene.set(json!({"probe_interval_ms": 1_000})).await;
    scene.nodes[0].pause();
    let hung_at = Instant::now();
    scene.is_master(0, 1).await;
    // The bound is far from both the 3 to 5 s of an election and the 30 s for which a `MIGRATE` is awaited.
    assert!(hung_at.elapsed() < Duration::from_secs(20), "{}", scene.story().await);

    scene.nodes[0].resume();
    scene.job_is(id, "done").await;
    assert_eq!(count(&scene.nodes[2]).await, COUNTERS as i64);
}

#[tokio::test]
async fn a_slot_that_is_left_half_moved_is_a_trouble_until_a_migration_finishes_it() {
    let mut scene = Scene::new(&RedisOptions::new(Flavour::Redis7), 2, 1).await;
    scene.write(10).await;
    scene.offer(0, "{b}here", "1").await.unwrap();
    let (source, target) = (&scene.nodes[0], &scene.nodes[1]);
    target.call(&["CLUSTER", "SETSLOT", SLOT, "IMPORTING", &source.id().await]).await;
    source.call(&["CLUSTER", "SETSLOT", SLOT, "MIGRATING", &target.id().await]).await;
    let trouble = scene.trouble("migration-stalled").await;
    assert!(trouble.contains("3300 are half moved"), "{trouble}");
    Remedy::of(MigrationStalled, &scene.group.members[0], "migrate").await.works().await;
    scene.job_is(0, "done").await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_failed_attempt_leaves_no_slot_open_of_which_no_key_has_moved() {
    let mut scene = Scene::new(&RedisOptions::new(Flavour::Redis7), 2, 1).await;
    scene.write(10).await;
    scene.offer(0, "{b}here", "1").await.unwrap();
    scene.nodes[1].call(&["ACL", "SETUSER", "default", "-restore-asking"]).await;
    scene.set(json!({"accepted_differences": ["users"]})).await;
    let id = scene.migrate(json!({"target": 1, "slot": SLOT})).await[0];
    scene.event("migration-failed").await;
    let path = format!("/migrations/{id}/cancel");
    scene.answers(200, "POST", &path, json!({})).await;
    scene.job_is(id, "cancelled").await;
    for node in &scene.nodes {
        let view = node.call(&["CLUSTER", "NODES"]).await.text();
        assert!(!view.contains('['), "{view}");
    }
}

/// Three shards of two nodes, whose only member stands still while it has several slots of a migration open.
async fn several_open() -> (Scene, u64) {
    let mut scene = Scene::new(&RedisOptions::new(Flavour::Redis7), 3, 2).await;
    scene.write(10_000).await;
    scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
    scene.probed().await;
    let id = scene.migrate(json!({"target": 1, "slot": "0-5000"})).await[0];
    eventually("several slots are open", async || {
        scene.daemon().pause();
        let open = scene.nodes[0].call(&["CLUSTER", "NODES"]).await.text().matches("->-").count();
        if open < 2 {
            scene.daemon().resume();
        }
        (open >= 2).then_some(()).ok_or(open)
    })
    .await;
    (scene, id)
}

#[tokio::test]
async fn nothing_is_lost_when_the_leader_or_a_master_dies_while_several_slots_are_open() {
    for master in [None, Some(0), Some(2)] {
        let (mut scene, id) = several_open().await;
        match master {
            None => {
                scene.group.kill9_all();
                scene.group.restart_all().await;
            }
            Some(master) => {
                scene.nodes[master + 1].caught_up_with(&scene.nodes[master]).await;
                scene.nodes[master].kill();
                scene.daemon().resume();
                scene.is_master(master / 2, master + 1).await;
                scene.nodes[master].restart().await;
            }
        }
        let has_ended = async || {
            let job = scene.job(id).await?;
            // The death of the target stops the migration, because its last step was not confirmed.
            if job["state"] == "failed" && master == Some(2) {
                scene.answers(200, "POST", &format!("/migrations/{id}/resume"), json!({})).await;
            }
            (job["state"] == "done").then_some(()).ok_or(job.to_string())
        };
        scene.until("the migration is done", has_ended).await;
        assert_eq!(scene.missing().await, 0, "{master:?}\n{}", scene.story().await);
    }
}
