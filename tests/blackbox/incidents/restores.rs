//! An operator restores a replica set or a shard from a backup, as the manual says.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, hash_slot, needs_kvrocks};
use portolan_types::TroubleKind::WritesLost;

use crate::remedies::Remedy;
use crate::scene::{Scene, portolan, throughout};

const KEYS: usize = 500;

fn with_snapshots(options: RedisOptions) -> RedisOptions {
    options.with("appendonly", "no").with("save", "3600 1")
}

/// Flushes the first shard, and puts a backup on its master while all its nodes are stopped.
async fn follows_the_manual(mut scene: Scene) {
    scene.write(KEYS).await;
    scene.is_copy(1, 0).await;
    scene.probed().await;
    let backup = scene.nodes[0].back_up().await;
    scene.nodes[0].call(&["FLUSHALL"]).await;
    scene.nodes[1].caught_up_with(&scene.nodes[0]).await;
    scene.probed().await;

    scene.nodes[1].shut_down().await;
    scene.nodes[0].shut_down().await;
    scene.nodes[0].put_in_place(&backup);
    scene.nodes[0].restart().await;
    portolan(&scene.group, &format!("node adopt ns/c {} --keep-data", scene.nodes[0].addr())).await;
    scene.nodes[1].restart().await;

    scene.is_copy(1, 0).await;
    scene.is_calm().await;
    scene.write(10).await;
    assert_eq!(scene.missing().await, 0, "{}", scene.story().await);
}

#[tokio::test]
async fn a_replica_set_is_restored() {
    let (redis, valkey) =
        (RedisOptions::standalone(Flavour::Redis7), RedisOptions::standalone(Flavour::Valkey9));
    for options in [with_snapshots(redis).with_config_file(), valkey] {
        follows_the_manual(Scene::replica_set(&options, 2).await).await;
    }
}

#[tokio::test]
async fn a_shard_is_restored() {
    for options in
        [with_snapshots(RedisOptions::new(Flavour::Redis7)), RedisOptions::new(Flavour::Valkey9)]
    {
        follows_the_manual(Scene::new(&options, 2, 2).await).await;
    }
}

#[tokio::test]
async fn kvrocks_is_restored() {
    needs_kvrocks!();
    follows_the_manual(Scene::replica_set(&RedisOptions::standalone(Flavour::Kvrocks), 2).await)
        .await;
    follows_the_manual(Scene::new(&RedisOptions::new(Flavour::Kvrocks), 2, 2).await).await;
}

async fn replica_set() -> Scene {
    let options = with_snapshots(RedisOptions::standalone(Flavour::Redis7)).with_config_file();
    Scene::replica_set(&options, 2).await
}

async fn kvrocks_cluster() -> Scene {
    Scene::new(&RedisOptions::new(Flavour::Kvrocks), 1, 2).await
}

/// Restores a master without asking Portolan, after its replica has taken over.
async fn restored_after_failover(mut scene: Scene) -> Scene {
    scene.write(KEYS).await;
    scene.all_follow(0).await;
    let backup = scene.nodes[0].back_up().await;
    scene.nodes[0].call(&["FLUSHALL"]).await;
    if scene.nodes[0].flavour() == Flavour::Kvrocks {
        // Its replicas do not show a flush, so a probe has to see it.
        scene.all_follow(0).await;
    }
    scene.nodes[0].shut_down().await;
    scene.nodes[0].put_in_place(&backup);
    scene.is_master(0, 1).await;
    scene.nodes[0].restart().await;
    scene.is_read_only(0).await;
    throughout(Duration::from_secs(2), async || {
        assert_eq!(scene.nodes[0].keys().await.len(), KEYS)
    })
    .await;
    scene
}

impl Scene {
    pub(super) async fn is_read_only(&self, node: usize) {
        self.until("the server is made read-only", async || {
            let troubles = self.troubles("node-down").await.concat();
            troubles.contains("was made read-only").then_some(()).ok_or(troubles)
        })
        .await;
        let refusal = self.nodes[node].call(&["DEL", "absent"]).await.text();
        assert!(refusal.contains("READONLY") || refusal.starts_with("MOVED"), "{refusal}");
    }
}

