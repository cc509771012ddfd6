//! Builds the parts of steering, and runs them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{Member, Worker};
use portolan_dns::Providers;
use portolan_health::Detector;
use portolan_plugins::Adopter;
use portolan_steering_store::{SteeringError, SteeringOptions, SteeringStore};
use portolan_types::Message;
use portolan_verify::Verifier;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;

use crate::catalogue::Catalogue;
use crate::connections::{Connections, leaders_quota};
use crate::hosts::resolve_hosts;
use crate::line_copies::LineCopies;
use crate::line_data::LineData;
use crate::meter::Meter;
use crate::monitor::{AddressTracker, Evaluator, HealthMonitor, Probes};
use crate::planner::{Clusters, Planner};
use crate::policies::Policies;
use crate::reconciler::{Reconciler, Scheduler, ZoneStatuses};
use crate::survivor::SurvivorSupervisor;
use crate::verify::{ZoneVerifier, measure_delays, watch_zones};

/// DNS steering on this member. All durable state is in the store; the in-memory state of its parts may be lost.
pub struct Steering {
    /// Access to the documents, events and histories that DNS steering keeps in the replicated store.
    pub store: SteeringStore,
    /// The desired state of DNS: providers, zones, sites and services.
    pub catalogue: Catalogue,
    /// Health checks.
    pub health: Arc<HealthMonitor>,
    /// Tracks the addresses of sites, as members detect them or routers report them.
    pub addresses: AddressTracker,
    /// Keeps zones in their desired state, and reports their planned changes and status.
    pub reconciler: Arc<Reconciler>,
    /// Runs survivor mode: DNS failover while the Raft group has no quorum.
    pub survivor: Arc<SurvivorSupervisor>,
    /// Verifies that the name servers give the desired answers.
    pub verifier: Arc<ZoneVerifier>,
    /// The imported mapping of IP networks to ISP lines.
    pub line_data: Arc<LineData>,
    /// Plans the changes of zones, also for a desired state that is not stored yet.
    pub planner: Arc<Planner>,
    /// The connections and call queues of the DNS providers.
    pub connections: Arc<Connections>,
    /// The steering policies of services.
    pub policies: Policies,
    adopter: Adopter,
    meter: Arc<Meter>,
}

/// The interfaces through which DNS steering reaches DNS providers, database clusters and other outside systems.
pub struct Ports {
    /// Creates the connection to each configured DNS provider account.
    pub providers: Arc<dyn Providers>,
    /// Marks a plugin as trusted by the Raft group when a DNS provider or a service first uses it.
    pub adopter: Adopter,
    /// Sharded clusters, whose nodes services can follow.
    pub clusters: Arc<dyn Clusters>,
    /// Runs the probes of health checks.
    pub prober: Box<dyn Probes>,
    /// Detects the addresses of this member's site.
    pub detector: Detector,
    /// Queries name servers.
    pub verifier: Verifier,
    /// The mapping of IP networks to ISP lines.
    pub line_data: Arc<LineData>,
    /// The directory for files that belong only to this member and must outlive a restart.
    pub data: PathBuf,
}

impl Steering {
    /// Builds steering on top of a member. Queries work at once, but nothing outside the store changes until
    /// [`Steering::run`] is called.
    pub fn new(
        member: Member,
        ports: Ports,
        options: SteeringOptions,
        registry: &Registry,
    ) -> Result<Arc<Self>, prometheus::Error> {
        let store = SteeringStore::new(member);
        let meter = Arc::new(Meter::new(registry)?);
        let connections = Arc::new(Connections::new(&store, ports.providers, &options, registry)?);
        let health = HealthMonitor::new(&store, ports.prober, &options);
        let addresses = AddressTracker {
            store: store.clone(),
            detector: ports.detector,
            interval: Duration::from_millis(options.address_interval_ms),
        };
        let (seen, data) = (&health.observations, ports.data);
        let survivor = SurvivorSupervisor::new(&store, &connections, seen, &meter, data);
        let planner = Arc::new(Planner {
            store: store.clone(),
            connections: Arc::clone(&connections),
            clusters: ports.clusters,
            survivor: Arc::clone(&survivor),
        });
        let verifier = Arc::new(ZoneVerifier {
            store: store.clone(),
            connections: Arc::clone(&connections),
            planner: Arc::clone(&planner),
            verifier: ports.verifier.with_imported_lines(ports.line_data.table()),
            inboxes: Arc::default(),
        });
        let reconciler = Arc::new(Reconciler {
            store: store.clone(),
            connections: Arc::clone(&connections),
            planner: Arc::clone(&planner),
            inboxes: Arc::clone(&verifier.inboxes),
            statuses: ZoneStatuses::new(&store),
            in_progress: Arc::default(),
            options,
            meter: Arc::clone(&meter),
        });
        let policies = Policies::new(&store);
        Ok(Arc::new(Self {
            line_data: ports.line_data,
            catalogue: Catalogue::new(&store, &connections, &policies, &ports.adopter, &health),
            adopter: ports.adopter,
            policies,
            store,
            health,
            reconciler,
            planner,
            survivor,
            verifier,
            connections,
            addresses,
            meter,
        }))
    }

