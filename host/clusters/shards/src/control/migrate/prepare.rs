//! The checks before a step of a migration starts.

use portolan_engine::{Arrival, NodeError, Transfer};
use portolan_types::{Message, ToMessage as _, message};

use super::Migrator;
use super::next::{Arrived, Endpoints, NextStep, Start, arrived};
use super::restarts::{changing_master, undecided_loss};
use crate::control::Readings;
use crate::migration::{Job, Step};
use crate::model::{Cluster, Shard};

impl Migrator<'_> {
    /// Chooses the next step among the slots of `ends`, and checks what the source and the target remember of earlier
    /// migrations.
    pub(super) async fn prepare(
        &self,
        cluster: &Cluster,
        job: &Job,
        ends: &Endpoints,
        now_ms: u64,
    ) -> NextStep {
        let (engine, Endpoints { from, to, .. }) = (self.nodes.engine(cluster), ends);
        match arrived(engine, job, ends).await {
            Ok(Arrived::Now(next)) => return next,
            Ok(Arrived::Not) => {}
            Err(reason) => return NextStep::Retry(reason),
        }
        if let Some(reason) = self.must_wait(cluster, job, (*from, *to)).await {
            return NextStep::Postpone(reason);
        }
        if let Some((source, target)) =
            cluster.shards[*from].master().zip(cluster.shards[*to].master())
            && !job.steps.goes_on
        {
            match self.nodes.prepare_target(cluster, source, target).await.map(|it| it.refusal) {
                Ok(None) => {}
                Ok(Some(refusal)) => return NextStep::GiveUp(refusal),
                Err(error) => return NextStep::Postpone(error.to_message()),
            }
        }
        let flight = match self.admit(cluster, job, ends).await {
            Ok(flight) => flight,
            Err(next) => return next,
        };
        let transfer = &Transfer { slots: flight.slots, ..ends.transfer.clone() };
        let asked = async {
            let was_there = engine.arrival(transfer).await? == Arrival::Remembered
                || engine.was_sent(transfer).await?;
            Ok::<_, NodeError>((was_there, engine.persists_topology(&transfer.source).await?))
        };
        let (was_there, persists) = match asked.await {
            Ok(found) => found,
            Err(error) => {
                return NextStep::Postpone(message!("{addr} {error}", addr = transfer.source.addr));
            }
        };
        if persists && self.is_log_unnoted(cluster, *from).await {
            return NextStep::Postpone(message!(
                "cluster-log-not-noted-yet",
                "no entry of the log of shard {from} is stored yet, by which its master is recognised after a restart"
            ));
        }
        let step = Step {
            slots: flight.slots,
            size: flight.size(),
            started_at_ms: now_ms,
            version: cluster.version,
            is_accepted: false,
            keys_ahead: 0,
            has_collections: flight.has_collections(),
        };
        let start = Start {
            source: transfer.source_id.clone(),
            was_there,
            persists,
            receiver: self.receiver(cluster, *to).await,
            step,
            unconfirmed: self.to_confirm(cluster, job, (*from, *to), &flight).await,
        };
        self.flights.lock().begin(job, flight);
        NextStep::Start(Box::new(start))
    }

    /// Whether the leader has yet to store an entry of the log of a shard's master. The source of a step does not keep
    /// its node id on disk, so that only such an entry can prove who it is after a restart.
    async fn is_log_unnoted(&self, cluster: &Cluster, index: usize) -> bool {
        let shard = &cluster.shards[index];
        let has_entry = async {
            let master = shard.master()?;
            let probe = self.nodes.ask(cluster, master).await.ok().filter(|it| !it.is_empty())?;
            self.nodes.log_digest(cluster, (master, probe.process), probe.sequence).await.ok()?
        };
        !cluster.uses_gossip()
            && Readings::load(self.store, self.cluster_ref).await.histories_of(shard.id).is_empty()
            && has_entry.await.is_some()
    }

    /// Why no step can start between these shards yet.
    async fn must_wait(
        &self,
        cluster: &Cluster,
        job: &Job,
        (from, to): (usize, usize),
    ) -> Option<Message> {
        // Wait for a change of master to finish. A Redis master is paused while it hands over, and aborts if its slots
        // change meanwhile.
        let is_changing =
            |shard: &Shard| shard.handover.is_some() || shard.is_switching && cluster.uses_gossip();
        if let Some(index) = [from, to].into_iter().find(|at| is_changing(&cluster.shards[*at])) {
            return Some(changing_master(index));
        }
        if let Some(reason) = [from, to].into_iter().find_map(|at| undecided_loss(cluster, at)) {
            return Some(reason);
        }
        if job.receiver.is_some() {
            return Some(message!(
                "cluster-shard-not-said-what-become",
                "shard {to} has not said what has become of the last attempt"
            ));
        }
        let reasons = tokio::join!(
            self.unchecked(cluster, from),
            self.unchecked(cluster, to),
            self.uncounted(cluster, job, to),
            self.outdated(cluster, from),
            self.outdated(cluster, to),
            self.unready(cluster, to),
        );
        match <[Option<Message>; 6]>::from(reasons).into_iter().flatten().next() {
            None => self.lacks_replica(cluster, job, to).await,
            reason => reason,
        }
    }
}
