//! Carries out the migrations of a cluster. Each *look* at a migration observes both ends once, decides, stores the
//! decision, and only then sends its command. The reply is part of the next look.
//!
//! | Module | Its part | Does I/O |
//! |---|---|---|
//! | `turns` | which migrations get a look, and in which waves | no |
//! | `observe`, `copies`, `ttls` | ask the servers, and fill in an `observation` | yes |
//! | `decide` | the next [`Phase`](super::Phase) and command | no |
//! | `outset`, `pace` | whether a step may begin, and how big it is | no |
//! | `progress` | what the reports of the two ends mean | no |
//! | `losses` | what a step has cost | no |
//! | `act` | sends a command | yes |
//! | `kvrocks` | what Kvrocks needs apart from steps | yes |

mod act;
mod copies;
mod decide;
mod kvrocks;
mod losses;
mod memory;
mod observation;
mod observe;
mod outset;
mod pace;
mod progress;
#[cfg(test)]
mod tests;
mod ttls;
mod turns;

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use portolan_consensus::documents::{LostRace as _, PutDocument as _, Stored};
use portolan_consensus::{Consistency, Revision, Space, Txn, Worker};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::decide::{Decision, Look, decide};
use self::kvrocks::Detour;
use self::memory::Memory;
use self::observation::{Observation, Reply};
use self::turns::Turns;
use super::{Job, Migrations, Phase};
use crate::error::ShardsError;
use crate::events::NewEvent;
use crate::keys;
use crate::model::{Cluster, Shard};
use crate::names::ClusterRef;
use crate::nodes::Nodes;
use crate::store::ClusterStore;

/// The longest pause before the queue is read again, and the pause after an error.
const LOOK_AGAIN: Duration = Duration::from_millis(300);

/// A cluster and its migrations, as they are stored.
type Documents = (Stored<Cluster>, Stored<Migrations>);

/// Carries out the migrations of one cluster.
pub(crate) struct Mover<'a> {
    store: &'a ClusterStore,
    nodes: &'a Nodes,
    cluster_ref: &'a ClusterRef,
    /// By the id of their migration. The one of a migration that is being looked at is taken out meanwhile.
    memories: Mutex<HashMap<u64, Memory>>,
    turns: Mutex<Turns>,
    /// Held while a decision is made and stored, so that concurrent migrations do not conflict in the store.
    deciding: tokio::sync::Mutex<()>,
}

impl<'a> Mover<'a> {
    pub(crate) fn new(
        store: &'a ClusterStore,
        nodes: &'a Nodes,
        cluster_ref: &'a ClusterRef,
    ) -> Self {
        let (memories, turns, deciding) = Default::default();
        Self { store, nodes, cluster_ref, memories, turns, deciding }
    }

    /// Runs the cluster's migrations until `ended` is cancelled.
    pub(crate) async fn run(&self, ended: &CancellationToken, worker: Worker) {
        let (mut looks, mut busy, mut idle_at) = (FuturesUnordered::new(), BTreeSet::new(), None);
        while !ended.is_cancelled() {
            let changed = self.store.group.changed(&keys::migrations(self.cluster_ref));
            let due = Box::pin(self.due(&busy, &mut idle_at, &worker)).await;
            worker.report(&due);
            for id in due.unwrap_or_default() {
                if busy.insert(id) {
                    looks.push(Box::pin(self.follow(id, ended, &worker)));
                }
            }
            let now_ms = self.store.group.now_ms();
            let rest = self.memories.lock().values().filter_map(|it| it.rest(now_ms)).min();
            tokio::select! {
                biased;
                Some(id) = looks.next() => drop(busy.remove(&id)),
                () = ended.cancelled() => {}
                () = changed => {}
                () = sleep(rest.unwrap_or(LOOK_AGAIN).min(LOOK_AGAIN)) => {}
            }
        }
        while looks.next().await.is_some() {}
    }

