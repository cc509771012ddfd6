//! How often a target is probed, and how many results in a row change its state.

use std::time::Duration;

use portolan_dns::InvalidField;
use portolan_types::{Message, message};

use super::state::TargetState;

/// One hour: the upper limit of a check's durations, and of the fail-back delay.
pub(super) const HOUR_MS: u64 = 3_600_000;
/// The shortest interval between probes. More frequent probes gain nothing, and some targets take them for an attack.
const MIN_INTERVAL_MS: u64 = 200;
/// The shortest allowed probe timeout. With a timeout below the round trip time to another city, every target there
/// would be reported as down.
const MIN_TIMEOUT_MS: u64 = 50;
const MAX_TIMEOUT_MS: u64 = 60_000;
const MAX_IN_A_ROW: u64 = 100;

/// How often a target is probed, how long a probe may take, and how many results in a row change its state. Times are
/// in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Pace {
    /// From the end of one probe to the start of the next.
    pub interval_ms: u64,
    /// How long one probe may take, from the first packet to the last byte.
    pub timeout_ms: u64,
    /// The interval while the target is down. Defaults to `interval_ms`.
    pub down_interval_ms: Option<u64>,
    /// The timeout while the target is down. Defaults to `timeout_ms`.
    pub down_timeout_ms: Option<u64>,
    /// After this many failures in a row, a member reports the target as down.
    pub down_after: u32,
    /// After this many successes in a row, a member reports a target that was down as up again.
    pub up_after: u32,
    /// How long a recovered health check target must stay up before DNS sends clients to it again. Each further outage
    /// within an hour doubles this time, up to one hour. With 0, clients are sent back at once.
    pub stable_ms: u64,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            interval_ms: 1_000,
            // The default timeout is longer than one second, because TCP waits one second before it resends a lost
            // first packet (RFC 6298 §2). So a single lost packet does not fail the probe.
            timeout_ms: 1_500,
            down_interval_ms: None,
            down_timeout_ms: None,
            down_after: 3,
            up_after: 5,
            stable_ms: 60_000,
        }
    }
}

impl Pace {
    /// Whether the check's interval, timeout and failure count are all at their defaults. With the defaults, a service
    /// waits extra time before it fails over from a server whose probes only time out. Custom timings are applied
    /// exactly, with no extra wait.
    pub fn is_patient(&self) -> bool {
        let timing = |it: &Self| {
            (
                it.interval_ms,
                it.timeout_ms,
                it.down_after,
                it.interval_ms(TargetState::Down),
                it.timeout(TargetState::Down),
            )
        };
        timing(self) == timing(&Self::default())
    }

    /// The interval for a target in this state.
    pub fn interval_ms(&self, state: TargetState) -> u64 {
        match state {
            TargetState::Down => self.down_interval_ms.unwrap_or(self.interval_ms),
            TargetState::Up | TargetState::Unknown => self.interval_ms,
        }
    }

    /// The timeout for a target in this state.
    pub fn timeout(&self, state: TargetState) -> Duration {
        Duration::from_millis(match state {
            TargetState::Down => self.down_timeout_ms.unwrap_or(self.timeout_ms),
            TargetState::Up | TargetState::Unknown => self.timeout_ms,
        })
    }

    /// How long a probe may run before it is overdue, if the last successful probe took `usual`. The next probe may
    /// then start while it is still running.
    pub fn overdue(&self, usual: Duration) -> Duration {
        Duration::from_millis(self.interval_ms / 5).max(2 * usual)
    }

    /// Checks that each setting is within its limits.
    pub(super) fn validate(&self) -> Result<(), InvalidField> {
        let intervals = MIN_INTERVAL_MS..=HOUR_MS;
        let timeouts = MIN_TIMEOUT_MS..=MAX_TIMEOUT_MS;
        let counts = 1..=MAX_IN_A_ROW;
        let ms = &Message::word("milliseconds");
        let bounds = [
            ("interval_ms", Some(self.interval_ms), intervals.clone(), ms),
            ("timeout_ms", Some(self.timeout_ms), timeouts.clone(), ms),
            ("down_interval_ms", self.down_interval_ms, intervals, ms),
            ("down_timeout_ms", self.down_timeout_ms, timeouts, ms),
            (
                "down_after",
                Some(self.down_after.into()),
                counts.clone(),
                &message!("check-failures-in-row", "failures in a row"),
            ),
            (
                "up_after",
                Some(self.up_after.into()),
                counts,
                &message!("check-successes-in-row", "successes in a row"),
            ),
            ("stable_ms", Some(self.stable_ms), 0..=HOUR_MS, ms),
        ];
        for (field, given, allowed, unit) in bounds {
            if let Some(given) = given.filter(|given| !allowed.contains(given)) {
                let (least, most) = allowed.into_inner();
                let sentence = message!(
                    "check-is-write-to-given-least",
                    "is {given}; write {least} to {most} {unit}"
                );
                return Err(InvalidField::new(field, sentence));
            }
        }
        Ok(())
    }
}
