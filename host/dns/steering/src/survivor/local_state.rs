//! The state of survivor mode on this member for each zone, and the clock that survivor mode uses.

use std::collections::BTreeSet;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use portolan_survivor::{LineKey, Quorum, SurvivorStatus};
use portolan_types::Message;

/// The state of survivor mode in one zone on this member.
#[derive(Debug, Clone)]
pub(crate) struct LocalState {
    /// The time of this state, by [`monotonic_ms`].
    pub(crate) at_ms: u64,
    /// How long this state stays valid after `at_ms`. Milliseconds.
    pub(crate) for_ms: u64,
    pub(crate) site: String,
    pub(crate) interval_ms: u64,
    pub(crate) quorum: Quorum,
    /// The lines that the group may move as far as this member is concerned: it has a quorum, and no claim, write in
    /// flight or unreported move.
    pub(crate) free: BTreeSet<LineKey>,
    /// The lines that nobody claims in the zone, according to this member's reads.
    pub(crate) clear: BTreeSet<LineKey>,
    pub(crate) status: SurvivorStatus,
    pub(crate) error: Option<Message>,
    pub(crate) left_out: Vec<String>,
}

/// The time since this machine booted, including time spent suspended. Milliseconds.
pub(crate) fn monotonic_ms() -> u64 {
    // Every Linux since 2.6.39 has this clock.
    let Ok(time) = clock_gettime(ClockId::CLOCK_BOOTTIME) else {
        return 0;
    };
    let ms = Duration::from(time).as_millis();
    u64::try_from(ms).unwrap_or(u64::MAX)
}
