//! One reconcile round of a zone: read the zone, plan, store the intent, make the changes, store the outcome.
//!
//! The order of the steps makes reconciliation safe. The intent to make a change is stored before the change is sent to
//! the provider. That write succeeds only if none of the plan's input documents has changed. Right before each call,
//! this member confirms that it still leads. So whatever the outcome of the call, the next pass knows which record sets
//! Portolan owns.

mod outcome;
mod part;
mod pipeline;
mod send;
mod troubles;
mod without_texts;

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Error;
use portolan_quota::Priority;
use portolan_steering_store::{Scope, SteeringError, ZoneCopy, ZoneState};
use portolan_types::{ToMessage as _, message, now_ms};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::part::FollowUp;
use self::pipeline::Pipeline;
use super::Reconciler;
use super::gauges::ZoneGauges;
use super::zone_memory::ZoneMemory;
use crate::connections::{Postponed, Ticket, backoff, concerns_all};

/// How many times a reconcile round reads the zone again because the zone or its documents have changed meanwhile.
const REREADS: usize = 3;

/// When and how the next reconcile round of a zone runs.
pub(crate) struct NextRound {
    /// The time until the next round.
    pub(crate) after: Duration,
    /// The priority of the next round.
    pub(crate) priority: Priority,
    /// Whether the work of this reconcile round still has to be done.
    pub(crate) is_unfinished: bool,
}

/// Why a reconcile round ended early.
enum EarlyEnd {
    /// The reconciliation stopped early to let more urgent work on the same zone run.
    GaveWay,
    /// Calls to the provider are paused after failures.
    Postponed(Postponed),
    Failed(SteeringError),
}

impl From<SteeringError> for EarlyEnd {
    fn from(error: SteeringError) -> Self {
        Self::Failed(error)
    }
}

/// One reconcile round of one zone, at one of its providers.
pub(super) struct Round<'a> {
    pub(super) reconciler: &'a Reconciler,
    pub(super) gauges: &'a ZoneGauges,
    pub(super) copy: &'a ZoneCopy,
    pub(super) ticket: Arc<Ticket>,
    /// Cancelled when this member no longer leads.
    pub(super) term: &'a CancellationToken,
}

