//! Sharded clusters and DNS steering from the command line: the real binary as a process, against running
//! members.

mod addresses;
mod commit;
mod dns;
mod dns_import;
mod escapes;
mod everyday;
mod failover;
mod grammar;
mod history;
mod keys;
mod locks;
mod plans;
pub(crate) mod ran;
mod replica_sets;
mod saved_files;
mod settings;
mod sites;
mod slips;
mod tokens_in_clear;
mod zone_files;

use std::fs;
use std::process::Stdio;

use portolan_tests::{Cluster, Flavour, Port, RedisServer, eventually, needs_kvrocks};
use serde_json::{Value, json};
use tempfile::TempDir;

use self::ran::{Ran, command, ran, with_input};
use crate::stage::{RealStage, hold_migration, kvrocks, old_kvrocks, release_migration};

/// What a command prints, and its exit code.
pub(crate) async fn portolan(group: &Cluster, line: &str) -> (String, Option<i32>) {
    let ran = ran(&mut command(group, line)).await;
    (format!("{}{}", ran.stdout, ran.stderr), ran.code)
}

#[tokio::test]
async fn a_cluster_is_shown_as_tables_and_a_map_of_its_slots() {
    needs_kvrocks!();
    let stage = RealStage::real(Flavour::Kvrocks, 2, 2).await;
    assert_eq!(stage.portolan("namespace list").await.done(), "ns\n");
    assert_eq!(stage.portolan("cluster list ns").await.done(), "c\n");

    let shown = stage.portolan("cluster show ns/c").await.done();
    let mut ids = vec![];
    for node in &stage.nodes {
        ids.push(node.id().await);
    }
    let addrs = stage.seeds();
    let wide = addrs.iter().map(String::len).max().unwrap();
    let node = |shard: &str, role: &str, addr: &str, id: &str| {
        format!("{shard:<5}  {role:<7}  {addr:<wide$}  {id}")
    };
    let (half, none) = ("█".repeat(32), "·".repeat(32));
    let expected = [
        "ns/c: kvrocks, topology version 1, 2 shards, 4 nodes".to_owned(),
        String::new(),
        node("SHARD", "ROLE", "ADDRESS", "NODE"),
        node("0", "master", &addrs[0], &ids[0]),
        node("", "replica", &addrs[1], &ids[1]),
        node("1", "master", &addrs[2], &ids[2]),
        node("", "replica", &addrs[3], &ids[3]),
        String::new(),
        "SHARD  SLOTS       KEYS     DISK".to_owned(),
        "0      0-8191      about 0  ".to_owned(),
        "1      8192-16383  about 0  ".to_owned(),
        String::new(),
        "   0               4096            8192            12288".to_owned(),
        format!("0  {half}{none}   8192   50.0%"),
        format!("1  {none}{half}   8192   50.0%"),
        "One column is 256 slots. █ all of them, ▒ some, · none".to_owned(),
    ];
    let mut lines = Vec::from_iter(shown.lines());
    assert!(lines[8].ends_with("COMMANDS/S") && lines[9].contains(" of data; "), "{shown}");
    // The rest of these rows depends on the machine.
    (8..11).for_each(|at| lines[at] = &lines[at][..expected[at].len()]);
    assert_eq!(lines, expected);

    let json = stage.portolan("cluster show ns/c --json").await.json();
    let asked = stage.client().get(crate::stage::CLUSTER).await.json();
    assert_eq!(json, asked["data"]);
    let shards = stage.portolan("shard list ns/c").await.done();
    let second = shards.lines().nth(2).unwrap();
    let words: Vec<&str> = second.split_whitespace().collect();
    assert_eq!(words[..5], ["1", &addrs[2], "2", "8192", "8192-16383"]);
    let nodes = stage.portolan("node --json list ns/c 1").await.json();
    assert_eq!(nodes["nodes"][1]["addr"], addrs[3]);
}

