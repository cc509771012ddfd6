//! Decides when each copy of a zone has its next reconcile round, and starts it, as long as this member leads.

mod failovers;
mod task;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::documents::decode;
use portolan_consensus::{Consistency, Event, Record, Space, Watch, WatchError, Worker};
use portolan_dns::{BindingName, DomainName, ServiceName, ZoneName};
use portolan_lines::{Service, Target};
use portolan_quota::Priority;
use portolan_steering_store::{
    ActiveCopy, ApplyRequest, CopyIndex, DesiredSets, NameDocument as _, ServicesAt, SteeringError,
    ZoneCopy, keys, split_old_documents,
};
use portolan_trace::Cause;
use portolan_types::{Revision, now_ms};
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use self::failovers::FailoverDetector;
use self::task::ZoneTask;
use super::Reconciler;
use super::gauges::ZoneGauges;
use super::round::{NextRound, Round};
use super::zone_memory::ZoneMemory;
use crate::planner::{NodesUnknown, RESOURCE_STATES, is_below_wildcard};

/// How long running reconciliations may take to finish when the leadership or the daemon ends. A change that is cut off
/// after that stays recorded as pending, and the next leader completes it.
const WIND_UP: Duration = Duration::from_secs(5);
/// The pause before the next try after the store has failed.
const RETRY: Duration = Duration::from_secs(1);
/// The number of services failing over at once that counts as a burst. In a burst, the scheduler collects further
/// changes before it starts work. It waits until none has come for `BURST_GAP`, and at most for `LONGEST_BURST`.
const MANY_OWNERS: usize = 200;
const BURST_GAP: Duration = Duration::from_millis(25);
const LONGEST_BURST: Duration = Duration::from_millis(400);

/// The result of reconciling a zone once: the state to keep for the next time, and when that is due.
type Finished = (Box<ZoneMemory>, NextRound);

/// The zone and the name of a service's records.
fn location_of(key: &str, record: &Record) -> Option<(ZoneName, DomainName)> {
    let service: Service = decode(key, &record.value).ok()?;
    let name = service.domain().ok()?;
    Some((service.zone, name))
}

/// Schedules the reconcile rounds of all zones, for one term of this member as leader.
pub(crate) struct Scheduler {
    reconciler: Arc<Reconciler>,
    term: CancellationToken,
    worker: Worker,
    gauges: Arc<ZoneGauges>,
    /// The providers of each zone, as of the last store change that the scheduler has processed.
    copies: CopyIndex,
    tasks: BTreeMap<ZoneCopy, ZoneTask>,
    /// The queue of upcoming reconciliations, ordered by due time. It has one entry for each zone and provider that is
    /// not being reconciled right now.
    waiting: BTreeSet<(Instant, ZoneCopy)>,
    running: JoinSet<Finished>,
    /// The running reconciliation rounds, by task id. Each has the zone and DNS provider that it works on, and a handle
    /// to abort it.
    rounds: HashMap<Id, (ZoneCopy, AbortHandle)>,
    /// The addresses of the cluster nodes that each service pointed to when it was last checked.
    followed: BTreeMap<ServiceName, Result<Vec<IpAddr>, NodesUnknown>>,
    failovers: FailoverDetector,
    /// The tracing context of the store change that the scheduler is handling, so that the reconciliations it triggers
    /// can be traced back to it.
    cause: Option<Cause>,
}

impl Scheduler {
    /// Schedules reconcile rounds until `term` ends, and then waits for those that still run.
    pub(crate) async fn run(reconciler: Arc<Reconciler>, term: CancellationToken, worker: Worker) {
        let mut scheduler = Self {
            gauges: ZoneGauges::new(&reconciler.meter),
            copies: CopyIndex::default(),
            reconciler,
            term,
            worker,
            tasks: BTreeMap::new(),
            waiting: BTreeSet::new(),
            running: JoinSet::new(),
            rounds: HashMap::new(),
            followed: BTreeMap::new(),
            failovers: FailoverDetector::default(),
            cause: None,
        };
        scheduler.work().await;
        scheduler.wind_up().await;
    }

