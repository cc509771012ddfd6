//! The group's clock: the time of day that the members agree on. A member uses it for signatures, expiry times and
//! timestamps.
//!
//! The group's clock advances with the machine's monotonic clock, so a step of the system clock does not move it. A
//! member adjusts the group's clock after comparing it with the other members. Until `start` is called, it equals the
//! system clock.

#![expect(clippy::disallowed_methods, reason = "this is the clock")]

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The clock's reference point: a monotonic instant, and the time at that instant in microseconds since 1970.
static ORIGIN: OnceLock<(Instant, AtomicI64)> = OnceLock::new();
static IS_SETTLED: AtomicBool = AtomicBool::new(true);

/// Starts the group's clock at the current system time. From then on it advances with the monotonic clock, and ignores
/// steps of the system clock.
pub fn start() {
    ORIGIN.get_or_init(|| (Instant::now(), micros(SystemTime::now()).into()));
    set_settled(false);
}

pub fn is_started() -> bool {
    ORIGIN.get().is_some()
}

/// The current time that the members agree on, for exchanges with other programs. Unlike
/// [`time_of_day`](crate::time_of_day), it never comes from a test's virtual clock.
pub fn now() -> SystemTime {
    let Some((instant, at_us)) = ORIGIN.get() else { return SystemTime::now() };
    let now_us = at_us.load(Ordering::Relaxed).saturating_add(instant.elapsed().as_micros() as i64);
    UNIX_EPOCH + Duration::from_micros(now_us.try_into().unwrap_or(0))
}

/// [`now`] as the time since 1970.
pub fn since_epoch() -> Duration {
    now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// By how many milliseconds the system clock is ahead of [`now`].
pub fn system_lead_ms() -> i64 {
    // Take the median of three samples, because the thread may be suspended between reading the two clocks.
    let mut leads = [(); 3].map(|()| (micros(SystemTime::now()) - micros(now())) / 1_000);
    leads.sort_unstable();
    leads[1]
}

/// Shifts this member's copy of the group's clock (the time that the members agree on) by `by_ms` milliseconds. A
/// negative value moves it back.
pub fn shift(by_ms: i64) {
    if let Some((_, at_us)) = ORIGIN.get() {
        at_us.fetch_add(by_ms.saturating_mul(1_000), Ordering::Relaxed);
    }
}

/// Whether the members' clocks have agreed for long enough that data may be deleted because of its age.
pub fn is_settled() -> bool {
    IS_SETTLED.load(Ordering::Relaxed)
}

pub fn set_settled(is_settled: bool) {
    IS_SETTLED.store(is_settled, Ordering::Relaxed);
}

fn micros(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64
}
