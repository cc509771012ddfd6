//! The `portolan_shards_*` metrics. Only the leader exports the metrics of a cluster's state, and it drops them when it
//! stops leading.

use prometheus::{GaugeVec, IntCounterVec, IntGaugeVec, Opts, Registry};

use crate::events::EventKind;
use crate::moves::{JobState, Migrations};
use crate::names::ClusterRef;

/// The value of the metric label `state` for a migration that is waiting to start.
const QUEUED: &str = "queued";
const UNDER_WAY: &str = "under_way";
const PARKED: &str = "parked";

/// The metrics of sharded clusters.
pub(crate) struct ClusterMetrics {
    nodes: IntGaugeVec,
    migrations: IntGaugeVec,
    last_probe: GaugeVec,
    events: IntCounterVec,
}

impl ClusterMetrics {
    pub(crate) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let opts = |name: &str, help: &str| Opts::new(format!("portolan_shards_{name}"), help);
        let metrics = Self {
            nodes: IntGaugeVec::new(
                opts("nodes", "Nodes of a cluster that answer (up) or do not (down)."),
                &["namespace", "cluster", "state"],
            )?,
            migrations: IntGaugeVec::new(
                opts(
                    "migrations",
                    "Migrations of a cluster that wait (queued), run (under_way), or need an operator \
                     (parked).",
                ),
                &["namespace", "cluster", "state"],
            )?,
            last_probe: GaugeVec::new(
                opts(
                    "last_probe_timestamp_seconds",
                    "Time of the last probe of a cluster's nodes, in seconds since 1970.",
                ),
                &["namespace", "cluster"],
            )?,
            events: IntCounterVec::new(
                opts("events_total", "Events of a cluster, by kind."),
                &["namespace", "cluster", "kind"],
            )?,
        };
        registry.register(Box::new(metrics.nodes.clone()))?;
        registry.register(Box::new(metrics.migrations.clone()))?;
        registry.register(Box::new(metrics.last_probe.clone()))?;
        registry.register(Box::new(metrics.events.clone()))?;
        Ok(metrics)
    }

    pub(crate) fn probed(
        &self,
        ClusterRef { namespace, cluster }: &ClusterRef,
        up: usize,
        down: usize,
    ) {
        let (namespace, cluster) = (namespace.as_str(), cluster.as_str());
        for (state, count) in [("up", up), ("down", down)] {
            let count = i64::try_from(count).unwrap_or(i64::MAX);
            self.nodes.with_label_values(&[namespace, cluster, state]).set(count);
        }
        self.last_probe
            .with_label_values(&[namespace, cluster])
            .set(portolan_types::now_ms() as f64 / 1_000.0);
    }

    pub(crate) fn queue(&self, ClusterRef { namespace, cluster }: &ClusterRef, queue: &Migrations) {
        let mut counts = [(QUEUED, 0), (UNDER_WAY, 0), (PARKED, 0)];
        for job in &queue.jobs {
            let at = match job.state() {
                JobState::Done | JobState::Cancelled => continue,
                JobState::Queued | JobState::Paused if !job.is_running() => 0,
                JobState::Failed => 2,
                _ => 1,
            };
            counts[at].1 += 1;
        }
        for (state, count) in counts {
            self.migrations
                .with_label_values(&[namespace.as_str(), cluster.as_str(), state])
                .set(count);
        }
    }

    pub(crate) fn event(&self, ClusterRef { namespace, cluster }: &ClusterRef, kind: EventKind) {
        self.events
            .with_label_values(&[namespace.as_str(), cluster.as_str(), &kind.to_string()])
            .inc();
    }

    /// Removes the metrics of a cluster's state, after the cluster was deleted or another member became the leader.
    pub(crate) fn forget(&self, ClusterRef { namespace, cluster }: &ClusterRef) {
        let (namespace, cluster) = (namespace.as_str(), cluster.as_str());
        // Ignore errors: removing a metric's label values fails if they were never set, which is harmless.
        for state in ["up", "down"] {
            let _ = self.nodes.remove_label_values(&[namespace, cluster, state]);
        }
        for state in [QUEUED, UNDER_WAY, PARKED] {
            let _ = self.migrations.remove_label_values(&[namespace, cluster, state]);
        }
        let _ = self.last_probe.remove_label_values(&[namespace, cluster]);
    }
}
