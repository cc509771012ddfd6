//! Turns one member's probes of one target into its observations. Pure: times and randomness are arguments.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use portolan_health::Silence;
use portolan_health::{
    Elsewhere, LineTally, LineVote, Pace, ProbeFailure, ProbeOutcome, Probed, Tally, TargetState,
};
use portolan_lines::targets::{Target, TargetId};
use portolan_types::{ToMessage, message};
use tokio::time::Instant;

use crate::monitor::observations::TargetObservation;
use crate::monitor::vantage::Vantage;

/// How many probes of one target may be under way together.
const MOST_AT_ONCE: u32 = 3;

/// Counts the consecutive failures of one health check, over all of a site's addresses in one IP family. The count
/// survives address changes. So a site is found to be down even if its address changes too often for any one address to
/// fail enough probes.
#[derive(Clone, Default)]
pub(crate) struct Failures(Arc<AtomicU32>);

impl Failures {
    pub(crate) fn record(&self, outcome: ProbeOutcome) {
        match outcome {
            ProbeOutcome::Success => self.0.store(0, Relaxed),
            ProbeOutcome::Failure => drop(self.0.fetch_add(1, Relaxed)),
            ProbeOutcome::Inability => {}
        }
    }

    fn are_enough(&self, pace: &Pace) -> bool {
        self.0.load(Relaxed) >= pace.down_after.max(1)
    }
}

/// A probe that is under way.
#[derive(Clone, Copy)]
pub(crate) struct Attempt {
    pub(crate) timeout: Duration,
    began: Instant,
    pub(crate) overdue_at: Instant,
    /// Whether other sites were reachable when this probe began. Set only if this member needs it to rule out a failure
    /// of its own uplink.
    elsewhere: Option<Elsewhere>,
}

impl Attempt {
    /// Whether the probe's timeout has passed. This can happen before `overdue_at`, which is derived from how long the
    /// last answer took.
    pub(crate) fn has_expired(&self, now: Instant) -> bool {
        now >= self.began + self.timeout
    }
}

pub(crate) struct TargetWatch<'a> {
    pub(crate) id: &'a TargetId,
    pub(crate) target: &'a Target,
    pace: Pace,
    tally: Tally,
    on_line: LineTally,
    last_up_ms: u64,
    /// How long the last good probe took.
    usual: Duration,
    silence: Silence,
    /// Whether the target answers, but after the timeout.
    is_slow: bool,
    /// When a probe last timed out while the target was down.
    silent_at: Option<Instant>,
}

impl<'a> TargetWatch<'a> {
    pub(crate) fn new(id: &'a TargetId, target: &'a Target, now_ms: u64) -> Self {
        Self {
            id,
            target,
            pace: target.pace(),
            tally: Tally::new(now_ms),
            on_line: LineTally::default(),
            last_up_ms: 0,
            usual: Duration::ZERO,
            silence: Silence::default(),
            is_slow: false,
            silent_at: None,
        }
    }

    /// A new address of a site starts as down if the site's other addresses have already failed often enough. This
    /// applies that rule before the address's first probe. Returns the initial "down" observation, or `None` if the
    /// rule does not apply.
    pub(crate) fn inherit(&mut self, of_site: &Failures, now_ms: u64) -> Option<TargetObservation> {
        of_site.are_enough(&self.pace).then(|| {
            self.tally.presume_down(now_ms);
            TargetObservation {
                state: self.tally.state(),
                since_ms: now_ms,
                last_up_ms: 0,
                reason: message!(
                    "dns-site-other-addresses-failed",
                    "the site's other addresses have failed"
                ),
                vote: None,
                latency_ms: None,
                silent_s: None,
                is_missed: false,
            }
        })
    }

    /// When the next probe is due.
    pub(crate) fn due_ms(&self, random: u64) -> u64 {
        match self.on_line.vote() {
            Some(LineVote::Suspect) => self.tally.due_in_doubt_ms(&self.pace, random, true),
            _ => self.tally.due_ms(&self.pace, random),
        }
    }

