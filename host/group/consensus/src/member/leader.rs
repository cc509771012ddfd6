//! Requests that this member carries out as the leader.

use std::time::Duration;

use openraft::errors::{ChangeMembershipError, LinearizableReadError, RaftError};
use openraft::raft::ReadPolicy;
use portolan_store::raft::{ClientWriteError, Command, Outcome, TypeConfig};
use portolan_store::{Revision, Space, Txn};
use portolan_types::{Message, ToMessage as _, message};
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::election::transfer;
use crate::error::Error;
use crate::member::{Member, backpressure};
use crate::options::ReadMode;
use crate::peers::{Forward, ForwardReply};
use crate::unsound::Defect;

/// A write times out when replication has not advanced for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(9);
/// The timeout of a write even if replication keeps advancing, because the link may have slowed down since the write
/// was admitted.
const LONGEST_WRITE: Duration = Duration::from_secs(300);
/// The timeout of one quorum check.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay before a quorum check is repeated when too few voters have answered.
const CONFIRM_AGAIN: Duration = Duration::from_millis(50);

impl Member {
    /// Carries a request out as the leader.
    ///
    /// # Errors
    /// [`Error::NotLeader`] when this member does not lead: the request has not happened.
    pub(crate) async fn lead(&self, request: Forward) -> Result<ForwardReply, Error> {
        self.core().check_leading()?;
        self.admit(&request).await?;
        match request {
            Forward::Write(txn) => self.write(txn).await.map(ForwardReply::Written),
            Forward::ReadIndex => self.0.read_gate.index().await.map(ForwardReply::ReadIndex),
            Forward::HandOver(to) => {
                transfer::hand_over_as_leader(self.core(), to).await.map(ForwardReply::HandedOver)
            }
            // `direct()` skips the hook that a client's request runs on each write to the store. A membership change
            // continues after the client has disconnected. It must also behave the same whichever member received the
            // request.
            change => self.direct().membership().change_as_leader(change).await,
        }
    }

    /// Commits a transaction as the leader, at any feature level.
    pub(crate) async fn write(&self, txn: std::sync::Arc<Txn>) -> Result<Revision, Error> {
        self.core().check_history()?;
        self.check_quota(&txn)?;
        backpressure::check(self, txn.bytes()).await?;
        self.check_room(&txn).await?;
        let span = portolan_trace::child!("raft.replicate", changes = txn.ops.len());
        let steered = txn.ops.iter().filter_map(|op| op.key_in(Space::Steering));
        portolan_trace::Cause::remember(&span, steered);
        let write = self.0.write_gate.write(Command(txn)).instrument(span);
        let response = self
            .while_replicating(WRITE_TIMEOUT, write)
            .await
            .map_err(|waited| Error::UnknownOutcome {
                what: message!("group-write", "the write"),
                waited_ms: waited.as_millis() as u64,
            })?
            .map_err(|error| self.write_error(error, &message!("group-write", "the write")))?;
        match response.response {
            Outcome::Applied => Ok(Revision(response.log_id.index)),
            Outcome::GuardFailed { space, key, expected, actual } => {
                Err(Error::GuardFailed { space, key, expected, actual })
            }
        }
    }

    /// Waits for `commit` to finish, normally for at most `timeout`. The wait is extended while large log entries are
    /// still being sent to a voter, provided that a majority of voters answers. On a timeout, the error holds the time
    /// waited.
    pub(crate) async fn while_replicating<T>(
        &self,
        timeout: Duration,
        commit: impl Future<Output = T>,
    ) -> Result<T, Duration> {
        let (started, mut commit) = (Instant::now(), std::pin::pin!(commit));
        loop {
            if let Ok(committed) = tokio::time::timeout(timeout, &mut commit).await {
                return Ok(committed);
            }
            let view = self.view();
            let mut voters = view.members.iter().filter(|it| view.is_voter(it.id));
            let advances = view.is_leaders()
                && view.has_quorum(timeout.as_millis() as u64 / 2)
                && voters.any(|voter| voter.bytes_per_second.is_some());
            if !advances || started.elapsed() > LONGEST_WRITE {
                return Err(started.elapsed());
            }
        }
    }

    pub(crate) fn write_error(
        &self,
        error: RaftError<TypeConfig, ClientWriteError>,
        what: &Message,
    ) -> Error {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                self.core().not_leader(forward.leader_id)
            }
            RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
                ChangeMembershipError::EmptyMembership(_) => Error::EmptyMembership,
                ChangeMembershipError::LearnerNotFound(missing) => {
                    Error::NotMembers { ids: vec![missing.node_id] }
                }
                _ => Error::ChangeInProgress,
            },
            // The entry was replaced by another leader's log. The outcome is unknown, because that leader may still
            // have the entry and commit it.
            RaftError::APIError(_) => Error::UnknownOutcome { what: what.into(), waited_ms: 0 },
            // The outcome is unknown, because the entry may already be in this member's log and in others.
            RaftError::Fatal(fatal) => Error::Interrupted {
                what: what.into(),
                reason: self.core().fatal(&fatal).to_message(),
            },
        }
    }

    /// Determines the read index as the leader: from the lease if lease reads are configured and the lease is valid,
    /// otherwise by a quorum check.
    pub(crate) async fn read_index_as_leader(&self) -> Result<u64, Error> {
        if Defect::ReadsWithoutQuorum.is_present() {
            return Ok(self.core().store.applied().0.map_or(0, |id| id.index));
        }
        let core = self.core();
        if core.options.read == ReadMode::Lease
            && let Ok(linearizer) = core.raft.get_read_linearizer(ReadPolicy::LeaseRead).await
        {
            return Ok(linearizer.read_log_id().index());
        }
        self.0.quorum_check.read_index(self).await
    }

    /// Asks a quorum whether this member still leads.
    pub(crate) async fn confirm_as_leader(&self) -> Result<u64, Error> {
        self.core().check_history()?;
        let check = async {
            loop {
                match self.core().raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
                    Ok(linearizer) => return Ok(linearizer.read_log_id().index()),
                    Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                        return Err(self.core().not_leader(forward.leader_id));
                    }
                    // Retry, because Raft waits less than an election timeout for the answers, and a busy member can
                    // miss that.
                    Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                        tokio::time::sleep(CONFIRM_AGAIN).await;
                    }
                    Err(RaftError::Fatal(fatal)) => return Err(self.core().fatal(&fatal)),
                }
            }
        };
        let no_leader = Error::NoLeader { waited_ms: CONFIRM_TIMEOUT.as_millis() as u64 };
        tokio::time::timeout(CONFIRM_TIMEOUT, check).await.unwrap_or(Err(no_leader))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use portolan_store::Space;

    use super::*;
    use crate::testing::start_ready;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_write_that_the_core_did_not_finish_may_have_happened() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let write = || member.write(Arc::new(Txn::new().put(Space::User, "a", "b")));
        write().await.unwrap();
        member.core().raft.shutdown().await.unwrap();
        let error = write().await.unwrap_err();
        assert!(matches!(error, Error::Interrupted { .. }), "{error}");
        member.lifecycle().shutdown().await.unwrap();
    }
}
