//! Measures the load of a cluster. It takes what the servers count, and scans the keys for the rest.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_engine::{Depth, EngineKind, NodeError, SlotRange, SlotSet, Statistics};
use tokio::time::{Instant, sleep, timeout};

use super::Nodes;
use crate::load::{Load, Measurement, Metric, Reading, ShardLoad, Source};
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;

/// How long a node may take to report its load.
const STATISTICS: Duration = Duration::from_secs(5);
/// The time between two readings of a master's counters.
const WINDOW: Duration = Duration::from_secs(1);
/// How many windows are watched, and how many for a schedule. The busiest third of them is left out: a server counts the
/// time in which its machine stalls as that of a command, and a burst is no reason to move slots.
const WINDOWS: (usize, usize) = (3, 6);
/// A master with fewer commands in the first window is idle, and is not watched any longer.
const IDLE: u64 = 100;
/// How long the keys are scanned for an operator who waits, and for the leader. What is left then is extrapolated.
const SCAN: (Duration, Duration) = (Duration::from_secs(25), Duration::from_secs(120));
/// How long a measurement waits for another one to end. The commands of that scan would count as load.
const TURN: Duration = Duration::from_secs(20);
/// After a scan, the servers rest this many times as long before the figures or a schedule cause another.
const REST: u32 = 9;
/// If a server knows the memory of each slot, only this many of its fullest slots are scanned, for their biggest keys.
const FULLEST_SLOTS: usize = 64;

/// What a measurement is to find out, and who waits for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Only the totals of the nodes.
    Totals,
    /// The keys and bytes of the slots, for a request. Rates are watched for one window only.
    Sizes,
    /// All figures of the slots, for a request.
    Request,
    /// The same, and the hottest keys.
    HotKeys,
    /// The figures of the slots, for the leader's look at the result of a plan.
    Result,
    /// The same, for a plan that nobody reviews.
    Schedule,
}

impl Purpose {
    /// Whether the single slots are measured.
    pub(crate) fn has_slots(self) -> bool {
        self != Self::Totals
    }

    /// Whether rates are watched for long enough to leave out a burst.
    pub(crate) fn has_rates(self) -> bool {
        !matches!(self, Self::Totals | Self::Sizes)
    }
}

/// This member's last measurement of each cluster. Clones share the map.
#[derive(Clone, Default)]
pub(crate) struct LastLoads(Arc<Mutex<HashMap<ClusterRef, LastLoad>>>);

#[derive(Default)]
struct LastLoad {
    turn: Arc<tokio::sync::Mutex<()>>,
    found: Option<(Measurement, Purpose)>,
    rests_until: Option<Instant>,
    is_first_claimed: bool,
}

impl LastLoads {
    pub(crate) fn of(&self, cluster_ref: &ClusterRef) -> Option<(Measurement, Purpose)> {
        self.0.lock().get(cluster_ref)?.found.clone()
    }

    /// Whether the last scan is so recent that the servers should be left alone.
    pub(crate) fn is_resting(&self, cluster_ref: &ClusterRef) -> bool {
        let until = self.0.lock().get(cluster_ref).and_then(|it| it.rests_until);
        until.is_some_and(|it| Instant::now() < it)
    }

    /// Whether the cluster's slots have never been measured. It is true once, so that one caller begins the first.
    pub(crate) fn claim_first(&self, cluster_ref: &ClusterRef) -> bool {
        let mut all = self.0.lock();
        let last = all.entry(cluster_ref.clone()).or_default();
        last.found.is_none() && !std::mem::replace(&mut last.is_first_claimed, true)
    }

    /// Waits until no other measurement of the cluster runs on this member, but not for long.
    pub(crate) async fn turn(&self, cluster_ref: &ClusterRef) -> Turn {
        let turn = Arc::clone(&self.0.lock().entry(cluster_ref.clone()).or_default().turn);
        Turn { _held: timeout(TURN, turn.lock_owned()).await.ok() }
    }

    pub(crate) fn forget(&self, cluster_ref: &ClusterRef) {
        self.0.lock().remove(cluster_ref);
    }
}

/// The right to measure a cluster.
pub(crate) struct Turn {
    _held: Option<tokio::sync::OwnedMutexGuard<()>>,
}

impl Nodes {
    /// What a node reports about itself; `None` if it does not answer.
    pub(crate) async fn statistics(&self, cluster: &Cluster, node: &Node) -> Option<Statistics> {
        let (engine, access) = self.reach(cluster, node).ok()?;
        self.in_time(cluster, engine.statistics(&access)).await.ok()
    }

