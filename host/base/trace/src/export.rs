//! The export of spans to a collector: OTLP over HTTP, in batches, on a thread of its own.

use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use portolan_types::ToMessage;
use serde::{Deserialize, Serialize};
use tracing::{Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::registry::LookupSpan;
use url::Url;

use crate::spans::TARGET;

/// How long a stopping daemon waits for the collector to take the last spans.
const LAST_EXPORT: Duration = Duration::from_secs(2);

/// The section `[trace]` of the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TraceOptions {
    /// The collector, such as `http://127.0.0.1:4318`. Without one, nothing is traced.
    pub endpoint: Option<String>,
    /// The percentage of traces that is kept. For a request with a `traceparent` header, the client's sampling decision
    /// applies instead.
    pub sample_percent: u8,
}

impl Default for TraceOptions {
    fn default() -> Self {
        Self { endpoint: None, sample_percent: 100 }
    }
}

impl TraceOptions {
    /// Checks the options, and returns where spans are sent.
    ///
    /// # Errors
    /// If an export option is invalid. The error names the option.
    pub fn url(&self) -> Result<Option<Url>, ExportError> {
        if self.sample_percent > 100 {
            return Err(ExportError::Percent(self.sample_percent));
        }
        let Some(endpoint) = &self.endpoint else {
            return Ok(None);
        };
        let fits = |url: &Url| matches!(url.scheme(), "http" | "https") && url.password().is_none();
        let url = Url::parse(endpoint).ok().filter(fits);
        let mut url = url.ok_or(ExportError::Endpoint)?;
        if url.path() == "/" {
            url.set_path("/v1/traces");
        }
        Ok(Some(url))
    }
}

/// Why spans cannot be exported.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum ExportError {
    /// `sample_percent` is above 100.
    #[error("trace.sample_percent is {0}; it must be from 0 to 100")]
    Percent(u8),
    /// `endpoint` is not an HTTP or HTTPS URL, or contains a password.
    #[error(
        "trace.endpoint must be a URL such as http://127.0.0.1:4318; credentials belong in \
         OTEL_EXPORTER_OTLP_HEADERS"
    )]
    Endpoint,
    /// The exporter did not start.
    #[error("cannot export traces: {0}")]
    Exporter(#[from] ExporterBuildError),
}

/// A running trace exporter. Dropping it flushes the remaining spans. Spans that the collector does not accept in time
/// are lost.
pub struct Export(SdkTracerProvider);

impl Export {
    /// Starts the exporter if the options name a collector. `instance` identifies this member in the traces.
    pub fn start(options: &TraceOptions, instance: String) -> Result<Option<Self>, ExportError> {
        let Some(url) = options.url()? else {
            return Ok(None);
        };
        let exporter = SpanExporter::builder().with_http().with_endpoint(url);
        let share = Sampler::TraceIdRatioBased(f64::from(options.sample_percent) / 100.0);
        let resource = Resource::builder()
            .with_service_name("portolan")
            .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
            .with_attribute(KeyValue::new("service.instance.id", instance));
        let provider = SdkTracerProvider::builder()
            .with_batch_exporter(exporter.build()?)
            .with_sampler(Sampler::ParentBased(Box::new(share)))
            .with_resource(resource.build());
        Ok(Some(Self(provider.build())))
    }

    /// The `tracing` layer that passes spans to this exporter.
    pub fn layer<S: Subscriber + for<'a> LookupSpan<'a>>(&self) -> impl Layer<S> + use<S> {
        tracing_opentelemetry::layer()
            .with_tracer(self.0.tracer("portolan"))
            .with_location(false)
            .with_threads(false)
            .with_target(false)
            .with_filter(Targets::new().with_target(TARGET, Level::INFO))
    }
}

impl Drop for Export {
    fn drop(&mut self) {
        if let Err(error) = self.0.shutdown_with_timeout(LAST_EXPORT) {
            tracing::warn!(%error, "the last spans were not exported");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_a_url_of_http_and_gets_the_standard_path() {
        let url = |endpoint: &str| {
            let options =
                TraceOptions { endpoint: Some(endpoint.to_owned()), ..TraceOptions::default() };
            options.url().ok().flatten().map(String::from)
        };
        assert_eq!(url("http://c:4318").unwrap(), "http://c:4318/v1/traces");
        assert_eq!(url("https://c/own").unwrap(), "https://c/own");
        for wrong in ["c:4318", "", "grpc://c", "http://me:secret@c"] {
            assert_eq!(url(wrong), None, "{wrong}");
        }
    }
}