    async fn work(&mut self) {
        let mut plugins = self.reconciler.connections.providers.changes();
        plugins.mark_unchanged();
        let mut more_plugins = true;
        while !self.term.is_cancelled() {
            let from = match self.begin().await {
                Ok(revision) => revision,
                Err(error) => {
                    self.worker.failed(error);
                    tokio::select! {
                        () = self.term.cancelled() => return,
                        () = tokio::time::sleep(RETRY) => continue,
                    }
                }
            };
            self.worker.succeeded();
            let member = &self.reconciler.store.member;
            let mut watch = member.watch(Space::Steering, "", from);
            let mut topologies = member.watch(Space::Shards, "", from);
            let mut resources = member.watch(Space::System, RESOURCE_STATES, from);
            let clusters = Arc::clone(&self.reconciler.planner.clusters);
            let mut hosts_moved = clusters.hosts_moved();
            loop {
                self.start_due();
                self.worker.progress(self.running.len(), self.tasks.len());
                let next = self.next_due();
                tokio::select! {
                    () = self.term.cancelled() => return,
                    event = watch.next() => match event {
                        Ok(event) => self.notice_burst(event, &mut watch).await,
                        Err(WatchError::Compacted { .. }) => break,
                        Err(WatchError::Closed) => return,
                    },
                    event = topologies.next() => match event {
                        Ok(event) => self.follow_clusters(Some(&event.key)).await,
                        Err(WatchError::Compacted { .. }) => break,
                        Err(WatchError::Closed) => return,
                    },
                    event = resources.next() => match event {
                        Ok(event) => self.follow_clusters(Some(&event.key)).await,
                        Err(WatchError::Compacted { .. }) => break,
                        Err(WatchError::Closed) => return,
                    },
                    () = &mut hosts_moved => {
                        hosts_moved = clusters.hosts_moved();
                        self.follow_clusters(None).await;
                    }
                    changed = plugins.changed(), if more_plugins => match changed {
                        Ok(()) => {
                            self.reconciler.connections.forget_pauses();
                            self.all_due();
                        }
                        // The channel of plugin changes has closed, so stop listening to it. Store changes and timers
                        // still trigger reconciliation.
                        Err(_) => more_plugins = false,
                    },
                    doubted = self.reconciler.inboxes.doubted() => {
                        for (copy, name) in doubted {
                            if self.tasks.contains_key(&copy) {
                                self.task(copy).name_changed(name, Priority::Change);
                            }
                        }
                    }
                    Some(finished) = self.running.join_next_with_id() => self.finish(finished),
                    () = sleep_until(next) => {}
                }
            }
        }
    }

    async fn begin(&mut self) -> Result<Revision, SteeringError> {
        split_old_documents(&self.reconciler.store).await?;
        let revision = self.find_zones().await?;
        self.failovers = FailoverDetector::load(&self.reconciler.store.member).await?;
        // Reconcile recently moved services first: the previous leader may have stored a move and died before it
        // reached the provider.
        for service in self.failovers.recent(now_ms()) {
            self.service_due(&service, Priority::Change);
        }
        self.moved_clusters(None).await;
        Ok(revision)
    }

    /// Schedules a reconciliation of every zone that has desired records. Returns the store revision at which the zones
    /// were listed.
    async fn find_zones(&mut self) -> Result<Revision, SteeringError> {
        let store = &self.reconciler.store;
        let consistency = Consistency::Linearizable;
        let (mut zones, revision) = store.names(keys::ZONES, consistency).await?;
        zones.extend(store.names(keys::ZONE_SERVICES, consistency).await?.0);
        self.copies = store.copies(Consistency::Stale).await?;
        // End the reconciliation task of each provider that was removed from its zone while this scheduler was not
        // watching the store.
        for copy in Vec::from_iter(self.tasks.keys().cloned()) {
            if !self.copies.of(&copy.zone).iter().any(|it| it.copy == copy) {
                self.end_task(&copy);
            }
        }
        for zone in zones {
            match ZoneName::parse(&zone) {
                Ok(zone) => self.due(&zone, Priority::Regular),
                Err(error) => {
                    tracing::warn!(
                        zone,
                        error = error.0.as_str(),
                        "a zone with records has no valid name"
                    )
                }
            }
        }
        Ok(revision)
    }

