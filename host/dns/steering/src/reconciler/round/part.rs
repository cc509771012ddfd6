//! The three steps of reconciling one part of a zone: read it, send its changes, and store the results.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{Consistency, Txn};
use portolan_dns::{Action, ActionKind, DnsProvider as _, DomainName, RecordKey, RecordSet};
use portolan_lines::targets::Target;
use portolan_steering_store::{EventKind, RecordTrouble, Scope, SteeringError, ZoneState};
use portolan_types::{Message, now_ms};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument as _;

use super::outcome::is_made;
use super::send::SentChanges;
use super::{Round, troubles};
use crate::connections::backoff;
use crate::planner::{OwnershipIndex, Survey, ended_abnormally};
use crate::reconciler::what_if::WhatIf;
use crate::reconciler::zone_memory::{SortedChanges, ZoneMemory};

/// The result of reading and planning a part of a zone, and when the read began.
pub(super) struct SurveyedPart {
    pub(super) scope: Scope,
    began: Instant,
    survey: Result<Survey, SteeringError>,
}

/// What is left to do after the changes of a part of a zone were sent.
#[derive(Default)]
pub(super) struct FollowUp {
    /// The domain names whose records have changed since the reconciler read them. They are read again at once.
    pub(super) again: Option<Scope>,
    /// Some changes may become visible only later. Read the zone again after this time.
    pub(super) verify_in: Option<Duration>,
    /// Whether the provider asked for a pause.
    pub(super) paused: bool,
}

/// A part of a zone whose changes were sent, and whose results are not stored yet.
pub(super) struct ChangedPart {
    began: Instant,
    survey: Survey,
    index: OwnershipIndex,
    asked: Vec<RecordKey>,
    sent: SentChanges,
    /// The domain names whose changes were skipped. The changes were planned from a stored document that has been
    /// modified since.
    moved: BTreeSet<DomainName>,
    waiting: Vec<(RecordKey, Message)>,
    unmanaged: Vec<RecordTrouble>,
    /// Whether changes were left to the next reconcile round.
    is_partial: bool,
}

impl ChangedPart {
    /// Whether the next batch of names may be sent before this batch's results are stored. That is allowed only if all
    /// changes succeeded and the provider is the embedded DNS server.
    pub(super) fn can_wait(&self) -> bool {
        !self.survey.provider.is_remote()
            && self.moved.is_empty()
            && self.sent.stopped.is_none()
            && self.sent.results.iter().all(|(_, result)| is_made(result))
    }
}

