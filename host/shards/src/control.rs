//! The leader's background work on clusters: it probes every node, replaces masters that are down, and
//! repairs nodes that have another topology.

mod data;
mod failover;
mod follow;
mod heal;
mod health;
mod identity;
mod migrate;
mod objection;
mod rebalance;
mod removed;
mod sequences;
mod votes;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::documents::Stored;
use portolan_consensus::{Consistency, Revision, Space, Worker};
use portolan_engine::{NodeError, NodeId};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use self::data::note_versions;
pub(crate) use self::failover::{Refusal, given_up, is_following, most_advanced};
use self::heal::Mending;
use self::health::Health;
pub(crate) use self::health::Seen;
use crate::error::ShardsError;
use crate::keys;
use crate::model::{Cluster, Node};
use crate::names::Place;
use crate::shards::Shards;

/// The leader looks for new clusters this long after the store has changed. Meanwhile the request that has created one
/// gives its nodes their first topology. It may run on any member, so the leader cannot wait for it: if it takes longer,
/// the leader pushes, too, which is harmless and is reported as a repair.
const LOOK_FOR_CLUSTERS: Duration = Duration::from_millis(500);
/// How long running tasks may take to end when this member stops leading or shuts down.
const WIND_UP: Duration = Duration::from_secs(3);
/// The share of the interval after which a node that has missed a probe is probed again.
const RECHECK: f64 = 0.7;
/// Between two rounds of probes, however long they take.
const LEAST_PAUSE: Duration = Duration::from_millis(1);

impl Shards {
    /// Answers the questions of other members, and controls the clusters whenever this member leads, until
    /// `shutdown`.
    pub async fn run(self: Arc<Self>, shutdown: CancellationToken) {
        self.answer_votes();
        let work = |term, worker| Arc::clone(&self).control(term, worker);
        let member = self.member.clone();
        member.while_leading("clusters", shutdown, work).await;
    }

    async fn control(self: Arc<Self>, term: CancellationToken, worker: Worker) {
        let mut watched: HashMap<Place, AbortHandle> = HashMap::new();
        let mut tasks = JoinSet::new();
        let mut clusters = self
            .member
            .watch(Space::Shards, keys::CLUSTERS, Revision::LATEST);
        while !term.is_cancelled() {
            // Removes the tasks of deleted clusters.
            while tasks.try_join_next().is_some() {}
            match self.places().await {
                Ok(places) => {
                    worker.succeeded();
                    watched.retain(|_, task| !task.is_finished());
                    for place in places {
                        watched.entry(place).or_insert_with_key(|place| {
                            let worker = worker.part(format_args!("{}/{}", place.0, place.1));
                            let (shards, place, term) = (self.clone(), place.clone(), term.clone());
                            tasks.spawn(async move { shards.watch(place, term, worker).await })
                        });
                    }
                }
                Err(error) => worker.failed(error),
            }
            tokio::select! {
                () = term.cancelled() => {}
                () = clusters.changed() => {}
                // Its cluster may still exist, or exist again.
                Some(_) = tasks.join_next() => {}
            }
            term.run_until_cancelled(sleep(LOOK_FOR_CLUSTERS)).await;
        }
        let ended = async { while tasks.join_next().await.is_some() {} };
        if timeout(WIND_UP, ended).await.is_err() {
            tracing::warn!("a step on a cluster was interrupted; the next leader continues it");
        }
    }

    /// All clusters, as this member has them.
    pub(crate) async fn places(&self) -> Result<Vec<Place>, ShardsError> {
        let (names, _) = self
            .documents
            .names(keys::CLUSTERS, Consistency::Stale)
            .await?;
        let places = names.iter().filter_map(|key| {
            let (namespace, cluster) = key.split_once('/')?;
            Some((namespace.parse().ok()?, cluster.parse().ok()?))
        });
        Ok(places.collect())
    }

    /// Controls one cluster until it is deleted or this member no longer leads.
    async fn watch(self: Arc<Self>, place: Place, term: CancellationToken, worker: Worker) {
        let ended = term.child_token();
        let migrations = self.carry_migrations(&place, ended.clone(), worker.part("migrations"));
        let balance = self.balance(&place, ended.clone(), worker.part("balance"));
        let removed = self.detach_removed(&place, ended.clone(), worker.part("removed-nodes"));
        let nodes = async {
            self.watch_nodes(&place, &term, &worker).await;
            ended.cancel();
        };
        tokio::join!(nodes, migrations, balance, removed);
        self.meter.forget(&place);
    }

    async fn watch_nodes(
        self: &Arc<Self>,
        place: &Place,
        term: &CancellationToken,
        worker: &Worker,
    ) {
        let (mut health, mut mending) = (Health::default(), Mending::default());
        let mut keeping = self.recall(place, &mut health).await;
        let mut interval = self.options.probe_interval();
        let key = keys::cluster(&place.0, &place.1);
        let mut known = None;
        while !term.is_cancelled() {
            let began = Instant::now();
            match self
                .documents
                .load_or_copy::<Cluster>(&key, known.as_ref(), Consistency::Stale)
                .await
            {
                Ok(Some(stored)) => {
                    interval = self
                        .options
                        .with(&stored.document.settings)
                        .probe_interval();
                    let cluster = &known.insert(stored.clone()).document;
                    let tended = self.tend(place, stored, &mut health, &mut mending).await;
                    worker.report(&tended);
                    self.store_sequences(place, cluster, &health, &mut keeping)
                        .await;
                }
                Ok(None) => return,
                Err(error) => worker.failed(error),
            }
            // Spreads the probes of different clusters over time.
            let jitter = interval.mul_f64(rand::random_range(-0.1..0.1_f64).abs());
            let share = if health.suspects_any() { RECHECK } else { 1.0 };
            // The wait for a node that hangs is a part of the interval.
            let due = began + (interval - jitter).mul_f64(share);
            term.run_until_cancelled(sleep_until(due.max(Instant::now() + LEAST_PAUSE)))
                .await;
        }
    }