#[tokio::test]
async fn clusters_are_made_changed_and_taken_away_and_no_password_is_an_argument() {
    const PASSWORD: &str = "correct horse";
    needs_kvrocks!();
    let stage = RealStage::kvrocks(1, 1).await;
    let home = TempDir::new().unwrap();
    let file = home.path().join("password");
    fs::write(&file, format!("{PASSWORD}\n")).unwrap();
    let mut spare = RedisServer::start_many(3, &kvrocks().with_password(PASSWORD)).await;
    let [one, two, three] = &mut spare[..] else { panic!("three nodes") };
    let with_file = format!("--password-file {}", file.display());

    let created = stage.portolan("namespace create shop").await.done();
    assert_eq!(created, "namespace shop is created\n");
    let create = format!("cluster create shop/cart --nodes {}", one.addr());
    let refused = stage.portolan(&create).await.failed(1);
    assert!(refused.contains("refuses the password"), "{refused}");
    assert!(refused.contains("--password-file"), "{refused}");
    let created = stage.portolan(&format!("{create} {with_file}")).await;
    assert_eq!(created.done(), "cluster shop/cart is created\n");

    let shard = format!("shard create shop/cart --nodes {}", two.addr());
    let by_variable = ran(stage.command(&shard).env("PORTOLAN_NODE_PASSWORD", PASSWORD)).await;
    assert_eq!(by_variable.done(), "cluster shop/cart has a new shard\n");
    let add = format!("node add shop/cart 1 {} --password-stdin", three.addr());
    let added = with_input(stage.command(&add), PASSWORD).await;
    let sentence = format!("node {} is in shard 1 of shop/cart\n", three.addr());
    assert_eq!(added.done(), sentence);
    assert_eq!(three.follows().await, Some(two.addr()));

    let hidden = stage.portolan("cluster show shop/cart").await.done();
    assert!(!hidden.contains(PASSWORD) && !hidden.contains("PASSWORD"));
    let shown = stage.portolan("cluster show shop/cart --secrets").await;
    assert_eq!(shown.done().matches(PASSWORD).count(), 3);

    // A node that does not get a change is a warning, not a failure.
    one.kill();
    let remove = format!("node delete shop/cart 1 {}", three.id().await);
    let removed = stage.portolan(&remove).await;
    let warning = format!("portolan: warning: node {} has not received", one.addr());
    assert!(removed.stderr.starts_with(&warning), "{}", removed.stderr);
    removed.done();
    one.restart().await;
    let synced = stage.portolan("cluster sync shop/cart --force").await;
    assert_eq!(synced.stderr, "");
    synced.done();
    stage.portolan("shard delete shop/cart 1").await.done();

    stage.portolan("cluster delete shop/cart").await.done();
    let import = format!("cluster import shop/again --nodes {} {with_file}", one.addr());
    stage.portolan(&import).await.done();
    let clusters = stage.portolan("cluster list shop --json").await.json();
    assert_eq!(clusters, json!({"clusters": ["again"]}));
    stage.portolan("cluster delete shop/again").await.done();
    stage.portolan("namespace delete shop").await.done();
    assert_eq!(stage.portolan("namespace list").await.done(), "ns\n");
}

#[tokio::test]
async fn migrations_are_waited_for_listed_and_changed() {
    needs_kvrocks!();
    let stage = RealStage::small(&old_kvrocks(), 2, 1).await;
    let waited = stage.portolan("migrate ns/c 0-99,200 --to 1 --wait").await;
    assert!(!waited.stderr.contains('\u{1b}'), "{}", waited.stderr);
    for slots in ["0-99", "200"] {
        let line = format!(" ({slots}): done");
        assert!(waited.stderr.contains(&line), "{}", waited.stderr);
    }
    assert_eq!(waited.done(), "2 migrations done\n");
    let shown = stage.portolan("cluster show ns/c").await.done();
    let map = format!("1  ▒{}{}   8293   50.6%", "·".repeat(31), "█".repeat(32));
    assert!(shown.contains(&map), "no {map:?} in\n{shown}");

    // One migration that is kept running, and one that waits behind it in the queue.
    let slot = 300;
    hold_migration(&stage.nodes[0], slot).await;
    let line = format!("migrate ns/c {slot} --to 1 --json");
    let queued = stage.portolan(&line).await.json();
    let first = queued["migrations"][0].to_string();
    eventually("the slot is on its way", async || {
        let shown = stage.portolan("cluster show ns/c").await.done();
        let moves = format!("{slot} to shard 1");
        match shown.contains(&moves) && shown.contains(", > leaving, < arriving") {
            true => Ok(()),
            false => Err(shown),
        }
    })
    .await;
    let behind = stage.portolan("migrate ns/c 150 --to 1").await.done();
    let second = behind.trim_start_matches("queued as migration ").trim();
    let listed = stage.portolan("migration list ns/c").await.done();
    let header = listed.lines().next().unwrap().split_whitespace();
    let header: Vec<&str> = header.take(5).collect();
    assert_eq!(header, ["ID", "SLOTS", "TO", "STATE", "DONE"], "{listed}");
    let last = listed.lines().last().unwrap().split_whitespace();
    let last: Vec<&str> = last.take(5).collect();
    assert_eq!(last, [second, "150", "1", "queued", "0/1"], "{listed}");

    for (action, state) in [("pause", "paused"), ("resume", "queued"), ("cancel", "cancelled")] {
        let told = stage.change(action, second).await.done();
        assert_eq!(told, format!("migration {second} is {state}\n"));
    }
    stage.change("resume", second).await.failed(4);

    // `--wait` reports a cancelled migration by its exit code.
    let mut waiting = stage.command("migrate ns/c 160 --to 1 --wait --json");
    let waiting = waiting.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let waiting = waiting.unwrap();
    let third = (second.parse::<u64>().unwrap() + 1).to_string();
    eventually("the third migration can be cancelled", async || {
        let cancelled = stage.change("cancel", &third).await;
        match cancelled.code {
            Some(0) => Ok(()),
            _ => Err(cancelled.stderr),
        }
    })
    .await;
    let ended = Ran::from(waiting.wait_with_output().await.unwrap());
    assert_eq!(ended.code, Some(1), "{}", ended.stderr);
    let ended: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(ended["migrations"][0]["state"], "cancelled");

    release_migration(&stage.nodes[0]).await;
    let listed = eventually("the first migration is done", async || {
        let listed = stage.portolan("migration list ns/c").await.done();
        let words = listed.lines().map(|line| line.split_whitespace().collect());
        let mut rows = words.filter(|row: &Vec<&str>| row[0] == first);
        match rows.next().is_some_and(|row| row[3] == "done") {
            true => Ok(listed),
            false => Err(listed),
        }
    })
    .await;
    assert!(listed.starts_with("ID"), "{listed}");
    assert_eq!(listed.matches(" cancelled ").count(), 2, "{listed}");
}

