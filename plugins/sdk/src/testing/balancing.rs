//! Carries the test clusters and the rules of [`clusters`](super::clusters) over to [`crate::balancing`].

use crate::balancing::{Node, Plan, Shard, SlotStatistics, Snapshot};
use crate::migration::{self, Role};

/// A snapshot with the same slots and statistics. Its shards have no figures, and each node has a host of its own.
pub fn snapshot(slots: &migration::Snapshot) -> Snapshot {
    let slots = slots.clone();
    let shard = |it: migration::Shard| Shard {
        id: it.id,
        index: it.index,
        slots: it.slots,
        weight: it.weight,
        zone: it.zone,
        labels: it.labels,
        draining: it.draining,
        figures: Vec::new(),
    };
    let node = |it: migration::Node| Node {
        host: it.id.clone(),
        id: it.id,
        shard: it.shard,
        role: it.role,
        reachable: it.reachable,
        lag: it.lag,
        disk_used: it.disk_used,
        disk_total: it.disk_total,
        memory_used: it.memory_used,
        memory_total: it.memory_total,
        eviction_policy: None,
        site: None,
        priority: 100,
        drained: false,
        in_sync: it.reachable && it.role == Role::Replica,
    };
    let statistics = |it: migration::SlotStatistics| SlotStatistics {
        range: it.range,
        keys: it.keys,
        bytes: it.bytes,
        ops_per_second: it.ops_per_second,
        cpu_usec_per_second: it.cpu_usec_per_second,
        network_bytes_per_second: it.network_bytes_per_second,
        biggest_key_bytes: None,
    };
    Snapshot {
        cluster: slots.cluster,
        namespace: slots.namespace,
        version: slots.version,
        sampled_at_ms: slots.sampled_at_ms,
        sample_age_ms: slots.sample_age_ms,
        shards: slots.shards.into_iter().map(shard).collect(),
        nodes: slots.nodes.into_iter().map(node).collect(),
        statistics: slots.statistics.into_iter().map(statistics).collect(),
        active: slots.active,
        recent: slots.recent,
        limits: slots.limits,
        excluded: slots.excluded,
        trigger: slots.trigger,
        seed: slots.seed,
        past_plans: Vec::new(),
    }
}

/// The part of a plan that concerns slots.
pub fn of_slots(plan: Plan) -> migration::Plan {
    migration::Plan {
        moves: plan.moves,
        score_before: plan.score_before,
        score_after: plan.score_after,
        nothing_to_do: plan.nothing_to_do,
        rejected: plan.rejected,
    }
}
