//! The log of a run, and the first failure.

use parking_lot::Mutex;
use tokio::time::Instant;

/// The log of one simulation run.
pub(crate) struct Trace {
    start: Instant,
    pub(crate) lines: Mutex<Vec<String>>,
    pub(crate) failure: Mutex<Option<String>>,
}

impl Trace {
    pub(crate) fn new() -> Self {
        Self { start: Instant::now(), lines: Mutex::default(), failure: Mutex::default() }
    }

    /// Milliseconds from the start of the run to `at`.
    pub(crate) fn ms(&self, at: Instant) -> u128 {
        (at - self.start).as_millis()
    }

    pub(crate) fn note(&self, line: impl AsRef<str>) {
        let line = format!("{:>6} ms  {}", self.ms(Instant::now()), line.as_ref());
        self.lines.lock().push(line);
    }

    /// Records a failure; only the first one counts.
    pub(crate) fn fail(&self, what: impl Into<String>) {
        let what = what.into();
        self.note(format!("BROKEN: {what}"));
        self.failure.lock().get_or_insert(what);
    }

    pub(crate) fn check(&self, checked: Result<(), String>) {
        if let Err(what) = checked {
            self.fail(what);
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failure.lock().is_some()
    }
}
