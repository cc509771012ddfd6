//! Sends log events to systemd's journal as structured entries (systemd.io/JOURNAL_NATIVE_PROTOCOL).
//!
//! An event's fields are also appended to its message, so that plain `journalctl` shows what failed and why. The crate
//! `tracing-journald` is not used because it does not do that.

use std::env;
use std::fmt::{Debug, Write as _};
use std::fs::File;
use std::io::{Write as _, stderr};
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

const SOCKET: &str = "/run/systemd/journal/socket";

/// Sends each event to journald.
pub(crate) struct Journal {
    socket: UnixDatagram,
    path: PathBuf,
}

impl Journal {
    /// Opens a socket for journald, if stderr is connected to the journal.
    pub(crate) fn of_stderr() -> Option<Self> {
        logs_to_journal().then(|| Self::at(SOCKET.into()))?
    }

    fn at(path: PathBuf) -> Option<Self> {
        let socket = UnixDatagram::unbound().ok()?;
        Some(Self { socket, path })
    }
}

/// Whether stderr is connected to the journal. Compares it with `JOURNAL_STREAM`, because that variable alone may just
/// be inherited (systemd.exec(5)).
fn logs_to_journal() -> bool {
    let file = stderr().as_fd().try_clone_to_owned();
    let file = file.and_then(|file| File::from(file).metadata());
    file.is_ok_and(|file| {
        env::var("JOURNAL_STREAM") == Ok(format!("{}:{}", file.dev(), file.ino()))
    })
}

impl<S: Subscriber> Layer<S> for Journal {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let priority = match *event.metadata().level() {
            Level::ERROR => "3",
            Level::WARN => "4",
            Level::INFO => "6",
            _ => "7",
        };
        let mut entry = JournalEntry::default();
        event.record(&mut entry);
        let message = std::mem::take(&mut entry.message);
        entry.add("MESSAGE", &message);
        entry.add("PRIORITY", priority);
        entry.add("SYSLOG_IDENTIFIER", "portolan");
        entry.add("TARGET", event.metadata().target());
        if self.socket.send_to(&entry.fields, &self.path).is_err() {
            // Fall back to stderr: the entry is too large for a datagram, or the socket is unreachable.
            let _ = writeln!(stderr(), "<{priority}>{message}");
        }
    }
}

#[derive(Default)]
struct JournalEntry {
    message: String,
    fields: Vec<u8>,
}

impl JournalEntry {
    /// Adds a field in the length-prefixed format, so that its value may contain line breaks.
    fn add(&mut self, name: &str, value: &str) {
        let length = (value.len() as u64).to_le_bytes();
        self.fields.extend([name.as_bytes(), b"\n", &length, value.as_bytes(), b"\n"].concat());
    }
}

impl Visit for JournalEntry {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "message" {
            return self.message.insert_str(0, value);
        }
        // Writing to a string does not fail.
        let _ = write!(self.message, " {field}={value}");
        let name = field.name().to_uppercase().replace('.', "_");
        self.add(&format!("PORTOLAN_{name}"), value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn fields_are_in_the_entry_and_in_its_message() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        let journald = UnixDatagram::bind(&path).unwrap();
        let log = tracing_subscriber::registry().with(Journal::at(path));
        tracing::subscriber::with_default(log, || tracing::warn!(zone = "a\nb", "fails"));
        let mut entry = [0; 512];
        let length = journald.recv(&mut entry).unwrap();
        let entry = String::from_utf8_lossy(&entry[..length]).replace("\0\0\0\0\0\0\0", "|");
        let expected =
            "PORTOLAN_ZONE\n\x03|a\nb\nMESSAGE\n\x0e|fails zone=a\nb\nPRIORITY\n\x01|4\n";
        assert!(entry.starts_with(expected), "{entry:?}");
    }
}
