//! The state of survivor mode on this member, zone by zone, and its clock.

use std::collections::BTreeSet;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use portolan_survivor::{LineKey, Quorum, SurvivorStatus};
use portolan_types::Message;

/// The state of one zone on this member.
#[derive(Debug, Clone)]
pub(crate) struct LocalState {
    /// The time of this state, by [`monotonic_ms`].
    pub(crate) at_ms: u64,
    /// How long it is valid. Milliseconds.
    pub(crate) for_ms: u64,
    pub(crate) site: String,
    pub(crate) interval_ms: u64,
    pub(crate) quorum: Quorum,
    /// The lines with which this member has nothing to do.
    pub(crate) free: BTreeSet<LineKey>,
    /// The lines that nobody claims in the zone, according to this member's reads.
    pub(crate) clear: BTreeSet<LineKey>,
    pub(crate) status: SurvivorStatus,
    pub(crate) error: Option<Message>,
    pub(crate) left_out: Vec<String>,
}

/// The time since this machine was started. It runs on while the machine sleeps. Milliseconds.
pub(crate) fn monotonic_ms() -> u64 {
    // Every Linux since 2.6.39 has this clock.
    let Ok(time) = clock_gettime(ClockId::CLOCK_BOOTTIME) else {
        return 0;
    };
    let ms = Duration::from(time).as_millis();
    u64::try_from(ms).unwrap_or(u64::MAX)
}
