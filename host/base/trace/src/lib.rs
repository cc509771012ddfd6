//! Distributed tracing: follows a request across members, replication and plugins, and exports the spans over OTLP.
//!
//! Only spans made with [`root!`] and [`child!`] are exported, and no log lines. A trace contains routes, zones and
//! plugin names, but never a key, a value or a secret. Without an [`Export`], a span costs one comparison.

#![forbid(unsafe_code)]

mod cause;
mod export;
mod spans;

pub use cause::Cause;
pub use export::{Export, ExportError, TraceOptions};
pub use spans::{TARGET, answer, continue_from, fail, is_running, traceparent};
