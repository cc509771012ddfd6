//! Log lines for people, as JSON or for the journal, and the export of traces.

use std::io::{IsTerminal, stderr};

use portolan_trace::Export;
use serde::{Deserialize, Serialize};
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
use tracing_subscriber::{EnvFilter, Layer, fmt};

use crate::journal::Journal;

/// Log directives that quieten some dependencies, because the daemon reports their events in its own words.
const QUIET: &str = "openraft=error,chunked_wal=error,raft_log=error,rustls=error,rustls_platform_verifier=off,sled=error";

/// What is written to stderr, and how.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LogOptions {
    /// Whether log lines are human-readable or JSON.
    pub format: LogFormat,
    /// A level, or directives such as `info,portolan_consensus=debug`.
    pub level: String,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self { format: LogFormat::Human, level: "info".to_owned() }
    }
}

/// The shape of a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// One readable line.
    Human,
    /// One JSON object.
    Json,
}

impl LogOptions {
    /// Whether a person reads the log at a terminal.
    pub(crate) fn is_at_terminal(&self) -> bool {
        self.format == LogFormat::Human && stderr().is_terminal()
    }
}

/// Builds the log filter from `log.level`, on top of defaults that quiet some dependencies. A directive that names such
/// a dependency overrides the default.
pub fn filter(level: &str) -> Result<EnvFilter, ParseError> {
    let spans = portolan_trace::TARGET;
    EnvFilter::builder().parse(format!("{QUIET},{spans}=off,{level}"))
}

/// Starts logging. Only the first call in a process succeeds.
pub fn start(options: &LogOptions, traces: Option<&Export>) -> Result<(), TelemetryError> {
    let lines = fmt::layer()
        // Ignore failed writes to stderr. By default the logger reports them on stderr and panics when that fails too,
        // so a full log disk would crash every task that logs.
        .log_internal_errors(false)
        .with_writer(stderr);
    let lines = match (options.format, Journal::of_stderr()) {
        (LogFormat::Human, Some(journal)) => journal.boxed(),
        (LogFormat::Human, None) => lines.with_ansi(stderr().is_terminal()).boxed(),
        (LogFormat::Json, _) => lines.json().flatten_event(true).boxed(),
    };
    let (all, filter) = (tracing_subscriber::registry(), filter(&options.level)?);
    match traces {
        Some(traces) => all.with(lines.with_filter(filter)).with(traces.layer()).try_init()?,
        None => all.with(lines).with(filter).try_init()?,
    }
    Ok(())
}

/// Why logging could not start.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// The log filter in the `log.level` option cannot be parsed.
    #[error("log.level: {0}")]
    Level(#[from] ParseError),
    /// Another logger is installed in this process.
    #[error("cannot start logging: {0}")]
    Taken(#[from] TryInitError),
}
