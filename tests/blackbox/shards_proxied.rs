//! What Kvrocks 2.14 shows only behind a proxy: faults at one exact command, and the ways of other releases.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use portolan_tests::Treatment::{Answer, Delay, Edit, Hold, LoseAnswer, Pass, Replace};
use portolan_tests::{
    Flavour, ManagedCluster, NodeProxy, RedisOptions, RedisServer, Resp, RespClient, Treatment,
    eventually, hash_slot, needs_kvrocks,
};
use serde_json::json;

use crate::stage::{CLUSTER, RealStage, alone, config_set, key_in, kvrocks, put, takes_write};

/// One member, and shards whose nodes it knows by the addresses of their proxies.
async fn proxied(shards: usize, per_shard: usize) -> (RealStage, Vec<NodeProxy>) {
    let options = kvrocks().with("use-rsid-psync", "yes");
    let nodes = RedisServer::start_many(shards * per_shard, &options).await;
    let mut proxies = Vec::new();
    for node in &nodes {
        proxies.push(NodeProxy::start(node.addr()).await);
    }
    let addrs = Vec::from_iter(proxies.iter().map(NodeProxy::addr));
    let cluster = ManagedCluster::create_at(alone(), &addrs, None, per_shard).await;
    for replica in nodes.chunks(per_shard).flat_map(|shard| &shard[1..]) {
        eventually("the replica is linked", async || {
            let link = replica.info("master_link_status").await;
            (link.as_deref() == Some("up")).then_some(()).ok_or("not yet")
        })
        .await;
    }
    (RealStage::around(cluster, nodes), proxies)
}

fn is(words: &[String], start: &[&str]) -> bool {
    words.len() >= start.len() && start.iter().zip(words).all(|(a, b)| a.eq_ignore_ascii_case(b))
}

/// The topology of a `CLUSTERX SETNODES`.
fn topology(words: &[String]) -> Option<&str> {
    is(words, &["CLUSTERX", "SETNODES"]).then(|| words[2].as_str())
}

/// Whether this command makes the node at `addr` a master.
fn promotes(words: &[String], addr: &str) -> bool {
    let line = format!(" {} master -", addr.replace(':', " "));
    topology(words).is_some_and(|it| it.contains(&line))
}

/// A node that restores its data, as was recorded from 2.10.
fn loading(words: &[String]) -> Treatment {
    match words[0].as_str() {
        "AUTH" | "HELLO" | "ROLE" => Pass,
        "INFO" => Edit(|info| {
            let sections = info.split_inclusive("\r\n\r\n");
            let kept = String::from_iter(sections.filter(|it| !it.starts_with("# Replication")));
            kept.replace("loading:0", "loading:1")
        }),
        _ => Answer("-LOADING kvrocks is restoring the db from backup"),
    }
}

/// `CLIENT PAUSE` of 2.16, as its pull request (#3378) describes it. That it holds back only writes is a guess.
fn pausing() -> impl FnMut(&[String]) -> Treatment {
    let mut until = Instant::now();
    move |words| {
        if is(words, &["CLIENT", "PAUSE"]) {
            until = Instant::now() + Duration::from_millis(words[2].parse().unwrap());
        } else if is(words, &["CLIENT", "UNPAUSE"]) {
            until = Instant::now();
        } else {
            return if is(words, &["SET"]) && Instant::now() < until { Hold } else { Pass };
        }
        Answer("+OK")
    }
}

/// Writes as a client of the cluster does.
async fn set(node: &NodeProxy, key: &str, value: &str) -> Resp {
    RespClient::connect(&node.addr()).await.unwrap().call(&["SET", key, value]).await
}

async fn value(node: &RedisServer, key: &str) -> Option<String> {
    node.value(key).await.unwrap()
}

/// Each answer takes longer than the engines' own timeout of 3 seconds.
#[tokio::test]
async fn a_slow_master_that_answers_within_a_long_probe_timeout_stays() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(1, 2).await;
    stage.set(json!({"probe_timeout_ms": 20_000, "failover_after": 1})).await;
    stage.probed().await;
    proxies[0].treat(|words| match is(words, &["INFO"]) {
        true => Delay(Duration::from_millis(3_500)),
        false => Pass,
    });
    stage.probed().await;
    assert_eq!(stage.count_events("node-down").await, 0, "{:?}", stage.events().await);
    assert_eq!(stage.master(0).await.unwrap(), proxies[0].addr());
}

