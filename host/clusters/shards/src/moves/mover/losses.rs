//! What a step threatens to cost, and what it has cost. Nothing here does I/O.

use portolan_engine::{Capacity, Emptied, LimitKind, NodeError, Probe, Role};
use portolan_types::{Message, message};

use super::observation::{Aftermath, Copies, End, Landing, Route, Transit};
use super::outset::{changing_master, refuses_writes};
use crate::events::{NewEvent, writes_lost};
use crate::model::Cluster;
use crate::moves::{FillRule, Job, Step, Unconfirmed};

/// Keys that a migration has cost.
#[derive(Debug, Clone)]
pub(super) struct LostKeys {
    /// A lower bound; 0 if the number is not known.
    pub(super) keys: u64,
    pub(super) cause: Message,
}

/// Why a step has to be called off for the sake of its target, which had the capacity `before`.
pub(super) fn alarm(
    route: Route<'_>,
    seen: &Transit,
    before: &Capacity,
    rule: FillRule,
) -> Option<Message> {
    let (now, addr) = (seen.capacity.as_ref()?, &route.target.addr);
    // A step is admitted up to `max_percent`, and its buffers may take some more for a moment.
    let percent = u64::from(rule.max_percent.midpoint(100));
    let is_filling = now
        .limits
        .iter()
        .any(|it| it.kind == LimitKind::Memory && it.used > it.total / 100 * percent);
    match refuses_writes(route.target, &seen.target) {
        Some(reason) => Some(reason),
        None if now.drops_refused_imports && !before.drops_refused_imports => Some(message!(
            "node-target-needs-replicas-now",
            "its target has got `min-replicas-to-write`, so the keys have to move one by one"
        )),
        None if !rule.accepts_evictions
            && (is_filling || now.evicted_keys > before.evicted_keys) =>
        {
            Some(message!(
                "cluster-target-is-filling-up",
                "its target {addr} is filling up beyond `max_fill_percent`"
            ))
        }
        None => None,
    }
    .or_else(|| {
        (now.dropped_commands > before.dropped_commands).then(|| {
            message!(
                "cluster-target-is-dropping",
                "its target {addr} is refusing the keys; its log says why"
            )
        })
    })
}

/// The keys that a Redis or Valkey target has evicted during a step. If the step `was_atomic` and has arrived, also those
/// that it has refused. It counts commands, and a big key takes several.
pub(super) fn discarded(
    (job, step): (&Job, &Step),
    route: Route<'_>,
    (before, now): (&Capacity, &Capacity),
    (rule, was_atomic): (FillRule, bool),
) -> Option<LostKeys> {
    let (addr, id, slots) = (&route.target.addr, job.id, step.slots);
    let dropped = now.dropped_commands.zip(before.dropped_commands);
    let dropped = dropped.map_or(0, |(now, before)| now.saturating_sub(before));
    if was_atomic && dropped > 0 {
        let cause = message!(
            "cluster-target-has-dropped",
            "{addr} has refused keys or writes, up to {dropped} of them, that migration {id} sent with the slots {slots}, and \
             has taken the slots without them; its log says why"
        );
        return Some(LostKeys { keys: 0, cause });
    }
    let keys = now.evicted_keys.saturating_sub(before.evicted_keys);
    (keys > 0 && !rule.accepts_evictions).then(|| LostKeys {
        keys,
        cause: message!(
            "cluster-target-has-evicted",
            "{addr} has evicted them while migration {id} moved the slots {slots} to it"
        ),
    })
}

/// Why slots that Kvrocks has sent may not get their new owner, who would be the only one to keep their keys.
pub(super) fn source_must_keep(
    cluster: &Cluster,
    route: Route<'_>,
    target: &End,
    landing: &Landing,
) -> Option<Message> {
    let (shard, addr) = (&cluster.shards[route.to], &route.target.addr);
    let replicas = || shard.nodes.iter().filter(|it| it.role == Role::Slave);
    let has_copy = landing.replicas.iter().any(|(_, it)| *it == Copies::Confirmed)
        || replicas().any(|it| it.has_synced);
    match &target.probe {
        _ if shard.loss.as_ref().is_some_and(|it| it.kept_by.is_some()) => Some(message!(
            "cluster-target-lost-data-source-keeps",
            "its target {addr} has lost data, and the source keeps the keys"
        )),
        Ok(_) => target.unchecked.clone(),
        // The last keys may be missing from its disk and from its replicas.
        Err(error) if target.has_ended => Some(message!("{addr} {error}")),
        Err(error) => (!has_copy && replicas().count() > 0).then(|| {
            message!(
                "cluster-target-no-replica-keys",
                "its target {addr} {error}, and no replica has the keys: the source keeps them"
            )
        }),
    }
}

