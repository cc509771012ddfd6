//! Chooses the next step of a migration: the first slots that may move and fit at the target, as measured just now.

use portolan_engine::{Contents, Depth, Method, NodeError, SlotContents, SlotRange};
use portolan_types::{Message, ToMessage as _, message};

use super::Migrator;
use super::flight::Flight;
use super::next::{Endpoints, NextStep};
use crate::migration::{Incoming, Job, ShardFill, step_depth};
use crate::model::Cluster;

/// Why a slot cannot be part of a step.
enum Objection {
    Obstacle(Message),
    NoRoom(Message),
}

impl Migrator<'_> {
    /// Measures the slots of `ends`, and returns those that make up the next step.
    pub(super) async fn admit(
        &self,
        cluster: &Cluster,
        job: &Job,
        ends: &Endpoints,
    ) -> Result<Flight, NextStep> {
        let Endpoints { transfer, from, to } = ends;
        let (source, target) = (&transfer.source.addr, &transfer.target.addr);
        let at_either = |error| {
            NextStep::Postpone(message!(
                "cluster-or",
                "{addr} or {target_addr} {error}",
                addr = source,
                target_addr = target
            ))
        };
        let engine = self.nodes.engine(cluster);
        let (held, room, method) = tokio::try_join!(
            engine.capacity(&transfer.source),
            self.nodes.fill(cluster, *to),
            engine.method(transfer)
        )
        .map_err(at_either)?;
        let depth = match job.steps.current {
            // The servers report on a migration by its exact slots, so a failed attempt is repeated with the same ones.
            Some(_) => Depth::ALL,
            None => step_depth(&held, job.terms.max_bytes_per_s),
        };
        let Contents { mut filled, left_from, .. } =
            match engine.contents(&transfer.source, transfer.slots, depth).await {
                // Somebody has sent the slots away by hand. The source refuses to send them again, and says where they are.
                Err(NodeError::Refused(reason))
                    if reason.starts_with("MOVED") && !cluster.uses_gossip() =>
                {
                    Contents::default()
                }
                contents => contents.map_err(at_either)?,
            };
        let (mut count, objection) = self.admissible(
            cluster,
            job,
            &filled,
            method,
            |bytes| Incoming::from(Some(&held), bytes),
            &room,
        );
        count = count.min(self.flights.lock().most_filled(job));
        let end = filled.get(count).map(|it| it.slot).or(left_from);
        let slots = match end {
            None => Some(transfer.slots),
            Some(end) => {
                end.checked_sub(1).and_then(|last| SlotRange::new(transfer.slots.first(), last))
            }
        };
        let Some(slots) = slots else {
            return Err(match objection {
                // The target may still be freeing the keys of an earlier move.
                Some(Objection::NoRoom(reason)) if job.attempts == 0 => NextStep::Retry(reason),
                Some(Objection::NoRoom(reason) | Objection::Obstacle(reason)) => {
                    NextStep::GiveUp(reason)
                }
                None => NextStep::EndStep,
            });
        };
        if let (Method::NativeOnceSet, Some(master)) = (method, cluster.shards[*from].master()) {
            let recorded = self.nodes.record_migrate_type(self.cluster_ref, master).await;
            recorded.map_err(|error| NextStep::Postpone(error.to_message()))?;
        }
        filled.truncate(count);
        let evicted =
            room.master().filter(|it| !it.limits.is_empty() && !cluster.settings.accept_evictions);
        let dropped =
            room.master().and_then(|it| it.dropped_commands).filter(|_| method == Method::Native);
        Ok(Flight::new(slots, filled, evicted.map(|it| it.evicted_keys), dropped))
    }

    /// How many of the first slots may move together, and why the next one may not.
    fn admissible(
        &self,
        cluster: &Cluster,
        job: &Job,
        filled: &[SlotContents],
        method: Method,
        incoming: impl Fn(u64) -> Incoming,
        room: &ShardFill,
    ) -> (usize, Option<Objection>) {
        let (rule, mut bytes) = (self.nodes.fill_rule(cluster), 0);
        for (count, slot) in filled.iter().enumerate() {
            bytes += slot.bytes;
            let obstacle = job
                .terms
                .obstacle(slot, method, job.steps.schedule.is_some())
                .map(Objection::Obstacle);
            if let Some(objection) = obstacle
                .or_else(|| room.refusal(incoming(bytes), rule, true).map(Objection::NoRoom))
            {
                return (count, Some(objection));
            }
        }
        (filled.len(), None)
    }
}
