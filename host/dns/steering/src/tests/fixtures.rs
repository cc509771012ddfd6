//! Fixtures for the tests.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use portolan_consensus::{Member, testing};
use portolan_dns::fixtures::{key, zone};
use portolan_dns::twin::{Twin, Twins};
use portolan_dns::{ActionKind, RecordData};
use portolan_health::{DetectOptions, Detector, ProbeOptions, Prober};
use portolan_lines::ClusterTarget;
use portolan_steering_store::SteeringOptions;
use portolan_types::Message;
use portolan_verify::{Verifier, VerifyOptions};
use prometheus::Registry;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::name_server::TwinServer;
use crate::planner::{Clusters, NodesUnknown};
use crate::reconciler::{ZoneState, ZoneStatus};
use crate::steering::{Ports, Steering};

/// The nodes of every cluster, as set by a test.
#[derive(Default)]
pub(crate) struct FixedClusters(Mutex<Option<Vec<IpAddr>>>);

impl FixedClusters {
    pub(crate) fn are_at(&self, nodes: &[&str]) {
        let nodes = nodes.iter().map(|node| node.parse().unwrap());
        *self.0.lock() = Some(nodes.collect());
    }
}

#[async_trait]
impl Clusters for FixedClusters {
    async fn nodes(&self, target: &ClusterTarget) -> Result<Vec<IpAddr>, NodesUnknown> {
        let nodes = self.0.lock().clone();
        nodes.ok_or_else(|| {
            NodesUnknown(Message::verbatim(format!("there is no cluster {}", target.cluster)))
        })
    }
}

/// A test setup: one Raft member that runs DNS steering against an in-memory DNS provider.
pub(crate) struct Rig {
    pub(crate) twin: Arc<Twin>,
    pub(crate) clusters: Arc<FixedClusters>,
    pub(crate) steering: Arc<Steering>,
    pub(crate) member: Member,
    pub(crate) registry: Registry,
    pub(crate) data: TempDir,
}

impl Rig {
    pub(crate) async fn start() -> Self {
        Self::start_with(Twin::new(&zone()), options()).await
    }

    /// Starts a rig with the given in-memory provider and options.
    pub(crate) async fn start_with(twin: Arc<Twin>, tuned: SteeringOptions) -> Self {
        Self::start_among(twin, tuned, |_| {}).await
    }

    /// Starts a test member with the given provider and options, and lets `change` replace its interfaces to the
    /// outside world.
    pub(crate) async fn start_among(
        twin: Arc<Twin>,
        tuned: SteeringOptions,
        change: impl FnOnce(&mut Ports),
    ) -> Self {
        let data = temporary();
        let member = testing::start(data.path()).await;
        let clusters = Arc::new(FixedClusters::default());
        let (steering, registry) =
            steering_on(data.path(), &member, &twin, &clusters, tuned, change);
        Self { twin, clusters, steering, member, registry, data }
    }

    /// Starts a rig with a provider binding `main` that serves `example.com`.
    pub(crate) async fn bound() -> Self {
        let rig = Self::start().await;
        rig.bind(&["example.com"]).await;
        rig
    }

    /// Configures a DNS provider account named `main`, which serves these zones from the in-memory test provider.
    pub(crate) async fn bind(&self, zones: &[&str]) {
        let body = json!({"plugin": "twin", "zones": zones});
        let bound = self.steering.catalogue.bindings.put("main", body, None, false);
        bound.await.unwrap();
    }

    /// Like [`Rig::bound`], with the daemon's default options.
    pub(crate) async fn bound_as_shipped() -> Self {
        let twin = Twin::new(&zone());
        let rig = Self::start_with(twin, SteeringOptions::default()).await;
        rig.bind(&["example.com"]).await;
        rig
    }

    /// Sets the desired records: `("www A", &["192.0.2.1"])`.
    pub(crate) async fn want(&self, records: &[(&str, &[&str])]) {
        let record = |(at, values): &(&str, &[&str])| {
            let words: Vec<&str> = at.split(' ').collect();
            let line = words.get(2).unwrap_or(&"default");
            json!({"name": words[0], "type": words[1], "line": line, "ttl": 300, "values": values})
        };
        let records: Vec<Value> = records.iter().map(record).collect();
        let body = json!({ "records": records });
        self.steering.catalogue.records.put("example.com", body, None, true).await.unwrap();
    }

    /// Starts steering's background work.
    pub(crate) fn work(&self) -> Work {
        let stop = CancellationToken::new();
        let worker = tokio::spawn(Arc::clone(&self.steering).run(stop.clone()));
        Work { stop, worker }
    }