#[tokio::test]
async fn a_master_that_is_loading_stays_until_a_replica_has_all_of_its_writes() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(1, 2).await;
    let (master, replica) = (&proxies[0], &proxies[1]);
    stage.probed().await;
    master.hold_replication(true);
    put(&stage.nodes[0], "key", "1").await;
    stage.probed().await;
    master.treat(loading);
    // Longer than it takes to replace a dead master.
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(stage.master(0).await.unwrap(), master.addr());

    master.pass();
    master.hold_replication(false);
    stage.probed().await;
    master.treat(loading);
    eventually("the replica takes over", async || {
        let now = stage.master(0).await?;
        (now == replica.addr()).then_some(()).ok_or(now)
    })
    .await;
    assert_eq!(value(&stage.nodes[1], "key").await.as_deref(), Some("1"));
}

async fn successor_hangs_at_its_promotion(wakes: bool) {
    let (mut stage, proxies) = proxied(1, 3).await;
    put(&stage.nodes[0], "key", "1").await;
    stage.probed().await;
    let hung = [(); 3].map(|()| Arc::new(AtomicBool::new(false)));
    for (proxy, hung) in proxies.iter().zip(&hung).skip(1) {
        let (addr, hung) = (proxy.addr(), Arc::clone(hung));
        proxy.treat(move |words| {
            hung.fetch_or(promotes(words, &addr), SeqCst);
            if hung.load(SeqCst) { Hold } else { Pass }
        });
    }
    stage.nodes[0].kill();
    let successor = eventually("a replica is told to take over", async || {
        let master = stage.master(0).await?;
        (1..3).find(|&it| hung[it].load(SeqCst) && proxies[it].addr() == master).ok_or(master)
    })
    .await;
    let other = 3 - successor;
    proxies[other].pass();
    // Longer than it takes to replace a dead master.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(stage.master(0).await.unwrap(), proxies[successor].addr());

    let master = if wakes { successor } else { other };
    proxies[master].pass();
    takes_write(&stage.nodes[master], "key", "2").await;
    assert_eq!(stage.master(0).await.unwrap(), proxies[master].addr());
}

#[tokio::test]
async fn a_successor_that_is_slow_to_take_over_stays() {
    needs_kvrocks!();
    successor_hangs_at_its_promotion(true).await;
}

#[tokio::test]
async fn a_successor_that_hangs_is_replaced() {
    needs_kvrocks!();
    successor_hangs_at_its_promotion(false).await;
}

#[tokio::test]
async fn a_master_that_pauses_writes_hands_over_only_to_a_replica_that_catches_up() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(1, 2).await;
    let (master, path) = (&proxies[0], format!("{CLUSTER}/shards/0/failover"));
    master.treat(pausing());
    stage.probed().await;
    master.hold_replication(true);
    assert_eq!(set(master, "key", "1").await, Resp::ok());
    let reply = stage.client().post(&path, &json!({})).await;
    assert_eq!(reply.status, 409, "{}", reply.complaint());
    assert!(reply.body.contains("1 writes behind"), "{}", reply.body);
    assert_eq!(set(master, "key", "2").await, Resp::ok());

    master.hold_replication(false);
    // After a stall, Kvrocks can take longer to apply the last write than a handover waits.
    eventually("the replica has caught up", async || {
        value(&stage.nodes[1], "key").await.filter(|it| it == "2").ok_or("not yet")
    })
    .await;
    assert_eq!(set(master, "key", "3").await, Resp::ok());
    let reply = stage.client().post(&path, &json!({})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(value(&stage.nodes[1], "key").await.as_deref(), Some("3"));
    assert_eq!(stage.nodes[0].follows().await, Some(proxies[1].addr()));
}

#[tokio::test]
async fn a_node_of_an_old_release_stops_replicating_when_it_is_taken_out() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(1, 2).await;
    let (replica, id) = (&stage.nodes[1], stage.nodes[1].id().await);
    // Before 2.11 (#2643), a node goes on replicating when it is missing from a topology.
    let own = id.clone();
    proxies[1].treat(move |words| match topology(words) {
        Some(nodes) if !nodes.contains(&own) => Answer("+OK"),
        _ => Pass,
    });
    put(&stage.nodes[0], "a", "1").await;
    eventually("the replica has the key", async || value(replica, "a").await.ok_or("not yet"))
        .await;
    let path = format!("{CLUSTER}/shards/0/nodes/{id}");
    let reply = stage.client().send_json("DELETE", &path, &json!(null)).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    assert_eq!(replica.follows().await, None);
    assert!(replica.keys().await.contains("a"));
}

