//! Scale-outs while a client is at work, beside the servers' own tools.
//!
//! Every run gets new servers, which Portolan has made a cluster of. Portolan's time is that of `rebalance --apply --wait`,
//! with the making of the plan. A rival runs after the daemon has ended.

mod by_hand;
mod client;
mod many_shards;

use std::ops::RangeInclusive;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use portolan_tests::{
    CLUSTER, ClusterClient, Distance, Flavour, ManagedCluster, Network, RedisOptions, RedisServer,
    Setup, binary, eventually,
};
use serde_json::{Value, json};

use self::client::{Experience, Worker};
use crate::verdict::{Verdict, at_least, at_most, ratios};
use crate::{largest, may_make_networks, median, progress};

const ROUNDS: usize = 3;
const VALUE_BYTES: usize = 100;
const STALL_GOAL_MS: f64 = 200.0;
/// The delay in each direction. The wire takes whole milliseconds, and adds about one to the round trip.
const DELAY: Duration = Duration::from_millis(2);
const LINK_KBIT_PER_S: u64 = 40_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mover {
    Portolan,
    /// `redis-cli` or `valkey-cli`, whichever comes with the server.
    Cli,
    /// The server's own command, for one source after another.
    Commands,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Links {
    Loopback,
    /// The mover is [`DELAY`] away from the servers.
    Distant,
    /// Each server sends at most [`LINK_KBIT_PER_S`].
    Narrow,
}

/// A scale-out, and how many times as fast as its rival Portolan should be.
#[derive(Clone, Copy)]
struct Case {
    flavour: Flavour,
    shards: (usize, usize),
    keys: usize,
    links: Links,
    rival: Mover,
    goal: f64,
}

fn cases() -> [Case; 10] {
    use Flavour::{Kvrocks, Redis7, Redis8, Valkey9};
    let small = |flavour, rival, goal| Case {
        flavour,
        shards: (3, 4),
        keys: 500_000,
        links: Links::Loopback,
        rival,
        goal,
    };
    let large = |flavour| Case { keys: 20_000_000, ..small(flavour, Mover::Commands, 0.5) };
    let doubled = |flavour, rival| Case {
        shards: (4, 8),
        keys: 5_000_000,
        links: Links::Narrow,
        ..small(flavour, rival, 2.5)
    };
    [
        small(Valkey9, Mover::Cli, 10.0),
        small(Redis7, Mover::Cli, 1.5),
        Case { links: Links::Distant, ..small(Redis7, Mover::Cli, 10.0) },
        small(Kvrocks, Mover::Commands, 0.33),
        large(Valkey9),
        large(Redis8),
        doubled(Redis8, Mover::Commands),
        doubled(Valkey9, Mover::Commands),
        doubled(Redis7, Mover::Cli),
        doubled(Kvrocks, Mover::Commands),
    ]
}

struct Run {
    seconds: f64,
    processor_s: f64,
    client: Experience,
}

/// `is_quick` chooses a tenth of the keys.
pub(crate) async fn measure(is_quick: bool, rounds: usize) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for case in cases().into_iter().filter(|it| !it.flavour.is_missing()) {
        if case.links != Links::Loopback && !may_make_networks("resharding over slow links") {
            continue;
        }
        let is_short = case.links == Links::Loopback && case.keys < 1_000_000;
        let case = Case { keys: case.keys / if is_quick { 10 } else { 1 }, ..case };
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..if is_short { rounds.min(ROUNDS) } else { 1 } {
            ours.extend(run(case, Mover::Portolan).await);
            theirs.extend(run(case, case.rival).await);
        }
        if !ours.is_empty() {
            verdicts.extend(compare(case, &ours, &theirs));
        }
    }
    verdicts.extend(many_shards::measure(is_quick).await);
    verdicts
}