/// The loss of Kvrocks collections that have not arrived whole, or cannot be shown to have. `kept` is the source's answer to
/// the request to keep its copy.
pub(super) fn emptied(
    (job, step): (&Job, &Step),
    route: Route<'_>,
    emptied: &Result<Emptied, NodeError>,
    kept: &Result<(), NodeError>,
) -> LostKeys {
    let (addr, id, slots) = (&route.source.addr, job.id, step.slots);
    let copy = match kept {
        Ok(()) => {
            message!("cluster-source-keeps-copy", "{addr} keeps its copy of these slots on disk")
        }
        Err(error) => message!(
            "cluster-source-may-not-keep-copy",
            "{addr} may not keep its copy, because it {error}"
        ),
    };
    let cause = match emptied {
        Err(error) => message!(
            "cluster-keys-not-inspected",
            "keys may have arrived without their elements while migration {id} moved the slots {slots}. They could not \
             be inspected, because {target} {error}; {copy}",
            target = route.target.addr
        ),
        Ok(Emptied { keys: 0, doubtful }) => message!(
            "cluster-keys-not-comparable",
            "{doubtful} bitmaps, HyperLogLogs or Bloom filters may have arrived empty, because their first TTL ran out while \
             migration {id} moved the slots {slots}; {copy}"
        ),
        Ok(_) => message!(
            "cluster-keys-arrived-empty",
            "they have arrived without their elements, because their first TTL ran out while migration {id} moved the slots \
             {slots}; {copy}"
        ),
    };
    LostKeys { keys: emptied.as_ref().map_or(0, |it| it.keys), cause }
}

/// The event for the writes that a Kvrocks target may have taken and forgotten, after a step whose end nobody has reported.
pub(super) fn forgotten_writes(
    (job, step): (&Job, &Step),
    cluster: &Cluster,
    to: usize,
    now: &Probe,
) -> Option<NewEvent> {
    let (was, shard) = (step.receiver.as_ref()?, &cluster.shards[to]);
    let writes = now.sequence.saturating_sub(was.sequence);
    // A master that was replaced and has taken over again has forgotten the slots, too.
    let has_forgotten = shard.forks.newest() > step.version
        || shard.master()?.id != was.id
        || now.process != was.process;
    (has_forgotten && writes > 0).then(|| {
        let cause = message!(
            "cluster-both-ends-migration-restarted-replaced",
            "the target of migration {id} was restarted or replaced, and its source did not report how the attempt \
             ended; if the slots {slots} had just arrived, what the target accepted for them is lost; otherwise nothing is lost",
            id = job.id,
            slots = step.slots
        );
        writes_lost(to, &message!("cluster-up-to-writes", "up to {writes} writes"), &cause)
    })
}

impl Unconfirmed {
    pub(super) fn is_held_by(&self, master: &End) -> bool {
        master
            .probe
            .as_ref()
            .is_ok_and(|it| it.id.as_ref() == Some(&self.master) && it.process == self.process)
    }

    /// The keys that were lost with the process that had received them. The error says why they cannot be counted yet.
    pub(super) fn lost(
        &self,
        job: &Job,
        cluster: &Cluster,
        to: usize,
        seen: &Aftermath,
    ) -> Result<Option<LostKeys>, Message> {
        let shard = &cluster.shards[to];
        let at_target = shard.slots.common(&self.slots.into());
        // A Kvrocks source has all keys until the slots have their new owner.
        if !cluster.uses_gossip() && at_target.is_empty() {
            return Ok(None);
        }
        let may_return = shard.loss.as_ref().is_some_and(|it| it.kept_by.is_some());
        let is_settled = !may_return && !(shard.is_switching && cluster.uses_gossip());
        let found = seen.found_keys.filter(|_| is_settled).ok_or_else(|| changing_master(to))?;
        // The count cannot show a loss if clients have created keys since the step was measured. Nor can it show the
        // writes that were sent last, which a replica lacks if it has not confirmed a step that is complete.
        let old_master = shard.nodes.iter().find(|it| it.id == self.master);
        let was_lost_with_master =
            old_master.is_none_or(|it| it.role == Role::Slave && !shard.has_handed_over(it));
        let is_hidden = (found > self.keys || at_target.contains(self.slots))
            && was_lost_with_master
            && !at_target.is_empty();
        Ok((found < self.keys || is_hidden).then(|| LostKeys {
            keys: self.keys.saturating_sub(found),
            cause: message!(
                "cluster-target-died-before-confirmation",
                "its master was replaced or restarted before a replica had confirmed the slots {slots} of migration {id}, which \
                 had {had} keys and now have {found}",
                slots = self.slots,
                id = job.id,
                had = self.keys
            ),
        }))
    }
}
