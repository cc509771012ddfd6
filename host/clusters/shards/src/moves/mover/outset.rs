//! Whether a step may begin, and which slots it has. Nothing here does I/O.

use std::collections::BTreeSet;

use portolan_engine::{
    Arrival, ClusterState, Contents, Depth, Method, NoAnswer, NodeError, NodeId, Peer, SlotRange,
};
use portolan_types::{Message, message};

use super::decide::Look;
use super::memory::Flight;
use super::observation::{Command, Copies, End, Facts, Outset, Reply, Route};
use crate::model::{Cluster, Node};
use crate::moves::risks::awaits_upgrade;
use crate::moves::{Amount, ImportProcess, Incoming, Step, Unconfirmed};

/// What follows from a look before a step.
pub(super) enum Admission {
    /// No step may begin yet, for this reason.
    Wait(Message),
    /// This counts as a failed attempt.
    Failure(Message),
    /// No further attempt can help.
    Refusal(Message),
    Prepare(Command),
    /// The flag says that the source has to stop saving its topology.
    Begin(Box<(Step, Flight, bool)>),
}

pub(super) fn admit(look: Look<'_>, route: Route<'_>, seen: &Outset) -> Admission {
    let Look { job, cluster, rule, memory, .. } = look;
    if let Some(reason) = &seen.upgrade {
        return Admission::Wait(awaits_upgrade(reason));
    }
    if let Some(refusal) = &seen.half_moved {
        return Admission::Refusal(refusal.clone());
    }
    if let Err(error @ NodeError::Unreachable(NoAnswer::Failed(_))) = &seen.target.probe {
        let target = &route.target.addr;
        return Admission::Failure(message!(
            "cluster-migration-failed",
            "the migration has failed: its target {target} {error}"
        ));
    }
    let ends = [(route.from, route.source, &seen.source), (route.to, route.target, &seen.target)];
    if let Some(reason) =
        ends.into_iter().find_map(|(at, node, end)| unready(cluster, at, node, end))
    {
        return Admission::Wait(reason);
    }
    let facts = match &seen.facts {
        Ok(facts) => facts,
        Err(error) => return Admission::Wait(route.at_either(error)),
    };
    if let Some(reason) = obstacle(look, route, seen, facts) {
        return Admission::Wait(reason);
    }
    // A full target is told by the figures that do not fit.
    let refuses = refuses_writes(route.target, &seen.target);
    if let Some(reason) = refuses.clone().filter(|_| facts.target.room(rule) != Some(0)) {
        return Admission::Wait(reason);
    }
    let has_replicas = cluster.shards[route.to].nodes.len() > 1;
    let bounds =
        memory.pace.bounds(job, facts, rule, has_replicas.then(|| sources_of_target(look)));
    let suffices = |method, is_exact| {
        method == facts.choice.method && (is_exact || matches!(bounds.depth, Depth::Count { .. }))
    };
    match look.reply {
        Some(Reply::Unsuitable(reason)) => Admission::Refusal(reason.clone()),
        Some(Reply::Failed(error)) => Admission::Wait(route.at_either(error)),
        Some(Reply::Measured { method, is_exact, contents }) if suffices(*method, *is_exact) => {
            match (first_slots(look, route, facts, contents, bounds.most_bytes), refuses) {
                (Err(objection), _) => objection,
                (Ok(_), Some(reason)) => Admission::Wait(reason),
                (Ok(slots), None) => {
                    Admission::Begin(Box::new(step(look, route, (seen, facts), slots, contents)))
                }
            }
        }
        _ => Admission::Prepare(Command::Prepare {
            choice: facts.choice.clone(),
            depth: bounds.depth,
        }),
    }
}

pub(super) fn changing_master(index: usize) -> Message {
    message!("cluster-shard-changing-master", "shard {index} is changing its master")
}

/// Why the data of a shard's master cannot be trusted. A source that has restarted without its keys would hand its slots over
/// empty. Keys that went to such a target would be lost when its replica takes over.
pub(super) fn untrusted(cluster: &Cluster, index: usize, end: &End) -> Option<Message> {
    let kept_by = cluster.shards[index].loss.as_ref().and_then(|it| it.kept_by.as_ref());
    let undecided = kept_by.map(|replica| {
        message!(
            "cluster-loss-undecided",
            "shard {index} has lost writes that {replica} still has: it waits for a failover, or for the loss to be accepted"
        )
    });
    undecided.or_else(|| end.unchecked.clone())
}

