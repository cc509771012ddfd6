//! Survivor mode: DNS failover by a member's own site while the Raft group has no quorum. It carries out the commands
//! of the state machine in [`portolan_survivor`], zone by zone.
//!
//! * `plans`: which sites may take over which lines in each zone, from the snapshot (pure).
//! * `quorum`: whether the group has a quorum, judged by which members answer.
//! * `zone_runner`: runs the state machine of one zone, with its clock and its calls.
//! * `own_checks`: the health of sites, as this member alone sees it.
//! * `zone_client`: reads and writes the zone at its provider.
//! * `local_state`: the state of each zone, as this member reports it.
//! * `memory_file`: the local file with the state that must outlive a restart.
//! * `merge`: adds what was done without a quorum to the group's history.
//! * `permit`: lets the leader check, before it moves a line, that no cut-off site has taken the line over.

mod local_state;
mod memory_file;
mod merge;
mod own_checks;
mod permit;
mod plans;
mod quorum;
#[cfg(test)]
mod tests;
mod zone_client;
mod zone_runner;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_dns::ZoneName;
use portolan_steering_store::SteeringStore;
use portolan_survivor::{LineKey, Quorum, SiteName};
use portolan_types::{MemberId, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use self::local_state::LocalState;
pub(crate) use self::permit::MovePermit;
pub use self::plans::SurvivorPlan;
use self::plans::plans;
use self::quorum::QuorumWatch;
use self::zone_runner::ZoneRunner;
use crate::connections::Connections;
use crate::meter::Meter;
use crate::monitor::OwnObservations;

/// The state of survivor mode (failover without a quorum) in one zone, as `GET /api/v1/dns/survivor` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SurvivorView {
    /// The zone.
    pub zone: ZoneName,
    /// The site of the member that answers this request.
    pub site: String,
    /// How often a site without a quorum renews the TXT record in the zone that shows the other sites it is alive.
    /// Milliseconds.
    pub interval_ms: u64,
    /// The group's quorum as this member sees it: `whole`, `partial` (a quorum, but a voter is missing) or `lost`.
    pub quorum: Quorum,
    /// Whether the site currently publishes a TXT record in the zone to show the other sites that it is alive.
    pub shows_itself: bool,
    /// The other sites that are alive. Each site shows that it is alive by regularly updating a TXT record in the zone.
    pub live: Vec<String>,
    /// The ISP lines that the site has taken control of by itself, because it has no quorum.
    pub held: Vec<String>,
    /// The ISP lines that the site has announced it wants to serve, but has not taken control of yet.
    pub wanted: Vec<String>,
    /// Why failover without a quorum does not work for this zone on this member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Message>,
    /// The ISP lines that no site could take over while the Raft group has no quorum, and why.
    pub left_out: Vec<String>,
}

/// Runs survivor mode (failover without a quorum) on this member, with one task for each zone in which its site takes
/// part.
pub struct SurvivorSupervisor {
    store: SteeringStore,
    connections: Arc<Connections>,
    /// The results of this member's own health checks, which need no quorum.
    observations: Arc<OwnObservations>,
    meter: Arc<Meter>,
    /// The directory for files that belong only to this member.
    data: PathBuf,
    quorum: Arc<QuorumWatch>,
    /// The state that each zone's task for failover without a quorum has published last.
    zones: Mutex<BTreeMap<ZoneName, LocalState>>,
}

impl SurvivorSupervisor {
    /// Creates the component that runs failover without a quorum, and registers its handlers for the other members'
    /// requests.
    pub(crate) fn new(
        store: &SteeringStore,
        connections: &Arc<Connections>,
        observations: &Arc<OwnObservations>,
        meter: &Arc<Meter>,
        data: PathBuf,
    ) -> Arc<Self> {
        let supervisor = Arc::new(Self {
            store: store.clone(),
            connections: Arc::clone(connections),
            observations: Arc::clone(observations),
            meter: Arc::clone(meter),
            data,
            quorum: QuorumWatch::new(&store.member),
            zones: Mutex::default(),
        });
        supervisor.answer_leader();
        supervisor
    }

