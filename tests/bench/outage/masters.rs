//! One master hangs, or its machine drops all packets, under three members and under three Sentinels.
//!
//! The last write reaches the replica just before the fault. Each round has servers of its own, and the rounds of one kind overlap.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use portolan_tests::{
    CLUSTERS, ClusterClient, Flavour, ManagedCluster, Network, RedisOptions, RedisSentinel,
    RedisServer, Setup,
};
use serde_json::json;
use tokio::time::sleep;

use super::{Writer, judged, outage_ms};
use crate::verdict::{Verdict, at_most, figure};
use crate::{SETTLE, any_moment, median};

/// For a silent machine. A master that hangs may only be stalled, so its time has no goal.
const GOAL_MS: f64 = 4_000.0;
/// Our time as a share of Sentinel's.
const GOAL_BESIDE_SENTINEL: f64 = 0.7;
/// With `failover_after` at 3, members wait for two timeouts of a second. It is the `down-after-milliseconds` of the Sentinels.
const TOLERANCE: Duration = Duration::from_secs(2);
/// Both must sit out a stall of this length.
const STALL: Duration = Duration::from_millis(1_800);
/// The members have the first hosts. Two follow for the nodes that survive, and then one for each master.
const MEMBERS: u8 = 3;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    RedisSet,
    RedisSetUnderSentinels,
    KvrocksCluster,
    ValkeyCluster,
    /// Its nodes have the tolerance of the Sentinels as their `cluster-node-timeout`.
    ImpatientValkeyCluster,
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Hangs,
    Silent,
}

pub(super) async fn measure(setup: &Setup, is_quick: bool) -> Vec<Verdict> {
    let (rounds, mut verdicts) = (if is_quick { 3 } else { 7 }, vec![]);
    for (fault, words) in
        [(Fault::Hangs, "master hangs"), (Fault::Silent, "master's machine silent")]
    {
        let (theirs, their_false) =
            Kind::RedisSetUnderSentinels.outages_ms(setup, fault, rounds).await;
        let impatient = (fault == Fault::Hangs).then_some(Kind::ImpatientValkeyCluster);
        let kinds = [Kind::RedisSet, Kind::KvrocksCluster, Kind::ValkeyCluster];
        for kind in kinds.into_iter().chain(impatient) {
            let (ours, our_false) = kind.outages_ms(setup, fault, rounds).await;
            let what = format!("{words} → next write, {kind:?}, ms");
            verdicts.push(match fault {
                Fault::Hangs => figure(what, median(ours.clone())).of_rounds(&ours),
                Fault::Silent => judged(what, GOAL_MS, &ours),
            });
            if kind == Kind::RedisSet {
                let sentinel = median(theirs.clone());
                let ratios = Vec::from_iter(ours.iter().map(|ours| ours / sentinel));
                let what = format!("the same ÷ Sentinel's, down after {TOLERANCE:?}");
                verdicts.push(
                    judged(what, GOAL_BESIDE_SENTINEL, &ratios).beside([("Sentinel", sentinel)]),
                );
            }
            let what = format!("failovers in {rounds} stalls of {STALL:?} before that");
            let sentinel = (kind == Kind::RedisSet).then_some(("Sentinel", their_false));
            verdicts.push(at_most(what, 0.0, our_false).beside(sentinel));
        }
    }
    verdicts
}

impl Kind {
    /// The outage of each round, and how many masters were replaced for a stall that came first.
    async fn outages_ms(self, setup: &Setup, fault: Fault, rounds: u8) -> (Vec<f64>, f64) {
        let network = Arc::new(Network::new(MEMBERS + 2 + rounds));
        let setup = Setup { network: Some(Arc::clone(&network)), ..setup.clone() };
        let portolan = ManagedCluster::empty(setup).await;
        let hosts = MEMBERS + 2..MEMBERS + 2 + rounds;
        let databases = join_all(hosts.map(|host| self.start(&portolan, &network, host))).await;
        sleep(2 * SETTLE).await;
        let stayed = join_all(databases.iter().map(Database::sits_out_a_stall)).await;
        let kept = databases.iter().zip(&stayed).filter(|(_, has_stayed)| **has_stayed);
        let outages = join_all(kept.map(|(it, _)| it.outage_ms(&network, fault))).await;
        let replaced = stayed.len() - outages.len();
        (outages, replaced as f64)
    }

    /// A set of three nodes or a cluster of three shards, whose first master has a `host` to itself.
    async fn start(self, portolan: &ManagedCluster, network: &Arc<Network>, host: u8) -> Database {
        let (options, count) = match self {
            Self::KvrocksCluster => (RedisOptions::new(Flavour::Kvrocks), 6),
            Self::ValkeyCluster => (RedisOptions::new(Flavour::Valkey9), 6),
            Self::ImpatientValkeyCluster => {
                let node_timeout_ms = TOLERANCE.as_millis() as u64;
                (RedisOptions { node_timeout_ms, ..RedisOptions::new(Flavour::Valkey9) }, 6)
            }
            _ => (RedisOptions::standalone(Flavour::Redis7).with_config_file(), 3),
        };
        let hosts =
            [host].into_iter().chain([MEMBERS, MEMBERS + 1].into_iter().cycle()).take(count);
        let nodes =
            join_all(hosts.map(|it| RedisServer::start(options.clone().on(network, it)))).await;
        let (name, mut sentinels) = (format!("c{host}"), vec![]);
        let mut client = ClusterClient::of(&nodes[1..]);
        if self == Self::RedisSetUnderSentinels {
            join_all(nodes[1..].iter().map(|replica| replica.replicate(&nodes[0]))).await;
            sentinels = RedisSentinel::watching(&nodes, &name, 3, TOLERANCE).await;
            client = client
                .through(&Vec::from_iter(sentinels[1..].iter().map(RedisSentinel::addr)), &name);
        } else {
            let mut request = ManagedCluster::request(&nodes, 2);
            request["name"] = name.as_str().into();
            portolan.create_from(&request).await;
            let settings = format!("{CLUSTERS}/{name}/settings");
            let reply = portolan.client().put(&settings, &json!({"failover_after": 3})).await;
            assert_eq!(reply.status, 200, "{}", reply.complaint());
            if self == Self::RedisSet {
                client = client.through(&portolan.group.sentinel_addresses(), &name);
            }
        }
        let writer = Writer::to(&(0..=1_000), client);
        assert!(writer.writes().await, "no first write");
        nodes[1].caught_up_with(&nodes[0]).await;
        Database { nodes, host, writer, _sentinels: sentinels }
    }
}

struct Database {
    nodes: Vec<RedisServer>,
    /// That of the first node, which is a master.
    host: u8,
    writer: Writer,
    _sentinels: Vec<RedisSentinel>,
}

impl Database {
    async fn sits_out_a_stall(&self) -> bool {
        any_moment().await;
        self.nodes[0].pause();
        sleep(STALL).await;
        self.nodes[0].resume();
        sleep(SETTLE).await;
        let master = Some(self.nodes[0].addr());
        self.nodes[1].follows().await == master
    }

    async fn outage_ms(&self, network: &Network, fault: Fault) -> f64 {
        any_moment().await;
        assert!(self.writer.writes().await, "no write before the fault");
        self.nodes[1].caught_up_with(&self.nodes[0]).await;
        match fault {
            Fault::Hangs => self.nodes[0].pause(),
            Fault::Silent => network.unplug(self.host),
        }
        outage_ms(Instant::now(), async || self.writer.writes().await).await
    }
}
