//! The log of refused connections. Anybody can cause one, so the log has a rate limit.

use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// More lines than this in a minute would help nobody, and could fill the disk.
const LINES: u64 = 30;
const PERIOD: Duration = Duration::from_secs(60);

/// Logs refused connections and requests, up to a limit.
pub struct RefusalLog(Mutex<LineBudget>);

struct LineBudget {
    began: Instant,
    /// Lines in the current minute.
    lines: u64,
    /// How many were left out since the last line.
    omitted: u64,
}

impl RefusalLog {
    /// An empty log.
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
    /// Whether to write a line. If so, returns how many were left out before it.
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
    fn what_is_left_out_is_counted_with_the_next_line() {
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
