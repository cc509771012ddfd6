//! For how long a target has not answered. Pure: times are arguments.
//!
//! A refusal or a wrong answer shows that a server does not serve. A silence may be a pause or lost packets, and a false
//! failover costs a whole TTL. So a name waits longer for a silent server, unless an operator has set the check's timing.

use std::time::Duration;

use tokio::time::Instant;

use super::{Pace, ProbeFailure, Probed};

/// One member's view of one target.
#[derive(Debug, Default)]
pub struct Silence {
    /// When the first probe without a good answer began.
    since: Option<Instant>,
    /// How long that had lasted at the last failure.
    lasted: Duration,
    /// The refusals and wrong answers since then.
    errors: u32,
    /// Whether the target has failed beyond any patience since it was last up.
    is_proven: bool,
}

impl Silence {
    /// The most patience that a name has.
    pub const LONGEST: Duration = Duration::from_secs(30);

    /// The seconds of silence that a name waits for, if its clients keep an answer for `ttl` seconds.
    pub fn patience_s(ttl: u32) -> u32 {
        (ttl / 10).min(Self::LONGEST.as_secs() as u32)
    }

    /// Records a probe that has lasted from `began` until `ended`. `is_up` is the target's state afterwards.
    pub fn record(
        &mut self,
        result: &Result<Probed, ProbeFailure>,
        (began, ended): (Instant, Instant),
        is_up: bool,
        pace: &Pace,
    ) {
        match result {
            Ok(_) => *self = Self { is_proven: self.is_proven && !is_up, ..Self::default() },
            Err(ProbeFailure::Unable(_)) => (self.since, self.lasted) = (None, Duration::ZERO),
            Err(failure) => {
                self.lasted = ended.saturating_duration_since(*self.since.get_or_insert(began));
                self.errors =
                    self.errors.saturating_add(matches!(failure, ProbeFailure::Down(_)).into());
                self.is_proven |= self.errors >= pace.down_after
                    || self.lasted >= Self::LONGEST
                    || !pace.is_patient();
            }
        }
    }

    /// Records a good answer that came after the check's timeout.
    pub fn answered_late(&mut self, at: Instant) {
        (self.since, self.lasted) = (self.since.map(|_| at), Duration::ZERO);
    }

    /// Whether the target is silent now, and a name may still wait for it.
    pub fn is_running(&self) -> bool {
        self.since.is_some() && !self.is_proven
    }

    /// How many seconds it has lasted; none if no patience applies.
    pub fn seconds(&self) -> Option<u32> {
        (!self.is_proven).then_some(self.lasted.as_secs() as u32)
    }
}
