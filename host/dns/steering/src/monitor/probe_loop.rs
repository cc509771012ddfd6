//! The loop that repeatedly probes one target.
//!
//! A probe of an unresponsive target takes its whole timeout. So once a probe takes longer than usual, the next one
//! starts on its own connection. The first success cancels the other probes. While the target is unresponsive, one
//! extra probe runs with a much longer timeout. It tells a slow server from a dead one.

use std::pin::pin;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use portolan_health::Silence;
use portolan_health::{ProbeFailure, ProbeOutcome, Probed};
use portolan_lines::targets::Target;
use portolan_types::now_ms;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::monitor::observations::{OwnObservations, TargetObservation};
use crate::monitor::target_watch::{Failures, TargetWatch};
use crate::monitor::vantage::Vantage;

/// Sends probes to health check targets.
pub(crate) trait TargetProber {
    /// Probes a target, with this timeout.
    fn probe(
        &self,
        target: &Target,
        timeout: Duration,
    ) -> impl Future<Output = Result<Probed, ProbeFailure>> + Send;

    /// Whether another probe of a target may start while one is still running.
    fn may_overlap(&self, target: &Target) -> bool;
}

/// The probe loop of one target, with the state that its results are recorded in.
pub(crate) struct ProbeLoop<'a> {
    pub(crate) watch: TargetWatch<'a>,
    pub(crate) of_site: Failures,
    pub(crate) observations: &'a OwnObservations,
    pub(crate) vantage: Option<&'a Vantage>,
}

impl ProbeLoop<'_> {
    /// Probes the target until `end` is cancelled. A probe that is running at that time still counts towards its site's
    /// failure count.
    pub(crate) async fn run(self, prober: &impl TargetProber, end: &CancellationToken) {
        let Self { mut watch, of_site, observations, vantage } = self;
        let (id, target) = (watch.id, watch.target);
        if let Some(inherited) = watch.inherit(&of_site, now_ms()) {
            observations.set(id, inherited);
        }
        let bell = vantage.map(|it| it.bell(id)).unwrap_or_default();
        let (mut under_way, mut late) = (FuturesUnordered::new(), FuturesUnordered::new());
        // The next regular probe starts at `due`. Another target's probe loop may ask for an earlier probe, which is
        // rate-limited: it never starts before `soonest`.
        let (mut due, mut soonest) = (Instant::now(), Instant::now());
        let (mut ended, mut timer) = (pin!(end.cancelled()), pin!(sleep_until(due)));
        loop {
            let (is_idle, has_room) = (under_way.is_empty(), under_way.len() < watch.at_once());
            if timer.deadline() != due {
                timer.as_mut().reset(due);
            }
            tokio::select! {
                biased;
                Some((attempt, result)) = under_way.next() => {
                    of_site.record(ProbeOutcome::from(&result));
                    if end.is_cancelled() {
                        return;
                    }
                    let now = Instant::now();
                    observations.measurements.record(id, result.as_ref().ok(), now_ms());
                    observations.set(id, watch.record((attempt, &result), vantage, now_ms(), now));
                    let has_timed_out = matches!(result, Err(ProbeFailure::Silent(_))) && attempt.has_expired(now);
                    if !watch.awaits_late_answer() {
                        late.clear();
                    } else if late.is_empty() && has_timed_out && prober.may_overlap(target) {
                        late.push(prober.probe(target, Silence::LONGEST));
                    }
                    if result.is_ok() || watch.at_once() == 1 {
                        under_way.clear();
                    }
                    if under_way.is_empty() || now < attempt.overdue_at {
                        let pause_ms = watch.due_ms(rand::random()).saturating_sub(now_ms());
                        due = now + Duration::from_millis(pause_ms);
                    }
                }
                Some(result) = late.next(), if !late.is_empty() => watch.record_late(result.is_ok(), Instant::now()),
                () = &mut ended, if is_idle => return,
                () = &mut timer, if has_room && !end.is_cancelled() => {
                    let now = Instant::now();
                    let attempt = watch.begin(vantage, now, !is_idle);
                    (due, soonest) = (attempt.overdue_at, now + (attempt.overdue_at - now) / 2);
                    if !is_idle {
                        if watch.is_up() && let Some(seen) = observations.of(id) {
                            observations.set(id, TargetObservation { is_missed: true, ..seen });
                        }
                        if !prober.may_overlap(target) {
                            continue;
                        }
                        vantage.inspect(|it| it.call_peers(id));
                    }
                    under_way.push(async move { (attempt, prober.probe(target, attempt.timeout).await) });
                }
                () = bell.notified(), if vantage.is_some() && is_idle && watch.is_up() => due = due.min(soonest),
            }
        }
    }
}

#[cfg(test)]
mod tests;
