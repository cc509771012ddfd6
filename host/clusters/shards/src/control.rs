//! The leader's background work on clusters.
//!
//! * `round` probes the nodes of a cluster. It collects evidence with `observe`, gets a plan from `decide`, stores the
//!   plan and runs its commands with `repairs`. `health` keeps the probe history between rounds, and `readings` stores
//!   sequence numbers for the next leader. `files` follows what the nodes have on their disks, and `marker` marks the data.
//! * `confirmations` and `votes` check a silent node in parallel with its probe, to shorten the outage. `pings` asks
//!   the node's peers.
//! * `forecast` uses `decide` to predict what the rounds would do if a site were lost.
//! * `exit_watchers` detect between rounds that a master's process has exited, and block the writes of a replaced
//!   master that hangs. `holds` remembers the blocks on replication and writes that a probe of the node does not show.
//!   `sentinel_watch` finds out whether Sentinels are in charge of failovers.
//! * `removed` and the tasks of [`crate::moves`] run in parallel with the rounds.
//! * In a cluster that is only watched, `tracking` follows the topology, and `what_if` reports what Portolan would have
//!   done.
//! * `rehearsals` run on every voter, whether it leads or not. `last_member` unblocks replication, where that is
//!   safe, when the whole group stops.

mod confirmations;
mod decide;
mod exit_watchers;
mod files;
mod forecast;
mod health;
mod holds;
mod last_member;
mod marker;
mod observe;
mod pings;
mod readings;
mod rehearsals;
mod removed;
mod repairs;
mod round;
mod sentinel_watch;
mod tracking;
mod votes;
mod what_if;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{Member, Revision, Space, Worker};
use portolan_engine::NodeId;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use self::decide::{
    Restarted, candidate, complete_handover, given_up, is_barred, note_versions, peers_object,
    taken_since_start,
};
pub use self::forecast::SiteLoss;
pub(crate) use self::health::DataReading;
pub(crate) use self::observe::COMPARE;
pub(crate) use self::readings::Readings;
use self::round::Rounds;
use crate::keys;
use crate::model::Cluster;
use crate::moves::Mover;
use crate::moves::balancer::{results, schedule};
use crate::names::ClusterRef;
use crate::shards::Shards;
use crate::store::ClusterStore;

/// How long after a change in the store the leader looks for new clusters. The delay lets the request that created a
/// cluster send the first topology to its nodes. That request may run on any member, so the leader cannot wait for it.
/// If the request takes longer, the leader also sends the topology, which is harmless and is reported as a repair.
const LOOK_FOR_CLUSTERS: Duration = Duration::from_millis(500);
/// How often the slot migration task of a replica set checks whether its cluster has become sharded. That happens if
/// the replica set is deleted and a sharded cluster takes its name before the leader notices.
const LOOK_FOR_SLOTS: Duration = Duration::from_secs(10);
/// If no round has seen a blank server for this long, none is left.
const BLANK_SERVERS_GONE: Duration = Duration::from_secs(5);
/// How long running tasks may take to end when this member stops leading or shuts down.
const WIND_UP: Duration = Duration::from_secs(3);

/// Controls all clusters while this member leads.
#[derive(Clone)]
pub struct Controller {
    shards: Arc<Shards>,
}

impl Controller {
    pub fn new(shards: Arc<Shards>) -> Self {
        Self { shards }
    }

    /// Answers requests from other members, and controls the clusters whenever `member` leads, until `shutdown`.
    pub async fn run(self, member: Member, shutdown: CancellationToken) {
        votes::answer(&member, &self.shards);
        last_member::answer(&member, &shutdown);
        self.shards.inventory.answer_with_reports(&member);
        let work = |term, worker| self.clone().lead(member.clone(), term, worker);
        tokio::join!(
            shutdown.run_until_cancelled(Box::pin(rehearsals::run(&member, &self.shards))),
            member.while_leading("clusters", shutdown.clone(), work),
        );
        Box::pin(last_member::lift_precautions(&member, &self.shards)).await;
    }

    /// This member's vote on whether a node is reachable. `None` if the member does not know the node.
    /// [`Controller::run`] answers other members with this vote, and a simulated [`Group`](crate::Group) calls the
    /// method directly.
    pub async fn reaches(&self, cluster_ref: &ClusterRef, node: &NodeId) -> Option<bool> {
        votes::reaches(&self.shards, cluster_ref, node).await
    }

