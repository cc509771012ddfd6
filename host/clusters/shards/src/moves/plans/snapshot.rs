//! The input of a balancing policy: a pure function of the cluster, its migration queue and its nodes' statistics.

use std::collections::{BTreeSet, HashMap};

use portolan_engine::{NodeError, NodeId, Probe, Role, SlotRange, SlotSet};
use portolan_sandbox::migration as policy;

use crate::load::{Load, Metric};
use crate::model::Cluster;
use crate::moves::{Job, JobState, Migrations};
use crate::names::ClusterRef;
use crate::placement::DEFAULT_PRIORITY;

/// Everything besides the cluster that a balancing policy gets as input.
pub(crate) struct SnapshotInputs<'a> {
    pub(crate) cluster_ref: &'a ClusterRef,
    pub(crate) queue: &'a Migrations,
    pub(crate) seen: &'a HashMap<NodeId, Result<Probe, NodeError>>,
    /// The nodes that may not become a master.
    pub(crate) barred: &'a BTreeSet<NodeId>,
    pub(crate) load: &'a Load,
    /// Whether the policy gets the figures of slots.
    pub(crate) has_statistics: bool,
    pub(crate) past_plans: Vec<policy::PastPlan>,
    pub(crate) excluded: &'a SlotSet,
    pub(crate) cool_down_ms: u64,
    pub(crate) max_fill_percent: u32,
    pub(crate) trigger: policy::Trigger,
    pub(crate) now_ms: u64,
}

/// Builds the input of a balancing policy.
pub(crate) fn snapshot(cluster: &Cluster, around: &SnapshotInputs<'_>) -> policy::Snapshot {
    let shards =
        cluster.shards.iter().zip(&around.load.shards).zip(0..).map(|((shard, load), index)| {
            let figures = load.figures.iter().map(|it| policy::Figure {
                metric: it.metric.into(),
                source: it.source.into(),
                total: it.total,
            });
            let mut labels = shard.traits.labels.clone();
            let (site, sites) =
                (shard.master_site().map(str::to_owned), Vec::from_iter(shard.sites()));
            labels.extend(site.clone().map(|site| ("portolan/master-site".to_owned(), site)));
            labels.extend(
                (!sites.is_empty()).then(|| ("portolan/sites".to_owned(), sites.join(","))),
            );
            policy::Shard {
                id: shard.id,
                index,
                slots: ranges(&shard.slots),
                weight: shard.traits.weight,
                zone: shard.traits.zone.clone().or(site),
                labels: labels.into_iter().collect(),
                draining: shard.traits.draining,
                figures: figures.collect(),
            }
        });
    let jobs = || around.queue.jobs.iter();
    let active = jobs().filter(|job| !job.state().is_over() && job.state() != JobState::Failed);
    let active = active.flat_map(|job| {
        let to = cluster.index_of(job.target);
        let parts = to.map(|to| cluster.remaining_slots(job.slots, to));
        let parts = parts.unwrap_or_default();
        let parts = parts.ranges().iter().filter_map(|part| {
            Some(policy::ActiveMove {
                range: range(*part),
                from_shard: cluster.shards[cluster.owner(*part)?].id,
                to_shard: job.target,
                started_at_ms: job.started_at_ms.unwrap_or(job.created_at_ms),
            })
        });
        parts.collect::<Vec<_>>()
    });
    let mut recent: Vec<policy::RecentMove> =
        jobs().filter_map(|job| recent(cluster, job)).collect();
    recent.sort_by_key(|recent| std::cmp::Reverse(recent.ended_at_ms));
    policy::Snapshot {
        cluster: around.cluster_ref.cluster.to_string(),
        namespace: around.cluster_ref.namespace.to_string(),
        version: cluster.version,
        sampled_at_ms: around.load.at_ms,
        sample_age_ms: around.now_ms.saturating_sub(around.load.at_ms),
        shards: shards.collect(),
        nodes: nodes(cluster, around),
        statistics: if around.has_statistics { statistics(cluster, around.load) } else { vec![] },
        active: active.collect(),
        recent,
        limits: policy::Limits {
            cool_down_ms: around.cool_down_ms,
            max_slots_per_move: None,
            // A cache is always full, and the host knows better than a policy which nodes may evict.
            max_fill_percent: (!cluster.settings.accept_evictions)
                .then_some(around.max_fill_percent),
        },
        excluded: ranges(around.excluded),
        trigger: around.trigger,
        seed: seed(cluster.version),
        past_plans: around.past_plans.clone(),
    }
}

