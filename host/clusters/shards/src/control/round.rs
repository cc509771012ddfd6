//! The leader's control loop for one cluster. Each round probes the nodes, decides, and acts.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::documents::{LostRace, Stored};
use portolan_consensus::{Revision, Worker};
use portolan_engine::{NodeError, NodeId};
use portolan_types::now_ms;
use tokio::sync::{Notify, OnceCell};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use super::confirmations::Confirmations;
use super::decide::{Repair, RoundInputs, decide, taken_since_start, watch};
use super::exit_watchers::ExitWatchers;
use super::files::FileTracker;
use super::health::{ProbeHistory, RECHECK};
use super::holds::ReplicaHolds;
use super::marker::Marker;
use super::observe::{Observer, RoundProbes};
use super::readings::StoredReadings;
use super::repairs::RepairTasks;
use super::sentinel_watch::SentinelWatch;
use super::votes::VoteRequests;
use super::what_if::WhatIf;
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node, Shard};
use crate::names::ClusterRef;
use crate::nodes::{Nodes, has_timed_out};
use crate::options::ShardsOptions;
use crate::probed::ProbeResult;
use crate::restored::{FirstSightings, yielded};
use crate::sightings::Lookout;
use crate::store::ClusterStore;
use crate::surveys::NodeAnswers;

/// The shortest pause between two probe rounds, however long a round takes.
const LEAST_PAUSE: Duration = Duration::from_millis(1);
/// The interval between probe rounds while a shard is changing its master, or its master has just exited. The fast pace
/// lasts for `HURRY`.
const QUICKLY: Duration = Duration::from_millis(100);
const HURRY: Duration = Duration::from_secs(3);
/// How often the stored cluster is checked for changes between two probe rounds.
const LOOK_AT_STORE: Duration = Duration::from_millis(300);
/// Once in this many probe rounds, the full topology is also compared on nodes that have the right version.
const COMPARE_EVERY: u64 = 10;

/// The state of the loop that probes and repairs one cluster, for as long as this member leads.
pub(super) struct Rounds<'a> {
    store: &'a ClusterStore,
    nodes: &'a Nodes,
    cluster_ref: &'a ClusterRef,
    /// Notified by each round that sees a blank server at a node's address.
    has_blank_server: &'a Notify,
    health: ProbeHistory,
    files: FileTracker,
    marker: Marker,
    lookout: Lookout,
    holder: ReplicaHolds,
    exit_watchers: ExitWatchers,
    sentinels: SentinelWatch,
    what_if: WhatIf,
    first_sightings: FirstSightings,
    repairs: RepairTasks,
    /// Notifying this starts the next probe round at once.
    wake_up: Arc<Notify>,
    hurry_until: Instant,
    count: u64,
    /// Whether the cluster was in watch-only mode in the last probe round.
    was_watched: bool,
    /// The cluster as it was last read or written.
    known: Option<Stored<Cluster>>,
    /// The cluster's masters as of the last probe round.
    masters: Vec<NodeId>,
    /// The revision of the cluster at which the settings of its nodes were last read.
    settings_read_at: Revision,
}

impl Drop for Rounds<'_> {
    fn drop(&mut self) {
        self.nodes.last_answers.forget(self.cluster_ref);
        self.nodes.sightings.add(self.cluster_ref, (now_ms(), now_ms()), Vec::new());
        self.nodes.lags.forget(self.cluster_ref);
    }
}

impl<'a> Rounds<'a> {
    pub(super) fn new(
        store: &'a ClusterStore,
        nodes: &'a Nodes,
        cluster_ref: &'a ClusterRef,
        has_blank_server: &'a Notify,
    ) -> Self {
        let (holder, wake_up) = (ReplicaHolds::new(nodes.clone()), Arc::new(Notify::new()));
        Self {
            health: ProbeHistory::new(Instant::now()),
            exit_watchers: ExitWatchers::new(
                nodes.clone(),
                cluster_ref.clone(),
                holder.clone(),
                Arc::clone(&wake_up),
            ),
            repairs: RepairTasks::new(nodes.clone(), cluster_ref.clone(), holder.clone()),
            hurry_until: Instant::now(),
            files: FileTracker::new(nodes.clone()),
            marker: Marker::default(),
            lookout: Lookout::default(),
            sentinels: SentinelWatch::default(),
            what_if: WhatIf::default(),
            first_sightings: FirstSightings::default(),
            count: 0,
            was_watched: false,
            known: None,
            masters: vec![],
            settings_read_at: Revision::ZERO,
            store,
            nodes,
            cluster_ref,
            has_blank_server,
            holder,
            wake_up,
        }
    }

