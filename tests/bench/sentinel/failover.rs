//! From the kill of a master to a client's next acknowledged write, under three members and under three Sentinels.
//!
//! Members with default options replace a master that has refused connections for 1.4 s. Sentinels with that time as
//! their `down-after-milliseconds` tolerate less, because they reconnect only once a second. So they are measured twice:
//! with that setting, and with the lowest one at which they sit out the same restart as the members do.
//!
//! Each round has servers of its own, and the rounds of one system overlap. The client is the same for both: after
//! an error it asks the next Sentinel or member, every 20 ms.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use portolan_tests::{
    ClusterClient, Flavour, ManagedCluster, PATIENCE, RedisOptions, RedisSentinel, RedisServer,
    Setup,
};
use tokio::time::sleep;

use super::create_replica_set;
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, any_moment, median, progress};

/// From the first missed probe to the third.
const TOLERANCE: Duration = Duration::from_millis(1_400);
/// From the kill of a master to its start. It needs a little longer to answer.
const OUTAGE: Duration = Duration::from_millis(1_300);
/// Between two settings that are tried.
const STEP: Duration = Duration::from_millis(100);
/// Our time as a share of Sentinel's.
const GOAL: f64 = 0.7;

#[derive(Clone, Copy)]
enum Supervisor<'a> {
    Members(&'a ManagedCluster),
    Sentinels { down_after: Duration },
}

pub(super) async fn measure(setup: &Setup, is_quick: bool) -> Vec<Verdict> {
    let (kills, restarts) = if is_quick { (3, 2) } else { (11, 5) };
    progress("killing masters under Portolan");
    let group = || ManagedCluster::empty(setup.clone());
    let ours = Supervisor::Members(&group().await).failover_ms(kills).await;
    let needless = Supervisor::Members(&group().await).needless_failovers(restarts).await;
    let what = format!("failovers in {restarts} outages of {OUTAGE:?}");
    let mut verdicts = vec![at_most(what, 0.0, needless as f64)];

    let tolerant = lowest_tolerant_setting(restarts).await;
    for (same, down_after) in [("tolerance", tolerant), ("timeout", TOLERANCE)] {
        progress(&format!("killing masters under Sentinels at {down_after:?}"));
        let theirs = median(Supervisor::Sentinels { down_after }.failover_ms(kills).await);
        let what = format!(
            "master killed → next write ({:.0} ms) ÷ Sentinel's with the same {same} (down after {down_after:?}: {theirs:.0} ms)",
            median(ours.clone())
        );
        let ratios: Vec<f64> = ours.iter().map(|ours| ours / theirs).collect();
        verdicts.push(at_most(what, GOAL, median(ratios.clone())).of_rounds(&ratios));
    }
    verdicts
}

/// The lowest `down-after-milliseconds` at which no [`OUTAGE`] leads to a failover, by bisection.
async fn lowest_tolerant_setting(restarts: usize) -> Duration {
    let (mut low, mut high) = (0, 15);
    while low < high {
        let middle = u32::midpoint(low, high);
        let down_after = TOLERANCE + STEP * middle;
        let needless = Supervisor::Sentinels { down_after }.needless_failovers(restarts).await;
        progress(&format!(
            "Sentinels at {down_after:?} fail over in {needless} of {restarts} outages"
        ));
        match needless {
            0 => high = middle,
            _ => low = middle + 1,
        }
    }
    TOLERANCE + STEP * low
}

impl Supervisor<'_> {
    async fn failover_ms(self, rounds: usize) -> Vec<f64> {
        let mut sets = self.replica_sets(rounds).await;
        let times = join_all(sets.iter_mut().map(ReplicaSet::failover_ms)).await;
        progress(&format!("{times:.0?} ms"));
        times
    }

    async fn needless_failovers(self, rounds: usize) -> usize {
        let mut sets = self.replica_sets(rounds).await;
        let outcomes = join_all(sets.iter_mut().map(ReplicaSet::sits_out_an_outage)).await;
        outcomes.into_iter().filter(|stays| !stays).count()
    }

    async fn replica_sets(self, count: usize) -> Vec<ReplicaSet> {
        let sets = join_all((0..count).map(|_| self.replica_set())).await;
        sleep(SETTLE).await;
        sets
    }

    async fn replica_set(self) -> ReplicaSet {
        let options = RedisOptions::standalone(Flavour::Redis7).with_config_file();
        let nodes = RedisServer::start_many(3, &options).await;
        let name = format!("c{}", nodes[0].port());
        let (addrs, sentinels) = match self {
            Self::Members(portolan) => {
                create_replica_set(portolan, &name, &nodes).await;
                (portolan.group.sentinel_addresses(), vec![])
            }
            Self::Sentinels { down_after } => {
                for replica in &nodes[1..] {
                    replica.replicate(&nodes[0]).await;
                }
                let sentinels = RedisSentinel::watching(&nodes, &name, 3, down_after).await;
                (sentinels.iter().map(RedisSentinel::addr).collect(), sentinels)
            }
        };
        let mut client = ClusterClient::of(&nodes).through(&addrs, &name);
        client.set("before", "the kill").await.expect("a first write");
        ReplicaSet { nodes, client, _sentinels: sentinels }
    }
}

/// A master, two replicas and a client.
struct ReplicaSet {
    nodes: Vec<RedisServer>,
    client: ClusterClient,
    _sentinels: Vec<RedisSentinel>,
}

impl ReplicaSet {
    async fn failover_ms(&mut self) -> f64 {
        any_moment().await;
        assert!(self.has_its_first_master().await, "a failover before the kill");
        let began = Instant::now();
        self.nodes[0].kill();
        while let Err(error) = self.client.set("after", "the kill").await {
            assert!(began.elapsed() < PATIENCE, "{error}");
        }
        began.elapsed().as_secs_f64() * 1e3
    }

    async fn sits_out_an_outage(&mut self) -> bool {
        any_moment().await;
        self.nodes[0].kill();
        sleep(OUTAGE).await;
        self.nodes[0].restart().await;
        sleep(SETTLE).await;
        self.has_its_first_master().await
    }

    async fn has_its_first_master(&self) -> bool {
        let followed = join_all(self.nodes[1..].iter().map(RedisServer::follows)).await;
        followed.iter().all(Option::is_some)
    }
}