#[tokio::test]
async fn a_stranger_that_hangs_does_not_hold_back_the_writes_of_a_failover() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(2, 2).await;
    let (master, stranger) = (&proxies[0], &proxies[3]);
    master.treat(pausing());
    stranger.treat(|_| Hold);
    let client = stage.client();
    let path = format!("{CLUSTER}/shards/0/failover");
    let asked = tokio::spawn(async move { client.post(&path, &json!({})).await });
    eventually("the old master's writes are released", async || {
        let is_released = master.commands().iter().any(|command| command == "CLIENT UNPAUSE");
        is_released.then_some(()).ok_or("not yet")
    })
    .await;
    if asked.is_finished() {
        let reply = asked.await.unwrap();
        panic!("the stranger was asked before that: {}", reply.complaint());
    }
    assert_eq!(stage.master(0).await.unwrap(), proxies[1].addr());
    stranger.pass();
    let reply = asked.await.unwrap();
    assert_eq!(reply.status, 200, "{}", reply.complaint());
}

#[tokio::test]
async fn a_node_that_stored_a_version_without_its_role_gets_it_later() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(1, 2).await;
    let (old, new) = (&stage.nodes[0], &stage.nodes[1]);
    let commands = proxies[0].commands();
    let first = commands.iter().find_map(|it| it.strip_prefix("CLUSTERX SETNODES ")).unwrap();
    let mut before = Some(first[..first.rfind(" 1").unwrap()].to_owned());
    // The fence before it names the successor as a master, too, but changes no role at this node.
    let as_replica = format!(" {} slave ", proxies[0].addr().replace(':', " "));
    let demotes =
        move |words: &[String]| topology(words).is_some_and(|it| it.contains(&as_replica));
    let mut pausing = pausing();
    proxies[0].treat(move |words| match before.take_if(|_| demotes(words)) {
        Some(roles) => Replace(
            [&words[..2], &[roles], &words[3..]].concat(),
            "-ERR failed to set master-replica replication: failed to add master",
        ),
        None => pausing(words),
    });
    let path = format!("{CLUSTER}/shards/0/failover");
    let reply = stage.client().post(&path, &json!({})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    if reply.json()["pushed"]["failed"][0]["addr"] != proxies[0].addr() {
        // A round of the controller has reached the node before the request.
        let conflict = stage.event("conflict").await.to_string();
        assert!(conflict.contains("failed to add master"), "{conflict}");
    }
    assert_eq!(old.topology_version().await, new.topology_version().await);
    eventually("it follows its successor", async || old.follows().await.ok_or("it does not")).await;
}

#[tokio::test]
async fn migrated_slots_are_not_sent_again_by_a_source_that_forgot_the_migration() {
    needs_kvrocks!();
    let (mut stage, proxies) = proxied(2, 1).await;
    let (source, target, key) = (&proxies[0], &proxies[1], key_in(5));
    put(&stage.nodes[0], &key, "old").await;
    target.treat(|words| if is(words, &["CLUSTER", "IMPORT"]) { Hold } else { Pass });
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    stage.job_is(id, "running").await;
    // From now on only the target sees how the migration ends.
    source.refuse(true);
    target.pass();
    takes_write(&stage.nodes[1], &key, "new").await;
    stage.nodes[0].kill();
    assert!(!stage.nodes[0].data().join("nodes.conf").exists());
    stage.nodes[0].restart().await;
    source.refuse(false);
    stage.job_is(id, "done").await;
    assert_eq!(value(&stage.nodes[1], &key).await.as_deref(), Some("new"));
    let asked = source.commands();
    let asks = |command: &&String| command.starts_with("CLUSTERX MIGRATE");
    assert_eq!(asked.iter().filter(asks).count(), 1, "{asked:?}");
    // The source came back without a topology, so it never took writes to these slots again.
    assert_eq!(stage.count_events("conflict").await, 0);
    // The job may have ended before the source was back.
    let moved = eventually("the source has a topology", async || {
        let reply = set(source, &key, "stale").await.text();
        if reply.starts_with("CLUSTERDOWN") { Err(reply) } else { Ok(reply) }
    })
    .await;
    assert_eq!(moved, format!("MOVED 5 {}", target.addr()));
}