    /// Runs probe rounds until the cluster is deleted or the leader's `term` ends.
    pub(super) async fn run(mut self, term: &CancellationToken, worker: &Worker) {
        // Without the stored readings, a master that has restarted with less data would be trusted.
        let mut readings = loop {
            match StoredReadings::recall(
                self.store,
                self.cluster_ref,
                &mut self.health,
                &mut self.files,
            )
            .await
            {
                Ok(readings) => break readings,
                Err(error) => worker.failed(error),
            }
            if term.run_until_cancelled(sleep(LOOK_AT_STORE)).await.is_none() {
                return;
            }
        };
        let mut options = ShardsOptions::clone(&self.nodes.options);
        while !term.is_cancelled() {
            let began = Instant::now();
            match self.current().await {
                Ok(Some(stored)) => {
                    options = self.nodes.options.with(&stored.document.settings);
                    // The future of the probe round is boxed, so that its memory is freed while the loop waits for the
                    // next round.
                    worker.report(&Box::pin(self.round(stored, &options, began)).await);
                }
                Ok(None) => return,
                Err(error) => worker.failed(error),
            }
            if let Some(stored) = &self.known {
                readings
                    .update(self.nodes, self.cluster_ref, stored, &self.health, &self.files)
                    .await;
            }
            // The probe interval counts from the start of the probe round, so it includes the wait for a node that
            // hangs.
            let due = (began + self.pause(&options)).max(Instant::now() + LEAST_PAUSE);
            term.run_until_cancelled(self.wait(due, &options)).await;
        }
    }

    /// Waits until the next probe round is `due` or a master's process has exited. Also returns early if a request has
    /// changed the cluster's `options` or one of its masters. The leader must then start watching the new master for an
    /// exit.
    async fn wait(&mut self, due: Instant, options: &ShardsOptions) {
        loop {
            let until = due.min(Instant::now() + LOOK_AT_STORE);
            if timeout_at(until, self.wake_up.notified()).await.is_ok() {
                return self.hurry();
            }
            if until == due || self.refresh().await.is_err() {
                return;
            }
            let Some(Stored { document, .. }) = &self.known else {
                return;
            };
            let has_other_options = self.nodes.options.with(&document.settings) != *options;
            if has_other_options || !masters(document).eq(&self.masters) {
                return;
            }
        }
    }

    fn hurry(&mut self) {
        self.hurry_until = Instant::now() + HURRY;
    }

    /// The time from the start of one probe round to that of the next.
    fn pause(&self, options: &ShardsOptions) -> Duration {
        let interval = options.probe_interval();
        let pause = match self.health.suspects_any() {
            true => interval.mul_f64(RECHECK),
            // Shorten the pause by up to a tenth, which spreads the probes of different clusters over time.
            false => {
                let hash = BuildHasherDefault::<DefaultHasher>::new()
                    .hash_one((self.cluster_ref, self.count));
                interval - interval.mul_f64((hash % 100) as f64 / 1_000.0)
            }
        };
        match Instant::now() < self.hurry_until {
            true => pause.min(QUICKLY),
            false => pause,
        }
    }

    /// Reads the cluster again. It is decoded only when it has changed.
    async fn refresh(&mut self) -> Result<(), ShardsError> {
        let known = self.known.as_ref().map(|known| known.modified);
        if self.store.revision(self.cluster_ref).await? != known {
            self.known = self.store.here(self.cluster_ref).await?;
        }
        Ok(())
    }

    async fn current(&mut self) -> Result<Option<Stored<Cluster>>, ShardsError> {
        self.refresh().await.map(|()| self.known.clone())
    }