    /// Until `shutdown`, runs failover without a quorum for every zone in which this member's site takes part.
    pub(crate) async fn run(self: &Arc<Self>, shutdown: CancellationToken) {
        let mut snapshots = self.store.snapshots.subscribe();
        let mut runners: BTreeMap<ZoneName, RunnerHandle> = BTreeMap::new();
        let (quorums, quorum) = watch::channel(Quorum::Lost);
        let mut watching: Option<QuorumTask> = None;
        let surviving = async {
            loop {
                let snapshot = Arc::clone(&snapshots.borrow_and_update());
                let local = self.plans_of_this_member(plans(&snapshot));
                let members = local.values().flat_map(|it| it.plan.members.values().copied());
                let members: BTreeSet<MemberId> = members.collect();
                if watching.as_ref().map(|it| &it.members) != Some(&members) {
                    watching = (!members.is_empty()).then(|| {
                        let watch = Arc::clone(&self.quorum).run(members.clone(), quorums.clone());
                        let task = AbortOnDropHandle::new(tokio::spawn(watch));
                        QuorumTask { members, _task: task }
                    });
                }
                self.start_and_end_runners(local, &quorum, &mut runners);
                if snapshots.changed().await.is_err() {
                    return;
                }
            }
        };
        shutdown.run_until_cancelled(surviving).await;
    }

    /// Selects the zones in which this member's site takes part in failover without a quorum, with their
    /// configurations.
    fn plans_of_this_member(
        &self,
        plans: BTreeMap<ZoneName, SurvivorPlan>,
    ) -> BTreeMap<ZoneName, LocalZone> {
        let me = self.store.member.id();
        let local = plans.into_iter().filter_map(|(zone, plan)| {
            let mut sites = plan.members.iter();
            let (site, _) = sites.find(|(_, member)| **member == me)?;
            let (site, plan) = (site.clone(), Arc::new(plan));
            Some((zone, LocalZone { site, plan }))
        });
        local.collect()
    }

    /// Starts and stops the per-zone tasks for failover without a quorum, and passes changed configurations to them.
    fn start_and_end_runners(
        self: &Arc<Self>,
        mut local: BTreeMap<ZoneName, LocalZone>,
        quorum: &watch::Receiver<Quorum>,
        runners: &mut BTreeMap<ZoneName, RunnerHandle>,
    ) {
        runners.retain(|zone, runner| {
            let stays = local.get(zone).is_some_and(|local| local.site == runner.site);
            if !stays {
                self.zones.lock().remove(zone);
            }
            stays && !runner.task.is_finished()
        });
        for (zone, runner) in runners.iter() {
            if let Some(local) = local.remove(zone) {
                runner.plans.send_if_modified(|plan| {
                    let changed = **plan != *local.plan;
                    *plan = local.plan;
                    changed
                });
            }
        }
        for (zone, LocalZone { site, plan }) in local {
            let (plans, receiver) = watch::channel(plan);
            let runner = ZoneRunner::new(Arc::clone(self), zone.clone(), site.clone());
            let task = AbortOnDropHandle::new(tokio::spawn(runner.run(receiver, quorum.clone())));
            runners.insert(zone, RunnerHandle { site, plans, task });
        }
    }

    /// The state of survivor mode (failover without a quorum) on this member, zone by zone.
    pub fn views(&self) -> Vec<SurvivorView> {
        let zones = self.zones.lock();
        let views = zones.iter().map(|(zone, state)| {
            let of = |lines: &[LineKey]| lines.iter().map(ToString::to_string).collect();
            let status = &state.status;
            let twin = status.twin.then(|| {
                message!(
                    "dns-another-member-writes-site-configure",
                    "another member writes as the site {site}; configure only one member for it",
                    site = state.site
                )
            });
            SurvivorView {
                zone: zone.clone(),
                site: state.site.clone(),
                interval_ms: state.interval_ms,
                quorum: state.quorum,
                shows_itself: status.shows_itself,
                live: status.live.iter().map(ToString::to_string).collect(),
                held: of(&status.held),
                wanted: of(&status.wanted),
                error: state.error.clone().or(twin),
                left_out: state.left_out.clone(),
            }
        });
        views.collect()
    }
}

/// A zone in which this member's site takes part in failover without a quorum.
struct LocalZone {
    site: SiteName,
    plan: Arc<SurvivorPlan>,
}

/// The handle of the task that runs failover without a quorum for one zone.
struct RunnerHandle {
    site: SiteName,
    plans: watch::Sender<Arc<SurvivorPlan>>,
    task: AbortOnDropHandle<()>,
}

/// The task that watches the group's quorum.
struct QuorumTask {
    members: BTreeSet<MemberId>,
    _task: AbortOnDropHandle<()>,
}