    /// The migrations that get a look now. `idle_at` has revisions of the two documents at which there was nothing to do.
    async fn due(
        &self,
        busy: &BTreeSet<u64>,
        idle_at: &mut Option<(Option<Revision>, Revision)>,
        worker: &Worker,
    ) -> Result<Vec<u64>, ShardsError> {
        let key = keys::migrations(self.cluster_ref);
        let Some(record) = self.store.group.read(&key, Consistency::Stale).await? else {
            return Ok(vec![]);
        };
        let revisions = Some((self.store.revision(self.cluster_ref).await?, record.modified));
        if *idle_at == revisions {
            return Ok(vec![]);
        }
        let Some((stored, mut queue)) = self.load().await? else { return Ok(vec![]) };
        let (cluster, now_ms) = (&stored.document, self.store.group.now_ms());
        self.store.metrics.queue(self.cluster_ref, &queue.document);
        let open =
            queue.document.jobs.iter().filter(|job| !job.state().is_over() || job.step().is_some());
        let open = BTreeSet::from_iter(open.map(|job| job.id));
        worker.progress(
            queue.document.jobs.iter().filter(|job| job.is_running()).count(),
            open.len(),
        );
        self.memories.lock().retain(|id, _| open.contains(id));
        // A cluster that is only watched can list open migrations if it was restored from another group's backup.
        if cluster.is_watched || open.is_empty() && cluster.nodes().all(|(_, it)| !it.is_volatile) {
            (*idle_at, *self.turns.lock()) = (revisions, Turns::default());
            return Ok(vec![]);
        }
        let schedule = cluster.automatic.as_ref();
        if schedule.is_some_and(|it| queue.document.follow_hours(it.is_within_hours(now_ms))) {
            return self.commit(&stored, &queue, None, &[]).await.map(|()| vec![]);
        }
        if busy.is_empty() {
            self.restore_persistence(&stored, &queue.document).await?;
        }
        let memories = self.memories.lock();
        let rests = |id| memories.get(&id).is_some_and(|it| it.rest(now_ms).is_some());
        Ok(self.turns.lock().due(&queue.document, cluster, busy, rests, now_ms))
    }

    /// Looks at a migration, and again as long as there is a reply to a command. Returns its id.
    async fn follow(&self, id: u64, ended: &CancellationToken, worker: &Worker) -> u64 {
        let mut memory = self.memories.lock().remove(&id).unwrap_or_default();
        let mut reply = None;
        loop {
            let pause = match Box::pin(self.look(id, &mut memory, &mut reply)).await {
                Err(error) if error.is_lost_race() => Duration::ZERO,
                looked => {
                    worker.report(&looked);
                    looked.unwrap_or(LOOK_AGAIN)
                }
            };
            if !pause.is_zero() {
                ended.run_until_cancelled(sleep(pause)).await;
            }
            if reply.is_none() || ended.is_cancelled() {
                self.memories.lock().insert(id, memory);
                return id;
            }
        }
    }

    /// Observes, decides, stores and acts once. Returns the pause before the next look.
    async fn look(
        &self,
        id: u64,
        memory: &mut Memory,
        reply: &mut Option<Reply>,
    ) -> Result<Duration, ShardsError> {
        let loaded = self.load().await?.filter(|(it, _)| !it.document.is_watched);
        let Some((job, cluster)) = loaded
            .as_ref()
            .and_then(|(cluster, queue)| Some((queue.document.get(id)?, &cluster.document)))
        else {
            *reply = None;
            return Ok(LOOK_AGAIN);
        };
        let rest = self.turns.lock().rest_before(job, self.store.group.now_ms());
        if !rest.is_zero() {
            *reply = None;
            return Ok(rest.min(LOOK_AGAIN));
        }
        let (seen, transfer) = Box::pin(self.observe(job, cluster, memory, reply.as_ref())).await?;
        let decided = self.decide_and_store((job, cluster), &seen, memory, reply.as_ref()).await?;
        let Some(decision) = decided else { return Ok(Duration::ZERO) };
        let cluster = decision.cluster.as_ref().unwrap_or(cluster);
        (*memory, *reply) = (decision.memory, None);
        if let Some(source) = decision.job.source.as_ref().filter(|_| decision.frees_clients) {
            self.nodes.free_clients_soon(self.cluster_ref, source);
        }
        if decision.needs_push {
            // A node that is down would delay each step. The rounds give it the topology when it returns.
            self.nodes.push_to(self.cluster_ref, cluster, false, |it| !it.is_down()).await;
        }
        if let Some((command, transfer)) = decision.command.zip(transfer) {
            *reply =
                Some(Box::pin(self.act(command, &decision.job, cluster, transfer, memory)).await);
        }
        Ok(decision.pause)
    }