    /// Measures a cluster. A shard whose master does not answer has no figures.
    pub(crate) async fn measure_load(
        &self,
        cluster_ref: &ClusterRef,
        cluster: &Cluster,
        purpose: Purpose,
        _: Turn,
    ) -> Load {
        let rates = cluster.shards.iter().map(|shard| self.watch_shard(cluster, shard, purpose));
        let rates = join_all(Vec::from_iter(rates)).await;
        let at_ms = self.store.group.now_ms();
        let nodes = cluster.nodes().map(|(_, node)| async move {
            Some((node.id.clone(), self.statistics(cluster, node).await?))
        });
        let nodes = join_all(Vec::from_iter(nodes)).await.into_iter().flatten().collect();
        let began = Instant::now();
        let deadline = began
            + if matches!(purpose, Purpose::Result | Purpose::Schedule) { SCAN.1 } else { SCAN.0 };
        let scans = cluster.shards.iter().zip(rates).map(|(shard, watched)| async move {
            let Some((mut load, whole)) = watched else {
                return ShardLoad::default();
            };
            if purpose.has_slots()
                && let Err(error) = self.scan_shard(cluster, shard, &mut load, deadline).await
            {
                tracing::warn!(cluster = %cluster_ref, %error, "could not scan the keys of a shard");
            }
            for (metric, total) in [(Metric::Keys, whole.keys), (Metric::Bytes, whole.data_bytes)] {
                total.into_iter().for_each(|total| load.set_average(metric, total as f64));
            }
            // Without a window, the server's own rate stands in.
            let rate = whole.ops_per_second.filter(|_| !purpose.has_slots());
            rate.into_iter().for_each(|rate| load.set_average(Metric::Ops, rate));
            load.figures.sort_by_key(|it| it.metric);
            load
        });
        let shards = join_all(Vec::from_iter(scans)).await;
        let load = Load { at_ms, shards, nodes };
        if purpose.has_slots() {
            let found = Some((Measurement::of(cluster, &load), purpose));
            let mut all = self.last_loads.0.lock();
            let last = all.entry(cluster_ref.clone()).or_default();
            (last.found, last.rests_until) = (found, Some(Instant::now() + REST * began.elapsed()));
        }
        load
    }

    /// Reads a master's counters repeatedly, and derives what they tell.
    async fn watch_shard(
        &self,
        cluster: &Cluster,
        shard: &Shard,
        purpose: Purpose,
    ) -> Option<(ShardLoad, Statistics)> {
        let master = shard.master()?;
        let (engine, access) = self.reach(cluster, master).ok()?;
        let read = async || {
            let (at, whole) = (Instant::now(), engine.statistics(&access).await.ok()?);
            let slots = match purpose {
                Purpose::Totals => vec![],
                _ => engine.slot_statistics(&access).await.ok()?,
            };
            Some(Reading { at, whole, slots })
        };
        // A busy master may miss one reading, and is the one whose figures matter most.
        let read = async || match timeout(STATISTICS, read()).await {
            Ok(None) | Err(_) if master.outage.is_none() => {
                timeout(STATISTICS, read()).await.ok()?
            }
            first => first.ok()?,
        };
        let mut readings = vec![read().await?];
        let windows = match purpose {
            Purpose::Totals => 0,
            Purpose::Sizes => 1,
            Purpose::Schedule => WINDOWS.1,
            _ => WINDOWS.0,
        };
        for _ in 0..windows {
            sleep(WINDOW).await;
            readings.push(read().await?);
            if matches!(&readings[..], [first, second] if second.commands_since(first).is_none_or(|it| it < IDLE))
            {
                break;
            }
        }
        let owned = purpose.has_slots().then_some(&shard.slots);
        let mut load = ShardLoad::counted(owned, &readings);
        if purpose == Purpose::HotKeys && cluster.engine == EngineKind::Redis {
            let tracked = self.door(cluster).track_hot_keys(master, WINDOW).await;
            load.hottest = tracked.unwrap_or_default();
        }
        Some((load, readings.pop()?.whole))
    }

    /// Scans a shard's keys for what its server does not count.
    async fn scan_shard(
        &self,
        cluster: &Cluster,
        shard: &Shard,
        load: &mut ShardLoad,
        deadline: Instant,
    ) -> Result<(), NodeError> {
        let Some(master) = shard.master() else { return Ok(()) };
        let (engine, access) = self.reach(cluster, master)?;
        let slots = match load.figure(Metric::Bytes) {
            None => shard.slots.clone(),
            Some(_) => {
                let fullest = load.top_slots(Metric::Bytes, FULLEST_SLOTS).into_iter();
                SlotSet::from(Vec::from_iter(fullest.filter_map(|(it, _)| SlotRange::single(it))))
            }
        };
        let (mut filled, mut is_estimate, mut is_sampled) = (vec![], false, false);
        for range in slots.ranges() {
            let found = engine.contents(&access, *range, Depth::Survey(deadline)).await?;
            found.biggest.0.iter().for_each(|(name, bytes)| load.biggest.offer(name, *bytes));
            found.most_used.0.iter().for_each(|(name, uses)| load.most_used.offer(name, *uses));
            is_estimate |= found.is_estimate;
            is_sampled |= found.is_sampled;
            filled.extend(found.filled);
        }
        let scanned = filled.iter().filter(|it| it.biggest_key_bytes > 0);
        load.biggest_key_bytes = scanned.map(|it| (it.slot, it.biggest_key_bytes)).collect();
        let source = |is_whole| if is_whole { Source::Measured } else { Source::Sampled };
        // Redis counts the keys of a slot that it has no time to measure. Kvrocks has to read them, and the size of a
        // collection comes from a few of its elements.
        let (keys, bytes) = match cluster.uses_gossip() {
            true => (Source::Measured, source(!is_estimate && !is_sampled)),
            false => (source(Instant::now() < deadline), Source::Sampled),
        };
        load.set((Metric::Keys, keys), filled.iter().map(|it| (it.slot, it.keys as f64)));
        // A server that refuses to measure keys has given no sample.
        if filled.is_empty() || !load.biggest_key_bytes.is_empty() {
            load.set((Metric::Bytes, bytes), filled.iter().map(|it| (it.slot, it.bytes as f64)));
        }
        load.scanned = (slots == shard.slots && !is_estimate).then_some(filled);
        Ok(())
    }
}