/// Whether a Kvrocks master has an old topology. A source would still think that it owns the slots that it last sent away.
/// Either end would forget a step if the topology reached it just as the step ends.
pub(super) fn is_outdated(cluster: &Cluster, end: &End) -> bool {
    end.probe.as_ref().is_ok_and(
        |it| matches!(it.cluster_state, ClusterState::At(version) if version < cluster.version),
    )
}

pub(super) fn refuses_writes(target: &Node, end: &End) -> Option<Message> {
    let reason = &end.probe.as_ref().ok()?.write_refusal.as_ref()?.reason;
    Some(message!(
        "cluster-target-refuses-writes",
        "its target {addr} refuses writes: {reason}",
        addr = target.addr
    ))
}

/// Why a shard cannot be an end of a new step.
fn unready(cluster: &Cluster, index: usize, master: &Node, end: &End) -> Option<Message> {
    let (shard, addr) = (&cluster.shards[index], &master.addr);
    match &end.probe {
        // A Redis master is paused while it hands over, and aborts if its slots change meanwhile.
        _ if shard.handover.is_some() || shard.is_switching && cluster.uses_gossip() => {
            Some(changing_master(index))
        }
        _ if end.is_replica() => Some(changing_master(index)),
        Err(error) => Some(message!("{addr} {error}")),
        Ok(probe) if probe.is_cluster_down && cluster.uses_gossip() => {
            Some(message!("cluster-master-answers-clusterdown", "{addr} answers CLUSTERDOWN"))
        }
        Ok(_) if is_outdated(cluster, end) => Some(message!(
            "cluster-source-lacks-topology",
            "{addr} does not have the current topology yet"
        )),
        Ok(_) => untrusted(cluster, index, end),
    }
}

/// Why no step may begin between two shards that are ready.
fn obstacle(look: Look<'_>, route: Route<'_>, seen: &Outset, facts: &Facts) -> Option<Message> {
    let (Route { from, to, .. }, addr) = (route, &route.target.addr);
    let mut others = look
        .queue
        .jobs
        .iter()
        .filter(|it| it.target == look.job.target && it.phase.is_in_transit());
    let rival = others.find(|it| {
        !shares_target(facts) || it.step().and_then(|it| it.method) != Some(Method::KeyByKey)
    });
    let frozen = [(from, &seen.source, &facts.source), (to, &seen.target, &facts.target)]
        .into_iter()
        .find(|(at, end, fill)| {
            let waits = end
                .probe
                .as_ref()
                .ok()
                .and_then(|it| it.release)
                .is_some_and(|it| it.replicates_open_slots());
            let connected = fill.master().map_or(0, |it| it.connected_replicas);
            waits
                && facts.choice.method == Method::KeyByKey
                && fill.0.len() < look.cluster.shards[*at].nodes.len()
                && connected >= fill.0.len()
        });
    match seen.copies {
        _ if seen.disagreement.is_some() => seen.disagreement.clone(),
        _ if let Some(other) = rival => {
            Some(message!("cluster-target-is-taken", "migration {id} is sending to shard {to}", id = other.id))
        }
        _ if facts.is_log_unnoted => Some(message!(
            "cluster-log-not-noted-yet",
            "no entry of the log of shard {from} is stored yet, by which its master is recognised after a restart"
        )),
        Copies::Silent | Copies::Unlinked => Some(message!(
            "cluster-no-replica-shard-follows-master",
            "no replica of shard {to} follows its master, so the keys would have one copy: it waits for one; \
             to go on without, cancel it and migrate with `--force` (`\"force\": true`)"
        )),
        Copies::Behind => Some(unconfirmed(to, addr)),
        Copies::Confirmed => frozen.map(|(index, ..)| {
            message!(
                "cluster-replica-is-frozen",
                "a replica of shard {index} is connected and does not answer, and Valkey would wait for it at each slot"
            )
        }),
    }
}

pub(super) fn unconfirmed(to: usize, addr: &portolan_engine::NodeAddr) -> Message {
    message!(
        "cluster-no-replica-confirms",
        "no replica of shard {to} confirms what {addr} has, so moved keys would have one copy: it waits for one"
    )
}

