//! Probes all health check targets from this member, and reports the results to the leader.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_health::{Check, ProbeFailure, ProbeTimer, Probed, Prober, TargetState};
use portolan_lines::targets::{Target, TargetId, Targets};
use portolan_lines::{Service, Site, checks_at};
use portolan_steering_store::{SteeringOptions, SteeringSnapshot, SteeringStore};
use portolan_types::{Message, now_ms};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::monitor::observations::OwnObservations;
use crate::monitor::peers;
use crate::monitor::ping::ping;
use crate::monitor::polling::MemberViews;
use crate::monitor::probe_loop::{ProbeLoop, TargetProber};
use crate::monitor::probes::Probes;
use crate::monitor::reports::MemberReports;
use crate::monitor::target_watch::{Failures, TargetWatch};
use crate::monitor::troubles::KnownTroubles;
use crate::monitor::vantage::Vantage;

/// The topic of the request for a member's health check results.
pub(crate) const OBSERVATIONS: &str = "steering/sights";
/// The topic of the message that makes the leader collect observations at once, because a target has gone up or down.
const TURNED: &str = "steering/turned";
/// The topic of the request for the ISP line that a member is on.
pub(crate) const OWN_LINE: &str = "steering/line";
/// The topic of a ping, which every live member answers.
const HERE: &str = "steering/here";
/// How many new targets get their first probe in one millisecond. Thousands of probes at once would overflow the queues
/// of a server that has many of the addresses.
const STARTS_PER_MS: u64 = 10;
/// The first probes are spread over at most this many milliseconds, because new names wait for their results.
const STARTS_WITHIN_MS: u64 = 1_000;
/// After updating its list of targets, a member rests for this many times the duration of the update. Each update
/// passes over all targets, so a stream of changes would otherwise take a whole core.
const REST: u32 = 3;

/// The running probe tasks, one for each target.
#[derive(Default)]
struct Watches {
    tasks: JoinSet<()>,
    /// The cancellation token of each target's probe task. A probe that is in flight at cancellation still finishes,
    /// and its result updates the site's count of consecutive failures.
    ends: BTreeMap<TargetId, CancellationToken>,
    /// Counts consecutive probe failures, keyed by (description of the check and site, is IPv4, check). The key has no
    /// address, so that a count survives a change of the site's address.
    failures: HashMap<(Message, bool, Check), Failures>,
}

/// Checks the health of sites and services from this member, and collects the results of the other members.
pub struct HealthMonitor {
    pub(crate) store: SteeringStore,
    prober: Box<dyn Probes>,
    /// Times the pings of other members.
    pings: ProbeTimer,
    /// The options of this member.
    pub options: SteeringOptions,
    /// This member's current results for all health check targets.
    pub observations: Arc<OwnObservations>,
    /// This member's state for checking sites on behalf of the clients of its ISP line. `None` if it is on no line.
    vantage: Option<Vantage>,
    /// Wakes the leader's health loop, because a member has seen a check target change its state.
    pub(crate) target_changed: Notify,
    /// The members' health check results that the leader's health loop collected last. `None` unless this member leads.
    pub(crate) reports: Mutex<Option<MemberReports>>,
    pub(crate) troubles: KnownTroubles,
}

impl HealthMonitor {
    /// Creates the monitor, and registers its handlers for the other members' requests.
    pub fn new(
        store: &SteeringStore,
        prober: Box<dyn Probes>,
        options: &SteeringOptions,
    ) -> Arc<Self> {
        let member = &store.member;
        let monitor = Arc::new(Self {
            store: store.clone(),
            prober,
            pings: ProbeTimer::default(),
            options: options.clone(),
            observations: Arc::new(OwnObservations::on(options.line.clone())),
            vantage: options.line.is_some().then(Vantage::default),
            target_changed: Notify::new(),
            reports: Mutex::default(),
            troubles: KnownTroubles::default(),
        });
        peers::answer(member, &monitor, OBSERVATIONS, |it, question| {
            it.observations.report(question)
        });
        peers::answer(member, &monitor, TURNED, |it, _| it.target_changed.notify_one());
        peers::answer(member, &monitor, OWN_LINE, |it, _| it.options.line.clone());
        member.on_ask(HERE, |_| async { b"here".to_vec() });
        monitor
    }

    /// Probes the targets, and notifies the leader when a target goes up or down. It never returns.
    pub async fn run(self: &Arc<Self>) {
        tokio::join!(self.probe_all(), self.call_leader());
    }

    /// Has the leader's health loop decide what is up without waiting for its interval.
    pub fn decide_now(&self) {
        self.target_changed.notify_one();
    }

    /// The health check results of all members. They are polled only if the evaluator has no cached reports.
    pub async fn reports(&self) -> MemberReports {
        if let Some(known) = self.reports.lock().clone() {
            return known;
        }
        let mut members = MemberViews::default();
        members.poll(self).await;
        members.reports()
    }

    /// The prober that fetches web pages, if there is one. See [`Probes::visitor`].
    pub fn visitor(&self) -> Option<&Prober> {
        self.prober.visitor()
    }

    /// Probes a target once, outside its schedule, with the full timeout of its check.
    pub async fn try_now(&self, target: &Target) -> Result<Probed, ProbeFailure> {
        self.probe(target, target.pace().timeout(TargetState::Up)).await
    }

    /// Why this member cannot run the health check of a site, or of a service at that site. Reported only while the
    /// group has not decided whether the checked address is up or down.
    pub fn obstacle(&self, site: &Site, service: Option<&Service>) -> Option<Message> {
        let snapshot = self.store.snapshot();
        checks_at(site, service, &snapshot.addresses_at([site])).iter().find_map(|target| {
            let Target::Server { address, check } = target else { return None };
            let obstacle = self.prober.obstacle(*address, check)?;
            snapshot.verdict(&target.id()).is_none().then_some(obstacle)
        })
    }

