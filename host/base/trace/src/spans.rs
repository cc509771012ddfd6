//! Creates spans, and propagates them between processes (W3C Trace Context).

use std::collections::HashMap;

use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::Status;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use tracing::{Level, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

/// The `tracing` target of the spans that are exported.
pub const TARGET: &str = "portolan_span";

const TRACEPARENT: &str = "traceparent";

/// A span that begins a trace. Takes a name and fields, as `tracing` does.
#[macro_export]
macro_rules! root {
    ($($span:tt)+) => {
        ::tracing::info_span!(target: $crate::TARGET, parent: None, $($span)+)
    };
}

/// Creates a span within the current trace. Outside of a trace the span is disabled, so that background work starts no
/// trace by accident.
#[macro_export]
macro_rules! child {
    ($($span:tt)+) => {
        match $crate::is_running() {
            true => ::tracing::info_span!(target: $crate::TARGET, $($span)+),
            false => ::tracing::Span::none(),
        }
    };
}

/// Whether the caller runs within a trace.
pub fn is_running() -> bool {
    tracing::span_enabled!(target: TARGET, Level::INFO)
        && Span::current().metadata().is_some_and(|span| span.target() == TARGET)
}

/// The current span as a W3C `traceparent`, with which another process can continue the trace.
pub fn traceparent() -> Option<String> {
    if !is_running() {
        return None;
    }
    let mut fields = HashMap::new();
    TraceContextPropagator::new().inject_context(&Span::current().context(), &mut fields);
    fields.remove(TRACEPARENT)
}

/// Makes a new span a part of another process's trace. A malformed `traceparent` is ignored.
pub fn continue_from(span: &Span, traceparent: &[u8]) {
    if span.is_disabled() {
        return;
    }
    let text = String::from_utf8_lossy(traceparent).into_owned();
    let fields = HashMap::from([(TRACEPARENT.to_owned(), text)]);
    // Setting the parent fails only if traces are not exported.
    let _ = span.set_parent(TraceContextPropagator::new().extract(&fields));
}

/// Creates the span in which a member answers another member's request. The span is disabled if the request is not
/// traced.
pub fn answer(request: &'static str, traceparent: &[u8]) -> Span {
    if traceparent.is_empty() {
        return Span::none();
    }
    let span = root!("member.answer", otel.kind = "server", request);
    continue_from(&span, traceparent);
    span
}

/// Marks a span as failed. The reason is in the log.
pub fn fail(span: &Span) {
    span.set_status(Status::error(""));
}
