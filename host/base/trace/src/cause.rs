//! Carries a trace through the store, from a write to the work that the write triggers on the leader.

use std::collections::VecDeque;
use std::sync::Arc;

use opentelemetry::Context;
use opentelemetry::trace::{SpanContext, TraceContextExt as _};
use parking_lot::Mutex;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

/// How many recently written keys keep the trace context of their write. The background task that reacts to a write
/// fetches that context within milliseconds.
const MAX_KEYS: usize = 256;

static WRITTEN: Mutex<VecDeque<(Arc<str>, Cause)>> = Mutex::new(VecDeque::new());

/// Identifies the tracing span that wrote a key to the store. Work that the write later triggers on the leader uses it
/// to continue the same trace.
#[derive(Debug, Clone)]
pub struct Cause(SpanContext);

impl Cause {
    /// Remembers that the tracing span `span` is about to write these store keys, so that the work which the change
    /// triggers can be traced back to it.
    pub fn remember<'a>(span: &Span, keys: impl Iterator<Item = &'a Arc<str>>) {
        if span.is_disabled() {
            return;
        }
        for key in keys.take(MAX_KEYS) {
            let cause = Self(span.context().span().span_context().clone());
            let mut written = WRITTEN.lock();
            written.retain(|(known, _)| known != key);
            written.push_front((key.clone(), cause));
            written.truncate(MAX_KEYS);
        }
    }

    /// Removes and returns the trace context of the last traced write to a key.
    pub fn take(key: &str) -> Option<Self> {
        let mut written = WRITTEN.lock();
        let at = written.iter().position(|(known, _)| **known == *key)?;
        written.remove(at).map(|(_, cause)| cause)
    }

    /// Adds a new span to the trace of the write that caused it, as a child of that write's span.
    pub fn leads_to(self, span: &Span) {
        // Setting the parent fails only if traces are not exported.
        let _ = span.set_parent(Context::new().with_remote_span_context(self.0));
    }
}