    /// Probes the cluster once, decides, and sends the resulting commands. Urgent commands are sent even if the store
    /// fails. Returns the first error.
    async fn round(
        &mut self,
        probed: Stored<Cluster>,
        options: &ShardsOptions,
        began: Instant,
    ) -> Result<(), ShardsError> {
        self.count += 1;
        let began_ms = now_ms();
        if self.was_watched != probed.document.is_watched {
            self.was_watched = probed.document.is_watched;
            // Restart the tasks that watch for exits of masters when the cluster changes between watched and managed.
            // Only in a managed cluster do they keep a connection for fencing the master.
            self.exit_watchers.clear();
            self.holder.forget_all();
            self.masters.clear();
        }
        if !masters(&probed.document).eq(&self.masters) {
            self.exit_watchers.watch_new_masters(&probed.document, &self.masters, &self.health);
            // A full copy that was ordered before a change of master may have come from the old one.
            let is_changed =
                |it: &&Shard| it.master().is_some_and(|it| !self.masters.contains(&it.id));
            for node in probed.document.shards.iter().filter(is_changed).flat_map(|it| &it.nodes) {
                self.health.forget_resync(&node.id);
            }
            self.masters = masters(&probed.document).cloned().collect();
        }
        let Some((mut stored, observation)) = self.observe(&probed, options, began).await? else {
            return Ok(());
        };
        let differing = self.repairs.collect(stored.document.version, &mut self.health);
        if stored.document.is_restored
            && !stored.document.is_watched
            && (self.first_sightings.show_rival(&stored.document, &observation.seen)
                || !differing.is_empty())
        {
            let event = (EventKind::Authority, yielded(self.cluster_ref));
            return self
                .commit(&stored, &stored.document.left_to_others(), &[event])
                .await
                .map(drop);
        }
        let inputs = RoundInputs {
            cluster: &stored.document,
            observation: &observation,
            health: &self.health,
            options,
            // The leader's first probe round compares each node's full topology with the stored one, to find changes
            // that the previous leader left unfinished. Later comparisons are staggered across clusters.
            compares: self.count == 1
                || (self.count + stored.created.0).is_multiple_of(COMPARE_EVERY),
            differing: &differing,
        };
        let (mut plan, successors) = match stored.document.is_watched {
            true => watch::decide(&inputs),
            false => (decide(&inputs), watch::Successors::new()),
        };
        let compares = inputs.compares;
        // Publish the probe results before storing the events that they caused, so that a reader of the events can tell
        // which node failure each event belongs to.
        let (clusters, times) = ((&probed.document, &plan.cluster), (began_ms, now_ms()));
        if observation.is_settled
            && let Some(shards) = self.lookout.look(clusters, &observation.seen, times)
        {
            self.nodes.sightings.add(self.cluster_ref, times, shards);
        }
        self.nodes.lags.record(self.cluster_ref, &probed.document, &observation.seen, began_ms);
        let mut result = Ok(());
        if plan.cluster != stored.document || !plan.events.is_empty() {
            let ((), lost) = tokio::join!(
                self.hold_successors(&stored.document, &plan.cluster, &observation.seen),
                self.count_lost_writes(&stored.document, &plan.uncounted)
            );
            for (index, event) in lost {
                let is_cache = observation.evidence[index].keeps_nothing;
                plan.events.push(plan.cluster.shards[index].lose_strays(event, is_cache));
            }
            match self.commit(&stored, &plan.cluster, &plan.events).await {
                Ok(after) => stored = after,
                Err(error) => {
                    plan.fall_back(&stored.document);
                    result = Err(error);
                }
            }
        }
        plan.record_in(&mut self.health);
        let times = (began, Instant::now());
        for text in self.what_if.compare(&stored.document, &observation.seen, &successors, times) {
            self.health.report(EventKind::WhatIf, text);
        }
        for (kind, text) in plan.notices {
            self.health.report_once(kind, text);
        }
        if plan.is_urgent {
            self.hurry();
        }
        self.health.forget_resyncs(&stored.document);
        plan.repairs.retain(|(node, repair)| {
            !matches!(repair, Repair::Push(_) | Repair::Compare(_))
                || !self.nodes.reserved.contains(&node.id)
        });
        // Update the tasks that hold connections to the masters before sending any repair command. Those tasks block
        // the writes of a replaced master, which must happen before its successor is promoted.
        self.exit_watchers.watch(&stored.document, &observation.seen, &self.health).await;
        result = result
            .and(self.repairs.start(&stored.document, plan.repairs, plan.masters, began).await);
        if observation.is_settled && stored.document.version == probed.document.version {
            let (place, probes) =
                ((self.nodes, self.cluster_ref), (&stored.document, &*observation.seen));
            self.marker.tend(place, probes, &self.health, &mut self.files);
        }
        if observation.seen.iter().any(|it| it.as_ref().is_err_and(NodeError::is_blank_server)) {
            self.has_blank_server.notify_one();
        }
        self.known = Some(stored);
        let events = self.health.take_events();
        if !events.is_empty()
            && let Err(error) = self.store.record(self.cluster_ref, &events).await
        {
            self.health.restore_events(events);
            result = result.and(Err(error));
        }
        self.holder.recall(&probed.document, &observation.seen).await;
        self.keep_answers(&probed, observation.seen, compares).await;
        // Losing a race with another write to the store is not an error. The next probe round decides again, from the
        // newly stored state.
        result.or_else(|error| if error.is_lost_race() { Ok(()) } else { Err(error) })
    }

