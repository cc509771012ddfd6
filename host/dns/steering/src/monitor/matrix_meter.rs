//! The health metrics of the ISP lines from which members run checks. Only the leader exports them.

use std::collections::BTreeMap;

use portolan_dns::{LineCode, SiteCode};
use portolan_lines::Reachability;
use prometheus::{GaugeVec, Opts, Registry};

use crate::monitor::matrix::LineSiteView;
use crate::monitor::reports::Observers;

pub(crate) struct MatrixMeter {
    observers: GaugeVec,
    up: GaugeVec,
    latency: GaugeVec,
}

impl MatrixMeter {
    pub(crate) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            let gauge = GaugeVec::new(Opts::new(format!("portolan_dns_{name}"), help), labels)?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        Ok(Self {
            observers: gauge(
                "line_observers",
                "Members on a line that answer the leader.",
                &["line"],
            )?,
            up: gauge(
                "line_site_up",
                "1 if all checks of a site pass for a line with observers, 0 if any fails.",
                &["line", "site"],
            )?,
            latency: gauge(
                "line_latency_seconds",
                "How long the checks of a site take for the observers of a line, smoothed.",
                &["line", "site"],
            )?,
        })
    }

    pub(crate) fn count(&self, observers: &Observers<'_>) {
        self.observers.reset();
        for (line, members) in observers {
            let gauge = self.observers.with_label_values(&[line.as_str()]);
            gauge.set(members.len() as f64);
        }
    }

    pub(crate) fn show(&self, cells: &BTreeMap<(LineCode, SiteCode), LineSiteView>) {
        self.up.reset();
        self.latency.reset();
        for ((line, site), cell) in cells {
            let labels = [line.as_str(), site.as_str()];
            if cell.state != Reachability::Unknown {
                let is_up = matches!(cell.state, Reachability::Up | Reachability::Returning);
                self.up.with_label_values(&labels).set(u8::from(is_up).into());
            }
            if let Some(latency_ms) = cell.latency_ms {
                let seconds = f64::from(latency_ms) / 1_000.0;
                self.latency.with_label_values(&labels).set(seconds);
            }
        }
    }

    /// Removes the metrics of all lines.
    pub(crate) fn clear(&self) {
        self.count(&Observers::new());
        self.show(&BTreeMap::new());
    }
}
