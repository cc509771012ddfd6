//! `node drain`, `node resume` and `cluster roll` on real servers.

use std::process::Stdio;
use std::time::Duration;

use portolan_tests::{ClusterClient, ClusterLoad, Flavour, RedisOptions, needs_kvrocks};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::command_line::ran::{Ran, ran};
use crate::stage::RealStage;

/// The addresses of the drained nodes.
async fn drained(stage: &RealStage) -> Vec<String> {
    let nodes = stage.statuses().await.unwrap().into_iter();
    let drained = nodes.filter(|it| it["drained"] == true);
    drained.map(|it| it["addr"].as_str().unwrap().to_owned()).collect()
}

/// Rolls a cluster under a writer, and returns the indexes of the nodes in the order of their restarts. The command
/// only asks this test for the restart, so it returns long before that.
async fn roll_under_load(options: RedisOptions, shards: usize, per_shard: usize) -> Vec<usize> {
    let mut stage = RealStage::small(&options, shards, per_shard).await;
    stage.all_up().await;
    let client = ClusterClient::of(&stage.nodes);
    let load = ClusterLoad::start_like(&client, 1, Duration::from_millis(10));
    // A new master of Valkey refuses writes at first, and so a roll.
    load.goes_on_for(20).await;
    let mut roll = stage.command("cluster roll ns/c --timeout 90s -- echo {host}:{port}");
    roll.stdout(Stdio::null());
    let mut roll = roll.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(roll.stderr.take().unwrap()).lines();

    let (mut order, mut notes) = (Vec::new(), Vec::new());
    while let Some(line) = lines.next_line().await.unwrap() {
        let Some(index) = stage.nodes.iter().position(|it| it.addr() == line) else {
            notes.push(line);
            continue;
        };
        load.goes_on_for(20).await;
        assert_eq!(drained(&stage).await, [line]);
        let info = stage.nodes[index].call(&["INFO", "replication"]).await.text();
        assert!(info.contains("role:slave"), "{info}");
        stage.nodes[index].kill();
        load.goes_on_for(20).await;
        stage.nodes[index].restart().await;
        order.push(index);
    }

    assert!(roll.wait().await.unwrap().success(), "{notes:#?}");
    assert_eq!(drained(&stage).await, [""; 0]);
    load.goes_on_for(20).await;
    let losses = load.stop().await.verify_with(client).await;
    assert!(losses.is_empty(), "{losses:?}");
    if !options.cluster {
        let conflicts = stage.count_events("conflict").await;
        assert_eq!(conflicts, 0, "{:#?}", stage.events().await);
    }
    order
}

#[tokio::test]
async fn a_replica_set_is_rolled_without_losing_a_write() {
    let options = RedisOptions::standalone(Flavour::Redis7).with_config_file();
    assert_eq!(roll_under_load(options, 1, 3).await, [1, 2, 0]);
}

#[tokio::test]
async fn a_replica_set_of_kvrocks_is_rolled_without_losing_a_write() {
    needs_kvrocks!();
    let options = RedisOptions::standalone(Flavour::Kvrocks).with_config_file();
    assert_eq!(roll_under_load(options, 1, 2).await, [1, 0]);
}

#[tokio::test]
async fn a_valkey_cluster_is_rolled_without_losing_a_write() {
    let options = RedisOptions::new(Flavour::Valkey9);
    assert_eq!(roll_under_load(options, 2, 2).await, [1, 3, 0, 2]);
}

#[tokio::test]
async fn a_kvrocks_cluster_is_rolled_without_losing_a_write() {
    needs_kvrocks!();
    let options = RedisOptions::new(Flavour::Kvrocks);
    assert_eq!(roll_under_load(options, 1, 2).await, [1, 0]);
}

async fn roll(stage: &RealStage, flags: &str, script: &str) -> Ran {
    let mut command = stage.command(&format!("cluster roll ns/c {flags} -- sh -c"));
    ran(command.arg(script).env("PORTOLAN_NODE_PASSWORD", "s3cret")).await
}

/// Checks that a roll has stopped for this reason at this node, and runs the command that it suggests.
async fn recover(stage: &RealStage, stopped: &Ran, reason: &str, node: &str) {
    let error = &stopped.stderr;
    assert!(stopped.code == Some(1) && error.contains(reason), "{error}");
    assert_eq!(drained(stage).await, [node]);
    let (_, advice) = error.rsplit_once("`portolan ").unwrap();
    stage.portolan(advice.split('`').next().unwrap()).await.done();
    stage.all_up().await;
}

#[tokio::test]
async fn a_roll_stops_at_the_first_problem_and_says_how_to_go_on() {
    let mut stage = RealStage::small(&RedisOptions::standalone(Flavour::Redis7), 1, 2).await;
    stage.all_up().await;
    let [master, replica] = [0, 1].map(|it| stage.nodes[it].addr());

    stage.portolan(&format!("node set ns/c {replica} --priority 0")).await.done();
    let refused = roll(&stage, "", "true").await.failed(4);
    assert!(refused.contains("no replica that can be promoted"), "{refused}");
    stage.portolan(&format!("node drain ns/c {master}")).await.failed(4);
    stage.portolan(&format!("node set ns/c {replica} --priority default")).await.done();
    roll(&stage, "", "echo {site}").await.failed(2);
    roll(&stage, "--skip 127.0.0.1:1", "true").await.failed(2);
    let plan = roll(&stage, "--dry-run --json", "false {addr}").await.json();
    assert_eq!(plan["nodes"][1]["command"][2], format!("false {master}"));

    let idle = roll(&stage, "--timeout 3s", "env | grep ^PORTOLAN_").await;
    assert!(idle.stderr.contains(&format!("PORTOLAN_NODE_ADDR={replica}")));
    assert!(!idle.stderr.contains("s3cret"));
    let refused = roll(&stage, "", "true").await.failed(4);
    assert!(refused.contains("is drained"), "{refused}");
    recover(&stage, &idle, "has not restarted", &replica).await;

    // Its output ends only when `sleep` has ended too.
    let interrupted = roll(&stage, "", "kill -INT $PPID; exec sleep 3600").await;
    recover(&stage, &interrupted, "interrupted by SIGINT", &replica).await;

    let failed = roll(&stage, "--no-restart", &format!("test {{addr}} = {replica}")).await;
    recover(&stage, &failed, "sh has failed (exit status: 1)", &master).await;
    let (_, skip) = failed.stderr.split_once("repeat the roll with ").unwrap();
    let rest = roll(&stage, &format!("--no-restart {skip}"), "true").await.done();
    assert!(rest.ends_with(&format!("{master}: done\ncluster ns/c is rolled: 1 node\n")), "{rest}");

    stage.nodes[0].kill();
    let refused = roll(&stage, "", "true").await.failed(4);
    assert!(refused.contains(&format!("{master} is down")), "{refused}");
    stage.portolan(&format!("node drain ns/c {master}")).await.done();
    stage.portolan(&format!("node resume ns/c {master} --timeout 0s")).await.failed(1);
    assert_eq!(drained(&stage).await, [master.as_str()]);
    stage.portolan(&format!("node resume ns/c {master} --force")).await.done();
    assert_eq!(drained(&stage).await, [""; 0]);
}
