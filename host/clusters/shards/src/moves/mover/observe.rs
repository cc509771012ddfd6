//! Asks the servers what a migration's next decision depends on. Nothing here changes a server.

use futures_util::future::{OptionFuture, join_all};
use portolan_engine::{
    Arrival, Depth, Emptied, Method, MigrationState, NodeError, Report, Role, Sent, SlotSet,
    StepTerms, Transfer,
};
use portolan_types::{Message, ToMessage as _};
use tokio::time::Instant;

use super::Mover;
use super::copies::STRAGGLERS;
use super::memory::Memory;
use super::observation::{
    Aftermath, Copies, End, Facts, Holder, Landing, Observation, Outset, Reply, Route, Transit,
};
use super::outset::{changing_master, disagreement};
use super::progress::Reading;
use super::ttls;
use crate::control::Readings;
use crate::error::ShardsError;
use crate::model::{Cluster, Node, Shard};
use crate::moves::{Job, JobState, Phase, Unconfirmed};

impl Mover<'_> {
    /// Also returns the transfer for a command, which reaches only the two processes that were observed.
    pub(super) async fn observe(
        &self,
        job: &Job,
        cluster: &Cluster,
        memory: &mut Memory,
        reply: Option<&Reply>,
    ) -> Result<(Observation, Option<Transfer>), ShardsError> {
        let route = match (&job.phase, Route::of(job, cluster)) {
            (Phase::Idle, _) if job.state() != JobState::Queued => {
                return Ok((Observation::Nothing, None));
            }
            (Phase::Unconfirmed(_), Ok(_)) | (Phase::Idle, Ok(None)) => {
                return Ok((self.aftermath(job, cluster).await, None));
            }
            (_, Ok(Some(route))) if !job.slot_only => route,
            _ => return Ok((Observation::Nothing, None)),
        };
        let began = Instant::now();
        let (source, target) = tokio::join!(
            self.end(cluster, route.from, route.source),
            self.end(cluster, route.to, route.target)
        );
        let slots = job.step().map_or(route.rest, |it| it.slots);
        let mut transfer = self.nodes.transfer(cluster, slots, route.source, route.target)?;
        for (access, end) in [(&mut transfer.source, &source), (&mut transfer.target, &target)] {
            access.process = end.probe.as_ref().ok().and_then(|it| it.process.clone());
        }
        let Some(step) = job.step() else {
            let jobs = self.store.jobs(self.cluster_ref).await?;
            let seen = self
                .outset((job, &jobs), cluster, (route, &transfer), (source, target), memory)
                .await;
            return Ok((Observation::Outset(Box::new(seen)), Some(transfer)));
        };
        // An atomic report also shows a step that moves key by key.
        let usual = if cluster.uses_gossip() { Method::Atomic } else { Method::Kvrocks };
        let mut report = self.nodes.report(cluster, step.method.unwrap_or(usual), &transfer).await;
        memory.pace.answered(began.elapsed());
        discount(&mut report, &source, &target);
        let (engine, is_running) =
            (self.nodes.engine(cluster), matches!(job.phase, Phase::Sending(_)));
        let flight = memory.flight.as_mut();
        let watched = flight.as_ref().filter(|it| it.target.is_some() && target.probe.is_ok());
        let capacity =
            watched.map(|_| self.nodes.in_time(cluster, engine.capacity(&transfer.target)));
        let capacity = OptionFuture::from(capacity).await.and_then(Result::ok);
        let expiries = flight.and_then(|it| it.expiries.as_mut()).filter(|_| is_running);
        let is_ttl_extended =
            OptionFuture::from(expiries.map(|it| it.is_extended(engine, &transfer.source))).await;
        let mut seen = Transit {
            holder: self.holder(cluster, route, &transfer, &report).await,
            may_undo: self.store.group.awaited_upgrade().is_none(),
            is_ttl_extended: is_ttl_extended == Some(true),
            landing: None,
            source,
            target,
            report,
            capacity,
        };
        let reading =
            Reading { job, step, cluster, route, memory, now_ms: self.store.group.now_ms() };
        transfer.has_lost_marks = reading.has_lost_marks();
        transfer.measured = memory.flight.as_ref().map(|it| it.filled.clone()).unwrap_or_default();
        let (arrived, at) = reading.progress(&seen).arrived;
        if !arrived.is_empty() && !matches!(reply, Some(Reply::Sent(Sent::Begun))) {
            seen.landing =
                Some(self.landing(reading, &transfer, &mut seen.target, (&arrived, at)).await);
        }
        Ok((Observation::Transit(Box::new(seen)), Some(transfer)))
    }

    async fn end(&self, cluster: &Cluster, index: usize, master: &Node) -> End {
        let probe = self.nodes.probe(cluster, master).await;
        let readings = Readings::load(self.store, self.cluster_ref).await;
        let unchecked = probe.as_ref().ok().and_then(|probe| {
            let is_new =
                cluster.shards[index].replaced.is_some() || master.was_restarted_since_added(probe);
            match &readings {
                Err(error) => Some(error.to_message()),
                Ok(readings) if is_new && readings.of(&master.id).is_none() => {
                    Some(changing_master(index))
                }
                Ok(readings) => readings.unchecked(master, probe),
            }
        });
        let has_ended = match &probe {
            Ok(_) => false,
            Err(NodeError::Loading | NodeError::Stranger(_)) => true,
            Err(_) => {
                !cluster.uses_gossip() && self.nodes.engine(cluster).has_ended(&master.addr).await
            }
        };
        End { probe, unchecked, has_ended }
    }

    async fn outset(
        &self,
        (job, jobs): (&Job, &[Job]),
        cluster: &Cluster,
        (route, transfer): (Route<'_>, &Transfer),
        (source, target): (End, End),
        memory: &Memory,
    ) -> Outset {
        let half_moved = async {
            let halves = self.nodes.half_moved_slots(cluster, jobs).await;
            Some(halves.iter().find_map(|it| it.obstacle(route.rest, route.to))?.1)
        };
        let copies = async {
            match job.force {
                true => Copies::Confirmed,
                false => self.best_copy(cluster, route.to, &target, &SlotSet::default()).await,
            }
        };
        let facts = async {
            source.probe.as_ref().and(target.probe.as_ref()).map_err(Clone::clone)?;
            self.facts(cluster, route, transfer, &source, memory).await
        };
        let (half_moved, disagreement, copies, facts) = tokio::join!(
            OptionFuture::from((!job.has_turn).then_some(half_moved)),
            self.disagreement(cluster, route),
            copies,
            facts
        );
        let upgrade = self.store.group.awaited_upgrade();
        Outset {
            source,
            target,
            upgrade,
            half_moved: half_moved.flatten(),
            disagreement,
            copies,
            facts,
        }
    }

    async fn facts(
        &self,
        cluster: &Cluster,
        route: Route<'_>,
        transfer: &Transfer,
        source: &End,
        memory: &Memory,
    ) -> Result<Facts, NodeError> {
        let engine = self.nodes.engine(cluster);
        let terms = StepTerms {
            has_atomic_failed: memory.pace.has_atomic_failed(),
            ..cluster.step_terms(route.to)
        };
        let report = async {
            let report = self.nodes.report(cluster, Method::Kvrocks, transfer).await;
            report.source.clone().and(report.target.clone()).map(|_| report)
        };
        let report = async {
            OptionFuture::from((!cluster.uses_gossip()).then_some(report)).await.transpose()
        };
        let (choice, from, to, report, persists) = tokio::try_join!(
            engine.choose(transfer, terms),
            self.nodes.fill(cluster, route.from),
            self.nodes.fill(cluster, route.to),
            report,
            engine.persists_topology(&transfer.source),
        )?;
        let is_log_unnoted = persists && self.is_log_unnoted(cluster, route, source).await;
        Ok(Facts { choice, source: from, target: to, report, persists, is_log_unnoted })
    }

    /// Whether the source has a log, of which the rounds have yet to store an entry.
    async fn is_log_unnoted(&self, cluster: &Cluster, route: Route<'_>, source: &End) -> bool {
        let Some(probe) = source.probe.as_ref().ok().filter(|it| !it.is_empty()) else {
            return false;
        };
        let digest =
            self.nodes.log_digest(cluster, (route.source, probe.process.clone()), probe.sequence);
        Readings::load(self.store, self.cluster_ref)
            .await
            .ok()
            .is_none_or(|it| it.histories_of(cluster.shards[route.from].id).is_empty())
            && digest.await.is_ok_and(|it| it.is_some())
    }

    /// Why a step that would begin a new wave has to wait.
    async fn disagreement(&self, cluster: &Cluster, route: Route<'_>) -> Option<Message> {
        if !cluster.uses_gossip() || self.turns.lock().is_in_wave(cluster, (route.from, route.to)) {
            return None;
        }
        let masters = cluster.shards.iter().filter_map(Shard::master).filter(|it| !it.is_down());
        let views = masters.map(|it| async move { (it, self.nodes.peers(cluster, it).await) });
        disagreement(&join_all(Vec::from_iter(views)).await)
    }

    /// The node to which a Kvrocks source has last sent slots of the step, unless that is the target's master.
    async fn holder(
        &self,
        cluster: &Cluster,
        route: Route<'_>,
        transfer: &Transfer,
        report: &Report,
    ) -> Option<Holder> {
        let task = report.task.as_ref().filter(|it| it.slots.overlaps(transfer.slots))?;
        let (at, node) = cluster.nodes().find(|(_, it)| it.id == task.destination)?;
        if task.destination == route.target.id && task.slots == transfer.slots {
            return None;
        }
        if at == route.to && task.slots == transfer.slots {
            return Some(Holder::Replaced(Box::new(self.nodes.probe(cluster, node).await)));
        }
        let master = cluster.shards[at]
            .master()
            .filter(|_| task.state == MigrationState::Succeeded && at != route.from)?;
        let other = self.nodes.transfer(cluster, task.slots, route.source, master).ok()?;
        let report = self.nodes.report(cluster, Method::Kvrocks, &other).await;
        Some(Holder::Elsewhere(
            at,
            report.target.clone().map(|_| report.arrival(task.slots) == Arrival::Served),
        ))
    }

    /// Waits for the replicas to get slots that have arrived at the shard `at`, and inspects them. `target` is probed again.
    async fn landing(
        &self,
        reading: Reading<'_>,
        transfer: &Transfer,
        target: &mut End,
        (slots, at): (&SlotSet, usize),
    ) -> Landing {
        let Reading { job, step, cluster, route, memory, .. } = reading;
        let (engine, shard) = (self.nodes.engine(cluster), &cluster.shards[at]);
        let mut replicas = vec![];
        if let Some(master) =
            shard.master().filter(|_| shard.nodes.len() > 1 || !cluster.uses_gossip())
        {
            // The position that counts is one from after the last key.
            let mut end = self.end(cluster, at, master).await;
            // Gossip is slower than replication, so it is waited for only at the end of a step.
            let is_last = cluster.remaining_slots(step.slots, at).without(slots).is_empty();
            let owned = if is_last { slots.clone() } else { SlotSet::default() };
            replicas = self.copies(cluster, at, &end, &owned, STRAGGLERS).await;
            if !cluster.uses_gossip() && replicas.iter().any(|(_, it)| *it != Copies::Confirmed) {
                end = self.end(cluster, at, master).await;
            }
            if at == route.to && (end.probe.is_err() || !cluster.uses_gossip()) {
                *target = end;
            }
        }
        let expiries = memory.flight.as_ref().and_then(|it| it.expiries.as_ref());
        let emptied = match step.has_collections && !cluster.uses_gossip() && at == route.to {
            true => ttls::inspect(engine, transfer, expiries).await,
            false => Ok(Emptied::default()),
        };
        let sender =
            cluster.nodes().map(|(_, it)| it).find(|it| Some(&it.id) == job.source.as_ref());
        let is_sender_demoted =
            match sender.filter(|it| it.role == Role::Slave && !cluster.uses_gossip()) {
                None => false,
                Some(sender) => match self.nodes.probe(cluster, sender).await {
                    Ok(probe) => probe.role == Role::Slave,
                    Err(_) => !engine.has_ended(&sender.addr).await,
                },
            };
        Landing { replicas, emptied, is_sender_demoted }
    }

    async fn aftermath(&self, job: &Job, cluster: &Cluster) -> Observation {
        let found =
            cluster.index_of(job.target).and_then(|to| Some((to, cluster.shards[to].master()?)));
        let Some((to, master)) = found else { return Observation::Nothing };
        let (shard, target) = (&cluster.shards[to], self.end(cluster, to, master).await);
        let (mut copies, mut found_keys, mut forbidden) = (Copies::Confirmed, None, Ok(None));
        match job.step().and_then(|it| it.unconfirmed.as_ref()) {
            Some(keys) if keys.is_held_by(&target) => {
                copies = self
                    .best_copy(cluster, to, &target, &shard.slots.common(&keys.slots.into()))
                    .await;
            }
            Some(keys) if target.probe.is_ok() && target.unchecked.is_none() => {
                found_keys = self.count_keys(cluster, to, keys).await
            }
            _ => {}
        }
        if !cluster.uses_gossip()
            && job.slots_done > 0
            && job.is_pending()
            && job.ends(cluster).is_none()
        {
            let asked = async {
                let (engine, access) = self.nodes.reach(cluster, master)?;
                engine.write_forbidden_slots(&access, &job.slots.into()).await
            };
            forbidden = asked.await;
        }
        Observation::Aftermath(Box::new(Aftermath { target, copies, found_keys, forbidden }))
    }

    /// How many keys the slots of a step have at the target `to`, and at the source as far as that still owns them.
    async fn count_keys(&self, cluster: &Cluster, to: usize, step: &Unconfirmed) -> Option<u64> {
        let left = SlotSet::from(step.slots).without(&cluster.shards[to].slots);
        let at_source = cluster
            .index_of(step.source)
            .into_iter()
            .flat_map(|from| left.ranges().iter().map(move |it| (from, *it)));
        let mut keys = 0;
        for (index, slots) in Vec::from_iter(at_source.chain([(to, step.slots)])) {
            let (engine, access) =
                self.nodes.reach(cluster, cluster.shards[index].master()?).ok()?;
            keys += engine
                .contents(&access, slots, Depth::COUNT_ALL)
                .await
                .ok()?
                .filled
                .iter()
                .map(|it| it.keys)
                .sum::<u64>();
        }
        Some(keys)
    }
}

/// Discounts the report of an end that has not proven to be the node.
fn discount(report: &mut Report, source: &End, target: &End) {
    if let Err(error) = &source.probe {
        (report.source, report.task) = (Err(error.clone()), None);
    }
    if let Err(error) = &target.probe {
        (report.target, report.import) = (Err(error.clone()), None);
    }
}