fn compare(case: Case, ours: &[Run], theirs: &[Run]) -> Vec<Verdict> {
    let Case { flavour, shards: (before, after), keys, links, rival, goal } = case;
    let place = format!("{flavour}, {before} to {after} shards, {keys} keys, {links:?}");
    let ratio = |what: &str, seconds: fn(&Run) -> f64| {
        let [our_s, their_s] = [ours, theirs].map(|runs| Vec::from_iter(runs.iter().map(seconds)));
        let rates = ratios(&their_s, &our_s);
        at_least(format!("{place}: {what} of {rival:?} ÷ Portolan's"), goal, median(rates.clone()))
            .of_rounds(&rates)
            .beside([("Portolan, s", median(our_s)), ("rival, s", median(their_s))])
    };
    let [our_ms, their_ms] =
        [ours, theirs].map(|runs| largest(runs.iter().map(|it| it.client.longest_stall_ms)));
    let stall = at_most(
        format!("{place}: a client's longest stall, ms"),
        STALL_GOAL_MS.max(their_ms.ceil()),
        our_ms,
    );
    let mut verdicts =
        vec![ratio("time", |it| it.seconds), stall.beside([("rival, ms", their_ms)])];
    if rival == Mover::Commands && links == Links::Loopback && flavour != Flavour::Kvrocks {
        verdicts.push(ratio("servers' processor time", |it| it.processor_s));
    }
    if links == Links::Distant {
        let [ours, theirs] = [ours, theirs].map(|it| it[0].client.try_again as f64);
        let what = format!("{place}: `TRYAGAIN` answers ÷ the rival's");
        verdicts.push(
            at_most(what, 2.0, ours / theirs).beside([("Portolan", ours), ("rival", theirs)]),
        );
    }
    verdicts
}

/// With a network, the mover is on its host 0. `None` if the kernel cannot narrow links.
async fn run(
    Case { flavour, shards: (before, after), keys, links, .. }: Case,
    mover: Mover,
) -> Option<Run> {
    progress(&format!("{mover:?} spreads {keys} keys of {flavour} over {after} shards, {links:?}"));
    let options = match flavour {
        Flavour::Kvrocks => RedisOptions::with_defaults(flavour),
        _ => RedisOptions::new(flavour)
            .with("appendonly", "no")
            .with("cluster-node-timeout", "15000"),
    };
    let hosts = u8::try_from(after + 1).expect("a few hosts");
    let network = (links != Links::Loopback).then(|| Arc::new(Network::new(hosts)));
    if let Some(Err(reason)) =
        network.as_ref().filter(|_| links == Links::Narrow).map(|it| it.limit(u64::from(u32::MAX)))
    {
        progress(&format!("skipped: {reason}"));
        return None;
    }
    let distant = network.as_ref().filter(|_| links == Links::Distant);
    let _distance = OptionFuture::from(distant.map(|it| Distance::new(it, 0, DELAY))).await;
    let servers = match &network {
        Some(network) => RedisServer::start_on(network, 1..hosts, &options).await,
        None => RedisServer::start_many(after, &options).await,
    };
    let setup = Setup { members: Some(1), network: network.clone(), ..Setup::default() };
    let cluster = ManagedCluster::create(setup, &servers[..before], 1).await;
    fill(&servers[..before], keys).await;
    for server in &servers[before..] {
        let added = cluster
            .client()
            .post(&format!("{CLUSTER}/shards"), &json!({"nodes": [server.addr()]}))
            .await;
        assert_eq!(added.status, 201, "{}", added.body);
    }
    let plan = propose(&cluster, "even-slots").await;
    all_agree(&servers).await;
    if let Some(network) = network.as_ref().filter(|_| links == Links::Narrow) {
        network.limit(LINK_KBIT_PER_S).expect("narrow the links");
    }

    let cluster = (mover == Mover::Portolan).then_some(cluster);
    // Without a distance, the client rests between its commands, so that it leaves the two cores to the move.
    let worker = Worker::start(&servers, keys, links != Links::Distant).await;
    let (used_s, began) = (processor_s(&servers).await, Instant::now());
    match (mover, &cluster) {
        (_, Some(cluster)) => rebalance(cluster, network.as_deref()).await,
        (Mover::Commands, _) => by_hand::move_all(&servers, &moves_of(&plan)).await,
        _ => cli(&servers[0], network.as_deref()).await,
    }
    let (seconds, client) = (began.elapsed().as_secs_f64(), worker.stop().await);
    let processor_s = processor_s(&servers).await - used_s;
    let mut reader = ClusterClient::of(&servers);
    for number in (0..keys).step_by(997) {
        assert!(
            reader.get(&client::key(number)).await.expect("read a key").is_some(),
            "key {number} is lost"
        );
    }
    eprintln!("  {seconds:.2} s, {processor_s:.2} s of the servers' processors, {client:?}");
    Some(Run { seconds, processor_s, client })
}