#[tokio::test]
async fn a_migration_succeeds_although_the_source_misses_the_targets_confirmation() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(2, 1).await;
    let key = key_in(5);
    put(&stage.nodes[0], &key, "value").await;
    proxies[1].treat(|words| match is(words, &["CLUSTER", "IMPORT", "0-9", "1"]) {
        true => LoseAnswer,
        false => Pass,
    });
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    let job = stage.job_is(id, "done").await;
    assert!(proxies[1].commands().iter().any(|it| it.eq_ignore_ascii_case("CLUSTER IMPORT 0-9 1")));
    assert_eq!(job["attempts"], 0, "{job}");
    assert!(job["elapsed_ms"].is_u64(), "{job}");
    assert_eq!(value(&stage.nodes[1], &key).await.as_deref(), Some("value"));
}

fn slots(text: &str) -> RangeInclusive<u16> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    first.parse().unwrap()..=last.parse().unwrap()
}

#[tokio::test]
async fn part_of_a_migrated_slot_range_moves_back_to_an_old_release_and_takes_writes() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(2, 1).await;
    // Before 2.12 (#2829), a node takes no writes to the slots that it sent away last, unless exactly those return.
    // It goes on naming them as its last migration, too.
    let (mut forbidden, mut has_a_part) = (None, false);
    proxies[0].treat(move |words| {
        if is(words, &["CLUSTERX", "MIGRATE"]) {
            (forbidden, has_a_part) = (Some(slots(&words[2])), false);
        } else if is(words, &["CLUSTER", "IMPORT"]) {
            has_a_part = forbidden.take_if(|it| *it == slots(&words[2])).is_none();
        } else if is(words, &["CLUSTER", "INFO"]) && has_a_part {
            return Edit(|info| {
                let last = "migrating_slot(s): 0-9\r\nmigrating_state: success";
                format!("{last}\r\ndestination_node: {}\r\n{info}", "0".repeat(40))
            });
        } else if (is(words, &["SET"]) || is(words, &["DEL"]))
            && forbidden.as_ref().is_some_and(|it| it.contains(&hash_slot(&words[1])))
        {
            return Answer(
                "-TRYAGAIN Can't write to slot being migrated which is in write forbidden phase",
            );
        }
        Pass
    });
    let id = stage.migrate(json!({"target": 1, "slot": "0-9"})).await[0];
    stage.job_is(id, "done").await;
    // More than its first slot: the others had never moved.
    let id = stage.migrate(json!({"target": 0, "slot": "4-6"})).await[0];
    stage.job_is(id, "done").await;
    for slot in 4..=6 {
        eventually("it takes writes", async || match set(&proxies[0], &key_in(slot), "1").await {
            Resp::Simple(_) => Ok(()),
            other => Err(format!("{other:?}, {:?}", stage.events().await)),
        })
        .await;
    }
    assert_eq!(stage.count_events("migration-failed").await, 1);
}

#[tokio::test]
async fn one_change_is_one_event_however_many_nodes_missed_it() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(1, 4).await;
    let spare = RedisServer::start(kvrocks()).await;
    proxies[1..].iter().for_each(|it| it.refuse(true));
    let shard = json!({"nodes": [spare.addr()]});
    let reply = stage.client().post(&format!("{CLUSTER}/shards"), &shard).await;
    assert_eq!(reply.status, 201, "{}", reply.complaint());
    proxies[1..].iter().for_each(|it| it.refuse(false));
    for node in &stage.nodes {
        eventually("it has heard", async || match node.topology_version().await {
            2 => Ok(()),
            other => Err(other.to_string()),
        })
        .await;
    }
    let event = stage.event("topology-pushed").await;
    let text = event["text"].as_str().unwrap();
    assert!(text.starts_with("version 2 was given to"), "{text}");
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(stage.count_events("topology-pushed").await, 1);
}