    /// Processes a store change together with those that follow in the same burst. A failover of thousands of services
    /// is stored in several transactions, and processing them together lets one reconciliation cover them all.
    async fn notice_burst(&mut self, first: Event, watch: &mut Watch) {
        let (mut event, mut owners, until) = (first, 0, Instant::now() + LONGEST_BURST);
        loop {
            self.notice(&event).await;
            owners += usize::from(event.key.starts_with(keys::OWNERS));
            // A watch error can be ignored here, because the caller gets it at its next call.
            let next = match owners {
                _ if Instant::now() >= until => None,
                ..MANY_OWNERS => watch.try_next().ok().flatten(),
                _ => timeout(BURST_GAP, watch.next()).await.ok().and_then(Result::ok),
            };
            let Some(next) = next else { return };
            event = next;
        }
    }

    async fn notice(&mut self, event: &Event) {
        let key = &event.key;
        self.cause = Cause::take(key);
        let zone = |prefix| ZoneName::parse(key.strip_prefix(prefix)?).ok();
        let document = |prefix| keys::parse_zone_and_name(prefix, key);
        if let Some(zone) = zone(keys::ZONES).or_else(|| zone(keys::ZONE_SERVICES)) {
            // Schedule the whole zone only if it is new to the scheduler. In a known zone, each changed name is
            // scheduled when its own document changes.
            if !self.is_known(&zone) {
                self.due(&zone, Priority::Change);
            }
        } else if let Some((zone, name)) =
            document(DesiredSets::PREFIX).or_else(|| document(ServicesAt::PREFIX))
        {
            self.name_due(&zone, &name, Priority::Change);
            for above in name.ancestors_in(&zone) {
                if is_below_wildcard(&self.reconciler.store, &zone, &above) {
                    self.name_due(&zone, &above, Priority::Change);
                }
            }
        } else if let Some(zone) = zone(keys::SERVES) {
            self.bindings_changed(&zone, event);
        } else if let Some(zone) = key.strip_prefix(keys::APPLY) {
            let record = event.record.as_ref();
            let asked = record.and_then(|it| decode::<ApplyRequest>(key, &it.value).ok());
            self.apply_now(zone, asked.and_then(|it| it.provider).as_ref());
        } else if let Some(name) = key.strip_prefix(keys::OWNERS) {
            let priority =
                self.failovers.owners_changed(name, event, &self.reconciler.store.snapshot());
            self.service_due(name, priority);
        } else if let Some(service) = key.strip_prefix(keys::SERVICES) {
            // The service has changed, so forget which cluster nodes it last pointed to. If it now follows another
            // cluster, comparing with the old cluster's nodes could hide a change.
            self.followed.retain(|name, _| name.as_str() != service);
            let record = event.record.as_ref();
            if let Some((zone, name)) = record.and_then(|record| location_of(key, record)) {
                self.name_due(&zone, &name, Priority::Change);
            }
        } else if key.starts_with(keys::SITES) || key.starts_with(keys::DETECTED_ADDRESSES) {
            // Wait until the in-memory snapshot includes this store event, because the reconciliations scheduled below
            // read the sites' addresses from the snapshot.
            let known = self.reconciler.store.snapshots.at(event.revision);
            self.term.run_until_cancelled(known).await;
            let is_routine = self.failovers.is_order(event) || self.failovers.is_new_answer(event);
            for (service, priority) in self.failovers.site_changed(event) {
                self.service_due(&service, priority);
            }
            if !is_routine {
                self.all_due();
            }
        } else if key.starts_with(keys::BINDINGS) {
            self.all_due();
        }
        self.cause = None;
    }