    /// The factory that connects provider bindings to their DNS services.
    pub fn providers(&self) -> Arc<dyn Providers> {
        Arc::clone(&self.connections.providers)
    }

    /// Returns a copy that reads and writes the store through another member handle. Components that write only during
    /// the daemon's background work are shared with the original.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        self.rebuilt(member, self.connections.through(member))
    }

    /// Returns a copy that connects to DNS providers through `providers`, for use during one API request. Its calls
    /// bypass the reconciler's connections, queues and rate limits, so they must be few.
    pub fn with_providers(&self, providers: Arc<dyn Providers>) -> Result<Self, SteeringError> {
        let options =
            SteeringOptions { calls_per_second: u32::MAX, ..self.reconciler.options.clone() };
        let connections = Connections::new(&self.store, providers, &options, &Registry::new());
        let connections =
            connections.map_err(|it| SteeringError::Unavailable(Message::verbatim(it)))?;
        Ok(self.rebuilt(self.member(), connections))
    }

    fn rebuilt(&self, member: &Member, connections: Connections) -> Self {
        let (store, connections) = (self.store.through(member), Arc::new(connections));
        let (policies, adopter) = (self.policies.through(member), self.adopter.through(member));
        let reconciler = Reconciler { store: store.clone(), ..Reconciler::clone(&self.reconciler) };
        Self {
            catalogue: Catalogue::new(&store, &connections, &policies, &adopter, &self.health),
            addresses: AddressTracker { store: store.clone(), ..self.addresses.clone() },
            reconciler: Arc::new(reconciler),
            line_data: Arc::new(self.line_data.through(member)),
            health: Arc::clone(&self.health),
            survivor: Arc::clone(&self.survivor),
            verifier: Arc::clone(&self.verifier),
            planner: Arc::clone(&self.planner),
            meter: Arc::clone(&self.meter),
            store,
            connections,
            policies,
            adopter,
        }
    }

    /// The member of the group on which steering runs.
    pub fn member(&self) -> &Member {
        &self.store.member
    }

    /// Probes sites until `shutdown`. While this member leads, it also decides who serves the lines and keeps
    /// the zones in the desired state.
    pub async fn run(self: Arc<Self>, shutdown: CancellationToken) {
        leaders_quota::answer(&self.connections);
        self.reconciler.in_progress.answer(&self.store.member);
        crate::connections::provider_tests::answer(&self.connections);
        let member = self.member();
        let lead = |term, worker| Arc::clone(&self).lead(term, worker);
        tokio::join!(
            self.store.snapshots.follow(member, shutdown.clone()),
            shutdown.run_until_cancelled(self.health.run()),
            self.addresses.run(shutdown.clone()),
            self.survivor.run(shutdown.clone()),
            member.while_leading("steering", shutdown.clone(), lead),
        );
    }

    /// Runs the leader's DNS steering tasks until `term` ends. Then clears the state that only a leader keeps.
    async fn lead(self: Arc<Self>, term: CancellationToken, worker: Worker) {
        let (health, zones) = (worker.part("health"), worker.part("zones"));
        let copies = LineCopies {
            store: &self.store,
            connections: &self.connections,
            table: self.line_data.table(),
        };
        let copying =
            term.clone().run_until_cancelled_owned(copies.run(worker.part("line-copies")));
        let sweeping = crate::changes::sweep_histories(&self.store, worker.part("history"));
        let sweeping = term.clone().run_until_cancelled_owned(sweeping);
        let advising = self.policies.lead(term.clone(), worker.part("policies"));
        // `worker` only served to give each subtask a handle for reporting its status. This function has no status of
        // its own to report, so drop `worker`.
        drop(worker);
        let evaluator = Evaluator {
            monitor: &self.health,
            meter: &self.meter.health,
            policies: &self.policies,
        };
        tokio::join!(
            evaluator.run(term.clone(), health),
            term.clone().run_until_cancelled_owned(resolve_hosts(&self.verifier)),
            term.clone().run_until_cancelled_owned(measure_delays(&self.verifier)),
            advising,
            copying,
            sweeping,
            watch_zones(Arc::clone(&self.verifier), term.clone()),
            Scheduler::run(Arc::clone(&self.reconciler), term, zones),
        );
        self.reconciler.statuses.clear();
        self.connections.clear();
        self.verifier.inboxes.clear();
        self.meter.stop_leading();
    }
}
