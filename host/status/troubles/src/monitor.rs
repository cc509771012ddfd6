//! Collects the problems of all subsystems: on request, and at regular intervals for metrics and webhooks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use parking_lot::Mutex;
use portolan_alerts::AlarmOptions;
use portolan_backup::Backups;
use portolan_consensus::{Member, Worker, next_beat};
use portolan_nameserver::LinesView;
use portolan_plugins::PluginTrust;
use portolan_shards::{LagHistory, Shards};
use portolan_sites::Sites;
use portolan_steering::monitor::peers;
use portolan_steering::{Steering, SteeringError};
use portolan_timeline::Timeline;
use portolan_types::{Trouble, now_ms};
use prometheus::Registry;
use tokio::time::{sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::conditions::Conditions;
use crate::domains::certificate::ApiCertificate;
use crate::domains::{Dns, group};
use crate::gauges::{MemberGauges, TroubleGauges};
use crate::notifier::{Findings, Notifier};
use crate::onsets::{self, Onsets};
use crate::recorder::Recorder;
use crate::report::{self, Report, Reports};
use crate::status::{GroupStatus, Status};
use crate::webhooks::Webhooks;
use crate::{expected, site_alarms};

/// How often a member checks the system for problems.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);
/// The longest interval between checks for troubles. Each check by the leader queries every node, so the interval grows
/// with the number of nodes.
const LONGEST_WATCH_INTERVAL: Duration = Duration::from_secs(15);
/// The average rate at which the leader queries nodes for problems. It sets the interval between such checks, within
/// that interval's bounds.
const NODES_PER_SECOND: usize = 200;
/// How often the leader checks whether a webhook has a message due.
const NOTIFY_INTERVAL: Duration = Duration::from_secs(2);
/// The name of the webhook worker in the status. Do not change it: alert rules may match on it.
const WORKER: &str = "steering/webhooks";

/// The topic of the peer request that asks the leader for the lag of a cluster's replicas.
const LAGS: &str = "shards/lags";

/// The parts of the daemon whose problems the status reports.
pub struct Domains {
    /// This daemon's member of the Raft group.
    pub member: Member,
    pub plugins: Arc<PluginTrust>,
    /// This member's automatic backups.
    pub backups: Arc<Backups>,
    /// The mapping from client addresses to lines, if this member answers DNS queries.
    pub lines: Option<LinesView>,
    /// DNS steering.
    pub steering: Arc<Steering>,
    /// Sharded clusters.
    pub shards: Arc<Shards>,
    /// The subsystem that manages sites, which supplies the status of evacuations, risks and resources.
    pub sites: Arc<Sites>,
    /// The path of this member's data directory, where status monitoring keeps its local files.
    pub data: PathBuf,
    /// The operator's certificate that clients see.
    pub api_certificate: ApiCertificate,
}

/// Provides the status of the whole system. It works on any member, even without a leader: it asks the other members
/// for their reports and waits only briefly for each.
pub struct StatusMonitor {
    domains: Domains,
    gauges: TroubleGauges,
    member_gauges: MemberGauges,
    notifier: Notifier,
    recorder: Recorder,
    onsets: Mutex<Onsets>,
    /// The problems that have persisted long enough to be sent to webhooks. `None` until this member leads and has read
    /// all subsystems.
    lasting: Mutex<Option<Arc<[Trouble]>>>,
}

impl StatusMonitor {
    /// A monitor that answers requests. [`Self::run`] starts its work for metrics and webhooks.
    pub fn new(
        domains: Domains,
        webhooks: Webhooks,
        alarms: AlarmOptions,
        registry: &Registry,
    ) -> Result<Arc<Self>, prometheus::Error> {
        peers::answer(&domains.member, &domains.shards, LAGS, |it, name| {
            it.lags().of(&String::from_utf8_lossy(name))
        });
        Ok(Arc::new(Self {
            recorder: Recorder::new(&domains),
            onsets: Mutex::default(),
            domains,
            gauges: TroubleGauges::register(registry)?,
            member_gauges: MemberGauges::register(registry)?,
            notifier: Notifier::new(webhooks, alarms, registry)?,
            lasting: Mutex::default(),
        }))
    }

    /// Reads the status of all members and all subsystems concurrently.
    pub async fn status(&self) -> Status {
        let member = &self.domains.member;
        let dns = Dns(&self.domains.steering, member);
        let (own, reports, dns, clusters, sites) = tokio::join!(
            Report::own(&self.domains),
            self.reports(),
            Conditions::of(&dns, member.id()),
            Conditions::of(&*self.domains.shards, member.id()),
            Conditions::of(&*self.domains.sites, member.id()),
        );
        let webhooks = Conditions::of(&self.notifier.webhooks, member.id()).await.1;
        let mut status = Status::new(&own, &reports, dns, clusters, sites, webhooks);
        let now_ms = self.date(&mut status.troubles).await;
        if status.is_complete() {
            self.onsets.lock().forget_before(now_ms);
        }
        status
    }

    /// Sets the start time of each reported problem. Returns the current time in milliseconds.
    async fn date(&self, troubles: &mut [Trouble]) -> u64 {
        let (timeline, now_ms) = (Timeline::of(&self.domains.member).await.ok(), now_ms());
        let recorded = |it: &Trouble| timeline.as_ref()?.since_ms(it.kind, &it.subject);
        self.onsets.lock().date(troubles, recorded, now_ms);
        now_ms
    }

    /// Since when no leader has been recording the timeline, as far as this member knows. `None` while a leader records
    /// it.
    pub fn unobserved_ms(&self) -> Option<u64> {
        self.recorder.unobserved_ms(&self.domains.member)
    }

    /// The lag of the replicas of the cluster `namespace/name`. It is empty if no leader answers.
    pub async fn lags(&self, cluster: &str) -> LagHistory {
        let Domains { member, shards, .. } = &self.domains;
        match member.other_leader() {
            Some(id) => peers::ask(member, id, LAGS, cluster.into())
                .await
                .ok()
                .flatten()
                .unwrap_or_default(),
            None => shards.lags().of(cluster),
        }
    }

    /// The status of the Raft group, without the other subsystems.
    pub async fn group(&self) -> GroupStatus {
        let (own, reports) = tokio::join!(Report::own(&self.domains), self.reports());
        GroupStatus::new(&own, &reports)
    }

    /// The reports of all other members.
    pub async fn reports(&self) -> Reports {
        report::ask_others(&self.domains.member).await
    }

    /// Runs until `stop`: answers other members' requests for this member's report and updates the gauges. While this
    /// member leads, it also writes the timeline and notifies webhooks.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let member = &self.domains.member;
        let monitor = Arc::downgrade(&self);
        member.on_ask(report::TOPIC, move |_| {
            let monitor = monitor.upgrade();
            async move {
                let report = match monitor {
                    Some(monitor) => Some(Report::own(&monitor.domains).await),
                    None => None,
                };
                // Serializing the report cannot fail, because it contains only plain data.
                portolan_types::messages::json::answer(&report)
            }
        });
        let notifying =
            member.while_leading(WORKER, stop.clone(), |term, worker| self.notify(term, worker));
        let lasting = || self.lasting.lock().clone();
        let recording = self.recorder.run(&self.domains, lasting, stop.clone());
        tokio::join!(stop.run_until_cancelled(self.watch()), notifying, recording);
    }

    async fn watch(&self) {
        let id = self.domains.member.id();
        loop {
            let leads = self.domains.member.leadership().borrow().is_self;
            let mut interval = WATCH_INTERVAL;
            if leads {
                let status = self.status().await;
                interval = watch_interval(status.node_count());
                self.gauges.set(&status.troubles);
                self.member_gauges.set(id, Some(&status));
                // Update the known problems only from a complete status: a subsystem that could not be read may still
                // have its problems.
                if status.is_complete() {
                    *self.lasting.lock() = Some(onsets::lasting(&status.troubles, now_ms()).into());
                }
            } else {
                *self.lasting.lock() = None;
                self.member_gauges.set(id, None);
                self.gauges.set(&self.own_troubles().await);
            }
            sleep(interval).await;
        }
    }

    /// The problems that a Raft follower exports as Prometheus gauges. A follower at an evacuated site omits that it is
    /// cut off from the group, because that is expected during maintenance. The other members still report the missing
    /// follower if the quorum is affected.
    async fn own_troubles(&self) -> Vec<Trouble> {
        let mut troubles = group::own(&Report::own(&self.domains).await);
        if let (Some(sites), _) =
            Conditions::of(&*self.domains.sites, self.domains.member.id()).await
        {
            expected::silence_members(&mut troubles, &expected::evacuated_members(&sites));
        }
        self.date(&mut troubles).await;
        troubles
    }

    /// Collects the troubles and incidents that may have to be sent to webhooks.
    async fn findings(&self) -> Result<Findings, SteeringError> {
        let lasting = self.lasting.lock().clone();
        let confirmed = self.domains.steering.troubles().await?;
        let sites = site_alarms::read(&self.domains.sites).await;
        // Read the incidents after the current problems. Then the list has every incident that one of those problems
        // belongs to.
        let bulletin = self.recorder.bulletin().await;
        Ok(Findings { confirmed, sites, lasting, bulletin })
    }

    async fn notify(&self, term: CancellationToken, worker: Worker) {
        let notifying = async {
            let next_round = || async {
                sleep_until(next_beat(NOTIFY_INTERVAL)).await;
                self.notifier.round(self.findings()).await
            };
            let (mut rounds, mut next) = (FuturesUnordered::new(), Box::pin(next_round()));
            loop {
                tokio::select! {
                    Some(ended) = rounds.next() => worker.report(&ended),
                    round = &mut next => {
                        next.set(next_round());
                        rounds.push(async { round?.await });
                    }
                }
            }
        };
        term.run_until_cancelled(notifying).await;
    }
}

/// How long the leader waits between checks for problems, given the number of database nodes. `nodes` is `None` if
/// querying the nodes timed out.
fn watch_interval(nodes: Option<usize>) -> Duration {
    let seconds = nodes.map_or(u64::MAX, |nodes| (nodes / NODES_PER_SECOND) as u64);
    Duration::from_secs(seconds).clamp(WATCH_INTERVAL, LONGEST_WATCH_INTERVAL)
}