    /// A cluster as this member has stored it. On the leader, that is never behind what the nodes know.
    pub(crate) async fn here(&self, place: &Place) -> Result<Option<Stored<Cluster>>, ShardsError> {
        let key = keys::cluster(&place.0, &place.1);
        Ok(self.documents.load(&key, Consistency::Stale).await?)
    }

    /// Pauses, again and again, until a cluster has work for a worker. It is decoded only when it has changed.
    async fn until_needed(
        &self,
        place: &Place,
        pause: Duration,
        worker: &Worker,
        has_work: fn(&Cluster) -> bool,
    ) {
        let key = keys::cluster(&place.0, &place.1);
        let mut idle_at = None;
        loop {
            sleep(pause).await;
            if self.member.peek(Space::Shards, &key).map(|it| it.modified) == idle_at {
                continue;
            }
            match self.here(place).await {
                Ok(Some(stored)) if !has_work(&stored.document) => idle_at = Some(stored.modified),
                _ => return,
            }
            worker.succeeded();
        }
    }

    /// Probes the nodes, and brings the store and the nodes up to date. What cannot be stored does not keep
    /// the rest from being done; the first error is returned.
    async fn tend(
        self: &Arc<Self>,
        place: &Place,
        stored: Stored<Cluster>,
        health: &mut Health,
        mending: &mut Mending,
    ) -> Result<(), ShardsError> {
        let mut ballots = self.ask_early(place, &stored.document, health);
        let seen = self.probe_all(&stored.document).await;
        let probed = stored;
        let key = keys::cluster(&place.0, &place.1);
        let stored = self
            .documents
            .load_or_copy(&key, Some(&probed), Consistency::Stale);
        let Some(mut stored) = stored.await? else {
            return Ok(());
        };
        let ids = |cluster: &Cluster| -> Vec<NodeId> {
            cluster.nodes().map(|(_, node)| node.id.clone()).collect()
        };
        if ids(&probed.document) != ids(&stored.document) {
            return Ok(());
        }
        let current = stored.modified;
        // Otherwise nodes may have got a new topology since, and the probes are older than that.
        let is_settled = current == probed.modified;
        let options = self.options.with(&stored.document.settings);
        health.notice(&stored.document, &seen, options.failover_after);
        let up = seen.iter().filter(|seen| seen.is_ok()).count();
        self.meter.probed(place, up, seen.len() - up);
        let followed = self.follow_nodes(place, &mut stored, &seen).await;
        let noted = self.note_data(place, &mut stored, &seen, health).await;
        let mut result = followed.and(noted);
        let stored = self
            .replace_masters(place, stored, &seen, health, &mut ballots)
            .await;
        if is_settled || stored.modified != current {
            let healed = self.heal(place, &stored, &seen, health, mending).await;
            result = result.and(healed);
        }
        let events = health.take_events();
        if !events.is_empty()
            && let Err(error) = self.record(place, &events).await
        {
            health.give_back(events);
            result = result.and(Err(error));
        }
        result
    }

    /// Probes all nodes at once. The results are in the order of [`Cluster::nodes`].
    pub(crate) async fn probe_all(&self, cluster: &Cluster) -> Vec<health::Seen> {
        let probes = cluster.nodes().map(|(_, node)| self.probe(cluster, node));
        let mut seen = futures_util::future::join_all(probes).await;
        self.unmask(cluster, &mut seen).await;
        seen
    }

    /// Probes a node. An answer from another node is an error.
    pub(crate) async fn probe(&self, cluster: &Cluster, node: &Node) -> health::Seen {
        identity::as_meant(node, self.ask(cluster, node).await)
    }

    /// Probes whatever server answers at a node's address.
    pub(crate) async fn ask(&self, cluster: &Cluster, node: &Node) -> health::Seen {
        let access = self
            .secrets
            .access(node)
            .map_err(|error| NodeError::Password(error.to_string()))?;
        let probe = self.engines.of(cluster.engine).probe(&access);
        let patience = self.options.with(&cluster.settings).probe_timeout();
        match timeout(patience, probe).await {
            Ok(answer) => answer,
            Err(_) => Err(NodeError::Unreachable(format!(
                "no answer within {} ms",
                patience.as_millis()
            ))),
        }
    }

    /// Probes all nodes of a cluster once, and returns how many answered. For benchmarks.
    #[doc(hidden)]
    pub async fn probe_round(&self, cluster: &Cluster) -> usize {
        let seen = self.probe_all(cluster).await;
        seen.iter().filter(|seen| seen.is_ok()).count()
    }
}
