//! Metrics of HTTP requests.

use std::sync::OnceLock;
use std::time::Duration;

use http::{Method, StatusCode};
use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts, Registry,
};

/// Histogram buckets, from a local read to a request that waits for an election.
const SECONDS: [f64; 16] = [
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0,
];

/// Counts and times requests by route (`/api/v1/plugins/{name}`), never by path.
#[derive(Clone)]
pub struct HttpMetrics {
    requests: IntCounterVec,
    seconds: HistogramVec,
}

impl HttpMetrics {
    /// Registers the request counter and the duration histogram.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let requests = IntCounterVec::new(
            Opts::new("portolan_http_requests_total", "HTTP requests answered."),
            &["method", "route", "status"],
        )?;
        let seconds = HistogramVec::new(
            HistogramOpts::new(
                "portolan_http_request_duration_seconds",
                "Time from a request's head to its answer's head.",
            )
            .buckets(SECONDS.to_vec()),
            &["method", "route"],
        )?;
        registry.register(Box::new(requests.clone()))?;
        registry.register(Box::new(seconds.clone()))?;
        Ok(Self { requests, seconds })
    }

    pub(crate) fn route(&self, template: &str) -> RouteMetrics {
        RouteMetrics {
            template: template.to_owned(),
            requests: self.requests.clone(),
            seconds: self.seconds.clone(),
            methods: Default::default(),
        }
    }
}

/// The metrics of one route. The series of successful requests are looked up only once.
pub(crate) struct RouteMetrics {
    template: String,
    requests: IntCounterVec,
    seconds: HistogramVec,
    methods: [OnceLock<MethodMetrics>; METHODS.len()],
}

/// The values of the `method` label. Methods that are not listed are counted as `other`.
const METHODS: [&str; 7] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "other"];

struct MethodMetrics {
    ok: IntCounter,
    seconds: Histogram,
}

impl RouteMetrics {
    pub(crate) fn record(&self, method: &Method, status: StatusCode, took: Duration) {
        let index =
            METHODS.iter().position(|name| *name == method.as_str()).unwrap_or(METHODS.len() - 1);
        let name = METHODS[index];
        let metrics = self.methods[index].get_or_init(|| MethodMetrics {
            ok: self.requests.with_label_values(&[name, &self.template, "200"]),
            seconds: self.seconds.with_label_values(&[name, &self.template]),
        });
        metrics.seconds.observe(took.as_secs_f64());
        if status == StatusCode::OK {
            metrics.ok.inc();
        } else {
            self.requests.with_label_values(&[name, &self.template, status.as_str()]).inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use prometheus::TextEncoder;

    use super::*;

    #[test]
    fn requests_are_counted_by_route_method_and_status() {
        let registry = Registry::new();
        let route = HttpMetrics::register(&registry).unwrap().route("/things/{name}");
        let took = Duration::from_millis(3);
        route.record(&Method::GET, StatusCode::OK, took);
        route.record(&Method::GET, StatusCode::OK, took);
        route.record(&Method::GET, StatusCode::NOT_FOUND, took);
        route.record(&Method::TRACE, StatusCode::METHOD_NOT_ALLOWED, took);

        let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        let counted = |method: &str, status: u16| {
            format!(
                "portolan_http_requests_total{{method=\"{method}\",route=\"/things/{{name}}\",\
                 status=\"{status}\"}}"
            )
        };
        assert!(text.contains(&format!("{} 2\n", counted("GET", 200))), "{text}");
        assert!(text.contains(&format!("{} 1\n", counted("GET", 404))), "{text}");
        assert!(text.contains(&format!("{} 1\n", counted("other", 405))), "{text}");
        assert!(
            text.contains("le=\"0.0025\"} 0\n") && text.contains("le=\"0.005\"} 3\n"),
            "{text}"
        );
    }
}
