//! The leader's metrics of sites and ISP lines.

use std::collections::BTreeMap;

use portolan_dns::{LineCode, SiteCode};
use portolan_lines::SiteState;
use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};

use crate::monitor::matrix_meter::MatrixMeter;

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

    /// Sets how many sites are in which state, and how many lines each site serves.
    pub(crate) fn sites(
        &self,
        states: &[SiteState],
        owned: &BTreeMap<(&SiteCode, &LineCode), i64>,
    ) {
        for state in SiteState::ALL {
            let count = states.iter().filter(|it| **it == state).count();
            self.sites
                .with_label_values(&[state.as_str()])
                .set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        self.lines.reset();
        for ((site, line), count) in owned {
            let labels = [site.as_str(), line.as_str()];
            self.lines.with_label_values(&labels).set(*count);
        }
    }

    /// Removes the gauges, because this member no longer leads.
    pub(crate) fn clear(&self) {
        self.matrix.clear();
        self.sites.reset();
        self.lines.reset();
    }
}
