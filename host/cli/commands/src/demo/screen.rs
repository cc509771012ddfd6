//! The demo's output. A separate thread writes it, so that a blocked stdout delays neither the simulated clients nor
//! signal handling.

use std::future::pending;
use std::os::fd::AsFd as _;
use std::time::Duration;
use std::{io, thread};

use console::Style;
use portolan_types::now_ms;
use tokio::io::Interest;
use tokio::net::unix::pipe;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::timeout;

use crate::session::terminal::{Inert, print_next};

/// How long to wait at exit for the remaining output to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub(crate) enum Tone {
    Plain,
    Strong,
    Good,
    Bad,
}

impl Tone {
    fn paint(self, line: &str) -> Inert {
        let style = match self {
            Self::Plain => Style::new(),
            Self::Strong => Style::new().bold(),
            Self::Good => Style::new().green(),
            Self::Bad => Style::new().red(),
        };
        Inert::styled(&style, line)
    }
}

/// An event in the demo's timeline.
pub(crate) struct ScreenEvent {
    /// Milliseconds since 1970.
    pub(crate) at_ms: u64,
    /// The origin of the event, such as `dns` or `clients`.
    pub(crate) source: &'static str,
    pub(crate) tone: Tone,
    pub(crate) text: String,
}

impl ScreenEvent {
    pub(crate) fn now(source: &'static str, tone: Tone, text: String) -> Self {
        Self { at_ms: now_ms(), source, tone, text }
    }
}

/// The demo's terminal output. A separate thread writes its lines to standard output.
pub(crate) struct Screen {
    /// The queue of lines for the writer thread. `None` ends the thread.
    lines: UnboundedSender<Option<Inert>>,
    started_ms: u64,
}

impl Screen {
    pub(crate) fn open() -> Self {
        let (lines, mut queue) = unbounded_channel::<Option<Inert>>();
        thread::spawn(move || {
            while let Some(Some(line)) = queue.blocking_recv() {
                if print_next(line).is_err() {
                    break;
                }
            }
        });
        Self { lines, started_ms: now_ms() }
    }

    pub(crate) fn say(&self, tone: Tone, text: &str) {
        self.send(Some(Inert::join(text.split('\n').map(|it| tone.paint(it)), "\n")));
    }

    pub(crate) fn show(&self, entry: &ScreenEvent) {
        let seconds =
            Duration::from_millis(entry.at_ms.saturating_sub(self.started_ms)).as_secs_f64();
        let margin = format!("{seconds:6.1} s  {:8}", entry.source);
        let margin = Inert::styled(&Style::new().dim(), &margin);
        self.send(Some(Inert::join([margin, entry.tone.paint(&entry.text)], "  ")));
    }

    /// Completes when the reader of stdout has gone away, even while there is nothing to print.
    pub(crate) async fn closed(&self) {
        let hung_up = async {
            // This duplicate of stdout is only polled, never written, so it can stay in blocking mode, which the shell
            // expects.
            let copy = io::stdout().as_fd().try_clone_to_owned();
            match copy.and_then(pipe::Sender::from_owned_fd_unchecked) {
                Ok(output) => drop(output.ready(Interest::ERROR).await),
                // If stdout is a regular file, it cannot be polled and is never closed by a reader, so wait forever.
                Err(_) => pending().await,
            }
        };
        tokio::select! {
            () = hung_up => {}
            () = self.lines.closed() => {}
        }
    }

    /// Waits until all is printed.
    pub(crate) async fn close(self) {
        self.send(None);
        let _ = timeout(FLUSH_TIMEOUT, self.lines.closed()).await;
    }

    fn send(&self, line: Option<Inert>) {
        // Ignore a send error: `closed` reports that the writer thread has ended.
        let _ = self.lines.send(line);
    }
}