    /// Whether the scheduler has a task for any copy of the zone.
    fn is_known(&self, zone: &ZoneName) -> bool {
        ZoneCopy::all(zone).any(|copy| self.tasks.contains_key(&copy))
    }

    /// Updates the tasks of a zone after a provider has joined or left it.
    fn bindings_changed(&mut self, zone: &ZoneName, event: &Event) {
        let (is_known, before) = (self.is_known(zone), self.copies.of(zone));
        let record = event.record.as_ref();
        let serves = record.and_then(|it| decode(&event.key, &it.value).ok());
        self.copies.set(zone, serves);
        let after = self.copies.of(zone);
        for ActiveCopy { copy, binding, .. } in &before {
            if !after.iter().any(|it| it.copy == *copy && it.binding == *binding) {
                self.end_task(copy);
            }
        }
        if is_known && before != after {
            self.due(zone, Priority::Change);
        }
    }

    /// Stops reconciling a zone at a provider that was removed from it. Aborts a running reconciliation, which may be
    /// waiting for that provider to answer.
    fn end_task(&mut self, copy: &ZoneCopy) {
        if let Some(task) = self.tasks.remove(copy) {
            self.waiting.remove(&(task.due, copy.clone()));
        }
        for (_, (_, round)) in self.rounds.extract_if(|_, (it, _)| it == copy) {
            round.abort();
        }
        self.gauges.remove(copy);
        self.reconciler.statuses.forget(copy);
        self.reconciler.in_progress.forget(copy);
        self.reconciler.inboxes.reset(copy);
        self.reconciler.inboxes.watched.forget(copy);
    }

    /// Handles an operator's request to reconcile at once: ends all backoffs, and makes the zones due.
    fn apply_now(&mut self, zone: &str, provider: Option<&BindingName>) {
        self.reconciler.connections.forget_pauses();
        let zones: BTreeSet<&ZoneName> = self.tasks.keys().map(|copy| &copy.zone).collect();
        let asked = zones.into_iter().filter(|it| zone.is_empty() || it.as_str() == zone);
        for ActiveCopy { copy, .. } in self.copies.select(asked, provider) {
            let task = self.task(copy.clone());
            task.forget(&copy.zone);
            task.zone_changed(Priority::Change);
        }
    }

    /// Handles a change of a cluster or a site resource. Some DNS services point to its nodes. If their addresses have
    /// changed, this schedules an update of their records with failover priority.
    async fn follow_clusters(&mut self, key: Option<&str>) {
        for service in self.moved_clusters(key).await {
            self.service_due(service.as_str(), Priority::Failover);
        }
    }

    /// Returns the services that point to database nodes whose addresses have changed since the last call. If `changed`
    /// names a modified store key, only the services that depend on that key are checked.
    async fn moved_clusters(&mut self, changed: Option<&str>) -> Vec<ServiceName> {
        let (snapshot, mut moved) = (self.reconciler.store.snapshot(), Vec::new());
        let services = snapshot.services.values().map(|it| &it.document);
        for service in services {
            let clusters = &self.reconciler.planner.clusters;
            let depends_on = |key: &str| match &service.target {
                Target::Sites(_) => false,
                Target::Cluster(it) => clusters.depends_on(it, key),
                Target::Resource(it) => key.strip_prefix(RESOURCE_STATES) == Some(&it.resource),
            };
            if !changed.is_none_or(depends_on) {
                continue;
            }
            let Some(nodes) = clusters.answers(&service.target).await else {
                continue;
            };
            let before = self.followed.insert(service.name.clone(), nodes.clone());
            if before.is_none_or(|before| before != nodes) {
                moved.push(service.name.clone());
            }
        }
        moved
    }

    /// Schedules a reconcile round for a service's domain name, because its records have changed.
    fn service_due(&mut self, name: &str, priority: Priority) {
        let snapshot = self.reconciler.store.snapshot();
        let service = snapshot.services.get(name).map(|it| &it.document);
        if let Some(service) = service
            && let Ok(name) = service.domain()
        {
            for active in self.copies.of(&service.zone) {
                self.reconciler.inboxes.service_changed(&active.copy, &name);
            }
            self.name_due(&service.zone, &name, priority);
        }
    }

