//! A link with a rate limit, for proxies: all connections that cross it share it, in the order in which they send.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Clones are the same link. The default has no limit.
#[derive(Debug, Clone, Default)]
pub struct Shaper(Arc<Mutex<Option<Limit>>>);

#[derive(Debug)]
struct Limit {
    kbit_per_s: u64,
    /// When all that was sent so far has passed.
    free: Instant,
}

impl Shaper {
    /// Limits the link to so many kbit/s, or lifts the limit.
    pub fn limit(&self, kbit_per_s: Option<u64>) {
        let free = Instant::now();
        let limit = kbit_per_s.map(|kbit_per_s| Limit { kbit_per_s, free });
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = limit;
    }

    /// Sends so many bytes, and returns when they will have passed. The queue has no end.
    pub(crate) fn send(&self, bytes: usize) -> Instant {
        let now = Instant::now();
        let mut limit = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        limit.as_mut().map_or(now, |limit| {
            let takes = Duration::from_micros(8_000 * bytes as u64 / limit.kbit_per_s);
            limit.free = limit.free.max(now) + takes;
            limit.free
        })
    }
}
