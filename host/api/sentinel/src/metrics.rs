//! Metrics: `portolan_sentinel_*`.

use prometheus::core::Collector;
use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

use crate::events::SentinelEvent;

/// Why a client's connection to the Sentinel port ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disconnect {
    /// The client has left.
    Client,
    Limit,
    Tls,
    Protocol,
    /// The client did not log in, or finish a command, in time.
    Timeout,
    /// The client does not read its replies or events in time.
    Slow,
    Revoked,
    NoQuorum,
}

pub(crate) struct SentinelMetrics {
    pub(crate) has_quorum: IntGauge,
    pub(crate) connections: IntGauge,
    pub(crate) max_connections: IntGauge,
    pub(crate) subscribers: IntGauge,
    pub(crate) commands: IntCounter,
    pub(crate) failed_logins: IntCounter,
    events: IntCounterVec,
    disconnects: IntCounterVec,
}

impl SentinelMetrics {
    pub(crate) fn new(registry: &Registry) -> prometheus::Result<Self> {
        let opts = |name: &str, help: &str| Opts::new(format!("portolan_sentinel_{name}"), help);
        let gauge = |name, help| register(registry, IntGauge::with_opts(opts(name, help))?);
        let counter = |name, help| register(registry, IntCounter::with_opts(opts(name, help))?);
        let counters =
            |name, label, help| register(registry, IntCounterVec::new(opts(name, help), &[label])?);
        Ok(Self {
            has_quorum: gauge("has_quorum", "1 while this member names masters.")?,
            connections: gauge("connections", "Open connections.")?,
            max_connections: gauge("max_connections", "The limit of connections.")?,
            subscribers: gauge("subscribers", "Connections with a subscription.")?,
            commands: counter("commands_total", "Commands received.")?,
            failed_logins: counter("failed_logins_total", "Logins with a wrong token.")?,
            events: counters("events_total", "channel", "Events published.")?,
            disconnects: counters("disconnects_total", "reason", "Connections that ended.")?,
        })
    }

    pub(crate) fn published(&self, events: &[SentinelEvent]) {
        for event in events {
            self.events.with_label_values(&[event.channel.name()]).inc();
        }
    }

    pub(crate) fn disconnected(&self, reason: Disconnect) {
        let reason = match reason {
            Disconnect::Client => "client",
            Disconnect::Limit => "limit",
            Disconnect::Tls => "tls",
            Disconnect::Protocol => "protocol",
            Disconnect::Timeout => "timeout",
            Disconnect::Slow => "slow",
            Disconnect::Revoked => "revoked",
            Disconnect::NoQuorum => "no_quorum",
        };
        self.disconnects.with_label_values(&[reason]).inc();
    }
}

fn register<M: Collector + Clone + 'static>(
    registry: &Registry,
    metric: M,
) -> prometheus::Result<M> {
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
}

/// A guard that increments a gauge, and decrements it when dropped.
pub(crate) struct GaugeGuard(IntGauge);

impl GaugeGuard {
    pub(crate) fn new(gauge: &IntGauge) -> Self {
        gauge.inc();
        Self(gauge.clone())
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}