async fn waits_for_the_operator(start: impl AsyncFn() -> Scene) {
    for (flag, master, keys) in [(" --keep-data", 0, KEYS), ("", 1, 0)] {
        let scene = restored_after_failover(start().await).await;
        portolan(&scene.group, &(scene.awaits_adoption(0).await + flag)).await;
        scene.all_follow(master).await;
        scene.is_calm().await;
        assert_eq!(scene.nodes[master].keys().await.len(), keys);
        assert_eq!(scene.nodes[master].call(&["DEL", "absent"]).await.text(), "0");
    }
}

#[tokio::test]
async fn either_of_two_sets_of_data_is_kept_by_its_command() {
    for (command, master, keys) in [("--keep-data", 0, KEYS), ("failover", 1, 2 * KEYS)] {
        let mut scene = replica_set().await;
        scene.write(KEYS).await;
        let backup = scene.nodes[0].back_up().await;
        // Redis dates its snapshots in seconds, and only a later one shows that the backup is older.
        tokio::time::sleep(Duration::from_secs(2)).await;
        scene.write(KEYS).await;
        scene.all_follow(0).await;
        scene.nodes[0].call(&["SAVE"]).await;
        scene.probed().await;
        scene.nodes[1].shut_down().await;
        scene.nodes[0].shut_down().await;
        scene.nodes[0].put_in_place(&backup);
        scene.nodes[0].restart().await;
        scene.probed().await;
        scene.nodes[1].restart().await;

        Remedy::of(WritesLost, &scene.group.members[0], command).await.works().await;
        scene.all_follow(master).await;
        assert_eq!(scene.nodes[master].keys().await.len(), keys);
        scene.write(10).await;
    }
}

#[tokio::test]
async fn a_restore_that_comes_after_the_failover_waits_for_the_operator() {
    waits_for_the_operator(replica_set).await;
}

#[tokio::test]
async fn a_replaced_master_of_a_kvrocks_cluster_keeps_its_restored_data() {
    needs_kvrocks!();
    waits_for_the_operator(kvrocks_cluster).await;
}

const WAYS_OF_LEAVING: [&str; 3] =
    ["node delete ns/c 0 ID", "cluster delete ns/c", "cluster set ns/c --mode watch"];

#[tokio::test]
async fn a_restored_node_of_a_kvrocks_cluster_leaves_with_its_data_and_without_slots() {
    needs_kvrocks!();
    for command in WAYS_OF_LEAVING {
        let mut scene = restored_after_failover(kvrocks_cluster().await).await;
        scene.nodes[0].restart().await;
        scene.is_read_only(0).await;
        let id = scene.shown(0).await["id"].as_str().unwrap().to_owned();
        portolan(&scene.group, &command.replace("ID", &id)).await;
        let restored = &scene.nodes[0];
        assert_eq!(restored.info("role").await.as_deref(), Some("master"), "{command}");
        assert!(restored.call(&["DEL", "absent"]).await.text().starts_with("MOVED"), "{command}");
        assert_eq!(restored.keys().await.len(), KEYS, "{command}");
    }
}

#[tokio::test]
async fn leaving_ends_a_quarantine_and_keeps_the_data() {
    for command in WAYS_OF_LEAVING {
        let scene = restored_after_failover(replica_set().await).await;
        let id = scene.shown(0).await["id"].as_str().unwrap().to_owned();
        portolan(&scene.group, &command.replace("ID", &id)).await;
        let restored = &scene.nodes[0];
        assert_eq!(restored.call(&["DEL", "absent"]).await.text(), "0", "{command}");
        assert_eq!(restored.keys().await.len(), KEYS, "{command}");
        assert!(!restored.config("proc-title-template").await.contains("portolan"), "{command}");
    }
}

#[tokio::test]
async fn the_data_of_a_linked_replica_cannot_win() {
    let scene = Scene::replica_set(&RedisOptions::standalone(Flavour::Redis7), 2).await;
    scene.all_follow(0).await;
    let below = format!("/nodes/{}/adopt", scene.nodes[1].addr());
    let refusal = scene.answers(409, "POST", &below, serde_json::json!({"keep_data": true})).await;
    assert!(refusal.body.contains("put it on the master"), "{}", refusal.body);
}

