//! Kvrocks sends a key without its elements if the TTL that it had when the move began has passed.

use std::time::Duration;

use portolan_tests::{ClusterClient, Flavour, RedisServer, Resp, eventually, needs_kvrocks};
use serde_json::json;
use tokio::time::sleep;

use super::cluster::{SLOTS, two_shards, with_data};
use crate::scene::{Scene, brisk};
use crate::stage::{config_set, is_sending, key_in, kvrocks, takes_write};

/// The TTL of a session. The source sends 1 MiB a second, so about three steps fit into it.
const TTL_MS: &str = "3000";

/// The slot of the stories with one slot, and its ballast. Sending that takes 7 s.
const SLOT: u16 = 5;
const BALLAST: usize = 1_900;

/// Hashes of two fields, whose TTL a client keeps extending.
struct Sessions {
    keys: Vec<String>,
    client: ClusterClient,
}

impl Sessions {
    /// Writes a session into each of these slots, behind the ballast, and slows the source down.
    async fn open(scene: &Scene, slots: impl Iterator<Item = u16>) -> Self {
        config_set(&scene.nodes[0], "migrate-batch-rate-limit-mb", "1").await;
        let name = |(n, slot)| format!("{{{}}}session:{n}", key_in(slot));
        let keys = slots.enumerate().map(name).collect();
        let mut sessions = Self { keys, client: ClusterClient::of(&scene.nodes) };
        sessions.each("HSET", &["user", "ada", "cart", "3"]).await;
        sessions.each("PEXPIRE", &[TTL_MS]).await;
        sessions
    }

    async fn each(&mut self, command: &str, arguments: &[&str]) -> Vec<Resp> {
        let mut replies = Vec::new();
        for key in &self.keys {
            let words = [&[command, key], arguments].concat();
            replies.push(self.client.call(key, &words).await.unwrap());
        }
        replies
    }

    /// Extends the short TTL until `work` is done, and then gives the sessions an hour.
    async fn extend_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let extend = async {
            loop {
                self.each("PEXPIRE", &[TTL_MS]).await;
                sleep(Duration::from_millis(100)).await;
            }
        };
        let result = tokio::select! {
            result = work => result,
            never = extend => never,
        };
        self.each("EXPIRE", &["3600"]).await;
        result
    }

    /// How many sessions lack one of their fields.
    async fn emptied(&mut self) -> usize {
        let whole = Resp::Array(vec![Resp::bulk("ada"), Resp::bulk("3")]);
        let found = self.each("HMGET", &["user", "cart"]).await;
        found.iter().filter(|fields| **fields != whole).count()
    }
}

/// One slot that takes longer to send than its ten sessions live.
async fn one_slow_slot() -> (Scene, Sessions) {
    let mut scene = two_shards(&kvrocks(), 1).await;
    scene.fill(SLOT..=SLOT, BALLAST).await;
    let sessions = Sessions::open(&scene, [SLOT; 10].into_iter()).await;
    (scene, sessions)
}

