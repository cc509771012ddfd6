//! Decides the next step of a migration from what its source and its target report.

use portolan_engine::{
    Arrival, ClusterState, Engine, Migration, MigrationState, NodeError, NodeId, SlotRange,
    SlotSet, Started, Stopped, Transfer,
};
use portolan_types::{Message, ToMessage as _, message};

use super::Migrator;
use super::write_forbidden::{Detour, detour};
use crate::migration::{ImportProcess, Job, JobState, Step, Unconfirmed};
use crate::model::{Cluster, Shard};

/// The next step of a slot migration.
#[derive(Debug)]
pub(super) enum NextStep {
    /// Check the migration again later; the text says what it waits for.
    Wait(Message),
    /// The migration cannot start yet, for this reason. Other migrations may go first.
    Postpone(Message),
    /// Ask the source shard's master to start the slot migration.
    Start(Box<Start>),
    /// The source has accepted the request to send the slots.
    Accepted,
    /// No slot of the step is in transit any more, and those that have not moved are left for a later step.
    EndStep,
    /// The migration is complete.
    Done,
    /// All slots have arrived, but the Kvrocks target still refuses writes to this range, because it once sent the
    /// range away. That ban must be lifted next.
    WriteForbidden(SlotRange),
    /// The migration continues; this is its progress.
    Progress(Migration),
    /// Move slots from one shard to another in the topology. The migration is done when its target shard owns all of
    /// its slots.
    Move { slots: SlotSet, from: usize, to: usize, keys: Option<u64> },
    /// This many keys existed at both the migration's source and its target, with different values.
    Conflicts(u64),
    /// This attempt of the migration has failed, for this reason.
    Retry(Message),
    /// Retry the migration after a detour: move another slot out of the source shard and back. Kvrocks refuses to
    /// migrate the same slots twice in a row, and the detour makes it forget them.
    RetryAfter(Detour, Message),
    /// The migration has failed, and no further attempt can help.
    GiveUp(Message),
}

/// What is stored before the source is asked to send slots.
#[derive(Debug)]
pub(super) struct Start {
    pub(super) source: NodeId,
    /// Whether the source or target node remembers an earlier migration of the same slots. If so, a node that
    /// reports a finished migration may mean the earlier one, so that does not prove success.
    pub(super) was_there: bool,
    /// Whether the migration's source master saves its topology to disk. That must be switched off during the
    /// migration.
    pub(super) persists: bool,
    /// The target master's node id, process id and sequence number, stored to detect its restart during the
    /// migration.
    pub(super) receiver: Option<ImportProcess>,
    pub(super) step: Step,
    pub(super) unconfirmed: Option<Unconfirmed>,
}

impl NextStep {
    fn moving(slots: SlotSet, from: usize, to: usize) -> Self {
        Self::Move { slots, from, to, keys: None }
    }
}

/// The source and the target of a migration.
pub(super) struct Endpoints {
    pub(super) transfer: Transfer,
    pub(super) from: usize,
    pub(super) to: usize,
}

impl Endpoints {
    fn all(&self) -> NextStep {
        NextStep::moving(self.transfer.slots.into(), self.from, self.to)
    }
}

