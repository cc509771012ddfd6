//! Requests that only the leader can carry out. Any member accepts them and forwards them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::{BoxFuture, err};
use portolan_store::MemberId;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tracing::Instrument as _;

use super::Destination;
use super::hook::Committer;
use crate::error::Error;
use crate::member::read_gate::PendingRead;
use crate::member::{Member, REQUEST_TIMEOUT, WeakMember, unexpected};
use crate::peers::{Forward, ForwardReply, LinkError};

/// How long a change of the membership may take: a member that joins has to catch up.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(60);
/// A request without a leader gives up after this long, so that clients do not hang in an outage.
const LEADER_WAIT: Duration = Duration::from_secs(5);
/// How often to look for a leader again.
const RETRY: Duration = Duration::from_millis(25);

impl Member {
    /// Has the leader carry out a request, whichever member leads.
    pub(crate) async fn submit(&self, request: Forward) -> Result<ForwardReply, Error> {
        match (request, &self.1) {
            (Forward::Write(txn), Destination::Draft(draft)) => {
                draft.apply(&txn).map(ForwardReply::Written)
            }
            (Forward::Write(txn), Destination::Hook(hook)) => {
                let written = hook.write(Arc::unwrap_or_clone(txn), Committer(self));
                written.await.map(ForwardReply::Written)
            }
            (request, _) => self.deliver(request).await,
        }
    }

    /// Sends a request to the leader, and again to each new leader, until one has carried it out or refused it.
    pub(super) async fn deliver(&self, request: Forward) -> Result<ForwardReply, Error> {
        self.admit(&request).await?;
        let started = Instant::now();
        let timeout = match request {
            Forward::Write(_) | Forward::ReadIndex => REQUEST_TIMEOUT,
            _ => MEMBERSHIP_TIMEOUT,
        };
        let deadline = started + timeout;
        let mut leadership = self.leadership();
        // `waiting` is the time since which this request has found no leader.
        let mut waiting = started;
        loop {
            if let Some(removed) = self.core().removed() {
                return Err(removed);
            }
            let leader = leadership.borrow_and_update().leader;
            let carried_out = self.carry_out(leader, &request, deadline);
            let attempt = match request {
                Forward::ReadIndex => tokio::select! {
                    reply = carried_out => reply,
                    // Abandon the read index request when the leader changes, so that it is retried. A leader that
                    // hands over may never answer, and all reads of this member wait for this request.
                    _ = leadership.changed() => Err(self.core().not_leader(None)),
                },
                _ => carried_out.await,
            };
            match attempt {
                // `NotLeader` means that the request was not carried out, so it can be retried.
                Err(Error::NotLeader { .. }) => {}
                // The leader has handed leadership over so that its successor carries the request out. Wait for that
                // successor.
                Ok(ForwardReply::HandedOver(_)) if !matches!(request, Forward::HandOver(_)) => {
                    waiting = Instant::now();
                }
                settled => return settled,
            }
            if self.core().stop.is_cancelled() {
                return Err(Error::ShuttingDown);
            }
            if waiting.elapsed() > LEADER_WAIT {
                return Err(Error::NoLeader { waited_ms: waiting.elapsed().as_millis() as u64 });
            }
            // Pause before the next attempt, but retry at once if the leader changes.
            let _ = tokio::time::timeout(RETRY, leadership.changed()).await;
        }
    }

    /// Holds a write back while the group's upgrade is unfinished. Both the sender and the leader check this, because
    /// either may run the previous release. A transaction that only has guards stores nothing, and passes.
    pub(super) async fn admit(&self, request: &Forward) -> Result<(), Error> {
        match request {
            Forward::Write(txn) if !txn.ops.is_empty() => self.pass_gate().await,
            _ => Ok(()),
        }
    }

    /// Has `leader` carry out a request, locally or by forwarding. Each branch boxes its own future, so that a write
    /// allocates no room for a membership change, and crates that only write do not compile one.
    fn carry_out<'a>(
        &'a self,
        leader: Option<MemberId>,
        request: &'a Forward,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<ForwardReply, Error>> {
        match (leader, request) {
            // Determine the read index directly. This call comes from the task that serves the queue of waiting reads,
            // so it must not join that queue.
            (Some(id), Forward::ReadIndex) if id == self.id() => {
                Box::pin(self.read_index_as_leader().map_ok(ForwardReply::ReadIndex))
            }
            (Some(id), Forward::Write(txn))
                if id == self.id() && self.core().leadership.borrow().is_self =>
            {
                Box::pin(self.write(txn.clone()).map_ok(ForwardReply::Written))
            }
            (Some(id), _) if id == self.id() => Box::pin(self.lead(request.clone())),
            (Some(id), _) => Box::pin(self.forward(id, request, deadline)),
            (None, _) if self.core().group.cluster().is_none() => {
                Box::pin(err(self.core().not_initialised()))
            }
            (None, _) => Box::pin(err(self.core().not_leader(None))),
        }
    }

    /// Sends a request to the leader on another member.
    async fn forward(
        &self,
        leader: MemberId,
        request: &Forward,
        deadline: Instant,
    ) -> Result<ForwardReply, Error> {
        let not_leader = self.core().not_leader(None);
        let Some(node) = self.core().node_of(leader) else {
            return Err(not_leader);
        };
        let link = self.core().peers.link(leader, &node);
        let timeout = deadline.saturating_duration_since(Instant::now());
        let started = Instant::now();
        let span = portolan_trace::child!("raft.forward", leader);
        let called = async {
            match request {
                // A write has no fixed timeout here: the leader knows how long it takes on its links, and times it out
                // itself.
                Forward::Write(_) => link.call_until_silent(request, REQUEST_TIMEOUT).await,
                _ => link.call(request, timeout).await,
            }
        };
        match called.instrument(span).await {
            Ok(reply) => Ok(reply),
            Err(LinkError::Remote(error)) => Err(error),
            Err(LinkError::NotSent { .. }) => Err(not_leader),
            // The forwarded request may have reached the leader. A read can safely be retried, but any other request
            // may already have been carried out.
            Err(_) if matches!(request, Forward::ReadIndex) => Err(not_leader),
            Err(_) => Err(Error::UnknownOutcome {
                what: request.name(),
                waited_ms: started.elapsed().as_millis() as u64,
            }),
        }
    }

    /// Asks the leader for the read index.
    async fn find_read_index(&self) -> Result<u64, Error> {
        match self.submit(Forward::ReadIndex).await? {
            ForwardReply::ReadIndex(index) => Ok(index),
            other => Err(unexpected(self.id(), &other)),
        }
    }
}

/// Runs the quorum checks for linearizable reads, one after another. Each check serves all reads that were waiting when
/// it began.
pub(crate) async fn run_read_gate(
    member: WeakMember,
    mut inbox: mpsc::UnboundedReceiver<PendingRead>,
) {
    let mut waiters = Vec::new();
    while inbox.recv_many(&mut waiters, usize::MAX).await > 0 {
        let Some(member) = member.upgrade() else {
            return;
        };
        let telemetry = &member.core().telemetry;
        telemetry.read_rounds.inc();
        telemetry.reads.inc_by(waiters.len() as u64);
        let index = member.find_read_index().await;
        for waiter in waiters.drain(..) {
            // Sending fails only if the reader has stopped waiting, which can be ignored.
            let _ = waiter.send(index.clone());
        }
    }
}
