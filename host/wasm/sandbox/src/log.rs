//! A plugin's log output: through the `log` interface, or on stdout and stderr.

mod journal;
mod output_tail;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::AsyncWrite;
use wasmtime_wasi::cli::{IsTerminal, StdoutStream};
use wasmtime_wasi::p2::{OutputStream, Pollable, StreamResult};

pub(crate) use self::journal::Journal;
pub use self::journal::LogLine;
use self::output_tail::OutputTail;
use crate::{CallSite, Limits, wit::portolan::plugin::log::Level};

/// A line without a line break is logged in pieces of this many bytes.
const LONGEST_LINE: usize = 4096;

/// The log output of one plugin call.
pub(crate) struct CallLog {
    at: CallSite,
    journal: Arc<Journal>,
    lines: u32,
    bytes: usize,
    state: Mutex<LogState>,
    stdout: Arc<Mutex<Stream>>,
    stderr: Arc<Mutex<Stream>>,
}

#[derive(Default)]
struct LogState {
    lines: u32,
    bytes: usize,
    dropped: u64,
}

/// What a plugin has written on stdout or stderr.
#[derive(Default)]
struct Stream {
    /// The part of the current line that is not logged yet.
    rest: Vec<u8>,
    /// Whether the beginning of the current line was already logged, because the line is too long.
    begun: bool,
    output_tail: OutputTail,
}

impl CallLog {
    pub(crate) fn new(at: CallSite, limits: &Limits, journal: Arc<Journal>) -> Self {
        Self {
            journal,
            at,
            lines: limits.log_lines,
            bytes: limits.log_bytes,
            state: Mutex::default(),
            stdout: Arc::default(),
            stderr: Arc::default(),
        }
    }

    /// Logs one line, if the call's limits allow it.
    pub(crate) fn write(&self, level: Level, message: &str, fields: &[(String, String)]) {
        let field_sizes = fields.iter().map(|(k, v)| k.len() + v.len() + 1);
        let size = message.len() + field_sizes.sum::<usize>();
        {
            let mut state = self.state.lock();
            if state.lines >= self.lines || state.bytes.saturating_add(size) > self.bytes {
                state.dropped += 1;
                return;
            }
            state.lines += 1;
            state.bytes += size;
        }
        let message = printable(message);
        let fields: Vec<String> =
            fields.iter().map(|(name, value)| printable(&format!("{name}={value}"))).collect();
        let fields = fields.join(" ");
        let CallSite { plugin, binding, function } = &self.at;
        macro_rules! event {
            ($level:ident) => {{
                tracing::$level!(target: "portolan::plugin", plugin, binding, function, fields, "{message}");
                self.journal.add(&self.at, stringify!($level), &format!("{message} {fields}"));
            }};
        }
        match level {
            Level::Error => event!(error),
            Level::Warn => event!(warn),
            Level::Info => event!(info),
            Level::Debug => event!(debug),
            Level::Trace => event!(trace),
        }
    }

    /// The plugin's last lines on stderr or, if there are none, on stdout, where TinyGo writes its panics.
    pub(crate) fn output_tail(&self) -> Option<String> {
        self.end_lines();
        let tail = |stream: &Mutex<Stream>| stream.lock().output_tail.text();
        tail(&self.stderr).or_else(|| tail(&self.stdout))
    }

    /// Logs any unfinished last line on the plugin's stdout and stderr.
    fn end_lines(&self) {
        for stream in [&self.stdout, &self.stderr] {
            self.log_rest(&mut stream.lock());
        }
    }

    /// Logs the buffered part of the current line on a plugin's stdout or stderr, and empties the buffer.
    fn log_rest(&self, stream: &mut Stream) {
        let rest = std::mem::take(&mut stream.rest);
        let text = printable(&String::from_utf8_lossy(&rest));
        if !stream.begun {
            stream.output_tail.add(&text);
        }
        if !text.is_empty() {
            self.write(Level::Info, &text, &[]);
        }
    }
}

impl Drop for CallLog {
    fn drop(&mut self) {
        self.end_lines();
        let dropped = self.state.get_mut().dropped;
        if dropped > 0 {
            let at = &self.at;
            tracing::warn!(
                plugin = at.plugin,
                binding = at.binding,
                function = at.function,
                dropped,
                "plugin logged more than its limit"
            );
        }
    }
}

