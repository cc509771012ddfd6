//! The leader's metrics of sites and ISP lines.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_dns::{LineCode, SiteCode};
use portolan_lines::SiteState;
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot, SteeringStore};
use portolan_types::now_ms;
use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};
use tokio::time::{Instant, sleep, timeout};

use crate::monitor::matrix_meter::MatrixMeter;

/// An update of the gauges passes over all sites. It is followed by a rest of this many times its duration, and at least
/// of `SHORTEST_REST`, so that it does not slow down a failover.
const REST: u32 = 20;
const SHORTEST_REST: Duration = Duration::from_millis(50);
/// The longest time for which the gauges are left alone.
const LONGEST_REST: Duration = Duration::from_secs(3_600);

/// The metrics of sites and ISP lines.
pub struct HealthMeter {
    pub(crate) matrix: MatrixMeter,
    sites: IntGaugeVec,
    lines: IntGaugeVec,
    moves: IntCounterVec,
}

impl HealthMeter {
    /// Registers the metrics of sites and lines.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let opts = |name: &str, help: &str| Opts::new(format!("portolan_dns_{name}"), help);
        let gauge = |name, help, labels| IntGaugeVec::new(opts(name, help), labels);
        let counter = |name, help, labels| IntCounterVec::new(opts(name, help), labels);
        let meter = Self {
            matrix: MatrixMeter::new(registry)?,
            sites: gauge("sites", "Sites by state. Only the leader reports it.", &["state"])?,
            lines: gauge(
                "lines_owned",
                "Lines of services that a site serves, by site and line.",
                &["site", "line"],
            )?,
            moves: counter(
                "line_moves_total",
                "Lines of services that got another site, by the site that has them now.",
                &["to"],
            )?,
        };
        registry.register(Box::new(meter.sites.clone()))?;
        registry.register(Box::new(meter.lines.clone()))?;
        registry.register(Box::new(meter.moves.clone()))?;
        Ok(meter)
    }

    /// Counts a move of an ISP line to the site `to`.
    pub(crate) fn moved(&self, to: &str) {
        self.moves.with_label_values(&[to]).inc();
    }

    /// Keeps the gauges of sites and lines up to date. Never returns.
    pub(crate) async fn follow(&self, store: &SteeringStore) {
        let mut snapshots = store.snapshots.subscribe();
        loop {
            let (began, seen) = (Instant::now(), Arc::clone(&snapshots.borrow_and_update()));
            let holds_until_ms = self.show(&seen);
            sleep(SHORTEST_REST.max(began.elapsed() * REST)).await;
            let holds = Duration::from_millis(holds_until_ms.saturating_sub(now_ms()));
            let changed =
                async { drop(snapshots.wait_for(|it| !it.has_same_decisions(&seen)).await) };
            let _ = timeout(holds.min(LONGEST_REST), changed).await;
        }
    }

    /// Sets how many sites are in which state, and how many lines each site serves. Returns the time at which a state
    /// changes by itself.
    fn show(&self, snapshot: &SteeringSnapshot) -> u64 {
        let addresses = snapshot.addresses();
        let health = SnapshotHealth::new(snapshot, &addresses, now_ms());
        let states = Vec::from_iter(snapshot.sites.values().map(|it| health.state(&it.document)));
        let mut owned: BTreeMap<(&SiteCode, &LineCode), i64> = BTreeMap::new();
        for (line, families) in snapshot.owners.values().flat_map(|it| it.document.lines.iter()) {
            for code in families.values().flat_map(|owner| &owner.sites) {
                *owned.entry((code, line)).or_default() += 1;
            }
        }
        for state in SiteState::ALL {
            let count = states.iter().filter(|it| **it == state).count();
            self.sites
                .with_label_values(&[state.as_str()])
                .set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        self.lines.reset();
        for ((site, line), count) in owned {
            let labels = [site.as_str(), line.as_str()];
            self.lines.with_label_values(&labels).set(count);
        }
        health.holds_until_ms()
    }

    /// Removes the gauges, because this member no longer leads.
    pub(crate) fn clear(&self) {
        self.matrix.clear();
        self.sites.reset();
        self.lines.reset();
    }
}
