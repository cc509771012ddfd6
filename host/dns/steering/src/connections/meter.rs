//! Metrics: `portolan_dns_provider_*`.

use std::time::Duration;

use portolan_dns::BindingName;
use prometheus::{HistogramVec, IntCounterVec, Registry, histogram_opts, opts};

/// Counts and times the calls of providers.
pub(crate) struct CallMeter {
    calls: IntCounterVec,
    call_seconds: HistogramVec,
}

impl CallMeter {
    pub(crate) fn new(registry: &Registry) -> prometheus::Result<Self> {
        let calls = opts!(
            "portolan_dns_provider_calls_total",
            "Calls of DNS providers, by binding, call and outcome."
        );
        let seconds = histogram_opts!(
            "portolan_dns_provider_call_duration_seconds",
            "How long calls of DNS providers took, by binding and call.",
            vec![0.005, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0]
        );
        let meter = Self {
            calls: IntCounterVec::new(calls, &["binding", "call", "outcome"])?,
            call_seconds: HistogramVec::new(seconds, &["binding", "call"])?,
        };
        registry.register(Box::new(meter.calls.clone()))?;
        registry.register(Box::new(meter.call_seconds.clone()))?;
        Ok(meter)
    }

    pub(crate) fn called(&self, binding: &BindingName, call: &str, outcome: &str, took: Duration) {
        self.calls.with_label_values(&[binding.as_str(), call, outcome]).inc();
        self.call_seconds.with_label_values(&[binding.as_str(), call]).observe(took.as_secs_f64());
    }
}