/// Removes control characters, so that a plugin cannot forge log lines or control a terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// The text, or only its first characters if it has more than `most`.
pub(crate) fn shortened(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Shortens a text written by the host and removes its control characters, for use in an error or a log line.
pub(crate) fn one_line(text: &str) -> String {
    printable(&shortened(text, 4_000))
}

/// Sanitises a plugin's text for use in an error or a log line. The text is cut where it starts to resemble Portolan's
/// own hint with a command that grants a plugin network access. Otherwise a plugin could forge that hint and trick an
/// operator into running the command.
pub(crate) fn quoted(text: &str) -> String {
    const COMMAND: [&str; 4] =
        ["tograntit", "portolandnsprovider", "portolanwebhook", "portolansiteresource"];
    let text = one_line(text);
    // Search only the letters of the text, so that spaces or invisible characters cannot disguise an entry of
    // `COMMAND`.
    let letters = text.char_indices().filter(|(_, c)| c.is_ascii_alphabetic());
    let (places, letters): (Vec<usize>, String) =
        letters.map(|(at, c)| (at, c.to_ascii_lowercase())).unzip();
    match COMMAND.iter().filter_map(|it| letters.find(it)).min() {
        Some(first) => format!("{}…", &text[..places[first]]),
        None => text,
    }
}

/// A plugin's stdout or stderr.
#[derive(Clone)]
pub(crate) struct Output {
    log: Arc<CallLog>,
    stream: Arc<Mutex<Stream>>,
}

impl Output {
    pub(crate) fn stdout(log: Arc<CallLog>) -> Self {
        let stream = log.stdout.clone();
        Self { log, stream }
    }

    pub(crate) fn stderr(log: Arc<CallLog>) -> Self {
        let stream = log.stderr.clone();
        Self { log, stream }
    }

    fn take(&self, bytes: &[u8]) {
        let mut stream = self.stream.lock();
        for byte in bytes {
            if *byte == b'\n' {
                self.log.log_rest(&mut stream);
                stream.begun = false;
                continue;
            }
            if stream.rest.len() >= LONGEST_LINE {
                self.log.log_rest(&mut stream);
                stream.begun = true;
            }
            stream.rest.push(*byte);
        }
    }
}

impl IsTerminal for Output {
    fn is_terminal(&self) -> bool {
        false
    }
}

impl StdoutStream for Output {
    fn async_stream(&self) -> Box<dyn AsyncWrite + Send + Sync> {
        Box::new(self.clone())
    }

    fn p2_stream(&self) -> Box<dyn OutputStream> {
        Box::new(self.clone())
    }
}

impl AsyncWrite for Output {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.take(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl OutputStream for Output {
    fn write(&mut self, bytes: Bytes) -> StreamResult<()> {
        self.take(&bytes);
        Ok(())
    }

    fn flush(&mut self) -> StreamResult<()> {
        Ok(())
    }

    fn check_write(&mut self) -> StreamResult<usize> {
        Ok(64 << 10)
    }
}

#[wasmtime_wasi::async_trait]
impl Pollable for Output {
    async fn ready(&mut self) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LimitAsks, SandboxOptions};

    fn log() -> Arc<CallLog> {
        let options = SandboxOptions { log_lines: 3, log_bytes: 100, ..Default::default() };
        let at = CallSite { plugin: "p".into(), binding: "b".into(), function: "lines" };
        Arc::new(CallLog::new(at, &options.limits(&LimitAsks::default()), Arc::default()))
    }

    fn written_and_dropped(log: &CallLog) -> (u32, u64) {
        let state = log.state.lock();
        (state.lines, state.dropped)
    }

    #[test]
    fn lines_and_bytes_over_the_caps_are_dropped_and_counted() {
        let log = log();
        log.write(Level::Info, &"x".repeat(101), &[]);
        assert_eq!(written_and_dropped(&log), (0, 1));
        Output::stdout(log.clone()).take(b"one\ntwo\n\nthree\nfour\n");
        assert_eq!(written_and_dropped(&log), (3, 2));
    }

    #[test]
    fn a_panics_message_is_remembered() {
        let log = log();
        let stderr = Output::stderr(log.clone());
        stderr.take(b"warming up\n\nthread '<unnamed>' panicked at src/lib.rs:1:1:\nlost\n");
        stderr.take(b"note: run with `RUST_BACKTRACE=1`\n");
        let words = log.output_tail();
        assert_eq!(
            words.as_deref(),
            Some("warming up | thread '<unnamed>' panicked at src/lib.rs:1:1: lost")
        );
    }

    #[test]
    fn output_tail_keeps_unfinished_lines_and_the_start_of_long_ones() {
        let log = log();
        let stderr = Output::stderr(log.clone());
        stderr.take(b"at noon:\nthe bill ");
        stderr.take("ééé".repeat(10_000).as_bytes());
        let words = log.output_tail().unwrap();
        assert!(words.starts_with("at noon: the bill ééé"), "{words}");
        assert!(words.ends_with("é…") && words.len() < 1_100, "{words}");

        stderr.take(b"\nlost");
        assert!(log.output_tail().unwrap().ends_with("é… | lost"));
    }

    #[test]
    fn output_without_a_line_break_is_logged_once() {
        let log = log();
        Output::stdout(log.clone()).take(b"one\ntwo");
        assert_eq!(written_and_dropped(&log), (1, 0));
        log.end_lines();
        log.end_lines();
        assert_eq!(written_and_dropped(&log), (2, 0));
    }

    /// The formats are from the sources of the runtimes: `dump_error` in StarlingMonkey's
    /// `runtime/engine.cpp`, `componentize_py_dispatch` in componentize-py's `runtime/src/lib.rs`,
    /// and `_panic` in TinyGo's `src/runtime/panic.go`.
    #[test]
    fn the_reason_of_a_crash_is_found_in_every_language() {
        let javascript = "no such zone\nStack:\n  lines@plugin.js:3:9\n  call@plugin.js:9:1\n\n";
        let python = "Traceback (most recent call last):\n  File \"/0/app.py\", line 18, in lines\n\
                      KeyError: 'zone'\n\n\
                      thread '<unnamed>' (1) panicked at runtime/src/lib.rs:1293:29:\n\
                      Python function threw an unexpected exception\n";
        let go = "panic: no such zone\n";
        type Stream = fn(Arc<CallLog>) -> Output;
        let cases: [(Stream, &str, &str); 3] = [
            (Output::stderr, javascript, "no such zone | Stack: lines@"),
            (Output::stderr, python, " | KeyError: 'zone' | thread"),
            (Output::stdout, go, "panic: no such zone"),
        ];
        for (output, written, reason) in cases {
            let log = log();
            output(log.clone()).take(written.as_bytes());
            let words = log.output_tail().unwrap();
            assert!(words.contains(reason), "{words}");
        }
    }
}