#[tokio::test]
async fn a_manual_failover_is_printed_and_listed_in_the_events() {
    needs_kvrocks!();
    let stage = RealStage::kvrocks(1, 2).await;
    let replica = &stage.nodes[1];
    let line = format!("failover ns/c 0 --to {}", replica.id().await);
    let told = eventually("the failover is done", async || {
        let ran = stage.portolan(&line).await;
        match ran.code {
            Some(0) => Ok(ran.stdout),
            _ => Err(ran.stderr),
        }
    })
    .await;
    let id = replica.id().await;
    assert_eq!(told, format!("node {id} is the master of shard 0 of ns/c\n"));

    let event = stage.event("failover").await;
    let text = event["text"].as_str().unwrap();
    let line = eventually("the timeline has the failover", async || {
        let entries = stage.portolan("timeline --subject ns/c").await.done();
        entries.lines().find(|line| line.contains(text)).map(str::to_owned).ok_or(entries)
    })
    .await;
    let (time, rest) = line.split_once(' ').unwrap();
    assert!(time.starts_with("20") && time.ends_with('Z'), "{time}");
    assert!(rest.starts_with("database "), "{rest}");
    let json = stage.portolan("timeline --subject ns/c --json").await.json();
    assert!(json["entries"].as_array().unwrap().iter().any(|entry| entry["event"] == "failover"));
}

#[tokio::test]
async fn every_failure_is_a_sentence_and_has_its_exit_code() {
    needs_kvrocks!();
    let stage = RealStage::kvrocks(1, 1).await;
    let nobody = Port::reserve();
    let nobody = format!("namespace list --server 127.0.0.1:{}", nobody.number());
    for (line, code, part) in [
        ("namespace delete ns", 1, "ns"),
        ("migrate ns/c 5 --to 0", 1, "shard 0 serves the slots 5 already"),
        ("cluster create ns/d --nodes a:1 --password-file /nowhere", 2, "/nowhere"),
        ("namespace list --server ftp://a", 2, "ftp is not supported"),
        ("cluster show ns/none", 3, "does not exist"),
        ("cluster list none", 3, "does not exist"),
        ("migration cancel ns/c 99", 3, "99"),
        ("namespace create ns", 4, "already existed"),
        (&nobody, 5, "cannot reach http://127.0.0.1:"),
    ] {
        let complaint = stage.portolan(line).await.failed(code);
        assert!(complaint.contains(part), "{line}: {complaint}");
    }
    for line in [
        "cluster show c",
        "cluster create ns/d --nodes nowhere",
        "migrate ns/c 9-5 --to 0",
        "migrate ns/c 5",
        "migrate",
        "rebalance ns/c --wait",
        "shard set ns/c 0",
    ] {
        let ran = stage.portolan(line).await;
        assert_eq!(ran.code, Some(2), "{line}: {}{}", ran.stdout, ran.stderr);
        assert!(ran.stderr.contains("error: "), "{line}: {}", ran.stderr);
    }
    let help = stage.portolan("cluster --help").await.done();
    for sentence in ["5 the server cannot be reached", "PORTOLAN_SERVER"] {
        let words = help.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(sentence), "{help}");
    }
}
