//! For how long a target has not answered. Pure: times are arguments.
//!
//! A refused connection or a wrong answer shows that a server is not serving. Silence may only be a pause or lost
//! packets, and a false failover costs a whole TTL. So a service waits longer for a silent server (its "patience"),
//! unless an operator has set the check's timing.

use std::time::Duration;

use tokio::time::Instant;

use super::{Pace, ProbeFailure, Probed};

/// Tracks for how long one target has not answered this member's probes.
#[derive(Debug, Default)]
pub struct Silence {
    /// When the first probe of the current run of failures began.
    since: Option<Instant>,
    /// How long the run of failures had lasted at the last failed probe.
    lasted: Duration,
    /// The number of refused connections and wrong answers since the last successful probe.
    errors: u32,
    /// Whether the target has failed clearly since it was last up, rather than only timed out briefly. If so, services
    /// fail over at once, without the extra time that they allow a target whose probes only time out.
    is_proven: bool,
}

impl Silence {
    /// The upper limit on how long a failover is delayed when a target's probes only time out.
    pub const LONGEST: Duration = Duration::from_secs(30);

    /// How many seconds DNS failover waits after a health check target stops answering. The wait is a tenth of the
    /// records' `ttl`, up to `LONGEST`.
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

    /// Records a successful health check answer that arrived after the check's timeout.
    pub fn answered_late(&mut self, at: Instant) {
        (self.since, self.lasted) = (self.since.map(|_| at), Duration::ZERO);
    }

    /// Whether the health check target has stopped answering, but its failure is not yet definite. A service may then
    /// still wait before it fails over.
    pub fn is_running(&self) -> bool {
        self.since.is_some() && !self.is_proven
    }

    /// How many seconds the target's probes have been timing out. Returns `None` if the failure is definite. Services
    /// delay a failover only for timeouts, not for a definite failure.
    pub fn seconds(&self) -> Option<u32> {
        (!self.is_proven).then_some(self.lasted.as_secs() as u32)
    }
}
