//! Logs refused connections. Any client can cause a refusal, so the log has a rate limit.

use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The maximum number of refused connections and requests that are logged per minute. More would not help, and could
/// fill the disk.
const LINES: u64 = 30;
const PERIOD: Duration = Duration::from_secs(60);

/// Logs refused connections and requests, up to a limit.
pub struct RefusalLog(Mutex<LineBudget>);

struct LineBudget {
    began: Instant,
    /// How many lines were logged in the current minute.
    lines: u64,
    /// How many refusals were not logged since the last line.
    omitted: u64,
}

impl RefusalLog {
    /// Creates a rate-limited log of refused connections and requests, with no lines counted against the limit yet.
    pub fn new() -> Self {
        Self(Mutex::new(LineBudget { began: Instant::now(), lines: 0, omitted: 0 }))
    }

    /// Logs that a request or a connection from this address was refused, and why.
    pub fn refused(&self, remote: IpAddr, reason: impl Display) {
        if let Some(omitted) = self.0.lock().admit() {
            let remote = remote.to_canonical();
            tracing::warn!(%remote, %reason, omitted, "refused");
        }
    }
}

impl Default for RefusalLog {
    fn default() -> Self {
        Self::new()
    }
}

impl LineBudget {
    /// Applies the rate limit for logging refusals. If a log line may be written now, returns how many refusals went
    /// unlogged since the previous line.
    fn admit(&mut self) -> Option<u64> {
        if self.began.elapsed() >= PERIOD {
            self.began = Instant::now();
            self.lines = 0;
        }
        if self.lines == LINES {
            self.omitted += 1;
            return None;
        }
        self.lines += 1;
        Some(std::mem::take(&mut self.omitted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_refusals_are_counted_in_the_next_line() {
        let log = RefusalLog::new();
        let mut state = log.0.lock();
        for _ in 0..LINES {
            assert_eq!(state.admit(), Some(0));
        }
        assert_eq!([state.admit(), state.admit()], [None, None]);
        state.began -= PERIOD;
        assert_eq!([state.admit(), state.admit()], [Some(2), Some(0)]);
    }
}
