//! The configuration options of DNS steering.

use std::num::NonZeroUsize;
use std::time::Duration;

use portolan_dns::LineCode;
use serde::{Deserialize, Serialize};

/// Steering's options. Every number is a count or has its unit in its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SteeringOptions {
    /// How often each zone is compared with the desired record sets, even if nothing is known to have
    /// changed. A vendor's quota can make it longer. Milliseconds.
    pub interval_ms: u64,
    /// How many provider calls may be sent per second, for each provider without a rate of its own. One call may make
    /// several requests. The provider `local` has no limit.
    pub calls_per_second: u32,
    /// How many zones of one provider are processed at the same time. The limit applies separately to periodic reads,
    /// to previews of changes and to writes, and is four times as high for failovers.
    pub zones_at_once: usize,
    /// The most pages of a zone that are read from a provider. Beyond this, the listing is taken to be endless and
    /// fails.
    pub max_pages: usize,
    /// The time limit for reading a zone from a provider. It also limits a write call, which may read the zone first.
    /// Milliseconds.
    pub read_ms: u64,
    /// The delay before the first retry after a failure. It doubles with each further failure. Milliseconds.
    pub backoff_min_ms: u64,
    /// The longest delay between retries. Milliseconds.
    pub backoff_max_ms: u64,
    /// How often the leader collects the voters' health check results and decides what is up. Milliseconds.
    pub judge_interval_ms: u64,
    /// The ISP line of this member's network. If it is set, this member's health checks decide for the clients of that
    /// line.
    #[serde(deserialize_with = "crate::own_line::own_line")]
    pub line: Option<LineCode>,
    /// How many members on an ISP line must agree on a health check result to override the Raft voters' result. The
    /// override applies only to that line's clients. The leader's setting applies.
    pub min_observers: NonZeroUsize,
    /// How often a member detects the public addresses of its sites that use address detection. A site that stands for
    /// one of the member's uplinks is checked six times as often. Milliseconds.
    pub address_interval_ms: u64,
    /// How long something must be wrong before webhooks are notified. Milliseconds.
    pub alarm_hold_ms: u64,
    /// How long until webhooks are notified again of a problem that persists. 0 means never. Milliseconds.
    pub alarm_repeat_ms: u64,
}

impl SteeringOptions {
    /// The minimum time between two health decisions, however often voters ask for one.
    pub fn min_decision_interval(&self) -> Duration {
        Duration::from_millis(self.judge_interval_ms / 10)
    }
}

impl Default for SteeringOptions {
    fn default() -> Self {
        Self {
            interval_ms: 10_000,
            calls_per_second: 10,
            zones_at_once: 4,
            max_pages: 1_000,
            read_ms: 300_000,
            backoff_min_ms: 1_000,
            backoff_max_ms: 60_000,
            judge_interval_ms: 500,
            line: None,
            min_observers: NonZeroUsize::MIN,
            address_interval_ms: 60_000,
            alarm_hold_ms: 0,
            alarm_repeat_ms: 14_400_000,
        }
    }
}
