//! Turns one member's probes of one target into its observations. Pure: times and randomness are arguments.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use portolan_health::{
    Elsewhere, LineTally, LineVote, Pace, ProbeFailure, ProbeOutcome, Probed, Tally, TargetState,
};
use portolan_lines::targets::{Target, TargetId};
use portolan_types::{ToMessage, message};
use tokio::time::Instant;

use crate::monitor::observations::TargetObservation;
use crate::monitor::vantage::Vantage;

/// The failures in a row of one check at all addresses of one site and family. It outlasts the addresses, so a site whose
/// addresses change faster than they fail is found down all the same.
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

pub(crate) struct TargetWatch<'a> {
    pub(crate) id: &'a TargetId,
    pub(crate) target: &'a Target,
    pace: Pace,
    tally: Tally,
    on_line: LineTally,
    last_up_ms: u64,
    /// What was known of the other sites when the present probe began, if the vote needs that.
    elsewhere: Option<Elsewhere>,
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
            elsewhere: None,
        }
    }

    /// What is to be reported of a new address before its first probe: down, if its site is.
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

    /// Notes that a probe begins. Returns the state on which its timeout depends.
    pub(crate) fn begin(&mut self, vantage: Option<&Vantage>) -> TargetState {
        let in_doubt = vantage.filter(|_| self.on_line.needs_elsewhere());
        self.elsewhere = in_doubt.map(|vantage| vantage.elsewhere(self.id));
        self.tally.state()
    }

    /// Records the result of that probe, and when it ended by both clocks.
    pub(crate) fn record(
        &mut self,
        result: &Result<Probed, ProbeFailure>,
        vantage: Option<&Vantage>,
        at_ms: u64,
        ended: Instant,
    ) -> TargetObservation {
        let (target, tally) = (self.target, &mut self.tally);
        if result.is_ok() {
            self.last_up_ms = at_ms;
        }
        let reason = result.as_ref().err().map(ToMessage::to_message);
        if tally.record(at_ms, ProbeOutcome::from(result), &self.pace) {
            tracing::debug!(%target, sight = ?tally.state(), reason = reason.as_deref(), "target state changed");
        }
        let mut votes = false;
        if let (Some(vantage), Target::Server { .. }) = (vantage, target) {
            let began = result.as_ref().ok().and_then(|it| ended.checked_sub(it.took));
            votes = vantage.record(self.id, began);
            self.on_line.record(result, ended, tally.state(), self.elsewhere);
        }
        TargetObservation {
            state: tally.state(),
            since_ms: tally.since_ms(),
            last_up_ms: self.last_up_ms,
            reason: reason.unwrap_or_default(),
            vote: self.on_line.vote().filter(|_| votes),
            latency_ms: self.on_line.latency_ms(),
        }
    }
}
