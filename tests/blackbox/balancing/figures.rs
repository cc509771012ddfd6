//! What operators and authors of policies are shown.

use portolan_tests::{Flavour, built_plugins};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::servers::{can_count, figure, three_shards};
use super::traffic::{Command, Traffic};
use crate::scene::{Scene, portolan};
use crate::stage::{CLUSTER, config_set, key_in, on_servers};

/// A key in slot 77 whose name would clear a terminal.
fn big_key() -> String {
    format!("{{{}}}<b>secret\x1b[2J", key_in(77))
}

async fn with_a_big_key(flavour: Flavour, counts: bool) -> Scene {
    let mut scene = three_shards(flavour, counts).await;
    scene.write(3_000).await;
    scene.write_pairs(vec![(big_key(), "b".repeat(5 << 20))]).await;
    scene
}

async fn measure(scene: &Scene, secrets: bool) -> Value {
    let reply = scene.client().get(&format!("{CLUSTER}/load?measure=now&secrets={secrets}")).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    reply.json()["data"]["load"]["measurement"].take()
}

on_servers!(figures_name_their_source_and_the_biggest_key: redis_7, redis_8, valkey, kvrocks);
async fn figures_name_their_source_and_the_biggest_key(flavour: Flavour) {
    let scene = with_a_big_key(flavour, false).await;
    let found = measure(&scene, true).await;
    let sources = found["shards"][0]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| format!("{} {}", it["metric"], it["source"]));
    let bytes = if flavour == Flavour::Kvrocks { "sampled" } else { "measured" };
    assert_eq!(
        Vec::from_iter(sources).join(", ").replace('"', ""),
        format!("keys measured, bytes {bytes}, ops average")
    );
    let keys: f64 = scene.held(false).await[0].values().sum();
    assert_eq!(found["shards"][0][0]["total"], keys);
    assert_eq!(found["biggest_keys"][0]["slot"], 77, "{found}");
    assert_eq!(
        found["hints"].to_string().contains("cluster-slot-stats-enabled yes"),
        can_count(flavour)
    );
    assert!(!measure(&scene, false).await.to_string().contains("secret"));

    let shown = portolan(&scene.group, "cluster show ns/c --load").await;
    assert!(shown.contains(r"<b>secret\u{1b}[2J") && !shown.contains('\x1b'), "{shown}");
    let shown = portolan(&scene.group, "cluster show ns/c").await;
    let room = if flavour == Flavour::Kvrocks { "DISK" } else { "MEMORY" };
    assert!(["KEYS", room, "COMMANDS/S"].iter().all(|it| shown.contains(it)), "{shown}");
}

on_servers!(the_hottest_keys_are_named_where_the_server_knows_them: redis_7, redis_8);
async fn the_hottest_keys_are_named_where_the_server_knows_them(flavour: Flavour) {
    let scene = with_a_big_key(flavour, false).await;
    let (master, hot) = (&scene.nodes[0], key_in(100));
    let list = if flavour == Flavour::Redis8 { "hottest_keys" } else { "most_used_keys" };
    if flavour == Flavour::Redis7 {
        config_set(master, "maxmemory-policy", "allkeys-lfu").await;
    }
    master.call(&["SET", &hot, "1"]).await;
    let _traffic = Traffic::start(master.addr(), Command::Get, vec![(hot.clone(), 3_000.0)]);
    scene.shares_of_commands().await;
    let found = measure(&scene, true).await;
    assert_eq!(found[list][0]["name"], hot, "{}", found[list]);
    if flavour == Flavour::Redis8 {
        assert_eq!(
            master.call(&["HOTKEYS", "GET"]).await.text(),
            master.call(&["GET", &key_in(1)]).await.text()
        );
    }
}

on_servers!(a_big_key_keeps_its_shard_and_the_plan_can_be_repeated_from_its_snapshot: redis_8);
async fn a_big_key_keeps_its_shard_and_the_plan_can_be_repeated_from_its_snapshot(
    flavour: Flavour,
) {
    let mut scene = with_a_big_key(flavour, true).await;
    scene.write_pairs((0..300).map(|n| (key_in(1_000 + n), "v".repeat(8_000))).collect()).await;
    let shown = portolan(
        &scene.group,
        "rebalance ns/c --policy hot-slots --setting metric=bytes --apply --wait",
    )
    .await;
    assert!(
        shown.contains("ACHIEVED")
            && shown.contains("has helped")
            && shown.contains("slot 77 alone"),
        "{shown}"
    );
    let plan = scene.plan(&json!(0)).await.unwrap();
    let [before, achieved] =
        ["before", "achieved"].map(|it| figure(&plan, "bytes")[it].as_f64().unwrap());
    assert!(achieved < before - 2e6 && scene.held(false).await[0].contains_key(&77), "{plan}");

    let home = TempDir::new().unwrap();
    let (file, plugin) =
        (home.path().join("snapshot.json"), built_plugins().join("hot-slots.wasm"));
    portolan(&scene.group, &format!("slot-plan explain ns/c 0 --snapshot {}", file.display()))
        .await;
    let run = format!(
        "plugin run {} propose --setting metric=bytes --snapshot {}",
        plugin.display(),
        file.display()
    );
    let repeated = portolan(&scene.group, &run).await;
    assert!(repeated.contains(plan["moves"][0]["text"].as_str().unwrap()), "{repeated}\n{plan}");
    let kept = [
        std::fs::read_to_string(file).unwrap(),
        plan.to_string(),
        scene.story().await,
        scene.daemon().log(),
    ];
    assert!(!kept.concat().contains("<b>secret"));
}

on_servers!(drain_places_slots_where_they_fit: redis_7);
async fn drain_places_slots_where_they_fit(flavour: Flavour) {
    let mut scene = three_shards(flavour, false).await;
    scene.write_pairs((0..2_000).map(|n| (key_in(2 * n), "v".repeat(4_000))).collect()).await;
    for (node, limit) in [(1, "5mb"), (2, "20mb")] {
        config_set(&scene.nodes[node], "maxmemory", limit).await;
    }
    scene.answers(200, "PATCH", "/shards/0", json!({"draining": true})).await;
    portolan(&scene.group, "rebalance ns/c --policy drain --apply --wait").await;
    assert_eq!(scene.counts().await[0], 0);
    scene.has_lost_nothing().await;
}

#[tokio::test]
async fn the_included_policies_pass_the_suite_for_policies() {
    for policy in ["even-slots", "drain", "hot-slots", "spread"] {
        let plugin = built_plugins().join(format!("{policy}.wasm"));
        let mut command = tokio::process::Command::new(portolan_tests::binary());
        let output = command.args(["plugin", "test", "--json"]).arg(plugin).output().await.unwrap();
        assert!(output.status.success(), "{policy}: {}", String::from_utf8_lossy(&output.stderr));
        let result: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(result["changed"].as_u64() > Some(0), "{policy}: {result}");
    }
}
