//! Members behind home lines: large writes, missed entries, snapshots and components cross them, and the leader stays.

use std::time::Duration;

use portolan_tests::{Client, Line, PATIENCE, built_plugins, eventually};
use serde_json::{Value, json};

use crate::routed::Routed;

const WAN: &str = "[raft]\nprofile = \"wan\"\n";

fn value(bytes: usize) -> String {
    "v".repeat(bytes)
}

/// Whether this member has a key. The answer crosses the member's uplink, so it leaves the value out.
async fn holds(client: &Client, key: &str) -> Result<(), String> {
    let path = format!("/api/v1/kv?prefix={key}&keys_only=true&consistency=stale");
    let reply = client.send("GET", &path, &[], "").await?;
    match reply.status == 200 && reply.body.contains(key) {
        true => Ok(()),
        false => Err(reply.body),
    }
}

/// The message of the trouble of this kind.
async fn trouble(client: &Client, kind: &str) -> Result<String, String> {
    let status = client.send("GET", "/api/v1/status", &[], "").await?.json();
    let mut troubles = status["troubles"].as_array().into_iter().flatten();
    let found = troubles.find(|it| it["kind"] == kind);
    found.map(|it| it["message"].to_string()).ok_or_else(|| status["troubles"].to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn at_10_mbit_large_values_commit_and_a_follower_catches_up() {
    let mut group = Routed::start(3, WAN, Line::default()).await;
    let led @ (leader, _) = group.leader().await;
    let (absent, other) = ((leader + 1) % 3, (leader + 2) % 3);
    group.cluster.members[absent].kill9();
    for key in ["missed-1", "missed-2", "missed-3", "missed-4"] {
        let client = group.cluster.client(leader);
        client.write(key, &value(1_500_000)).await.unwrap();
    }

    group.limit(10_000);
    group.cluster.members[absent].start();
    for (through, key) in [(leader, "large-1"), (other, "large-2")] {
        let client = group.cluster.client(through).waiting(PATIENCE);
        client.write(key, &value(1_500_000)).await.unwrap();
        client.write("later", "small").await.unwrap();
    }
    let returned = group.cluster.client(absent);
    eventually("it has caught up", async || holds(&returned, "large-2").await).await;
    assert_eq!(group.leader().await, led);
}

#[tokio::test(flavor = "multi_thread")]
async fn at_2_mbit_on_a_lossy_line_writes_commit_unless_too_large_for_the_link() {
    let line = Line { delay: Duration::from_millis(100), loss_percent: 1 };
    let group = Routed::start(3, WAN, line).await;
    let led @ (leader, _) = group.leader().await;
    group.limit(2_000);

    let put = |key| json!({"put": {"key": format!("largest-{key}"), "value": value(1_390_000)}});
    let largest = json!({"then": (0..6).map(put).collect::<Vec<Value>>()});
    let follower = group.cluster.client((leader + 1) % 3).waiting(PATIENCE);
    for client in [&group.cluster.client(leader), &follower] {
        let refused = client.post("/api/v1/kv/txn", &largest).await;
        assert_eq!(refused.status, 503, "{}", refused.body);
        assert_eq!(refused.json()["error"]["code"], "link_too_slow");
    }
    // It takes longer than a write may stand still.
    follower.write("fits", &value(1_200_000)).await.unwrap();
    follower.write("later", "small").await.unwrap();
    assert_eq!(follower.read("largest-0").await.unwrap(), "");
    assert_eq!(group.leader().await, led);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_far_behind_is_trouble_until_a_snapshot_has_reached_it() {
    let config = format!("{WAN}snapshot_after = 20\nlog_keep = 5\n");
    let mut group = Routed::start(3, &config, Line::default()).await;
    let led @ (leader, _) = group.leader().await;
    let (client, absent) = (group.cluster.client(leader), (leader + 1) % 3);
    group.cluster.members[absent].kill9();
    for number in 0..100 {
        let key = format!("missed-{number}");
        client.write(&key, &value(60_000)).await.unwrap();
    }

    group.limit(500);
    group.cluster.members[absent].start();
    let told = eventually("it is trouble", async || {
        client.write("meanwhile", "small").await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        trouble(&client, "member-behind").await
    });
    let told = told.await;
    assert!(told.contains("kbit/s"), "{told}");

    group.limit(20_000);
    let returned = group.cluster.client(absent);
    eventually("it has caught up", async || holds(&returned, "missed-99").await).await;
    eventually("it is no trouble any more", async || {
        trouble(&client, "member-behind").await.map_or(Ok(()), Err)
    })
    .await;
    let sent = group.cluster.members[leader].sum("portolan_raft_snapshots_sent_total", "");
    assert!(sent.await >= 1.0);
    assert_eq!(group.leader().await, led);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_component_reaches_all_members_however_long_it_takes() {
    let group = Routed::start(2, WAN, Line::default()).await;
    let led @ (leader, _) = group.leader().await;
    let component = std::fs::read(built_plugins().join("drain.wasm")).unwrap();
    // More than ten seconds.
    group.limit(component.len() as u64 * 8 / 12_000);
    let client = group.cluster.client(leader).waiting(PATIENCE);
    let installed = client.send("PUT", "/api/v1/plugins/drain", &[], component);
    let installed = installed.await.unwrap();
    assert!(installed.status < 300, "{}", installed.body);
    assert_eq!(group.leader().await, led);
}