/// Restores both masters of a cluster from snapshots that are older than a migration. Returns what the last consent has said.
async fn restored_from_before_a_move(flavour: Flavour) -> (Scene, String) {
    let mut scene = Scene::new(&with_snapshots(RedisOptions::new(flavour)), 2, 1).await;
    scene.write(6_000).await;
    scene.probed().await;
    let backups = [scene.nodes[0].back_up().await, scene.nodes[1].back_up().await];
    let id = scene.migrate(serde_json::json!({"slot": "0-500", "target": 1})).await[0];
    scene.job_is(id, "done").await;
    scene.is_calm().await;
    let mut said = String::new();
    for (node, backup) in backups.iter().enumerate() {
        scene.nodes[node].shut_down().await;
        let table = scene.nodes[node].data().join("nodes.conf");
        let current = std::fs::read(&table).unwrap();
        scene.nodes[node].put_in_place(backup);
        std::fs::write(table, current).unwrap();
        scene.nodes[node].restart().await;
        let consent = format!("/nodes/{}/adopt", scene.nodes[node].addr());
        said =
            scene.answers(200, "POST", &consent, serde_json::json!({"keep_data": true})).await.body;
    }
    for node in &scene.nodes {
        let serves = async || {
            Some(node.call(&["CLUSTER", "INFO"]).await.text())
                .filter(|it| it.contains("state:ok"))
                .ok_or(String::new())
        };
        scene.until("the cluster serves", serves).await;
    }
    (scene, said)
}

#[tokio::test]
async fn keys_that_a_restore_has_hidden_return_to_their_owner() {
    let (mut scene, _) = restored_from_before_a_move(Flavour::Redis7).await;
    let remedy = Remedy::of(WritesLost, &scene.group.members[0], "--hidden-keys return").await;
    // The servers alone leave it at that.
    let hidden = scene.missing().await;
    assert!(
        hidden > 100 && remedy.message.contains(&format!("has {hidden} keys")),
        "{hidden}: {}",
        remedy.message
    );
    // A client writes one of them again, and its value stays.
    let old =
        scene.nodes[0].keys().await.into_iter().find(|it| hash_slot(it.as_bytes()) <= 500).unwrap();
    scene.offer(1, &old, "newer").await.unwrap();
    portolan(&scene.group, "shard set ns/c 0 --hidden-keys return").await;
    assert_eq!(scene.missing().await, 0);
    assert!(scene.told("resynced").await.contains(&format!("{} have gone", hidden - 1)));
    portolan(&scene.group, "shard set ns/c 1 --accept-loss").await;
    scene.is_calm().await;
}

#[tokio::test]
async fn a_restore_names_the_slots_whose_keys_the_server_has_dropped() {
    for flavour in [Flavour::Redis8, Flavour::Valkey9] {
        let (scene, said) = restored_from_before_a_move(flavour).await;
        assert!(scene.missing().await > 100, "{flavour}");
        assert!(said.contains("keys of the slots 0-500"), "{flavour}: {said}");
        assert!(scene.trouble("writes-lost").await.contains("keys of the slots 0-500"));
    }
}

#[tokio::test]
async fn stale_keys_of_a_slot_that_has_left_can_be_dropped() {
    let mut scene = Scene::new(&with_snapshots(RedisOptions::new(Flavour::Redis7)), 2, 1).await;
    scene.write(100).await;
    assert_eq!(scene.nodes[0].call(&["SET", "{b}gone", "old"]).await.error(), None);
    scene.nodes[0].call(&["SAVE"]).await;
    let id = scene.migrate(serde_json::json!({"slot": "3300", "target": 1})).await[0];
    scene.job_is(id, "done").await;
    assert_eq!(scene.nodes[1].call(&["DEL", "{b}gone"]).await.number(), 1);
    scene.nodes[0].restart().await;
    Remedy::of(WritesLost, &scene.group.members[0], "--hidden-keys drop").await.works().await;
    assert_eq!(scene.nodes[1].value("{b}gone").await, Ok(None));
    assert_eq!(scene.nodes[0].call(&["CLUSTER", "COUNTKEYSINSLOT", "3300"]).await.number(), 0);
    assert_eq!(scene.missing().await, 0);
}
