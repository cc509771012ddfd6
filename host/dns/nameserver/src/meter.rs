//! Metrics: `portolan_nameserver_*`.

use hickory_proto::op::ResponseCode;
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};

use crate::catalog::Catalog;
use crate::zone::Apex;

/// The server's metrics, for this member only.
#[derive(Clone)]
pub(crate) struct Meter {
    queries: IntCounterVec,
    limited: IntCounterVec,
    transfers: IntCounterVec,
    notifies: IntCounterVec,
    connections: IntGauge,
    zones: IntGauge,
    serial: IntGaugeVec,
}

impl Meter {
    pub(crate) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let opts = |name: &str, help: &str| Opts::new(format!("portolan_nameserver_{name}"), help);
        let meter = Self {
            queries: IntCounterVec::new(
                opts("queries_total", "DNS queries, by transport and response code."),
                &["transport", "rcode"],
            )?,
            limited: IntCounterVec::new(
                opts(
                    "rate_limited_total",
                    "Answers over the rate limit: truncated, or not sent at all.",
                ),
                &["action"],
            )?,
            transfers: IntCounterVec::new(
                opts("transfers_total", "Requests for zone transfers, by outcome."),
                &["outcome"],
            )?,
            notifies: IntCounterVec::new(
                opts("notifies_total", "Notifications of new serials, by secondary and outcome."),
                &["secondary", "outcome"],
            )?,
            connections: IntGauge::with_opts(opts("tcp_connections", "Open TCP connections."))?,
            zones: IntGauge::with_opts(opts("zones", "Zones that are served."))?,
            serial: IntGaugeVec::new(
                opts("zone_serial", "The serial of each served zone."),
                &["zone"],
            )?,
        };
        registry.register(Box::new(meter.queries.clone()))?;
        registry.register(Box::new(meter.limited.clone()))?;
        registry.register(Box::new(meter.transfers.clone()))?;
        registry.register(Box::new(meter.notifies.clone()))?;
        registry.register(Box::new(meter.connections.clone()))?;
        registry.register(Box::new(meter.zones.clone()))?;
        registry.register(Box::new(meter.serial.clone()))?;
        Ok(meter)
    }

    pub(crate) fn answered(&self, transport: &str, rcode: ResponseCode) {
        let labels = [transport, mnemonic(rcode)];
        self.queries.with_label_values(&labels).inc();
    }

    pub(crate) fn limited(&self, action: &str) {
        self.limited.with_label_values(&[action]).inc();
    }

    pub(crate) fn transferred(&self, outcome: &str) {
        self.transfers.with_label_values(&[outcome]).inc();
    }

    pub(crate) fn notified(&self, secondary: &str, outcome: &str) {
        self.notifies.with_label_values(&[secondary, outcome]).inc();
    }

    pub(crate) fn connections(&self, open: usize) {
        self.connections.set(i64::try_from(open).unwrap_or(i64::MAX));
    }

    pub(crate) fn serves(&self, catalog: &Catalog) {
        self.serial.reset();
        let mut zones = 0;
        for apex in catalog.served() {
            zones += 1;
            self.serial.with_label_values(&[&apex.origin.to_string()]).set(apex.serial.0.into());
        }
        self.zones.set(zones);
    }

    /// Updates the zone count and the serial after one zone was added, changed or removed.
    pub(crate) fn zone_changed(&self, before: Option<&Apex>, after: Option<&Apex>) {
        self.zones.add(i64::from(after.is_some()) - i64::from(before.is_some()));
        if let Some(apex) = after {
            let serial = self.serial.with_label_values(&[&apex.origin.to_string()]);
            serial.set(apex.serial.0.into());
        } else if let Some(apex) = before {
            // Ignore the error, which only means that the zone had no metric to remove.
            let _ = self.serial.remove_label_values(&[&apex.origin.to_string()]);
        }
    }
}

/// The usual name of a response code (RFC 6895 §2.3).
fn mnemonic(rcode: ResponseCode) -> &'static str {
    match rcode {
        ResponseCode::NoError => "NOERROR",
        ResponseCode::FormErr => "FORMERR",
        ResponseCode::ServFail => "SERVFAIL",
        ResponseCode::NXDomain => "NXDOMAIN",
        ResponseCode::NotImp => "NOTIMP",
        ResponseCode::Refused => "REFUSED",
        ResponseCode::NotAuth => "NOTAUTH",
        ResponseCode::BADVERS => "BADVERS",
        ResponseCode::BADCOOKIE => "BADCOOKIE",
        // The server sends no other response codes.
        _ => "OTHER",
    }
}