    /// Holds each Redis or Valkey replica that is about to replace a silent master, and still believes in its link. The
    /// master's machine may return empty while the failover is being stored.
    async fn hold_successors(&self, before: &Cluster, after: &Cluster, seen: &[ProbeResult]) {
        let successors = before.probed(seen).zip(&after.shards).filter_map(|(shard, planned)| {
            let (node, seen) = shard.node(&planned.master()?.id)?;
            let is_exposed = seen.as_ref().is_ok_and(|it| it.is_linked && it.lineage.is_some());
            (is_exposed && has_timed_out(shard.master()?.1)).then_some(node)
        });
        // The successor's topology holds it too, so a failure here only leaves it exposed for a moment longer.
        join_all(Vec::from_iter(successors.map(|node| self.holder.hold(before, node)))).await;
    }

    /// Fences restarted masters that are about to be replaced, and reports the writes that they have accepted since their
    /// start. Without the fence, they would accept more while the failover is being stored.
    async fn count_lost_writes(
        &self,
        cluster: &Cluster,
        uncounted: &[(usize, Node, u64)],
    ) -> Vec<(usize, NewEvent)> {
        let counted = uncounted.iter().map(|(index, master, so_far)| async move {
            // The first count stands if the master refuses the fence or has ended again.
            let _ = self.nodes.in_time(cluster, self.holder.fence(cluster, master)).await;
            let writes = self.nodes.writes_since_start(cluster, master).await;
            Some((*index, taken_since_start(*index, master, writes.unwrap_or(0).max(*so_far))?))
        });
        join_all(Vec::from_iter(counted)).await.into_iter().flatten().collect()
    }

    /// Caches the results of a probe round. They are used to answer Sentinel clients and to predict the effect of a
    /// site's loss. Also rereads the nodes' failover settings if the cluster has changed or `compares` is true.
    async fn keep_answers(
        &mut self,
        probed: &Stored<Cluster>,
        seen: Vec<ProbeResult>,
        compares: bool,
    ) {
        let (cluster, kept) = (&probed.document, &self.nodes.last_answers);
        if !cluster.mode.is_sharded() {
            kept.keep_instances(self.cluster_ref, cluster, &seen);
        }
        if !cluster.has_sites() {
            return kept.keep(self.cluster_ref, None);
        }
        let settings = match kept.get(self.cluster_ref) {
            Some(last) if !compares && self.settings_read_at == probed.modified => {
                last.settings.clone()
            }
            _ => self.nodes.failover_settings(cluster, &seen).await,
        };
        self.settings_read_at = probed.modified;
        let reading = |id: &NodeId| self.health.reading(id).cloned();
        kept.keep(self.cluster_ref, Some(NodeAnswers::new(cluster, seen, settings, reading)));
    }