impl Migrator<'_> {
    pub(super) async fn next(&self, cluster: &Cluster, job: &Job, now_ms: u64) -> NextStep {
        let Some(to) = cluster.index_of(job.target) else {
            return NextStep::GiveUp(message!(
                "cluster-target-shard-no-longer-exists",
                "the target shard no longer exists"
            ));
        };
        if cluster.remaining_slots(job.slots, to).is_empty() {
            return self.finish(cluster, job, to).await;
        }
        let Some(part) = cluster.remaining_slots(job.in_flight(), to).ranges().first().copied()
        else {
            return NextStep::EndStep;
        };
        let Some(from) = cluster.owner(part) else {
            return NextStep::GiveUp(message!(
                "cluster-no-single-shard-owns-all",
                "no single shard owns all of these slots any more"
            ));
        };
        if job.slot_only {
            return NextStep::moving(part.into(), from, to);
        }
        let masters = (cluster.shards[from].master(), cluster.shards[to].master());
        let (Some(source), Some(target)) = masters else {
            return NextStep::GiveUp(message!(
                "cluster-source-target-no-master",
                "source or target has no master"
            ));
        };
        let transfer = match self.nodes.transfer(cluster, job.attempts, part, source, target) {
            Ok(transfer) => transfer,
            Err(error) => return NextStep::Retry(error.to_message()),
        };
        if job.state == JobState::Queued && !job.steps.goes_on {
            let jobs = self.store.jobs(self.cluster_ref).await;
            let halves = self.nodes.half_moved_slots(cluster, &jobs).await;
            if let Some((_, refusal)) = halves.iter().find_map(|it| it.obstacle(part, to)) {
                return NextStep::GiveUp(refusal);
            }
        }
        let mut ends = Endpoints { transfer, from, to };
        if cluster.uses_gossip()
            && job.state.is_under_way()
            && let Err(reason) = self.keep_to_checked_processes(cluster, &mut ends).await
        {
            return NextStep::Wait(reason);
        }
        let (engine, door) = (self.nodes.engine(cluster), self.nodes.door(cluster));
        if let Err(error) = self.close_leftovers(cluster, job, target).await {
            return NextStep::Postpone(error.to_message());
        }
        // First restore the MIGRATING and IMPORTING states of half-moved slots, so that a key on the source node cannot
        // overwrite the copy that has already moved to the target node.
        let reopened = door.reopen(&ends.transfer).await;
        let mut next = match job.state {
            _ if let Ok(conflicts @ 1..) = reopened => return NextStep::Conflicts(conflicts),
            JobState::Starting | JobState::Running
                if let Err(NodeError::Refused(reason)) = &reopened =>
            {
                NextStep::Retry(message!("{addr}: {reason}", addr = source.addr))
            }
            state
                if state.is_under_way()
                    && let Err(error) = reopened =>
            {
                NextStep::Wait(message!(
                    "cluster-or",
                    "{addr} or {target_addr} {error}",
                    addr = source.addr,
                    target_addr = target.addr
                ))
            }
            JobState::Queued => self.prepare(cluster, job, &ends, now_ms).await,
            JobState::Starting => self.start(cluster, job, &ends).await,
            JobState::Cancelling | JobState::Pausing => self.stop(cluster, &ends).await,
            _ => self.poll(cluster, job, &ends).await,
        };
        // If slots move one by one, those that moved before the failure stay where they are.
        let has_failed = matches!(next, NextStep::Retry(_) | NextStep::GiveUp(_));
        if has_failed && cluster.uses_gossip() {
            // Ignore a failure to clear the slots' migration marks: a slot that stays MIGRATING or IMPORTING is
            // reported as a problem elsewhere.
            let _ = door.close_untouched(&ends.transfer).await;
            let moved = moved(engine, &ends.transfer).await;
            if let Ok(slots) = moved
                && !slots.is_empty()
            {
                return NextStep::moving(slots, from, to);
            }
            let slots = self.nodes.open_slots(cluster, source).await.common(&part.into());
            if let NextStep::Retry(reason) | NextStep::GiveUp(reason) = &mut next
                && !slots.is_empty()
            {
                *reason = message!(
                    "cluster-slots-stay-half-moved",
                    "{reason}; the slots {slots} stay half moved, and can only go on to shard {to}"
                );
            }
        }
        if has_failed
            && job.state.is_under_way()
            && !cluster.uses_gossip()
            && let Some(reason) = self.unsettled(cluster, job, &ends.transfer).await
        {
            return NextStep::Wait(reason);
        }
        // A Kvrocks master refuses writes to the slots of its latest outgoing migration, even if that migration failed.
        // To lift this block, migrate another slot away and back. Do so even if the failed migration will not be
        // retried.
        if let NextStep::Retry(reason) = &next
            && job.state == JobState::Running
            && !cluster.uses_gossip()
            && !job.was_there
            && engine.was_sent(&ends.transfer).await == Ok(true)
            && let Some(detour) = detour(cluster, from, [part, job.slots])
        {
            return NextStep::RetryAfter(detour, reason.clone());
        }
        next
    }

    async fn start(&self, cluster: &Cluster, job: &Job, ends: &Endpoints) -> NextStep {
        let engine = self.nodes.engine(cluster);
        // A previous leader may have started the migration and died before it stored that.
        match arrived(engine, job, ends).await {
            Ok(Arrived::Now(next)) => return next,
            Ok(Arrived::Not) => {}
            Err(reason) => return NextStep::Retry(reason),
        }
        if let Some(reason) = self.unchecked(cluster, ends.from).await {
            return NextStep::Wait(reason);
        }
        let source = &ends.transfer.source.addr;
        let door = self.nodes.door(cluster);
        let asked = async {
            if let Some(volatile) = cluster.shards[ends.from].master().filter(|it| it.is_volatile) {
                door.persist_topology(volatile, false).await?;
            }
            if engine.forgets_open_slots(&ends.transfer.source).await? {
                self.keep_replicas_from_elections(cluster, job, ends.from).await;
            }
            // If the TTLs cannot be read, all collections are inspected when they have arrived.
            let _ = self.note_ttls(cluster, job, &ends.transfer).await;
            door.migrate(&ends.transfer).await
        };
        let started = match asked.await {
            Ok(Started::Accepted) => return NextStep::Accepted,
            Ok(started) => started,
            // Just wait if the migration's source master is down: a failover will replace it.
            Err(error) if error.is_absence() => {
                return NextStep::Wait(message!("{source} {error}"));
            }
            Err(error) => return NextStep::Retry(message!("{source}: {error}")),
        };
        let status = match door.poll_migration(&ends.transfer).await {
            Ok(status) => status.filter(|status| status.slots == ends.transfer.slots),
            Err(NodeError::Refused(reason)) => {
                return NextStep::Retry(message!("{source}: {reason}"));
            }
            Err(error) => return NextStep::Wait(message!("{source} {error}")),
        };
        let is_ours = match &status {
            Some(status) => self.is_at_target(cluster, job, ends, &status.destination).await,
            None => false,
        };
        match (started, status) {
            (Started::Busy, _) if is_ours => NextStep::Accepted,
            (Started::Busy, _) => NextStep::Retry(message!(
                "cluster-busy-another-migration",
                "{source} is busy with another migration"
            )),
            (_, Some(_)) if is_ours && !job.was_there => ends.all(),
            (_, Some(status)) => self.look_for_keys(cluster, job, ends, &status.destination).await,
            (_, None) => NextStep::Retry(message!(
                "cluster-reports-sent-away-some-these",
                "{source} reports that it has sent away some of these slots, or some around them, but not \
                 to which node: if this persists, find the shard that has their keys, then move only the \
                 slots there (slot_only)"
            )),
        }
    }

    /// Decides the next step of a slot migration. The source node reports that it has already sent the slots to the
    /// node `holder`, but the topology does not show that. Someone may have migrated them by hand, or the report may be
    /// outdated.
    async fn look_for_keys(
        &self,
        cluster: &Cluster,
        job: &Job,
        ends: &Endpoints,
        holder: &NodeId,
    ) -> NextStep {
        let engine = self.nodes.engine(cluster);
        let at = cluster.shards.iter().position(|shard| has(shard, holder));
        let master = at.and_then(|at| cluster.shards[at].master());
        if let (Some(at), Some(master)) = (at, master)
            && let Ok(access) = self.nodes.access(cluster, master)
        {
            let transfer =
                Transfer { target: access, target_id: master.id.clone(), ..ends.transfer.clone() };
            match engine.arrival(&transfer).await {
                // The master of `holder`'s shard already serves the slots that are being migrated. Record that shard as
                // their owner, so that the migration continues from there.
                Ok(Arrival::Served) => {
                    return NextStep::moving(ends.transfer.slots.into(), ends.from, at);
                }
                Ok(_) => {}
                Err(error) => {
                    return NextStep::Wait(message!("{addr} {error}", addr = master.addr));
                }
            }
        }
        let source = &ends.transfer.source.addr;
        let was_own_attempt = job.attempts > 0 && at == Some(ends.to);
        if was_own_attempt
            && let Some(detour) = detour(cluster, ends.from, [ends.transfer.slots, job.slots])
        {
            let reason = message!(
                "cluster-source-needs-detour",
                "{source} has sent these slots to a target that did not keep them: slot {slot} leaves it and comes back, \
                 so that it can send them again",
                slot = detour.slot
            );
            return NextStep::RetryAfter(detour, reason);
        }
        NextStep::GiveUp(message!(
            "cluster-once-sent-these-slots-node",
            "{source} once sent these slots to the node {holder}, which does not serve them, and now \
             forbids writes to them itself. It still has their keys: migrate any other slot away from it, \
             which frees these, then resume this migration"
        ))
    }

    /// Checks a running migration.
    async fn poll(&self, cluster: &Cluster, job: &Job, ends: &Endpoints) -> NextStep {
        let engine = self.nodes.engine(cluster);
        let source = &ends.transfer.source.addr;
        let (status, is_silent) =
            match self.nodes.door(cluster).poll_migration(&ends.transfer).await {
                Ok(status) => (status, None),
                // The source master has restarted and lost its topology, so it cannot report on the migration. Do not
                // retry yet, because the keys may have arrived.
                Err(NodeError::Refused(_)) if !cluster.uses_gossip() => (None, None),
                Err(NodeError::Refused(reason)) => {
                    return NextStep::Retry(message!("{source}: {reason}"));
                }
                Err(error) => (None, Some(error)),
            };
        // Ignore the reported status if the source master was replaced. The new master's status may describe an earlier
        // migration of the same slots.
        let is_same = job.source.as_ref().is_none_or(|id| *id == ends.transfer.source_id);
        let ours = match status.filter(|status| is_same && status.slots == ends.transfer.slots) {
            Some(status) if self.is_at_target(cluster, job, ends, &status.destination).await => {
                Some(status)
            }
            _ => None,
        };
        let reason = match ours {
            Some(ours) if ours.state == MigrationState::Succeeded => {
                return NextStep::Move {
                    slots: ends.transfer.slots.into(),
                    from: ends.from,
                    to: ends.to,
                    keys: ours.keys,
                };
            }
            Some(ours) if ours.state == MigrationState::Running => {
                return match ours.moved.is_empty() {
                    true => NextStep::Progress(ours),
                    false => NextStep::Move {
                        slots: ours.moved,
                        from: ends.from,
                        to: ends.to,
                        keys: ours.keys,
                    },
                };
            }
            Some(ours) => match ours.reason {
                Some(reason) => message!(
                    "cluster-says-that-the-migration-has-failed",
                    "{source} says that the migration has failed: {reason}"
                ),
                None => message!(
                    "cluster-says-migration-failed",
                    "{source} says that the migration has failed"
                ),
            },
            None => {
                message!(
                    "cluster-no-longer-knows-migration",
                    "{source} no longer knows of the migration: it or the target was restarted or replaced"
                )
            }
        };
        match (arrived(engine, job, ends).await, is_silent) {
            (Ok(Arrived::Now(next)), _) => next,
            (_, Some(error)) => NextStep::Wait(message!("{source} {error}")),
            _ => NextStep::Retry(reason),
        }
    }

    /// Whether the target shard's current master has the keys that were migrated to the node `holder`.
    ///
    /// It has them if `holder` was the master when they arrived, because `holder` then replicated them to any
    /// successor. The answer is no if `holder` had already been replaced by then, or has restarted since.
    async fn is_at_target(
        &self,
        cluster: &Cluster,
        job: &Job,
        ends: &Endpoints,
        holder: &NodeId,
    ) -> bool {
        let shard = &cluster.shards[ends.to];
        let Some(node) = shard.nodes.iter().find(|node| node.id == *holder) else {
            return false;
        };
        let is_master = *holder == ends.transfer.target_id;
        if cluster.uses_gossip() {
            return true;
        }
        let Ok(probe) = self.nodes.probe(cluster, node).await else {
            return is_master;
        };
        if job.receiver.as_ref().is_some_and(|it| it.id == *holder && it.process != probe.process) {
            // Treat the keys as missing if the node that received them has restarted: the last of them may not have
            // reached its disk.
            return false;
        }
        if is_master {
            return true;
        }
        let shared = match probe.cluster_state {
            ClusterState::At(version) => shard.forks.shared_since(version),
            _ => Some(0),
        };
        !node.needs_resync && shared.is_none_or(|shared| probe.sequence <= shared)
    }

    /// Stops a migration. Slots that have moved stay where they are.
    async fn stop(&self, cluster: &Cluster, ends: &Endpoints) -> NextStep {
        let Endpoints { transfer, from, to } = ends;
        let source = &transfer.source.addr;
        match self.nodes.door(cluster).stop(transfer).await {
            Ok(Stopped::Yes) => {}
            Ok(Stopped::NotYet) => {
                return NextStep::Wait(message!(
                    "cluster-is-stopping-it",
                    "{source} is stopping it"
                ));
            }
            Err(error) => {
                return NextStep::Wait(message!(
                    "cluster-cannot-stop-yet",
                    "{source} cannot stop it yet: it {error}"
                ));
            }
        }
        let moved = match moved(self.nodes.engine(cluster), transfer).await {
            Ok(moved) => moved,
            Err(reason) => return NextStep::Wait(reason),
        };
        if moved.is_empty() { NextStep::EndStep } else { NextStep::moving(moved, *from, *to) }
    }

    /// The last step of a migration, once all slots have their new owner: checks that a replica has them, and that
    /// the owner accepts writes to them.
    async fn finish(&self, cluster: &Cluster, job: &Job, to: usize) -> NextStep {
        let done = NextStep::Done;
        if job.slots_done == 0 {
            return done;
        }
        if job.state == JobState::Queued {
            let reason = match self.uncounted(cluster, job, to).await {
                None => self.lacks_last_copy(cluster, job, to).await,
                reason => reason,
            };
            if let Some(reason) = reason {
                return NextStep::Postpone(reason);
            }
        }
        let master = cluster.shards[to].master();
        let Some(Ok(access)) = master.map(|master| self.nodes.access(cluster, master)) else {
            return done;
        };
        let engine = self.nodes.engine(cluster);
        match engine.write_forbidden_slots(&access, &job.slots.into()).await {
            Ok(Some(slots)) => NextStep::WriteForbidden(slots),
            // The last step of a migration checks that the target master does not forbid writes to the migrated slots.
            // Skip the check if the target is unreachable, because Kvrocks forgets that prohibition when it restarts.
            Ok(None) | Err(NodeError::Unreachable(_)) => done,
            Err(error) => NextStep::Wait(message!("{addr} {error}", addr = access.addr)),
        }
    }
}