/// A comparison that ran out of time made relayed writes count as lost.
#[tokio::test(flavor = "multi_thread")]
async fn a_comparison_of_logs_does_not_chase_a_replica_that_keeps_getting_writes() {
    use portolan_engine::{ClusterMode, EngineKind, Engines, LogComparison, NodeAccess};
    needs_kvrocks!();
    let (stage, proxies) = proxied(1, 2).await;
    // Three pages of the log.
    for _ in 0..600 {
        stage.nodes[0].call(&["SET", "key", "value"]).await;
    }
    eventually("the replica has them", async || {
        let has = stage.nodes[1].offset().await;
        (has >= 600).then_some(()).ok_or(has)
    })
    .await;
    let (mut polls, mut master) = (0, std::net::TcpStream::connect(stage.nodes[0].addr()).unwrap());
    proxies[1].treat(move |words| {
        polls += usize::from(is(words, &["POLLUPDATES"]));
        if is(words, &["POLLUPDATES"]) && polls % 2 == 1 {
            std::io::Write::write_all(&mut master, b"SET key value\r\n").unwrap();
            return Hold;
        }
        Pass
    });
    let [master, replica] = [0, 1].map(|it| NodeAccess {
        is_read_only: true,
        ..NodeAccess::new(proxies[it].addr().parse().unwrap())
    });
    let engines = Engines::new("test");
    let compared =
        engines.of(EngineKind::Kvrocks, ClusterMode::Sharded).compare(&master, &replica, 1).await;
    assert_eq!(compared, Ok(Some(LogComparison::Contained)));
    let polls = proxies[1].commands().iter().filter(|it| it.contains("POLLUPDATES")).count();
    assert!((3..10).contains(&polls), "{polls}");
}

/// The settings that 2.17 no longer has, by its pull request #3544. That it answers as for any unknown setting is a guess.
fn without_old_migration_settings(words: &[String]) -> Treatment {
    let gone = ["migrate-type", "migrate-speed", "migrate-pipeline-size"];
    match gone
        .iter()
        .find(|name| is(words, &["CONFIG", "GET", name]) || is(words, &["CONFIG", "SET", name]))
    {
        Some(_) if is(words, &["CONFIG", "GET"]) => Answer("*0"),
        Some(_) => Answer("-ERR Unknown configuration field"),
        None => Pass,
    }
}

#[tokio::test]
async fn a_replica_set_survives_the_upgrade_to_2_17() {
    needs_kvrocks!();
    let nodes = RedisServer::start_many(2, &RedisOptions::standalone(Flavour::Kvrocks)).await;
    let proxies =
        [NodeProxy::start(nodes[0].addr()).await, NodeProxy::start(nodes[1].addr()).await];
    let cluster = ManagedCluster::empty(alone().managing(Flavour::Kvrocks)).await;
    let addrs = proxies.each_ref().map(NodeProxy::addr);
    cluster.create_from(&json!({"name": "c", "nodes": addrs, "mode": "replica-set"})).await;
    put(&nodes[0], "key", "kept").await;
    eventually("the replica has the key", async || {
        nodes[1].value("key").await?.ok_or(String::new())
    })
    .await;
    cluster.all_up().await;

    proxies.iter().for_each(|it| it.treat(without_old_migration_settings));
    cluster.probed().await;
    let failover = cluster.client().post(&format!("{CLUSTER}/shards/0/failover"), &json!({})).await;
    assert_eq!(failover.status, 200, "{}", failover.complaint());
    takes_write(&nodes[1], "new", "taken").await;
    assert_eq!(nodes[1].value("key").await, Ok(Some("kept".to_owned())));
    cluster.all_up().await;

    let deleted = cluster.client().send_json("DELETE", CLUSTER, &json!({})).await;
    assert_eq!(deleted.json(), json!({"data": "ok"}));
    assert_eq!(nodes[1].config("profiling-sample-record-threshold-ms").await, "100");
}

#[tokio::test]
async fn kvrocks_2_17_moves_a_hyperloglog() {
    needs_kvrocks!();
    let (stage, proxies) = proxied(2, 1).await;
    config_set(&stage.nodes[0], "migrate-type", "raw-key-value").await;
    proxies.iter().for_each(|it| it.treat(without_old_migration_settings));
    assert_eq!(stage.nodes[0].call(&["PFADD", &key_in(5), "a", "b"]).await.number(), 1);
    let id = stage.migrate(json!({"target": 1, "slot": 5})).await[0];
    stage.job_is(id, "done").await;
    assert_eq!(stage.nodes[1].call(&["PFCOUNT", &key_in(5)]).await.number(), 2);
}