/// Why the masters that answer do not agree on their epochs. Each has listed its peers.
pub(super) fn disagreement(views: &[(&Node, Vec<Peer>)]) -> Option<Message> {
    let epoch =
        |peers: &[Peer], id: &NodeId| peers.iter().find(|it| it.id == *id).map(|it| it.epoch);
    let mut taken = BTreeSet::new();
    views.iter().find_map(|(master, own)| {
        let (own, addr) = (epoch(own, &master.id)?, &master.addr);
        let behind = views
            .iter()
            .find(|(_, peers)| !peers.is_empty() && epoch(peers, &master.id) != Some(own));
        match behind {
            Some((other, _)) => Some(message!(
                "cluster-epoch-is-not-known",
                "{other} has not heard the latest from {addr} on the cluster bus yet",
                other = other.addr
            )),
            None => (!taken.insert(own)).then(|| {
                message!(
                    "cluster-epoch-is-shared",
                    "{addr} has the epoch of another master, and the two have yet to settle that"
                )
            }),
        }
    })
}

/// Key by key into a target without a limit, several sources cannot fill it or be blamed for each other's evictions.
fn shares_target(facts: &Facts) -> bool {
    facts.choice.method == Method::KeyByKey
        && facts.target.0.iter().all(|(_, it)| it.limits.is_empty())
}

fn sources_of_target(Look { job, cluster, queue, .. }: Look<'_>) -> u64 {
    let jobs = queue.jobs.iter().filter(|it| it.target == job.target && it.is_pending());
    BTreeSet::from_iter(jobs.filter_map(|it| it.ends(cluster))).len() as u64
}

/// The first slots that may move together and fit. Fails if not even one does.
fn first_slots(
    Look { job, rule, .. }: Look<'_>,
    route: Route<'_>,
    facts: &Facts,
    contents: &Contents,
    most_bytes: u64,
) -> Result<SlotRange, Admission> {
    let before = |end: u16| SlotRange::new(route.rest.first(), end.checked_sub(1)?);
    let mut size = Amount::default();
    for slot in &contents.filled {
        let is_first = size.keys == 0;
        size = size + Amount { slots: 1, keys: slot.keys, bytes: slot.bytes };
        let incoming = Incoming::from(facts.source.master(), size.footprint());
        let obstacle = job.terms.obstacle(slot, &facts.choice, job.schedule.is_some());
        let objection = match (obstacle, facts.target.refusal(incoming, rule, true)) {
            (Some(reason), _) => Admission::Refusal(reason),
            // The target may still be freeing the keys of an earlier move.
            (None, Some(reason)) if job.attempts == 0 => Admission::Failure(reason),
            (None, Some(reason)) => Admission::Refusal(reason),
            (None, None) if is_first || size.bytes <= most_bytes => continue,
            (None, None) => return Ok(before(slot.slot).unwrap_or(route.rest)),
        };
        return before(slot.slot).ok_or(objection);
    }
    Ok(contents.left_from.and_then(before).unwrap_or(route.rest))
}

fn step(
    Look { job, cluster, now_ms, .. }: Look<'_>,
    route: Route<'_>,
    (seen, facts): (&Outset, &Facts),
    slots: SlotRange,
    contents: &Contents,
) -> (Step, Flight, bool) {
    let filled =
        Vec::from_iter(contents.filled.iter().filter(|it| it.slot <= slots.last()).cloned());
    let (size, method, id) = (Amount::of(slots, &filled), facts.choice.method, &route.target.id);
    let probe = seen.target.probe.as_ref().ok();
    let process = probe.and_then(|it| it.process.clone());
    let awaits_replica = !job.force && size.keys > 0 && cluster.shards[route.to].nodes.len() > 1;
    let step = Step {
        size,
        version: cluster.version,
        has_collections: filled.iter().any(|it| !it.collections.is_empty()),
        method: Some(method),
        target: Some(id.clone()),
        was_there: facts
            .report
            .as_ref()
            .is_some_and(|it| it.was_sent(slots) || it.arrival(slots) == Arrival::Remembered),
        receiver: probe.filter(|_| method == Method::Kvrocks).map(|it| ImportProcess {
            id: id.clone(),
            process: process.clone(),
            sequence: it.sequence,
        }),
        unconfirmed: awaits_replica.then(|| Unconfirmed {
            slots,
            keys: size.keys,
            source: cluster.shards[route.from].id,
            master: id.clone(),
            process,
        }),
        ..Step::of(slots, now_ms)
    };
    let is_watched = |it: &&portolan_engine::Capacity| match method {
        Method::Atomic => true,
        Method::KeyByKey => !it.limits.is_empty(),
        Method::Kvrocks => false,
    };
    let flight = Flight {
        filled: filled.into(),
        target: facts.target.master().filter(is_watched).cloned(),
        shares_target: shares_target(facts),
        expiries: None,
    };
    (step, flight, facts.persists)
}
