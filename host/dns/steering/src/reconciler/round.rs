//! One round of a zone: read it, decide, store the intent, make the changes, store the outcome.
//!
//! This order makes it safe. The intent is stored before the provider hears of a change, guarded by
//! everything that the decision is based on. Right before each call, this member confirms that it still
//! leads. Whatever the outcome of the call, the next round knows which record sets are owned.

mod outcome;
mod send;
mod troubles;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use portolan_connections::{Postponed, Ticket, backoff, concerns_all};
use portolan_consensus::{Consistency, Error};
use portolan_dns::{Action, ActionKind, DnsProvider as _, RecordKey};
use portolan_sandbox::quota::Priority;
use portolan_steering_store::{Scope, SteeringError, ZoneCopy, ZoneState};
use portolan_types::now_ms;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument as _;

use self::outcome::is_made;
use super::Reconciler;
use super::gauges::ZoneGauges;
use super::zone_memory::ZoneMemory;
use crate::planner::{Survey, ended_abnormally};

/// How often a round reads the zone again because the zone or its documents have changed meanwhile.
const REREADS: usize = 3;

/// How many parts of a zone are in work at the same time: one is changed while the next two are read.
const PARTS_AT_ONCE: usize = 3;

/// What follows a round.
pub(crate) struct NextRound {
    /// The time until the next round.
    pub(crate) after: Duration,
    /// The priority of that round.
    pub(crate) priority: Priority,
    /// Whether the work of this round still has to be done.
    pub(crate) is_unfinished: bool,
}

/// Why a round ended early.
enum EarlyEnd {
    /// More urgent work waits for the zone.
    GaveWay,
    /// The binding is paused.
    Postponed(Postponed),
    Failed(SteeringError),
}

impl From<SteeringError> for EarlyEnd {
    fn from(error: SteeringError) -> Self {
        Self::Failed(error)
    }
}

/// What was read of a part of a zone, and when.
struct SurveyedPart {
    scope: Scope,
    began: Instant,
    survey: Result<Survey, SteeringError>,
}

/// What is left to do after the changes of a part.
#[derive(Default)]
struct FollowUp {
    /// What has changed since it was read. It is read again at once.
    again: Option<Scope>,
    /// Some changes may become visible only later. Read the zone again after this time.
    verify_in: Option<Duration>,
    /// Whether the provider asked for a pause.
    paused: bool,
}

/// One round of one zone, at one of its providers.
pub(super) struct Round<'a> {
    pub(super) reconciler: &'a Reconciler,
    pub(super) gauges: &'a ZoneGauges,
    pub(super) copy: &'a ZoneCopy,
    /// Cancelled when this member no longer leads.
    pub(super) term: &'a CancellationToken,
}

