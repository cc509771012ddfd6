//! This member's per-zone state of survivor mode (failover without a quorum), and the clock that this mode uses.

use std::collections::BTreeSet;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use portolan_survivor::{LineKey, Quorum, SurvivorStatus};
use portolan_types::Message;

/// The state of survivor mode (failover without a quorum) in one zone on this member.
#[derive(Debug, Clone)]
pub(crate) struct LocalState {
    /// The time of this state, by [`monotonic_ms`].
    pub(crate) at_ms: u64,
    /// How long this state stays valid after `at_ms`. Milliseconds.
    pub(crate) for_ms: u64,
    pub(crate) site: String,
    pub(crate) interval_ms: u64,
    pub(crate) quorum: Quorum,
    /// The ISP lines that this member allows the leader to move to another site. It is empty unless this member has a
    /// quorum, no DNS write in flight, and no takeover left to report to the group. It leaves out lines that this
    /// member took over or asked for without a quorum, and has not released.
    pub(crate) free: BTreeSet<LineKey>,
    /// The ISP lines that no site has taken over during a loss of quorum, and that no site has asked to take over. This
    /// member learns that from the TXT records that the sites publish in the zone.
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
