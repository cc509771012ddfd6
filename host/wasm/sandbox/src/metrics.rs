//! The metrics of the sandbox.

use std::time::Duration;

use portolan_types::message;
use prometheus::{
    CounterVec, HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts, Registry,
    core::Collector,
};

use crate::{CallSite, SetupError};

/// The histogram buckets for the duration of plugin calls, in seconds.
const BUCKETS: [f64; 11] = [0.0001, 0.0005, 0.001, 0.005, 0.02, 0.1, 0.5, 1.0, 5.0, 15.0, 30.0];

fn registered<M: Collector + Clone + 'static>(
    registry: &Registry,
    metric: prometheus::Result<M>,
) -> Result<M, SetupError> {
    let failed = |error: prometheus::Error| {
        SetupError::Engine(message!("plugin-metrics", "metrics: {error}"))
    };
    let metric = metric.map_err(failed)?;
    registry.register(Box::new(metric.clone())).map_err(failed)?;
    Ok(metric)
}

/// The plugin host's metrics. All labels are names that the operator chose; none comes from a
/// request.
#[derive(Clone)]
pub(crate) struct Metrics {
    calls: IntCounterVec,
    duration: HistogramVec,
    compute: CounterVec,
    waited: CounterVec,
    http: IntCounterVec,
    dns: IntCounterVec,
    breaker: IntGaugeVec,
    loaded: IntGaugeVec,
}

impl Metrics {
    pub(crate) fn new(registry: &Registry) -> Result<Self, SetupError> {
        let opts = |name: &str, help: &str| Opts::new(format!("portolan_plugin_{name}"), help);
        let counter = |name: &str, help: &str, labels: &[&str]| {
            registered(registry, IntCounterVec::new(opts(name, help), labels))
        };
        let seconds = |name: &str, help: &str, labels: &[&str]| {
            registered(registry, CounterVec::new(opts(name, help), labels))
        };
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            registered(registry, IntGaugeVec::new(opts(name, help), labels))
        };
        let help = "How long plugin calls took, including waiting for responses.";
        let duration = HistogramOpts::from(opts("call_duration_seconds", help));
        let duration =
            HistogramVec::new(duration.buckets(BUCKETS.to_vec()), &["plugin", "function"]);
        Ok(Self {
            calls: counter(
                "calls_total",
                "Plugin calls by function and outcome: ok, the provider's error, or the sandbox's.",
                &["plugin", "function", "outcome"],
            )?,
            duration: registered(registry, duration)?,
            compute: seconds(
                "compute_seconds_total",
                "Processor time of plugin calls, including what the host computes for them.",
                &["plugin", "function"],
            )?,
            waited: seconds(
                "quota_wait_seconds_total",
                "Time that plugins' requests waited for a quota of their binding.",
                &["plugin"],
            )?,
            http: counter(
                "http_requests_total",
                "HTTP requests of plugins by outcome: ok, denied, invalid, limit, not_sent, interrupted.",
                &["plugin", "outcome"],
            )?,
            dns: counter(
                "dns_requests_total",
                "DNS messages of plugins by outcome: ok, denied, invalid, limit, not_sent, interrupted, \
                 key_refused, unsigned_refusal, bad_signature.",
                &["plugin", "outcome"],
            )?,
            breaker: gauge(
                "breaker_open",
                "1 if a function of a plugin is not called for a binding because it failed too often in a row.",
                &["plugin", "binding", "function"],
            )?,
            loaded: gauge(
                "loaded",
                "1 for each loaded plugin, by version.",
                &["plugin", "version"],
            )?,
        })
    }

    pub(crate) fn call(&self, plugin: &str, function: &str, outcome: &str) {
        self.calls.with_label_values(&[plugin, function, outcome]).inc();
    }

    /// Records how long a call took and how much CPU time it used.
    pub(crate) fn timed(&self, at: &CallSite, took: Duration, computed: Duration) {
        let labels = [&*at.plugin, at.function];
        let duration = self.duration.with_label_values(&labels);
        duration.observe(took.as_secs_f64());
        let compute = self.compute.with_label_values(&labels);
        compute.inc_by(computed.as_secs_f64());
    }

    pub(crate) fn waited(&self, plugin: &str, time: Duration) {
        self.waited.with_label_values(&[plugin]).inc_by(time.as_secs_f64());
    }

    pub(crate) fn http(&self, plugin: &str, outcome: &str) {
        self.http.with_label_values(&[plugin, outcome]).inc();
    }

    pub(crate) fn dns(&self, plugin: &str, outcome: &str) {
        self.dns.with_label_values(&[plugin, outcome]).inc();
    }

    pub(crate) fn breaker(&self, at: &CallSite, open: bool) {
        self.breaker.with_label_values(&[&*at.plugin, &*at.binding, at.function]).set(open.into());
    }

    /// Replaces the list of loaded plugins.
    pub(crate) fn loaded<'a>(&self, plugins: impl Iterator<Item = (&'a str, &'a str)>) {
        self.loaded.reset();
        for (name, version) in plugins {
            self.loaded.with_label_values(&[name, version]).set(1);
        }
    }
}