impl Round<'_> {
    /// How long to wait before reading the provider's records again, to check a change that may not be visible yet.
    pub(super) fn settle_time(&self, survey: &Survey) -> Duration {
        survey.caps.settle.max(backoff(&self.reconciler.options, 1))
    }

    /// Spawns a task that reads the records at the domain names in `scope` from the provider, and plans the changes
    /// that they need. The task starts before the returned future is polled.
    pub(super) fn survey_part(&self, scope: Scope) -> impl Future<Output = SurveyedPart> + use<> {
        let (planner, copy) = (Arc::clone(&self.reconciler.planner), self.copy.clone());
        let (began, part) = (Instant::now(), scope.clone());
        let ticket = Arc::clone(&self.ticket);
        let survey =
            async move { planner.survey_with(ticket, &copy, part, Consistency::Stale).await };
        let task = AbortOnDropHandle::new(tokio::spawn(survey.in_current_span()));
        async move {
            let survey = task.await;
            SurveyedPart {
                scope,
                began,
                survey: survey.unwrap_or_else(|error| Err(ended_abnormally(&error))),
            }
        }
    }

    /// Writes the pending record changes for one part of the zone to the DNS provider.
    pub(super) async fn change(
        &self,
        part: SurveyedPart,
        memory: &mut ZoneMemory,
    ) -> Result<Box<ChangedPart>, SteeringError> {
        let zone = &self.copy.zone;
        let (scope, mut survey) = (&part.scope, part.survey?);
        let mut unmanaged = vec![];
        if *scope == Scope::Zone {
            let creates = survey.plan.actions.iter();
            let creates = creates.filter(|action| action.kind == ActionKind::Create);
            let size = survey.observed.sets.len() + creates.count();
            memory.record_full_read(part.began, size, survey.provider.is_remote());
            unmanaged = memory.find_unmanaged_changes(&survey.observed)?;
        }
        for (key, reason) in memory.new_refusals(scope, &survey.plan) {
            let binding = &survey.origin.binding;
            tracing::warn!(%zone, %binding, %key, reason = reason.as_str(), "record set refused");
        }
        let now = Instant::now();
        memory.contested.record_read(&survey.plan);
        if survey.plan.changes().any(|action| memory.contested.proves_rival(action, now)) {
            self.reconciler.store.yield_if_restored(zone).await?;
        }
        let mut sorted = if self.reconciler.store.is_watched(zone) {
            // Portolan only watches this zone, so it just lists the changes that it would make. Update a clone of that
            // list, and replace the original only once the resulting events are stored. If storing fails, the next pass
            // then reports the events again.
            let mut what_if = memory.what_if.clone();
            self.record_what_if(what_if.compare(scope, &survey.plan, &survey.observed, now))
                .await?;
            memory.what_if = what_if;
            self.reconciler.inboxes.watched.record(scope, &survey);
            SortedChanges::default()
        } else {
            memory.what_if = WhatIf::default();
            self.reconciler.inboxes.watched.forget(self.copy);
            memory.sort(scope, &survey.plan, now, self.ends_outage())
        };
        let planned = survey.plan.changes().map(|action| action.key.clone());
        let planned = memory.left(scope, planned);
        self.gauges.planned(self.copy, planned, memory.refused());

        // A reconcile round for a failover makes only the changes that belong to that failover. The others, which may
        // be thousands, wait for the next round.
        let (ticket, due) = (&self.ticket, sorted.due.len());
        sorted.due.retain(|action| ticket.covers(&action.key.name));
        let is_partial = sorted.due.len() < due;

        let again = self.write_learnt(&survey).await?;
        let mut index = std::mem::take(&mut survey.index);
        let mut moved = self.write_intent(&survey, &mut index, &sorted.due).await?;
        sorted.due.retain(|action| !moved.contains(&action.key.name));
        moved.extend(again);
        let asked: Vec<RecordKey> = sorted.due.iter().map(|it| it.key.clone()).collect();
        let sent = self.send_changes(&survey, sorted.due, memory.one_by_one).await;
        Ok(Box::new(ChangedPart {
            began: part.began,
            survey,
            index,
            asked,
            sent,
            moved,
            waiting: sorted.waiting,
            unmanaged,
            is_partial,
        }))
    }

    async fn record_what_if(&self, texts: Vec<Message>) -> Result<(), SteeringError> {
        let events = Vec::from_iter(texts.into_iter().map(|text| (EventKind::WhatIf, text)));
        if !events.is_empty() {
            self.reconciler.store.events().commit(Txn::new(), &events).await?;
        }
        Ok(())
    }

    /// Returns a predicate for changes that end an outage: those that move a record set away from a server that is
    /// down.
    fn ends_outage(&self) -> impl Fn(&Action) -> bool {
        let down = LazyCell::new(|| {
            let snapshot = self.reconciler.store.snapshot();
            let targets = snapshot.purposes();
            let down =
                targets.iter().filter(|(id, _)| snapshot.verdict(id).is_some_and(|it| !it.up));
            BTreeSet::from_iter(down.filter_map(|(_, (target, _))| match target {
                Target::Server { address, .. } => Some(address.to_string()),
                Target::Member(_) => None,
            }))
        });
        move |action| {
            let has_dead =
                |set: &RecordSet| set.data.values.iter().any(|it| down.contains(&it.content));
            action.before.as_ref().is_some_and(has_dead)
                && !action.after.as_ref().is_some_and(has_dead)
        }
    }

    /// Stores the results of the changes to a part of a zone, and updates the zone's status.
    pub(super) async fn conclude(
        &self,
        scope: &Scope,
        part: Box<ChangedPart>,
        memory: &mut ZoneMemory,
    ) -> Result<FollowUp, SteeringError> {
        let ChangedPart {
            began,
            mut survey,
            mut index,
            asked,
            sent,
            moved,
            waiting,
            unmanaged,
            is_partial,
        } = *part;
        let (inboxes, is_whole) = (&self.reconciler.inboxes, *scope == Scope::Zone);
        let mut follow_up = self.record_results(&survey, &sent.results, memory, moved);
        self.write_outcome(&survey, &mut index, &sent.results).await?;

        let made = sent.results.iter().filter(|(_, result)| is_made(result));
        let made = made.map(|(action, _)| action);
        inboxes.round_ended(scope, began, &survey, made.clone());
        match is_whole {
            // Portolan compares the zone before and after a write to detect side effects on other record sets. Skip
            // that if nothing was sent, or for the embedded DNS server, which has no other writer.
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
        let contested = memory.contested.troubles(scope, Instant::now());
        let troubles =
            troubles::of(&survey.plan, [waiting, contested].concat(), &sent.results, memory);
        // If the zone has several providers, report it as "in sync" at this one only after the whole zone has been read
        // there. A failover reads only a few names, and a newly added provider may still lack the other records.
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
