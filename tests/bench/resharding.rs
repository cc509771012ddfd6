//! A scale-out from three to four shards while a client is at work, beside the servers' own tools.
//!
//! Every run gets new servers, which Portolan has made a cluster of. Portolan's time begins with the request for a plan.
//! It is judged with and without the making of that plan, which measures the whole cluster as no rival does. A rival runs
//! after the daemon has ended.

mod by_hand;
mod client;
mod many_shards;

use std::ops::RangeInclusive;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_tests::{
    CLUSTER, ClusterClient, Distance, Flavour, ManagedCluster, Network, RedisOptions, RedisServer,
    Setup, eventually,
};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::sleep;

use self::client::{Experience, Worker};
use crate::verdict::{Verdict, at_least, at_most, ratios};
use crate::{largest, may_make_networks, median, progress};

const ROUNDS: usize = 3;
const VALUE_BYTES: usize = 100;
const STALL_GOAL_MS: f64 = 100.0;
/// The delay in each direction. The wire takes whole milliseconds, and adds about one to the round trip.
const DELAY: Duration = Duration::from_millis(2);
/// How many steps Portolan takes to move a quarter of a shard.
const STEPS: u16 = 13;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mover {
    Portolan,
    RedisCli,
    /// The server's own command, with the slots of each source in so many parts.
    ByHand(u16),
}

struct Run {
    plan_s: f64,
    move_s: f64,
    client: Experience,
    round_trip_ms: f64,
}

/// `is_quick` chooses a tenth of the keys, and one round.
pub(crate) async fn measure(is_quick: bool, rounds: usize) -> Vec<Verdict> {
    let (keys, rounds) = (if is_quick { 50_000 } else { 500_000 }, rounds.min(ROUNDS));
    let mut verdicts = Vec::new();
    let flavours = [Flavour::Redis7, Flavour::Redis8, Flavour::Valkey9, Flavour::Kvrocks];
    for flavour in flavours.into_iter().filter(|it| !it.is_missing()) {
        let (rival, goal) = if flavour == Flavour::Redis7 {
            (Mover::RedisCli, 1.3)
        } else {
            (Mover::ByHand(1), 0.7)
        };
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..rounds {
            ours.push(run(flavour, keys, None, Mover::Portolan).await);
            theirs.push(run(flavour, keys, None, rival).await);
        }
        verdicts.extend(compare(&format!("{flavour} on loopback"), goal, &ours, &theirs));
        if rival != Mover::RedisCli {
            let stepped = run(flavour, keys, None, Mover::ByHand(STEPS)).await;
            let move_s = median(Vec::from_iter(ours.iter().map(|it| it.move_s)));
            let what = format!("{flavour}: rate of the move ÷ by hand in steps of Portolan's size");
            verdicts.push(at_least(what, goal, stepped.move_s / move_s).beside([
                ("Portolan, s", move_s),
                ("rival, s", stepped.move_s),
                ("rival's longest stall, ms", stepped.client.longest_stall_ms),
            ]));
        }
    }
    if may_make_networks("resharding at a distance") {
        let network = Arc::new(Network::new(5));
        let _distance = Distance::new(&network, 0, DELAY).await;
        let ours = [run(Flavour::Redis7, keys, Some(&network), Mover::Portolan).await];
        let theirs = [run(Flavour::Redis7, keys, Some(&network), Mover::RedisCli).await];
        let place =
            format!("{} with a round trip of {:.1} ms", Flavour::Redis7, ours[0].round_trip_ms);
        verdicts.extend(compare(&place, 5.0, &ours, &theirs));
        let [ours, theirs] = [&ours, &theirs].map(|it| it[0].client.try_again as f64);
        let what = format!("{place}: `TRYAGAIN` answers ÷ the rival's");
        verdicts.push(
            at_most(what, 2.0, ours / theirs).beside([("Portolan", ours), ("rival", theirs)]),
        );
    }
    verdicts.extend(many_shards::measure(is_quick).await);
    verdicts
}

fn compare(place: &str, goal: f64, ours: &[Run], theirs: &[Run]) -> [Verdict; 3] {
    let rate = |what: &str, seconds: fn(&Run) -> f64| {
        let [our_s, their_s] = [ours, theirs].map(|runs| Vec::from_iter(runs.iter().map(seconds)));
        let rates = ratios(&their_s, &our_s);
        at_least(format!("{place}: rate of {what} ÷ the rival's"), goal, median(rates.clone()))
            .of_rounds(&rates)
            .beside([("Portolan, s", median(our_s)), ("rival, s", median(their_s))])
    };
    let [our_ms, their_ms] =
        [ours, theirs].map(|runs| largest(runs.iter().map(|it| it.client.longest_stall_ms)));
    [
        rate("the move", |it| it.move_s),
        rate("plan and move", |it| it.plan_s + it.move_s),
        at_most(
            format!("{place}: a client's longest stall, ms"),
            STALL_GOAL_MS.max(their_ms.ceil()),
            our_ms,
        )
        .beside([("rival, ms", their_ms)]),
    ]
}

