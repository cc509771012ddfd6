//! Metrics: `portolan_dns_*`.

use portolan_dns::{BindingName, ZoneName};
use prometheus::{GaugeVec, IntCounterVec, IntGaugeVec, Opts, Registry};

use crate::monitor::HealthMeter;

/// The metrics of DNS steering. Only the leader has the per-zone metrics, and removes them when its leadership ends.
pub(crate) struct Meter {
    pub(crate) health: HealthMeter,
    planned: IntGaugeVec,
    refused: IntGaugeVec,
    changes: IntCounterVec,
    drift: IntCounterVec,
    last_good: GaugeVec,
    survivor_lines: IntGaugeVec,
}

impl Meter {
    pub(crate) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let opts = |name: &str, help: &str| Opts::new(format!("portolan_dns_{name}"), help);
        let gauge =
            |name, help, labels| register(registry, IntGaugeVec::new(opts(name, help), labels)?);
        let counter =
            |name, help, labels| register(registry, IntCounterVec::new(opts(name, help), labels)?);
        let seconds =
            |name, help, labels| register(registry, GaugeVec::new(opts(name, help), labels)?);
        Ok(Self {
            health: HealthMeter::new(registry)?,
            planned: gauge(
                "plan_changes",
                "Changes that a zone needs, as of its last comparison.",
                &["zone"],
            )?,
            refused: gauge(
                "refused_record_sets",
                "Record sets that are refused and need an operator.",
                &["zone"],
            )?,
            changes: counter(
                "changes_total",
                "Changes handed to DNS providers, by binding, action and outcome.",
                &["binding", "action", "outcome"],
            )?,
            drift: counter(
                "drift_repaired_total",
                "Record sets put back after somebody else changed them.",
                &["zone"],
            )?,
            last_good: seconds(
                "last_good_reconcile_timestamp_seconds",
                "When a zone was last in sync, apart from refused record sets.",
                &["zone"],
            )?,
            survivor_lines: gauge(
                "survivor_lines",
                "Lines that this member's site claims without a quorum, by zone and by whether it \
                     holds or wants them.",
                &["zone", "state"],
            )?,
        })
    }

    pub(crate) fn planned(&self, zone: &ZoneName, changes: usize, refused: usize) {
        set(&self.planned, &[zone.as_str()], changes);
        set(&self.refused, &[zone.as_str()], refused);
    }

    pub(crate) fn changed(&self, binding: &BindingName, action: &str, outcome: &str) {
        self.changes.with_label_values(&[binding.as_str(), action, outcome]).inc();
    }

    pub(crate) fn drift_repaired(&self, zone: &ZoneName) {
        self.drift.with_label_values(&[zone.as_str()]).inc();
    }

    pub(crate) fn good(&self, zone: &ZoneName, at_ms: u64) {
        self.last_good.with_label_values(&[zone.as_str()]).set(at_ms as f64 / 1_000.0);
    }

    /// Removes the metrics that only a leader has.
    pub(crate) fn stop_leading(&self) {
        self.planned.reset();
        self.refused.reset();
        self.last_good.reset();
    }

    /// Sets the gauges for how many lines of a zone this member's site serves, and how many it is trying to take, while
    /// the group has no quorum.
    pub(crate) fn survives(&self, zone: &ZoneName, held: usize, wanted: usize) {
        set(&self.survivor_lines, &[zone.as_str(), "held"], held);
        set(&self.survivor_lines, &[zone.as_str(), "wanted"], wanted);
    }
}

fn set(gauges: &IntGaugeVec, labels: &[&str], count: usize) {
    let count = i64::try_from(count).unwrap_or(i64::MAX);
    gauges.with_label_values(labels).set(count);
}

fn register<M: prometheus::core::Collector + Clone + 'static>(
    registry: &Registry,
    metric: M,
) -> prometheus::Result<M> {
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
}