/// Derives a policy's random seed from the topology version with SplitMix64. Equal versions give equal seeds, and
/// adjacent versions unrelated ones.
fn seed(version: u64) -> u64 {
    let mut z = version.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

fn range(range: SlotRange) -> policy::SlotRange {
    policy::SlotRange { first: range.first(), last: range.last() }
}

fn ranges(slots: &SlotSet) -> Vec<policy::SlotRange> {
    slots.ranges().iter().copied().map(range).collect()
}

fn recent(cluster: &Cluster, job: &Job) -> Option<policy::RecentMove> {
    let ended_at_ms = job.ended_at_ms?;
    Some(policy::RecentMove {
        range: range(job.slots),
        // A migration does not record its source shard, so report the current owner of its slots as the source. That is
        // exact only if the migration did not finish.
        from_shard: match cluster.owner(job.slots) {
            Some(owner) => cluster.shards[owner].id,
            None => job.target,
        },
        to_shard: job.target,
        outcome: match job.state() {
            JobState::Done => policy::MoveOutcome::Done,
            JobState::Cancelled => policy::MoveOutcome::Cancelled,
            _ => policy::MoveOutcome::Failed,
        },
        ended_at_ms,
    })
}

fn nodes(cluster: &Cluster, around: &SnapshotInputs<'_>) -> Vec<policy::Node> {
    let sequence = |id: &NodeId| {
        let probe = around.seen.get(id)?.as_ref().ok()?;
        Some(probe.sequence)
    };
    let nodes = cluster.nodes().map(|(index, node)| {
        let master = cluster.shards[index].master();
        let at = master.and_then(|master| sequence(&master.id));
        let behind =
            at.zip(sequence(&node.id)).map(|(master, replica)| master.saturating_sub(replica));
        let load = around.load.nodes.get(&node.id);
        let probe = around.seen.get(&node.id).and_then(|it| it.as_ref().ok());
        let follows =
            probe.is_some_and(|it| it.is_linked && cluster.shards[index].is_followed_by(it));
        policy::Node {
            id: node.id.to_string(),
            shard: cluster.shards[index].id,
            role: match node.role {
                Role::Master => policy::Role::Master,
                Role::Slave => policy::Role::Replica,
            },
            reachable: probe.is_some(),
            lag: behind.filter(|_| node.role == Role::Slave),
            disk_used: load.and_then(|load| load.disk_used),
            disk_total: load.and_then(|load| load.disk_total),
            memory_used: load.and_then(|load| load.memory_used),
            memory_total: load.and_then(|load| load.memory_limit),
            eviction_policy: load.and_then(|load| load.eviction_policy.clone()),
            host: node.addr.host().to_owned(),
            site: node.site().map(str::to_owned),
            priority: match around.barred.contains(&node.id) && !node.is_drained {
                true => 0,
                false => node.placement.priority.unwrap_or(DEFAULT_PRIORITY),
            },
            drained: node.is_drained,
            in_sync: node.role == Role::Slave && follows && node.has_synced && !node.needs_resync,
        }
    });
    nodes.collect()
}

/// The figures of each slot. Neighbours in a shard that have nothing at all share one entry.
fn statistics(cluster: &Cluster, load: &Load) -> Vec<policy::SlotStatistics> {
    let mut statistics: Vec<policy::SlotStatistics> = Vec::new();
    for (shard, load) in cluster.shards.iter().zip(&load.shards) {
        for range in shard.slots.ranges().iter().filter(|_| !load.figures.is_empty()) {
            let mut was_empty = false;
            for slot in range.first()..=range.last() {
                let values = Metric::ALL.map(|metric| load.in_slot(metric, slot));
                let is_empty = values.iter().flatten().all(|it| *it <= 0.0);
                let [keys, bytes, ops, cpu, network] = values;
                match statistics.last_mut().filter(|_| was_empty && is_empty) {
                    Some(last) => last.range.last = slot,
                    None => statistics.push(policy::SlotStatistics {
                        range: policy::SlotRange { first: slot, last: slot },
                        keys: keys.map(|it| it as u64),
                        bytes: bytes.map(|it| it as u64),
                        ops_per_second: ops,
                        cpu_usec_per_second: cpu,
                        network_bytes_per_second: network,
                        biggest_key_bytes: load.biggest_key_bytes.get(&slot).copied(),
                    }),
                }
                was_empty = is_empty;
            }
        }
    }
    statistics.sort_by_key(|statistics| statistics.range.first);
    statistics
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::Source;
    use crate::load::samples::load;
    use crate::model::samples::cluster;

    #[test]
    fn the_snapshot_for_a_policy_has_only_known_values() {
        let cluster = cluster(2, 2);
        let mut queue = Migrations::default();
        queue.add("5-9".parse().unwrap(), 1, false);
        let over = queue.add("20".parse().unwrap(), 1, false);
        queue.get_mut(over).unwrap().enter(JobState::Cancelled);
        let excluded = SlotSet::from("7".parse::<SlotRange>().unwrap());
        let mut load = load(&cluster, (Metric::Keys, Source::Measured), &[(0, 100.0)]);
        load.at_ms = 4_000;
        load.shards[0].set_average(Metric::Ops, 3_000.0);
        let shown = snapshot(
            &cluster,
            &SnapshotInputs {
                cluster_ref: &"ns/c".parse().unwrap(),
                queue: &queue,
                seen: &HashMap::new(),
                barred: &BTreeSet::new(),
                load: &load,
                has_statistics: true,
                past_plans: vec![],
                excluded: &excluded,
                cool_down_ms: 1,
                max_fill_percent: 90,
                trigger: policy::Trigger::Manual,
                now_ms: 5_000,
            },
        );
        assert_eq!((shown.version, shown.sample_age_ms), (1, 1_000));
        assert_eq!(shown.shards.len(), 2);
        assert_eq!(shown.nodes.len(), 4);
        assert!(shown.nodes.iter().all(|node| !node.reachable));
        let keys = shown.statistics.iter().map(|it| (it.range.to_string(), it.keys.unwrap()));
        let expected = [("0", 100), ("1-8191", 0), ("8192-16383", 0)];
        assert!(keys.eq(expected.map(|(range, keys)| (range.to_owned(), keys))));
        let is_invented =
            |it: &policy::SlotStatistics| it.ops_per_second.is_some() || it.bytes.is_some();
        assert!(
            !shown.statistics.iter().any(is_invented),
            "an average is not spread over the slots"
        );
        assert_eq!(shown.shards[0].figures[1].source, policy::Source::Average);
        assert_eq!(shown.active.len(), 1);
        assert_eq!((shown.active[0].from_shard, shown.active[0].to_shard), (0, 1));
        assert_eq!(shown.recent.len(), 1);
        assert_eq!(shown.excluded.len(), 1);
        assert_ne!(seed(1), seed(2));
    }
}
