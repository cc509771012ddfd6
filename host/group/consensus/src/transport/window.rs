//! The send window of a connection: how much data may be in flight, and how fast the connection is.
//!
//! Left alone, TCP fills the queue in front of the slowest link, and heartbeats would wait there for seconds. So the
//! window follows the delay of receipts (acknowledgements of fragments), as in LEDBAT (RFC 6817). It grows while they
//! return about as fast as the fastest one did. It shrinks when they are late.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// The target for the queueing delay that bulk data adds to other messages.
const TARGET_DELAY: Duration = Duration::from_millis(50);
/// The smallest send window in bytes, which is also the initial window after an idle period.
const MIN_WINDOW: usize = 16 << 10;
/// By how many bytes the send window may exceed the amount that keeps the link busy for one round trip. If the link
/// suddenly slows down, this much extra data is queued on it.
const HEADROOM: f64 = (256 << 10) as f64;
/// The smallest and the largest size of a fragment, in bytes.
pub(super) const MIN_FRAGMENT: usize = 4 << 10;
const MAX_FRAGMENT: usize = 64 << 10;
/// The target time for sending one fragment, which sets its size between `MIN_FRAGMENT` and `MAX_FRAGMENT`.
const FRAGMENT_TIME: Duration = Duration::from_millis(5);
/// After this long without data, the send window is reset to its minimum.
const IDLE: Duration = Duration::from_secs(2);
/// After this long without data on a connection, its measured throughput is discarded.
const RATE_LASTS: Duration = Duration::from_secs(10);
/// A connection's throughput is estimated from running totals of bytes and time. Both totals are halved when they reach
/// `RATE_TIME` or `RATE_BYTES`, so that old measurements fade.
const RATE_TIME: Duration = Duration::from_secs(2);
const RATE_BYTES: u64 = 4 << 20;

/// The measured throughput of a connection: a number of bytes and the time that they took.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Rate {
    /// The number of transferred bytes on which this measurement of the connection's speed is based.
    pub bytes: u64,
    time: Duration,
}

impl Rate {
    /// How many bytes the connection carries in `time` at this rate.
    pub(crate) fn within(self, time: Duration) -> u64 {
        (self.bytes as f64 * time.as_secs_f64() / self.time.as_secs_f64().max(1e-6)) as u64
    }

    fn add(&mut self, bytes: usize, time: Duration) {
        if self.time > RATE_TIME || self.bytes > RATE_BYTES {
            (self.bytes, self.time) = (self.bytes / 2, self.time / 2);
        }
        self.bytes += bytes as u64;
        self.time += time;
    }
}

/// A fragment that was sent and is not acknowledged yet.
struct Sent {
    frame: u64,
    bytes: usize,
    at: Instant,
}

/// Statistics of the receipts (acknowledgements) that arrive during one round trip.
struct Round {
    began: Instant,
    fastest: Duration,
    total: Duration,
    receipts: u32,
    /// Whether the send window was full during this round trip. The window grows only then, because only a full window
    /// shows that the link can carry that much.
    was_full: bool,
}

impl Round {
    fn new(began: Instant) -> Self {
        Self { began, fastest: Duration::MAX, total: Duration::ZERO, receipts: 0, was_full: false }
    }
}

/// The send window of a connection. Callers pass the time in; it reads no clock.
pub(super) struct Window {
    size: usize,
    in_flight: VecDeque<Sent>,
    in_flight_bytes: usize,
    /// The shortest round trip seen, taken as the round trip without queueing.
    base: Duration,
    round: Round,
    rate: Rate,
    /// When the transfer last made progress: the time of the last acknowledgement, or of the first fragment sent after
    /// a pause.
    moved: Instant,
}