#[tokio::test]
async fn sessions_arrive_whole_from_a_range_that_outlasts_their_ttl() {
    needs_kvrocks!();
    let scene = with_data(Flavour::Kvrocks, 1).await;
    let mut sessions = Sessions::open(&scene, 0..=63).await;
    sessions.extend_during(scene.moves(json!({"target": 1, "slot": SLOTS}))).await;
    assert_eq!(sessions.emptied().await, 0, "{}", scene.story().await);
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_slot_that_outlasts_the_ttl_of_its_sessions_stays_at_its_source() {
    needs_kvrocks!();
    let (scene, mut sessions) = one_slow_slot().await;
    let fails = async {
        let id = scene.migrate(json!({"target": 1, "slot": SLOT})).await[0];
        scene.job_ends(id, "failed").await
    };
    let job = sessions.extend_during(fails).await;
    assert!(job["reason"].to_string().contains("emptied-keys"), "{job}");
    assert_eq!(scene.counts().await, [8_192, 8_192]);
    assert_eq!(sessions.emptied().await, 0, "{}", scene.story().await);
    scene.has_no_open_slot().await;
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn a_new_leader_begins_a_step_with_sessions_again() {
    needs_kvrocks!();
    let (mut scene, mut sessions) = one_slow_slot().await;
    let fails = async {
        let id = scene.migrate(json!({"target": 1, "slot": SLOT})).await[0];
        is_sending(&scene.nodes[0], "start").await;
        scene.group.kill9_all();
        scene.group.restart_all().await;
        scene.job_ends(id, "failed").await
    };
    let job = sessions.extend_during(fails).await;
    assert_eq!(sessions.emptied().await, 0, "{}", scene.story().await);
    assert!(job["reason"].to_string().contains("emptied-keys"), "{job}");
    assert_eq!(scene.counts().await, [8_192, 8_192]);
}

#[tokio::test]
async fn sessions_that_cannot_be_inspected_are_reported_and_their_source_keeps_them() {
    needs_kvrocks!();
    let options = kvrocks();
    let blind = options.clone().with("rename-command", "HLEN \"\"");
    let nodes = vec![RedisServer::start(options).await, RedisServer::start(blind).await];
    let mut scene = Scene::of(brisk(), nodes, 1).await;
    scene.set(json!({"accepted_differences": ["commands"]})).await;
    scene.fill(SLOT..=SLOT, BALLAST).await;
    let mut sessions = Sessions::open(&scene, [SLOT; 10].into_iter()).await;
    let fails = async {
        let request = json!({"target": 1, "slot": SLOT, "accept": ["emptied-keys"]});
        let id = scene.migrate(request).await[0];
        scene.job_ends(id, "failed").await
    };
    let job = sessions.extend_during(fails).await;
    assert!(job["reason"].to_string().contains("could not be inspected"), "{job}");
    scene.trouble("writes-lost").await;
    assert!(scene.nodes[0].keys().await.len() >= BALLAST);
}

#[tokio::test]
async fn emptied_sessions_are_reported_and_the_copy_of_their_source_can_be_taken_back() {
    needs_kvrocks!();
    let (scene, mut sessions) = one_slow_slot().await;
    let (source, target) = (&scene.nodes[0], &scene.nodes[1]);
    let outlasts_the_ttl = async {
        let request = json!({"target": 1, "slot": SLOT, "accept": ["emptied-keys"]});
        let id = scene.migrate(request).await[0];
        eventually("more of the slot has arrived than fits into the TTL", async || {
            let arrived = target.keys().await.len();
            (arrived > BALLAST * 3 / 5).then_some(id).ok_or(arrived)
        })
        .await
    };
    // The last extension reaches the source, so that the copy there does not expire.
    let id = sessions.extend_during(outlasts_the_ttl).await;
    scene.job_ends(id, "failed").await;
    assert_eq!(sessions.emptied().await, 10);
    let shard = scene.shards().await.remove(1);
    assert_eq!(shard["slot_ranges"], json!([SLOT.to_string(), "8192-16383"]));
    assert_eq!((&shard["loss"]["count"], &shard["loss"]["unit"]), (&json!(10), &json!("keys")));
    scene.event("writes-lost").await;
    scene.trouble("writes-lost").await;

    // Nothing restores the source's copy over a newer write.
    sessions.each("HSET", &["cart", "4"]).await;
    scene.probed().await;
    assert_eq!(sessions.each("HGET", &["cart"]).await, vec![Resp::bulk("4"); 10]);
    assert_eq!(source.keys().await.len(), BALLAST + 10);

    scene.answers(200, "POST", &format!("/migrations/{id}/cancel"), json!(null)).await;
    scene.job_is(id, "cancelled").await;
    scene.moves(json!({"target": 0, "slot": SLOT, "slot_only": true})).await;
    takes_write(source, &key_in(SLOT), "the source serves the slot again").await;
    assert_eq!(sessions.emptied().await, 0, "{}", scene.story().await);
    assert_eq!(scene.missing().await, 0);
}

#[tokio::test]
async fn a_hyperloglog_that_cannot_be_compared_does_not_count_as_whole() {
    needs_kvrocks!();
    let mut scene = two_shards(&kvrocks(), 1).await;
    scene.fill(SLOT..=SLOT, BALLAST).await;
    config_set(&scene.nodes[0], "migrate-batch-rate-limit-mb", "1").await;
    let keys = vec![format!("{{{}}}visitors", key_in(SLOT))];
    let mut counter = Sessions { keys, client: ClusterClient::of(&scene.nodes) };
    counter.each("PFADD", &["ada", "bob"]).await;
    counter.each("PEXPIRE", &[TTL_MS]).await;
    let ends = async {
        let request = json!({"target": 1, "slot": SLOT, "accept": ["emptied-keys"]});
        let id = scene.migrate(request).await[0];
        let has_most = async || {
            let arrived = scene.nodes[1].keys().await.len();
            (arrived > BALLAST * 3 / 5).then_some(id).ok_or(arrived)
        };
        eventually("more of the slot has arrived than fits into the TTL", has_most).await
    };
    scene.job_ends(counter.extend_during(ends).await, "failed").await;
    scene.trouble("writes-lost").await;
    assert_eq!(scene.nodes[0].keys().await.len(), BALLAST + 1, "the source keeps its copy");
}