    /// Whether the target is up for this member.
    pub(crate) fn is_up(&self) -> bool {
        self.tally.state() == TargetState::Up
    }

    /// How many probes of the target may run at the same time. More than one is allowed only while further failures
    /// could trigger a failover.
    pub(crate) fn at_once(&self) -> usize {
        let is_urgent = self.is_up()
            || self.silence.is_running() && self.silent_at.is_some()
            || self.on_line.vote() == Some(LineVote::Suspect);
        if is_urgent { self.pace.down_after.clamp(1, MOST_AT_ONCE) as usize } else { 1 }
    }

    /// Whether the target has been timing out only briefly, so that a slow reply could still show that it is alive and
    /// prevent a failover.
    pub(crate) fn awaits_late_answer(&self) -> bool {
        self.silence.is_running()
    }

    /// Records the result of a health check probe that was sent with a longer timeout than usual. That probe tells a
    /// slow server from a dead one.
    pub(crate) fn record_late(&mut self, is_good: bool, ended: Instant) {
        self.is_slow = is_good;
        if is_good {
            self.silence.answered_late(ended);
        }
    }

    /// Starts a probe. `overlaps` says that an earlier probe is overdue and still running.
    pub(crate) fn begin(&self, vantage: Option<&Vantage>, now: Instant, overlaps: bool) -> Attempt {
        let in_doubt = vantage.filter(|_| overlaps || self.on_line.needs_elsewhere());
        Attempt {
            timeout: self.pace.timeout(self.tally.state()),
            began: now,
            overdue_at: now + self.pace.overdue(self.usual),
            elsewhere: in_doubt.map(|vantage| vantage.elsewhere(self.id)),
        }
    }

    /// Records the result of a probe, and returns the new observation. `at_ms` and `ended` are its end by the wall
    /// clock and the monotonic clock.
    pub(crate) fn record(
        &mut self,
        (attempt, result): (Attempt, &Result<Probed, ProbeFailure>),
        vantage: Option<&Vantage>,
        at_ms: u64,
        ended: Instant,
    ) -> TargetObservation {
        let (target, tally) = (self.target, &mut self.tally);
        if let Ok(probed) = result {
            (self.last_up_ms, self.usual) = (at_ms, probed.took);
        }
        let reason = result.as_ref().err().map(ToMessage::to_message);
        if tally.record(at_ms, ProbeOutcome::from(result), &self.pace) {
            tracing::debug!(%target, sight = ?tally.state(), reason = reason.as_deref(), "target state changed");
        }
        let state = tally.state();
        self.silence.record(result, (attempt.began, ended), state == TargetState::Up, &self.pace);
        self.is_slow &= result.is_err();
        if state == TargetState::Down && matches!(result, Err(ProbeFailure::Silent(_))) {
            self.silent_at = Some(ended);
        }
        // Remember this health check target's timeout for two probe rounds. The cause may be this member's own network
        // link. The probes of the other targets would then fail too, but may need that long to do so.
        let round = Duration::from_millis(self.pace.interval_ms(TargetState::Down))
            + self.pace.timeout(TargetState::Down);
        self.silent_at.take_if(|at| ended > *at + 2 * round);
        let mut votes = false;
        if let (Some(vantage), Target::Server { .. }) = (vantage, target) {
            let began = result.as_ref().ok().and_then(|it| ended.checked_sub(it.took));
            votes = vantage.record(self.id, began);
            let failed = ended.min(attempt.overdue_at);
            self.on_line.record(result, failed, tally.state(), attempt.elsewhere);
        }
        TargetObservation {
            state: tally.state(),
            since_ms: tally.since_ms(),
            last_up_ms: self.last_up_ms,
            reason: reason.unwrap_or_default(),
            vote: self.on_line.vote().filter(|_| votes),
            latency_ms: self.on_line.latency_ms(),
            silent_s: self.silence.seconds().filter(|_| state == TargetState::Down),
            is_missed: !self.is_slow
                && (self.silent_at.is_some()
                    || ProbeOutcome::from(result) == ProbeOutcome::Failure),
        }
    }
}
