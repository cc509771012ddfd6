//! The order in which a reconcile round processes the parts of a zone.
//!
//! While one part of a zone is changed at the DNS provider, the next parts are read. In a failover, clients wait for
//! the provider's records to change, not for Portolan to store the results. So a failover changes many parts before it
//! stores any results. The intent to make each change is still stored before the change is sent.

use std::collections::VecDeque;
use std::vec::IntoIter;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use portolan_quota::Priority;
use portolan_steering_store::{Scope, SteeringError};

use super::Round;
use super::part::{ChangedPart, SurveyedPart};
use crate::reconciler::zone_memory::ZoneMemory;

/// How many parts of a zone are read at the same time.
const READ_AT_ONCE: usize = 3;
/// A failover changes a zone in batches of domain names. This is how many batches it may send before it saves their
/// results in the store.
const CHANGED_AHEAD: usize = 32;

type Changed = (Scope, Result<Box<ChangedPart>, SteeringError>);

/// Brings a zone's records at the DNS provider to the desired state, in batches of domain names. Holds three queues of
/// batches: not yet read, being read, and changes sent.
pub(super) struct Pipeline<'a> {
    round: &'a Round<'a>,
    unread: IntoIter<Scope>,
    reading: VecDeque<BoxFuture<'static, SurveyedPart>>,
    changed: VecDeque<Changed>,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(round: &'a Round<'a>, scope: Scope) -> Self {
        Self {
            round,
            unread: scope.parts().into_iter(),
            reading: VecDeque::new(),
            changed: VecDeque::new(),
        }
    }

    /// Sends the record changes for the next batch of domain names; a failover may send several batches. Returns the
    /// oldest batch whose results the caller has yet to store.
    pub(super) async fn next(&mut self, memory: &mut ZoneMemory) -> Option<Changed> {
        let is_failover = self.round.ticket.priority == Priority::Failover;
        let mut goes_on = self.changed.is_empty();
        while goes_on && let Some(part) = self.next_read().await {
            let scope = part.scope.clone();
            let changed = self.round.change(part, memory).await;
            let can_wait = changed.as_ref().is_ok_and(|it| it.can_wait());
            self.changed.push_back((scope, changed));
            goes_on = is_failover && can_wait && self.changed.len() < CHANGED_AHEAD;
        }
        self.changed.pop_front()
    }

    async fn next_read(&mut self) -> Option<SurveyedPart> {
        let more = self.unread.by_ref().take(READ_AT_ONCE - self.reading.len());
        self.reading.extend(more.map(|scope| self.round.survey_part(scope).boxed()));
        // Tokio puts the last spawned task in this thread's LIFO slot, from which other threads cannot steal it. Spawn
        // an empty task to push the last read out of that slot, so that it can run in parallel.
        tokio::spawn(async {});
        Some(self.reading.pop_front()?.await)
    }
}