impl Round<'_> {
    /// Brings a zone, or a part of it, to the desired state, as far as possible now. It has the priority of the
    /// current [`Ticket`].
    pub(super) async fn run(&self, scope: Scope, memory: &mut ZoneMemory) -> NextRound {
        let (zone, ticket) = (&self.copy.zone, Ticket::current());
        let (connections, options) = (&self.reconciler.connections, &self.reconciler.options);
        let least = Duration::from_millis(options.interval_ms);
        let ended = self.try_round(scope.clone(), memory).await;
        let interval = memory.until_next(&scope, least);
        let is_unfinished = ended.is_err() || memory.is_pending_at(&ticket.names);
        let mut priority = ticket.priority.min(Priority::Change);
        let due = match ended {
            Err(EarlyEnd::GaveWay) => {
                return NextRound {
                    after: Duration::ZERO,
                    priority,
                    is_unfinished,
                };
            }
            Ok(verify_in) => {
                memory.failures = 0;
                memory.status.error = None;
                if ticket.priority == Priority::Regular {
                    memory.read_after(least, ticket.waited());
                }
                let waits = [verify_in, memory.next_try(Instant::now())];
                let retry = waits.into_iter().flatten().min();
                // Under a quota a regular read may come much later than it is due, so a retry does not rely on one.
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
            // Work in progress, not a failure. The next round starts when the plugin is ready.
            Err(EarlyEnd::Failed(SteeringError::Compiling { plugin, .. })) => {
                memory.status.state = ZoneState::Unknown;
                memory.status.error = Some(format!("the plugin {plugin} is being compiled"));
                interval
            }
            Err(EarlyEnd::Failed(error @ SteeringError::Awaited { .. })) => {
                memory.status.state = ZoneState::Unknown;
                memory.status.error = Some(error.to_string());
                interval
            }
            Err(EarlyEnd::Failed(error)) => {
                if memory.status.error.as_deref() != Some(&error.to_string()) {
                    tracing::warn!(%zone, %error, "zone could not be reconciled");
                }
                memory.failures += 1;
                memory.status.state = ZoneState::Failing;
                memory.status.error = Some(error.to_string());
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
            self.reconciler
                .statuses
                .publish(self.copy, &memory.status)
                .await;
        }
        NextRound {
            after: due,
            priority,
            is_unfinished,
        }
    }

    async fn try_round(
        &self,
        scope: Scope,
        memory: &mut ZoneMemory,
    ) -> Result<Option<Duration>, EarlyEnd> {
        let (binding, revision) = self.reconciler.connections.queue_of(self.copy).await?;
        memory.status.provider = Some(binding.clone());
        let queue = self.reconciler.connections.queue(&binding);
        let ticket = Ticket::current();
        let slot = ticket.queue(queue.enter(revision, ticket.priority)).await;
        let _slot = slot
            .ok_or(EarlyEnd::GaveWay)?
            .map_err(EarlyEnd::Postponed)?;
        let parts = scope.parts().into_iter().map(|part| self.survey_part(part));
        let mut parts = stream::iter(parts).buffered(PARTS_AT_ONCE);
        let mut verify_in: Option<Duration> = None;
        while let Some(mut part) = parts.next().await {
            let mut rereads = 0;
            loop {
                let scope = part.scope.clone();
                // Boxed, because thousands of rounds may wait for a slot.
                let follow_up = match Box::pin(self.act(part, memory)).await {
                    // Somebody else wrote, so decide again.
                    Err(SteeringError::Store(Error::GuardFailed { .. })) if rereads < REREADS => {
                        FollowUp {
                            again: Some(scope),
                            ..FollowUp::default()
                        }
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
                    // The changes that were throttled are made when the pause is over.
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
                    let reason = "the zone keeps changing while it is being worked on".to_owned();
                    return Err(SteeringError::Unavailable(reason).into());
                }
                rereads += 1;
                part = self.survey_part(again).await;
            }
        }
        Ok(verify_in)
    }

    /// How long to wait before a change that may not be visible yet is read again.
    fn settle_time(&self, survey: &Survey) -> Duration {
        survey.caps.settle.max(backoff(&self.reconciler.options, 1))
    }

    /// Reads a part of a zone in a task of its own.
    fn survey_part(&self, scope: Scope) -> impl Future<Output = SurveyedPart> + use<> {
        let (planner, copy) = (Arc::clone(&self.reconciler.planner), self.copy.clone());
        async move {
            let began = Instant::now();
            let part = scope.clone();
            let survey = async move { planner.survey(&copy, part, Consistency::Stale).await };
            let survey = Ticket::current().scope(survey);
            let survey = AbortOnDropHandle::new(tokio::spawn(survey.in_current_span())).await;
            SurveyedPart {
                scope,
                began,
                survey: survey.unwrap_or_else(|error| Err(ended_abnormally(&error))),
            }
        }
    }

    /// Makes the changes that are due in a part of the zone, and updates the status.
    async fn act(
        &self,
        part: SurveyedPart,
        memory: &mut ZoneMemory,
    ) -> Result<FollowUp, SteeringError> {
        let (zone, inboxes) = (&self.copy.zone, &self.reconciler.inboxes);
        let (scope, mut survey) = (&part.scope, part.survey?);
        let is_whole = *scope == Scope::Zone;
        let mut unmanaged = vec![];
        if is_whole {
            let creates = survey.plan.actions.iter();
            let creates = creates.filter(|action| action.kind == ActionKind::Create);
            let size = survey.observed.sets.len() + creates.count();
            memory.record_full_read(part.began, size, survey.provider.is_remote());
            unmanaged = memory.find_unmanaged_changes(&survey.observed)?;
        }
        for (key, reason) in memory.new_refusals(scope, &survey.plan) {
            let binding = &survey.origin.binding;
            tracing::warn!(%zone, %binding, %key, reason, "record set refused");
        }
        let now = Instant::now();
        let mut sorted = memory.sort(scope, &survey.plan, now);
        let planned = survey.plan.changes().map(|action| action.key.clone());
        let planned = memory.left(scope, planned);
        self.gauges.planned(self.copy, planned, memory.refused());

        // A failover leaves other changes, which may be thousands, to the round after it.
        let (ticket, due) = (Ticket::current(), sorted.due.len());
        sorted.due.retain(|action| ticket.covers(&action.key.name));
        let is_partial = sorted.due.len() < due;

        let mut index = std::mem::take(&mut survey.index);
        let moved = self.write_intent(&survey, &mut index, &sorted.due).await?;
        sorted
            .due
            .retain(|action| !moved.contains(&action.key.name));
        let asked: Vec<RecordKey> = sorted.due.iter().map(|it| it.key.clone()).collect();
        let sent = self
            .send_changes(&survey, sorted.due, memory.one_by_one)
            .await;
        let mut follow_up = self.record_results(&survey, &sent.results, memory, moved);
        self.write_outcome(&survey, &mut index, &sent.results)
            .await?;

        let made = sent.results.iter().filter(|(_, result)| is_made(result));
        let made = made.map(|(action, _)| action);
        inboxes.round_ended(scope, part.began, &survey, made.clone());
        match is_whole {
            // Nobody else writes into the store.
            true if asked.is_empty() || !survey.provider.is_remote() => {}
            true => {
                let before = std::mem::take(&mut survey.observed);
                memory.unmanaged.record_write(before, asked.into_iter());
            }
            false => memory.unmanaged.record_more(asked.into_iter()),
        }
        let made: BTreeSet<&RecordKey> = made.map(|action| &action.key).collect();
        let left_over = survey.plan.changes().map(|action| &action.key);
        let left_over = left_over.filter(|key| !made.contains(key)).cloned();
        let pending = memory.left(scope, left_over);
        let refusals = memory.refused();
        let status = &mut memory.status;
        (status.pending, status.refused) = (pending, refusals);
        if is_whole {
            status.unmanaged = survey.plan.unmanaged;
        }
        let troubles = troubles::of(&survey.plan, sorted.waiting, &sent.results, memory);
        // A failover does not show that a provider which has just joined has the rest of the zone.
        let is_known = memory.has_full_read() || !survey.is_mirrored;
        let status = &mut memory.status;
        status.name_troubles(scope, troubles.into_iter().chain(unmanaged));
        if is_known && status.pending == 0 && sent.stopped.is_none() {
            status.state = ZoneState::InSync;
            status.last_good_ms = Some(now_ms());
            memory.one_by_one = false;
            self.gauges.good(self.copy, now_ms());
        } else {
            status.state = ZoneState::Pending;
        }
        if let Some(error) = sent.stopped {
            return Err(error);
        }
        let settling = survey.plan.actions.iter().any(Action::is_waiting);
        if settling {
            follow_up.verify_in = Some(self.settle_time(&survey));
        }
        if is_partial {
            follow_up.verify_in = Some(Duration::ZERO);
        }
        Ok(follow_up)
    }
}