    fn due(&mut self, zone: &ZoneName, priority: Priority) {
        for active in self.copies.of(zone) {
            self.task(active.copy).zone_changed(priority);
        }
    }

    fn name_due(&mut self, zone: &ZoneName, name: &DomainName, priority: Priority) {
        for active in self.copies.of(zone) {
            self.task(active.copy).name_changed(name.clone(), priority);
        }
    }

    /// Returns the reconcile task for one zone at one provider, and makes it due at once. Creates the task if
    /// necessary.
    fn task(&mut self, copy: ZoneCopy) -> &mut ZoneTask {
        let now = Instant::now();
        let task = self.tasks.entry(copy.clone()).or_insert_with(|| {
            self.gauges.add(&copy);
            ZoneTask::new(&copy.zone)
        });
        if !task.is_running() {
            self.waiting.remove(&(task.due, copy.clone()));
            self.waiting.insert((now, copy));
        }
        task.due = now;
        task.cause = self.cause.clone().or(task.cause.take());
        task
    }

    /// Schedules every zone for reconciliation, after a change that may affect them all. The zones are read with the
    /// same priority as periodic reads.
    fn all_due(&mut self) {
        for copy in Vec::from_iter(self.tasks.keys().cloned()) {
            self.task(copy).zone_changed(Priority::Regular);
        }
    }

    fn start_due(&mut self) {
        let now = Instant::now();
        let interval = Duration::from_millis(self.reconciler.options.interval_ms);
        while self.next_due() <= now
            && let Some((_, copy)) = self.waiting.pop_first()
            && let Some(task) = self.tasks.get_mut(&copy)
        {
            let Some((mut memory, scope, ticket)) = task.start(interval) else {
                continue;
            };
            let (reconciler, term) = (Arc::clone(&self.reconciler), self.term.clone());
            let (this, gauges) = (copy.clone(), Arc::clone(&self.gauges));
            let zone = &copy.zone;
            let span = portolan_trace::root!("dns.reconcile", %zone);
            if let Some(cause) = task.cause.take() {
                cause.leads_to(&span);
            }
            let round = self.running.spawn(async move {
                let _in_progress = reconciler.in_progress.begin(&this);
                let round = Round {
                    reconciler: &reconciler,
                    gauges: &gauges,
                    copy: &this,
                    ticket,
                    term: &term,
                };
                let next = round.run(scope, &mut memory).instrument(span).await;
                (memory, next)
            });
            self.rounds.insert(round.id(), (copy, round));
        }
    }

    /// The time at which the next zone is due to be reconciled at one of its providers. Far in the future if there is
    /// none.
    fn next_due(&self) -> Instant {
        let far = Instant::now() + Duration::from_secs(3_600);
        self.waiting.first().map_or(far, |(due, _)| *due)
    }

    fn finish(&mut self, finished: Result<(Id, Finished), JoinError>) {
        let id = finished.as_ref().map_or_else(JoinError::id, |(id, _)| *id);
        let Some((copy, _)) = self.rounds.remove(&id) else {
            return;
        };
        let zone = &copy.zone;
        let (memory, next) = match finished {
            Ok((_, finished)) => finished,
            Err(error) => {
                tracing::error!(%zone, %error, "a round ended abnormally");
                let next =
                    NextRound { after: RETRY, priority: Priority::Regular, is_unfinished: true };
                (Box::new(ZoneMemory::new(zone.clone())), next)
            }
        };
        if let Some(task) = self.tasks.get_mut(&copy) {
            task.finish(memory, &next);
            self.waiting.insert((task.due, copy));
        }
    }

    /// Waits for running reconcile rounds to end. Each stops before its next call of a provider.
    async fn wind_up(&mut self) {
        let all = async { while self.running.join_next().await.is_some() {} };
        if timeout(WIND_UP, all).await.is_err() {
            tracing::warn!(rounds = self.running.len(), "rounds cut off");
            self.running.shutdown().await;
        }
    }
}