    /// Starts another daemon's steering on the same store, as after the death of the previous leader.
    pub(crate) fn succeed(&mut self) {
        (self.steering, self.registry) = steering_on(
            self.data.path(),
            &self.member,
            &self.twin,
            &self.clusters,
            options(),
            |_| {},
        );
    }

    /// Simulates a change of leader by starting a new DNS steering on the same store. Its backoff is so long that
    /// failed changes are not retried during the test.
    pub(crate) fn succeed_and_never_retry(&mut self) {
        let never = SteeringOptions { backoff_min_ms: 60_000, ..options() };
        (self.steering, self.registry) =
            steering_on(self.data.path(), &self.member, &self.twin, &self.clusters, never, |_| {});
    }

    pub(crate) async fn status(&self) -> ZoneStatus {
        self.steering.reconciler.status().await.unwrap().remove(0)
    }

    /// Waits until nothing is left to do and one whole reconcile round has started and ended after that.
    pub(crate) async fn in_sync(&self) -> ZoneStatus {
        let deadline = Instant::now() + PATIENCE;
        let mut seen = Vec::new();
        loop {
            let plan = self.steering.reconciler.plan(None).await.unwrap().remove(0);
            let idle = plan.actions.iter().all(|it| it.action == ActionKind::None);
            let status = self.status().await;
            let good = idle && plan.error.is_none() && status.state == ZoneState::InSync;
            if !good {
                seen.clear();
            } else if !seen.contains(&status.last_reconcile_ms) {
                seen.push(status.last_reconcile_ms);
            }
            // Wait until `last_reconcile_ms` has shown three different values, one for each reconciliation pass. The
            // first two passes may have begun before the zone was in sync. The third began after that.
            if seen.len() == 3 {
                return status;
            }
            assert!(Instant::now() < deadline, "not in sync: {plan:#?} {status:#?}");
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// The data of a record set at the provider, such as `www A`.
    pub(crate) fn at(&self, text: &str) -> Option<RecordData> {
        self.twin.get(&key(text)).map(|set| set.data)
    }

    /// The value of a metric, summed over its labels.
    pub(crate) fn metric(&self, name: &str) -> f64 {
        let families = self.registry.gather();
        let family = families.iter().find(|family| family.name() == name).unwrap();
        let value = |metric: &prometheus::proto::Metric| {
            metric.get_counter().get_value() + metric.get_gauge().get_value()
        };
        family.get_metric().iter().map(value).sum()
    }
}

/// Steering options with short intervals, for tests.
fn options() -> SteeringOptions {
    SteeringOptions {
        interval_ms: 30,
        calls_per_second: 10_000,
        backoff_min_ms: 20,
        backoff_max_ms: 60_000,
        ..SteeringOptions::default()
    }
}

/// A temporary directory, in memory if possible, because these tests do not depend on a disk.
fn temporary() -> TempDir {
    TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()).unwrap()
}

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Waits until a condition holds, and panics after a minute.
pub(crate) async fn eventually(what: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < deadline, "in vain: {what}");
        sleep(Duration::from_millis(5)).await;
    }
}

/// A verifier whose first check is so late that it never runs during a test.
pub(crate) fn idle_verifier(twin: &Arc<Twin>) -> Verifier {
    let rarely =
        VerifyOptions { interval_ms: 86_400_000, grace_ms: 86_400_000, ..VerifyOptions::default() };
    Verifier::new(TwinServer::of(twin), rarely)
}

fn steering_on(
    data: &Path,
    member: &Member,
    twin: &Arc<Twin>,
    clusters: &Arc<FixedClusters>,
    options: SteeringOptions,
    change: impl FnOnce(&mut Ports),
) -> (Arc<Steering>, Registry) {
    let registry = Registry::new();
    let mut ports = Ports {
        adopter: Default::default(),
        line_data: crate::LineData::new(member.clone()),
        providers: Arc::new(Twins(Arc::clone(twin))),
        clusters: Arc::clone(clusters) as Arc<dyn Clusters>,
        prober: Box::new(Prober::new(ProbeOptions::default()).unwrap()),
        detector: Detector::new(DetectOptions::default()).unwrap(),
        verifier: idle_verifier(twin),
        data: data.to_owned(),
    };
    change(&mut ports);
    (Steering::new(member.clone(), ports, options, &registry).unwrap(), registry)
}

/// A handle to steering's running background work.
pub(crate) struct Work {
    stop: CancellationToken,
    worker: JoinHandle<()>,
}

impl Work {
    /// Stops the work gracefully, as SIGTERM does.
    pub(crate) async fn stop(self) {
        self.stop.cancel();
        self.worker.await.unwrap();
    }

    /// Aborts the work wherever it is, as SIGKILL does.
    pub(crate) async fn kill(self) {
        self.worker.abort();
        assert!(self.worker.await.unwrap_err().is_cancelled());
    }
}