    async fn lead(self, member: Member, term: CancellationToken, worker: Worker) {
        let mut watched: HashMap<ClusterRef, AbortHandle> = HashMap::new();
        let mut tasks = JoinSet::new();
        let mut clusters = member.watch(Space::Shards, keys::CLUSTERS, Revision::LATEST);
        while !term.is_cancelled() {
            // Removes the tasks of deleted clusters.
            while tasks.try_join_next().is_some() {}
            match self.shards.store.cluster_refs().await {
                Ok(cluster_refs) => {
                    worker.succeeded();
                    watched.retain(|_, task| !task.is_finished());
                    for cluster_ref in cluster_refs {
                        watched.entry(cluster_ref).or_insert_with_key(|cluster_ref| {
                            let worker = worker.part(format_args!("{cluster_ref}"));
                            tasks.spawn(self.clone().control(
                                cluster_ref.clone(),
                                term.clone(),
                                worker,
                            ))
                        });
                    }
                }
                Err(error) => worker.failed(error),
            }
            tokio::select! {
                () = term.cancelled() => {}
                () = clusters.changed() => {}
                // A cluster's control task has ended. Look at the clusters again: that cluster may still exist, or may
                // have been created again.
                Some(_) = tasks.join_next() => {}
            }
            term.run_until_cancelled(sleep(LOOK_FOR_CLUSTERS)).await;
        }
        let ended = async { while tasks.join_next().await.is_some() {} };
        if timeout(WIND_UP, ended).await.is_err() {
            tracing::warn!("a step on a cluster was interrupted; the next leader continues it");
        }
    }

    /// Controls one cluster until it is deleted or `term` ends. It has no randomness of its own, and takes its time
    /// from Tokio and from the [`Group`](crate::Group), so a simulation replays it exactly.
    pub async fn control(self, cluster_ref: ClusterRef, term: CancellationToken, worker: Worker) {
        let Shards { store, nodes, .. } = &*self.shards;
        let ended = term.child_token();
        let slots = self.move_slots(&cluster_ref, &ended, &worker);
        let removed =
            removed::run(store, nodes, &cluster_ref, &ended, worker.part("removed-nodes"));
        let has_blank_server = Notify::new();
        let rounds = async {
            Rounds::new(store, nodes, &cluster_ref, &has_blank_server).run(&term, &worker).await;
            ended.cancel();
        };
        let rejoin =
            ended.run_until_cancelled(self.rejoin(&cluster_ref, &has_blank_server, &worker));
        tokio::join!(rounds, slots, removed, rejoin);
        store.metrics.forget(&cluster_ref);
    }

    /// Takes blank servers in, whenever a round has seen one.
    async fn rejoin(&self, cluster_ref: &ClusterRef, has_blank_server: &Notify, worker: &Worker) {
        loop {
            has_blank_server.notified().await;
            let worker = worker.part("empty-servers");
            // A failure shows for as long as the rounds keep seeing such a server.
            loop {
                worker.report(
                    &Box::pin(self.shards.provisioner.rejoin_blank_servers(cluster_ref)).await,
                );
                if timeout(BLANK_SERVERS_GONE, has_blank_server.notified()).await.is_err() {
                    break;
                }
            }
        }
    }

    /// Runs the migrations, the balancing and the topology tracking of a sharded cluster, until `ended` is cancelled. A
    /// replica set is tracked only after a restore.
    async fn move_slots(
        &self,
        cluster_ref: &ClusterRef,
        ended: &CancellationToken,
        worker: &Worker,
    ) {
        let Shards { store, nodes, .. } = &*self.shards;
        let track = || Box::pin(tracking::run(&self.shards, cluster_ref, worker.part("tracking")));
        let mut tracking = None;
        while let Ok(Some(set)) = store.here(cluster_ref).await
            && !set.document.mode.is_sharded()
        {
            let is_restored = set.document.is_restored;
            drop(set);
            let pause = async {
                match is_restored {
                    true => drop(timeout(LOOK_FOR_SLOTS, tracking.get_or_insert_with(track)).await),
                    false => sleep(LOOK_FOR_SLOTS).await,
                }
            };
            if ended.run_until_cancelled(pause).await.is_none() {
                return;
            }
        }
        let mover = Mover::new(store, nodes, cluster_ref);
        let migrations = Box::pin(mover.run(ended, worker.part("migrations")));
        let balance =
            Box::pin(schedule::run(&self.shards, cluster_ref, ended, worker.part("balance")));
        let tracking = tracking.unwrap_or_else(track);
        let plans = Box::pin(results::run(&self.shards, cluster_ref, ended, worker.part("plans")));
        let clients = Box::pin(nodes.free_forgotten_clients(cluster_ref));
        let slots = Box::pin(mover.free_new_masters());
        let others = ended.run_until_cancelled(async { tokio::join!(tracking, clients, slots) });
        tokio::join!(migrations, balance, plans, others);
    }
}

/// Polls every `pause` until `has_work` is true for the cluster. The stored cluster is decoded only when its revision
/// has changed.
pub(crate) async fn until_needed(
    store: &ClusterStore,
    cluster_ref: &ClusterRef,
    pause: Duration,
    worker: &Worker,
    has_work: fn(&Cluster) -> bool,
) {
    let mut idle_at = None;
    loop {
        sleep(pause).await;
        if store.revision(cluster_ref).await == Ok(idle_at) {
            continue;
        }
        match store.here(cluster_ref).await {
            Ok(Some(stored)) if !has_work(&stored.document) => idle_at = Some(stored.modified),
            _ => return,
        }
        worker.succeeded();
    }
}