/// The processor time that the servers and their forks have used.
async fn processor_s(servers: &[RedisServer]) -> f64 {
    let mut sum = 0.0;
    for server in servers {
        let info = server.call(&["INFO", "cpu"]).await.text();
        let figures =
            info.lines().filter(|it| it.starts_with("used_cpu_") && !it.contains("main_thread"));
        sum += figures.filter_map(|it| it.split_once(':')?.1.parse::<f64>().ok()).sum::<f64>();
    }
    sum
}

async fn fill(servers: &[RedisServer], keys: usize) {
    let mut client = ClusterClient::of(servers);
    for first in (0..keys).step_by(5_000) {
        let pairs =
            (first..keys.min(first + 5_000)).map(|it| (client::key(it), "v".repeat(VALUE_BYTES)));
        client.pipeline_set(Vec::from_iter(pairs)).await.expect("write the keys");
    }
}

/// A plan that is not applied. The first one waits until the policy is compiled.
async fn propose(cluster: &ManagedCluster, policy: &str) -> Value {
    eventually("the policy proposes a plan", async || {
        let reply = cluster
            .client()
            .post(&format!("{CLUSTER}/rebalance"), &json!({"policy": policy}))
            .await;
        (reply.status / 100 == 2).then(|| reply.json()["data"]["plan"].take()).ok_or(reply.body)
    })
    .await
}

/// The indexes of the source and the target, and the slots of each move.
fn moves_of(plan: &Value) -> Vec<([usize; 2], RangeInclusive<u16>)> {
    let moves = plan["moves"].as_array().unwrap_or_else(|| panic!("no moves in {plan}"));
    let each = moves.iter().map(|it| {
        let slots = it["slots"].as_str().unwrap_or_else(|| panic!("no slots in {it}"));
        let (first, last) = slots.split_once('-').unwrap_or((slots, slots));
        let [first, last] = [first, last].map(|it| it.parse::<u16>().expect("a slot"));
        (["from", "to"].map(|end| it[end].as_u64().expect("a shard") as usize), first..=last)
    });
    each.collect()
}

async fn all_agree(servers: &[RedisServer]) {
    for server in servers {
        eventually("the servers know one another", async || {
            let info = server.call(&["CLUSTER", "INFO"]).await.text();
            (info.contains("cluster_state:ok")
                && info.contains(&format!("cluster_known_nodes:{}", servers.len())))
            .then_some(())
            .ok_or(info)
        })
        .await;
    }
}

async fn rebalance(cluster: &ManagedCluster, network: Option<&Network>) {
    let mut command = Command::new(binary());
    command.args([
        "rebalance",
        "ns/c",
        "--apply",
        "--wait",
        "--server",
        &format!("http://{}", cluster.group.members[0].address()),
    ]);
    succeeds(command, network).await;
}

async fn cli(seed: &RedisServer, network: Option<&Network>) {
    let mut command = Command::new(match seed.flavour() {
        Flavour::Valkey9 => portolan_tests::target().join("conda/valkey-server/bin/valkey-cli"),
        _ => "redis-cli".into(),
    });
    command.args([
        "--cluster",
        "rebalance",
        &seed.addr(),
        "--cluster-use-empty-masters",
        "--cluster-pipeline",
        "100",
    ]);
    let said = succeeds(command, network).await;
    assert!(said.contains("Moving"), "{said}");
}

/// Runs a command on the mover's host, and returns what it has printed.
async fn succeeds(command: Command, network: Option<&Network>) -> String {
    let command = network.map(|it| it.on(0, &command)).unwrap_or(command);
    let output = tokio::process::Command::from(command).output().await.expect("run the mover");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{said}");
    said
}