    /// Stores the leader's changes to the cluster together with `events`. Events that earlier probes have queued, and
    /// that are not stored yet, are written before them.
    async fn commit(
        &mut self,
        stored: &Stored<Cluster>,
        after: &Cluster,
        events: &[NewEvent],
    ) -> Result<Stored<Cluster>, ShardsError> {
        let earlier = self.health.take_events();
        let all = [&earlier, events].concat();
        let committed = self.store.amend(self.cluster_ref, stored, after.clone(), &all).await;
        if committed.is_err() {
            self.health.restore_events(earlier);
        }
        committed
    }

    /// Probes the cluster's nodes, then reads the stored cluster again. Returns that cluster with the probe results.
    /// Returns `None` if its nodes or mode changed during the probes.
    async fn observe(
        &mut self,
        probed: &Stored<Cluster>,
        options: &ShardsOptions,
        began: Instant,
    ) -> Result<Option<(Stored<Cluster>, RoundProbes)>, ShardsError> {
        let cluster = &probed.document;
        let vote_requests =
            VoteRequests::open(&self.store.group, self.cluster_ref, cluster, options, &self.health);
        let mut confirmations = Confirmations::begin(self.nodes, cluster, options, &self.health);
        let mut busy = self.holder.holds().pending;
        let mut seen = self.nodes.probe_but(cluster, &busy).await;
        let missed_twice = confirmations.missed_twice(cluster, &seen).await;
        self.health.restore_positions(cluster, &mut seen);
        self.holder.forget_fences(cluster.version);
        let mut holds = self.holder.holds();
        holds.pending.append(&mut busy);
        let is_busy = |id: &NodeId| holds.pending.contains(id);
        for id in missed_twice.iter().filter(|id| !is_busy(id)) {
            self.health.record_further_miss(id);
        }
        self.health.record_probes(cluster, &seen, is_busy, options, began);
        self.files.record(cluster, &seen, &self.health).await;
        let down = cluster
            .nodes()
            .zip(&seen)
            .filter(|((_, node), seen)| seen.is_err() && !node.is_resting());
        let up = seen.iter().filter(|seen| seen.is_ok()).count();
        self.store.metrics.probed(self.cluster_ref, up, down.count());
        let observer = Observer {
            holder: &self.holder,
            cluster_ref: self.cluster_ref,
            nodes: self.nodes,
            cluster,
            health: &self.health,
            options,
            vote_requests: &vote_requests,
            confirmations: &confirmations,
            unanswered: &OnceCell::new(),
        };
        let mut evidence = observer.gather(&mut seen).await;
        self.health.restore_positions(cluster, &mut seen);
        for (master, _) in masters(cluster).zip(&evidence).filter(|(_, it)| it.has_accepted) {
            self.health.record_accepted(master);
        }
        holds.pending.append(&mut self.holder.holds().pending);
        let moving = self.store.under_way(self.cluster_ref).await?;
        let Some(stored) = self.current().await? else {
            return Ok(None);
        };
        let same_nodes = |(old, new): (&Shard, &Shard)| {
            old.nodes.iter().map(|it| &it.id).eq(new.nodes.iter().map(|it| &it.id))
        };
        let pairs = || cluster.shards.iter().zip(&stored.document.shards);
        if cluster.is_watched != stored.document.is_watched
            || cluster.shards.len() != stored.document.shards.len()
            || !pairs().all(same_nodes)
        {
            return Ok(None);
        }
        for (evidence, (old, new)) in evidence.iter_mut().zip(pairs()) {
            let master = |shard: &Shard| shard.master().map(|it| (it.id.clone(), it.addr.clone()));
            evidence.is_outdated = master(old) != master(new) || old.slots != new.slots;
        }
        let observation = RoundProbes {
            sentinels: self.sentinels.verdict(self.nodes, &stored.document, &seen),
            seen,
            evidence,
            moving,
            holds,
            is_settled: stored.modified == probed.modified,
        };
        Ok(Some((stored, observation)))
    }
}

fn masters(cluster: &Cluster) -> impl Iterator<Item = &NodeId> {
    cluster.shards.iter().filter_map(Shard::master).map(|master| &master.id)
}