impl Round<'_> {
    /// Brings a zone, or a part of it, to the desired state, as far as possible now.
    pub(super) async fn run(&self, scope: Scope, memory: &mut ZoneMemory) -> NextRound {
        let (zone, ticket) = (&self.copy.zone, &self.ticket);
        let (connections, options) = (&self.reconciler.connections, &self.reconciler.options);
        let least = Duration::from_millis(options.interval_ms);
        let ended = self.try_round(scope.clone(), memory).await;
        let interval = memory.until_next(&scope, least);
        let is_unfinished = ended.is_err()
            || memory.is_pending_at(&ticket.names) && !self.reconciler.store.is_watched(zone);
        let mut priority = ticket.priority.min(Priority::Change);
        let due = match ended {
            Err(EarlyEnd::GaveWay) => {
                return NextRound { after: Duration::ZERO, priority, is_unfinished };
            }
            Ok(verify_in) => {
                memory.failures = 0;
                memory.status.error = None;
                if ticket.priority == Priority::Regular {
                    memory.read_after(least, ticket.waited());
                }
                let waits = [verify_in, memory.next_try(Instant::now())];
                let retry = waits.into_iter().flatten().min();
                // A retry of the unfinished changes is normally skipped if the next periodic read comes sooner. Keep
                // the retry if the vendor's quota limits the calls, because the quota can delay periodic reads for a
                // long time.
                let binding = memory.status.provider.as_ref();
                let is_paced = binding.is_some_and(|it| connections.is_paced(it));
                let retry = retry.filter(|retry| is_paced || *retry < interval);
                priority = retry.map_or(Priority::Regular, |_| Priority::Change);
                retry.unwrap_or(interval)
            }
            Err(EarlyEnd::Postponed(postponed)) => {
                memory.status.state = ZoneState::Failing;
                memory.status.error = Some(postponed.reason);
                postponed.until.saturating_duration_since(Instant::now())
            }
            // A plugin that is being compiled is not a failure. The next round starts when the plugin is ready.
            Err(EarlyEnd::Failed(SteeringError::Compiling { plugin, .. })) => {
                memory.status.state = ZoneState::Unknown;
                memory.status.error = Some(message!(
                    "dns-plugin-being-compiled",
                    "the plugin {plugin} is being compiled"
                ));
                interval
            }
            Err(EarlyEnd::Failed(error @ SteeringError::Awaited { .. })) => {
                memory.status.state = ZoneState::Unknown;
                memory.status.error = Some(error.to_message());
                interval
            }
            Err(EarlyEnd::Failed(error)) => {
                if memory.status.error.as_deref() != Some(&error.to_string()) {
                    tracing::warn!(%zone, %error, "zone could not be reconciled");
                }
                memory.failures += 1;
                memory.status.state = ZoneState::Failing;
                memory.status.error = Some(error.to_message());
                backoff(options, memory.failures)
            }
        };
        if memory.status.state == ZoneState::Failing {
            self.reconciler.inboxes.round_failed(self.copy);
        }
        memory.status.last_reconcile_ms = Some(now_ms());
        let in_ms = u64::try_from(due.as_millis()).unwrap_or(u64::MAX);
        memory.status.next_attempt_ms = Some(now_ms().saturating_add(in_ms));
        if !self.term.is_cancelled() {
            self.reconciler.statuses.publish(self.copy, &memory.status).await;
        }
        NextRound { after: due, priority, is_unfinished }
    }

    async fn try_round(
        &self,
        scope: Scope,
        memory: &mut ZoneMemory,
    ) -> Result<Option<Duration>, EarlyEnd> {
        let (binding, revision) = self.reconciler.connections.queue_of(self.copy).await?;
        memory.status.provider = Some(binding.clone());
        let queue = self.reconciler.connections.queue(&binding);
        let ticket = &self.ticket;
        let slot = ticket.queue(queue.enter(revision, ticket.priority)).await;
        let _slot = slot.ok_or(EarlyEnd::GaveWay)?.map_err(EarlyEnd::Postponed)?;
        let mut parts = Pipeline::new(self, scope);
        let mut verify_in: Option<Duration> = None;
        // Box the futures of the steps to keep a waiting round small, because thousands of rounds may wait for a slot.
        while let Some((mut scope, mut changed)) = Box::pin(parts.next(memory)).await {
            let mut rereads = 0;
            loop {
                let concluded = async { self.conclude(&scope, changed?, memory).await };
                let concluded = Box::pin(concluded).await;
                let follow_up = match concluded {
                    // A stored document that the planned record changes depend on has changed, so plan again.
                    Err(SteeringError::Store(Error::GuardFailed { .. })) if rereads < REREADS => {
                        FollowUp { again: Some(scope), ..FollowUp::default() }
                    }
                    Err(SteeringError::Provider { .. }) if ticket.has_given_way() => {
                        return Err(EarlyEnd::GaveWay);
                    }
                    Err(error) => {
                        if let SteeringError::Provider { error, .. } = &error
                            && concerns_all(error)
                        {
                            queue.pause(&self.reconciler.options, error);
                        }
                        return Err(error.into());
                    }
                    Ok(follow_up) => follow_up,
                };
                verify_in = verify_in.into_iter().chain(follow_up.verify_in).min();
                if follow_up.paused {
                    // Schedule another reconcile round, which makes the throttled changes once the pause is over.
                    verify_in = verify_in.or(Some(backoff(&self.reconciler.options, 1)));
                }
                if follow_up.paused || self.term.is_cancelled() {
                    return Ok(verify_in);
                }
                queue.resume();
                let Some(again) = follow_up.again else {
                    break;
                };
                if rereads == REREADS {
                    let reason = message!(
                        "dns-zone-keeps-changing-while-being",
                        "the zone keeps changing while it is being worked on"
                    );
                    return Err(SteeringError::Unavailable(reason).into());
                }
                rereads += 1;
                let part = self.survey_part(again.clone()).await;
                (scope, changed) = (again, Box::pin(self.change(part, memory)).await);
            }
        }
        Ok(verify_in)
    }
}