    /// Why this member cannot run a service's health check at one of the service's sites. Reported only while the group
    /// has not decided whether that check's target is up or down.
    pub fn obstacle_of(&self, service: &Service) -> Option<Message> {
        service.check.as_ref()?;
        let snapshot = self.store.snapshot();
        snapshot.sites_of(service).into_iter().find_map(|site| self.obstacle(site, Some(service)))
    }

    /// Whether this member has recently abstained on a silent target, because it was too busy to follow the probe.
    pub fn is_overloaded(&self) -> bool {
        self.pings.is_overloaded() || self.visitor().is_some_and(Prober::is_overloaded)
    }

    /// This member's last scheduled result for a target: `Ok` with the time it was last up, or `Err` with why it is
    /// down. `None` if it is neither up nor down yet.
    pub fn last_result(&self, target: &TargetId) -> Option<Result<u64, Message>> {
        let seen = self.observations.of(target)?;
        match seen.state {
            TargetState::Up => Some(Ok(seen.last_up_ms)),
            TargetState::Down => Some(Err(seen.reason)),
            _ => None,
        }
    }

    /// Keeps a task for each target of the newest snapshot, which probes it at its own pace.
    async fn probe_all(self: &Arc<Self>) {
        let mut watches = Watches::default();
        let mut snapshots = self.store.snapshots.subscribe();
        let mut seen = SteeringSnapshot::default();
        loop {
            let snapshot = Arc::clone(&snapshots.borrow_and_update());
            if !snapshot.has_same_targets(&seen) {
                let began = Instant::now();
                if let Some(vantage) = &self.vantage {
                    vantage.follow(&snapshot, self.store.member.id());
                }
                self.start_and_end_tasks(&snapshot.purposes(), &mut watches);
                seen = (*snapshot).clone();
                sleep(began.elapsed() * REST).await;
            }
            if snapshots.changed().await.is_err() {
                return;
            }
        }
    }

    fn start_and_end_tasks(self: &Arc<Self>, targets: &Targets, watches: &mut Watches) {
        watches.ends.retain(|id, end| {
            let stays = targets.contains_key(id);
            if !stays {
                end.cancel();
                self.observations.forget(id);
            }
            stays
        });
        while watches.tasks.try_join_next().is_some() {}
        let before = std::mem::take(&mut watches.failures);
        let mut started = 0;
        for (id, (target, purposes)) in targets {
            let failures = match target {
                Target::Server { address, check } => {
                    let site = (purposes[0].clone(), address.is_ipv4(), Check::clone(check));
                    let known = before.get(&site).cloned().unwrap_or_default();
                    watches.failures.entry(site).or_insert(known).clone()
                }
                Target::Member(_) => Failures::default(),
            };
            if !watches.ends.contains_key(id) {
                let (monitor, end) = (Arc::clone(self), CancellationToken::new());
                watches.ends.insert(id.clone(), end.clone());
                let delay = Duration::from_millis(started / STARTS_PER_MS % STARTS_WITHIN_MS);
                started += 1;
                let (id, target) = (id.clone(), target.clone());
                watches.tasks.spawn(monitor.keep_probing(id, target, failures, delay, end));
            }
        }
    }

    async fn keep_probing(
        self: Arc<Self>,
        id: TargetId,
        target: Target,
        of_site: Failures,
        delay: Duration,
        end: CancellationToken,
    ) {
        if !delay.is_zero() && end.run_until_cancelled(sleep(delay)).await.is_none() {
            return;
        }
        let (watch, vantage) = (TargetWatch::new(&id, &target, now_ms()), self.vantage.as_ref());
        let probing = ProbeLoop { watch, of_site, observations: &self.observations, vantage };
        probing.run(&*self, &end).await;
    }

    /// Notifies the leader whenever this member sees a target go up or down. If the message is lost, the leader still
    /// polls at its next interval.
    async fn call_leader(&self) {
        loop {
            self.observations.turned.notified().await;
            match self.store.member.other_leader() {
                Some(id) => {
                    drop(peers::ask::<()>(&self.store.member, id, TURNED, Vec::new()).await)
                }
                None => self.target_changed.notify_one(),
            }
            sleep(self.options.min_decision_interval()).await;
        }
    }
}

impl TargetProber for HealthMonitor {
    async fn probe(&self, target: &Target, timeout: Duration) -> Result<Probed, ProbeFailure> {
        let (member, began) = (&self.store.member, Instant::now());
        match target {
            Target::Server { address, check } => {
                return self.prober.probe(*address, check, timeout).await;
            }
            Target::Member(id) if *id == member.id() => {}
            // The request is boxed, or its size would be part of every probe of a server.
            Target::Member(id) => {
                let ask = || member.ask(*id, HERE, Vec::new(), timeout);
                Box::pin(ping(&self.pings, timeout, ask)).await?
            }
        }
        let took = began.elapsed();
        Ok(Probed::after(took))
    }

    /// Whether several probes of a target may run at once. Never for a target that is a member: all requests to it
    /// share one connection, so a second probe would add no evidence.
    fn may_overlap(&self, target: &Target) -> bool {
        matches!(target, Target::Server { check, .. } if self.prober.may_overlap(check))
    }
}

/// Joins addresses or codes with commas, for the text of an event.
pub(crate) fn joined(items: &[impl ToString]) -> String {
    let texts: Vec<String> = items.iter().map(ToString::to_string).collect();
    texts.join(", ")
}