impl Window {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            size: MIN_WINDOW,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            base: Duration::MAX,
            round: Round::new(now),
            rate: Rate::default(),
            moved: now,
        }
    }

    /// The recent throughput of the connection; `None` if it has carried no data lately.
    pub(super) fn rate(&self, now: Instant) -> Option<Rate> {
        (self.rate.bytes > 0 && !self.has_idled(RATE_LASTS, now)).then_some(self.rate)
    }

    /// The current size of a fragment, in bytes.
    pub(super) fn fragment_bytes(&self, now: Instant) -> usize {
        let fitting = self.rate(now).map_or(0, |rate| rate.within(FRAGMENT_TIME));
        fitting.clamp(MIN_FRAGMENT as u64, MAX_FRAGMENT as u64) as usize
    }

    /// How many bytes the next fragment may have; `None` while the send window is full.
    pub(super) fn available(&mut self, now: Instant) -> Option<usize> {
        if self.has_idled(IDLE, now) {
            let rate = self.rate(now).unwrap_or_default();
            *self = Self::new(now);
            self.rate = rate;
        }
        let is_full = self.in_flight_bytes >= self.size;
        self.round.was_full |= is_full;
        (!is_full).then(|| self.fragment_bytes(now).min(self.size / 4))
    }

    /// Records that `bytes` of the message with the id `frame` were sent, and await acknowledgement.
    pub(super) fn send(&mut self, frame: u64, bytes: usize, at: Instant) {
        if self.in_flight.is_empty() {
            self.moved = at;
        }
        self.in_flight_bytes += bytes;
        self.in_flight.push_back(Sent { frame, bytes, at });
    }

    /// Records an acknowledgement of the oldest fragments in flight.
    pub(super) fn receipt(&mut self, fragments: u64, now: Instant) {
        for _ in 0..fragments {
            let Some(sent) = self.in_flight.pop_front() else {
                return;
            };
            self.in_flight_bytes -= sent.bytes;
            self.rate.add(sent.bytes, now - self.moved);
            self.moved = now;
            let round_trip = now - sent.at;
            self.base = self.base.min(round_trip);
            self.round.fastest = self.round.fastest.min(round_trip);
            self.round.total += round_trip;
            self.round.receipts += 1;
            if sent.at >= self.round.began {
                self.resize();
                self.round = Round::new(now);
            }
        }
    }

    /// Whether any sent part of the message with the id `frame` is still unacknowledged.
    pub(super) fn has(&self, frame: u64) -> bool {
        self.in_flight.iter().any(|sent| sent.frame == frame)
    }

    /// Since when the sender has been waiting for an acknowledgement; `None` if no fragment is in flight.
    pub(super) fn waits_since(&self) -> Option<Instant> {
        (!self.in_flight.is_empty()).then_some(self.moved)
    }

    fn has_idled(&self, time: Duration, now: Instant) -> bool {
        self.in_flight.is_empty() && now - self.moved > time
    }

    /// Resizes the send window at the end of a round trip. The queueing delay is estimated from the fastest
    /// acknowledgement in that time, because a lost packet can delay the others.
    fn resize(&mut self) {
        let round = &self.round;
        let factor = match round.total / round.receipts < self.base + TARGET_DELAY / 2 {
            true => 2.0,
            false => (self.base + TARGET_DELAY).div_duration_f64(round.fastest).clamp(0.5, 1.25),
        };
        if factor < 1.0 || round.was_full {
            let most = HEADROOM + self.rate.within(2 * self.base) as f64;
            self.size = ((self.size as f64 * factor).min(most) as usize).max(MIN_WINDOW);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates sending for 30 s over a link with an endless queue. Returns the send window, the time, the share of
    /// the link that was used, and the longest wait in the queue after the first 5 s.
    fn saturate(bytes_per_s: u64, round_trip: Duration) -> (Window, Instant, f64, Duration) {
        let start = Instant::now();
        let (mut window, mut receipts) = (Window::new(start), VecDeque::new());
        let (mut now, mut free, mut sent, mut longest) = (start, start, 0, Duration::ZERO);
        while now - start < Duration::from_secs(30) {
            while let Some(bytes) = window.available(now) {
                window.send(1, bytes, now);
                if now - start > Duration::from_secs(5) {
                    longest = longest.max(free - now);
                }
                free = free.max(now) + Duration::from_secs_f64(bytes as f64 / bytes_per_s as f64);
                receipts.push_back(free + round_trip);
                sent += bytes;
            }
            now = receipts.pop_front().unwrap();
            window.receipt(1, now);
        }
        let share = sent as f64 / (30 * bytes_per_s) as f64;
        (window, now, share, longest)
    }

    #[test]
    fn the_link_is_used_and_measured_and_its_queue_stays_short() {
        for bytes_per_s in [125_000, 250_000, 1_250_000, 12_500_000] {
            for round_trip in [1, 20, 200, 400].map(Duration::from_millis) {
                let (window, now, share, queue) = saturate(bytes_per_s, round_trip);
                let link = format!("{bytes_per_s} B/s, {round_trip:?}");
                assert!(share > 0.8, "{link}: {share} of it is used");
                assert!(queue < 4 * TARGET_DELAY, "{link}: {queue:?} in the queue");
                let measured = window.rate(now).unwrap().within(Duration::from_secs(1));
                let error = measured.abs_diff(bytes_per_s) as f64 / bytes_per_s as f64;
                assert!(error < 0.2, "{link}: measured {measured}");
            }
        }
    }

    #[test]
    fn an_old_rate_is_discarded_and_the_window_is_reset() {
        let (mut window, now, ..) = saturate(12_500_000, Duration::from_millis(20));
        window.receipt(u64::MAX, now);
        assert!(window.size > MIN_WINDOW);
        let later = now + 2 * RATE_LASTS;
        assert_eq!(window.rate(later), None);
        assert_eq!(window.available(later), Some(MIN_FRAGMENT));
        assert_eq!(window.size, MIN_WINDOW);
    }
}
