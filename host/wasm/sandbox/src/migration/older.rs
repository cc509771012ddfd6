//! The types of versions 0.1.0 and 0.2.0 of the policy interface, where they differ from the current ones.

use wasmtime::component::{ComponentType, Lift, Lower};

use super as current;
use super::{
    ActiveMove, Limits, Metric, Move, RecentMove, Rejected, Role, SlotRange, Source, Trigger,
};

#[derive(ComponentType, Lower)]
#[component(record)]
pub(super) struct Shard {
    id: u64,
    index: u32,
    slots: Vec<SlotRange>,
    weight: u32,
    zone: Option<String>,
    labels: Vec<(String, String)>,
    draining: bool,
}

/// A node that names its shard by an `S`: the index in version 0.1.0, and the id in 0.2.0.
#[derive(ComponentType, Lower)]
#[component(record)]
pub(super) struct Node<S> {
    id: String,
    shard: S,
    role: Role,
    reachable: bool,
    lag: Option<u64>,
    #[component(name = "disk-used")]
    disk_used: Option<u64>,
    #[component(name = "disk-total")]
    disk_total: Option<u64>,
    #[component(name = "memory-used")]
    memory_used: Option<u64>,
    #[component(name = "memory-total")]
    memory_total: Option<u64>,
}

#[derive(Debug, PartialEq, ComponentType, Lower)]
#[component(record)]
pub(super) struct SlotStatistics {
    range: SlotRange,
    keys: Option<u64>,
    bytes: Option<u64>,
    #[component(name = "ops-per-second")]
    ops_per_second: Option<f64>,
    #[component(name = "cpu-usec-per-second")]
    cpu_usec_per_second: Option<f64>,
    #[component(name = "network-bytes-per-second")]
    network_bytes_per_second: Option<f64>,
}

#[derive(ComponentType, Lower)]
#[component(record)]
pub(super) struct Snapshot<S> {
    cluster: String,
    namespace: String,
    version: u64,
    #[component(name = "sampled-at-ms")]
    sampled_at_ms: u64,
    #[component(name = "sample-age-ms")]
    sample_age_ms: u64,
    shards: Vec<Shard>,
    nodes: Vec<Node<S>>,
    statistics: Vec<SlotStatistics>,
    active: Vec<ActiveMove>,
    recent: Vec<RecentMove>,
    limits: Limits,
    excluded: Vec<SlotRange>,
    trigger: Trigger,
    seed: u64,
}

impl<S> Snapshot<S> {
    /// Converts a snapshot. `name` gives what a node calls the shard with an id.
    pub(super) fn of(new: current::Snapshot, name: impl Fn(u64) -> S) -> Self {
        let statistics = new.statistics.iter().map(|it| with_averages(it, &new.shards)).collect();
        let node = |new: current::Node| Node {
            id: new.id,
            shard: name(new.shard),
            role: new.role,
            reachable: new.reachable,
            lag: new.lag,
            disk_used: new.disk_used,
            disk_total: new.disk_total,
            memory_used: new.memory_used,
            memory_total: new.memory_total,
        };
        let shard = |new: current::Shard| Shard {
            id: new.id,
            index: new.index,
            slots: new.slots,
            weight: new.weight,
            zone: new.zone,
            labels: new.labels,
            draining: new.draining,
        };
        Self {
            cluster: new.cluster,
            namespace: new.namespace,
            version: new.version,
            sampled_at_ms: new.sampled_at_ms,
            sample_age_ms: new.sample_age_ms,
            shards: new.shards.into_iter().map(shard).collect(),
            nodes: new.nodes.into_iter().map(node).collect(),
            statistics,
            active: new.active,
            recent: new.recent,
            limits: new.limits,
            excluded: new.excluded,
            trigger: new.trigger,
            seed: new.seed,
        }
    }
}

/// The older versions have no figures of a shard, and expect its averages spread over its slots.
fn with_averages(new: &current::SlotStatistics, shards: &[current::Shard]) -> SlotStatistics {
    let has_range = |it: &SlotRange| it.first <= new.range.first && new.range.last <= it.last;
    let owner = shards.iter().find(|shard| shard.slots.iter().any(has_range));
    let share = |metric: Metric| {
        let mut figures = owner?.figures.iter();
        let figure = figures.find(|it| it.metric == metric && it.source == Source::Average)?;
        let owned: usize = owner?.slots.iter().map(|it| it.count()).sum();
        Some(figure.total * new.range.count() as f64 / owned as f64)
    };
    SlotStatistics {
        range: new.range,
        keys: new.keys,
        bytes: new.bytes.or_else(|| Some(share(Metric::Bytes)? as u64)),
        ops_per_second: new.ops_per_second.or_else(|| share(Metric::Ops)),
        cpu_usec_per_second: new.cpu_usec_per_second,
        network_bytes_per_second: new.network_bytes_per_second,
    }
}

#[derive(ComponentType, Lift)]
#[component(record)]
pub(super) struct Plan {
    moves: Vec<Move>,
    #[component(name = "score-before")]
    score_before: f64,
    #[component(name = "score-after")]
    score_after: f64,
    #[component(name = "nothing-to-do")]
    nothing_to_do: Vec<String>,
    rejected: Vec<Rejected>,
}

impl From<Plan> for current::Plan {
    fn from(old: Plan) -> Self {
        Self {
            moves: old.moves,
            score_before: old.score_before,
            score_after: old.score_after,
            nothing_to_do: old.nothing_to_do,
            rejected: old.rejected,
            node_changes: vec![],
            evens_out: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_older_policy_gets_the_commands_of_a_shard_spread_over_its_slots() {
        let new = current::Snapshot::from_json(json!({
            "cluster": "c", "namespace": "n", "version": 1, "sampled_at_ms": 0, "sample_age_ms": 0,
            "shards": [{"id": 7, "index": 0, "slots": [{"first": 0, "last": 99}], "weight": 100, "labels": [], "draining": false,
                        "figures": [{"metric": "Ops", "source": "Average", "total": 500.0}]}],
            "nodes": [], "statistics": [{"range": {"first": 0, "last": 9}, "keys": 3}], "active": [], "recent": [],
            "limits": {"cool_down_ms": 0}, "excluded": [], "trigger": "Manual", "seed": 1,
        }));
        let old = Snapshot::of(new.unwrap(), |id| id);
        let range = &old.statistics[0];
        assert_eq!((range.keys, range.bytes, range.ops_per_second), (Some(3), None, Some(50.0)));
    }
}