/// Whether migrated slots have reached their target shard, whatever the source master reports.
pub(super) enum Arrived {
    Now(NextStep),
    Not,
}

/// Asks the target whether the slots have arrived. Sending arrived slots again would overwrite what was written to them
/// since.
pub(super) async fn arrived(
    engine: &dyn Engine,
    job: &Job,
    ends: &Endpoints,
) -> Result<Arrived, Message> {
    let arrival = engine.arrival(&ends.transfer).await.map_err(|error| {
        let target = &ends.transfer.target.addr;
        message!(
            "cluster-migration-failed",
            "the migration has failed: its target {target} {error}"
        )
    })?;
    // Between two attempts of a migration, the target may report a finished import. Believe it only if the source still
    // blocks writes to the slots. Otherwise the source may have newer writes that the target lacks.
    let is_current = job.state.is_under_way()
        || arrival == Arrival::Remembered
            && job.started_at_ms.is_some()
            // Between two steps, no attempt at these slots has been made.
            && (job.steps.current.is_some() || job.steps.are_unused())
            && engine.was_sent(&ends.transfer).await == Ok(true);
    Ok(match arrival {
        Arrival::Served => Arrived::Now(ends.all()),
        Arrival::Remembered if is_current && !job.was_there => Arrived::Now(ends.all()),
        _ => Arrived::Not,
    })
}

/// The slots of a migration that its target master already serves. Fails if that master does not report its topology.
async fn moved(engine: &dyn Engine, transfer: &Transfer) -> Result<SlotSet, Message> {
    let target = &transfer.target.addr;
    let topology = engine.topology(&transfer.target).await;
    let topology = topology.map_err(|error| message!("{target} {error}"))?.ok_or_else(|| {
        message!("cluster-is-in-no-cluster", "{addr} is in no cluster", addr = target)
    })?;
    let mut members = topology.members.into_iter();
    let target = members.find(|member| member.id == transfer.target_id);
    let has = target.map(|target| target.slots).unwrap_or_default();
    Ok(has.common(&transfer.slots.into()))
}

/// Whether a node belongs to a shard. Any role counts, because replicas have the keys that their master has received.
fn has(shard: &Shard, id: &NodeId) -> bool {
    shard.nodes.iter().any(|node| node.id == *id)
}