    /// Decides on the newest documents, and stores what has changed. `None` if the observation is outdated, because the
    /// migration or one of its shards has changed since.
    async fn decide_and_store(
        &self,
        (observed, before): (&Job, &Cluster),
        seen: &Observation,
        memory: &Memory,
        reply: Option<&Reply>,
    ) -> Result<Option<Decision>, ShardsError> {
        let _deciding = self.deciding.lock().await;
        let Some((stored, mut queue)) = self.load().await? else { return Ok(None) };
        let (cluster, now_ms) = (&stored.document, self.store.group.now_ms());
        let job = queue.document.get(observed.id);
        let Some(job) = job.filter(|it| *it == observed && is_unchanged(it, before, cluster))
        else {
            return Ok(None);
        };
        let rule = self.nodes.fill_rule(cluster);
        let look = Look { job, cluster, queue: &queue.document, rule, memory, reply, now_ms };
        let decision = decide(look, seen);
        if decision.job != *job || decision.cluster.is_some() || !decision.events.is_empty() {
            Detour::follow(&mut queue.document, observed, decision.job.slots);
            queue
                .document
                .get_mut(observed.id)
                .into_iter()
                .for_each(|it| it.clone_from(&decision.job));
            decision.detour.into_iter().for_each(|it| it.queue(&mut queue.document));
            self.commit(&stored, &queue, decision.cluster.as_ref(), &decision.events).await?;
        }
        match (&observed.phase, &decision.job.phase) {
            (Phase::Idle, Phase::Asked(step)) => {
                let is_shared = decision.memory.flight.as_ref().is_some_and(|it| it.shares_target);
                self.turns.lock().begin((&decision.job, step), is_shared, &queue.document, cluster);
            }
            (_, Phase::Stopping(_) | Phase::Undoing(_)) => self.turns.lock().end_wave(),
            _ => {}
        }
        Ok(Some(decision))
    }

    /// The queue is read first, so that the cluster has the new owners of all slots that it counts as moved.
    async fn load(&self) -> Result<Option<Documents>, ShardsError> {
        let key = keys::migrations(self.cluster_ref);
        let queue = self.store.load(&key, Consistency::Stale).await?;
        Ok(self.store.here(self.cluster_ref).await?.zip(queue))
    }

    /// Stores the queue and a changed cluster, unless either document has changed.
    async fn commit(
        &self,
        stored: &Stored<Cluster>,
        queue: &Stored<Migrations>,
        changed: Option<&Cluster>,
        events: &[NewEvent],
    ) -> Result<(), ShardsError> {
        let (cluster_key, key) =
            (keys::cluster(self.cluster_ref), keys::migrations(self.cluster_ref));
        let mut txn = Txn::new().put_if(Space::Shards, &key, queue.modified, &queue.document);
        if let Some(cluster) = changed {
            txn = txn.put_if(Space::Shards, &cluster_key, stored.modified, cluster);
        }
        self.store.commit_with(self.cluster_ref, txn, events).await.map(drop)
    }
}

/// Whether a migration has the same ends in two versions of its cluster. Other migrations may have brought them slots.
fn is_unchanged(job: &Job, before: &Cluster, after: &Cluster) -> bool {
    let ends = |cluster: &Cluster| {
        let shards = cluster.shards.iter().enumerate().filter(|(at, _)| job.concerns(cluster, *at));
        let slots = job.slots.into();
        Vec::from_iter(
            shards.map(|(at, it)| (at, Shard { slots: it.slots.common(&slots), ..it.clone() })),
        )
    };
    ends(before) == ends(after)
}