/// With a network, the mover is on its host 0.
async fn run(flavour: Flavour, keys: usize, network: Option<&Arc<Network>>, mover: Mover) -> Run {
    progress(&format!("{mover:?} moves a quarter of {keys} keys of {flavour}"));
    let options = match flavour {
        Flavour::Kvrocks => RedisOptions::with_defaults(flavour),
        _ => RedisOptions::new(flavour).with("appendonly", "no"),
    };
    let servers = match network {
        Some(network) => RedisServer::start_on(network, 1..5, &options).await,
        None => RedisServer::start_many(4, &options).await,
    };
    let setup = Setup { members: Some(1), network: network.cloned(), ..Setup::default() };
    let cluster = ManagedCluster::create(setup, &servers[..3], 1).await;
    fill(&servers[..3], keys).await;
    let added = cluster
        .client()
        .post(&format!("{CLUSTER}/shards"), &json!({"nodes": [servers[3].addr()]}))
        .await;
    assert_eq!(added.status, 201, "{}", added.body);
    let plan = propose(&cluster, "even-slots").await;
    all_agree(&servers).await;
    let round_trip_ms = round_trip_ms(&cluster).await;

    let cluster = (mover == Mover::Portolan).then_some(cluster);
    // Without a distance, the client rests between its commands, so that it leaves the two cores to the move.
    let (worker, began) = (Worker::start(&servers, keys, network.is_none()).await, Instant::now());
    let mut plan_s = 0.0;
    match (mover, &cluster) {
        (_, Some(cluster)) => {
            start_rebalancing(cluster).await;
            plan_s = began.elapsed().as_secs_f64();
            all_moves_end(cluster).await;
        }
        (Mover::ByHand(parts), _) => by_hand::move_all(&servers, &moves_of(&plan), parts).await,
        _ => redis_cli(&servers[0], network).await,
    }
    let (move_s, client) = (began.elapsed().as_secs_f64() - plan_s, worker.stop().await);
    let mut reader = ClusterClient::of(&servers);
    for number in (0..keys).step_by(997) {
        assert!(
            reader.get(&client::key(number)).await.expect("read a key").is_some(),
            "key {number} is lost"
        );
    }
    eprintln!("  plan {plan_s:.2} s, move {move_s:.2} s, {client:?}");
    Run { plan_s, move_s, client, round_trip_ms }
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

/// The source's index and the slots of each move.
fn moves_of(plan: &Value) -> Vec<(usize, RangeInclusive<u16>)> {
    let moves = plan["moves"].as_array().unwrap_or_else(|| panic!("no moves in {plan}"));
    let each = moves.iter().map(|it| {
        let slots = it["slots"].as_str().unwrap_or_else(|| panic!("no slots in {it}"));
        let (first, last) = slots.split_once('-').unwrap_or((slots, slots));
        let [first, last] = [first, last].map(|it| it.parse::<u16>().expect("a slot"));
        (usize::from(first) * 3 / 16_380, first..=last)
    });
    each.collect()
}

async fn all_agree(servers: &[RedisServer]) {
    for server in servers {
        eventually("the servers know one another", async || {
            let info = server.call(&["CLUSTER", "INFO"]).await.text();
            (info.contains("cluster_state:ok") && info.contains("cluster_known_nodes:4"))
                .then_some(())
                .ok_or(info)
        })
        .await;
    }
}

/// The round trip between the mover's host and the rest of the network.
async fn round_trip_ms(cluster: &ManagedCluster) -> f64 {
    let (address, mut times) = (cluster.group.members[0].address(), Vec::new());
    for _ in 0..21 {
        let began = Instant::now();
        TcpStream::connect(&address).await.expect("reach the member");
        times.push(began.elapsed().as_secs_f64() * 1e3);
    }
    median(times)
}

async fn start_rebalancing(cluster: &ManagedCluster) {
    let client = cluster.client().waiting(Duration::from_secs(60));
    let reply = client.post(&format!("{CLUSTER}/rebalance"), &json!({"dry_run": false})).await;
    assert_eq!(reply.status / 100, 2, "{}", reply.body);
}

async fn all_moves_end(cluster: &ManagedCluster) {
    let client = cluster.client();
    loop {
        let jobs =
            client.get(&format!("{CLUSTER}/migrations")).await.json()["data"]["migrations"].take();
        let jobs = jobs.as_array().filter(|it| !it.is_empty()).expect("the plan's migrations");
        assert!(jobs.iter().all(|it| it["state"] != "failed"), "{jobs:?}");
        if jobs.iter().all(|it| it["state"] == "done") {
            return;
        }
        sleep(Duration::from_millis(20)).await;
    }
}

async fn redis_cli(seed: &RedisServer, network: Option<&Arc<Network>>) {
    let mut command = Command::new("redis-cli");
    command.args([
        "--cluster",
        "rebalance",
        &seed.addr(),
        "--cluster-use-empty-masters",
        "--cluster-pipeline",
        "100",
    ]);
    let command = match network {
        Some(network) => network.on(0, &command),
        None => command,
    };
    let output = tokio::process::Command::from(command).output().await.expect("run redis-cli");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("Moving"), "{said}");
}
