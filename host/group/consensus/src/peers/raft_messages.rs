//! The Raft messages whose encoding is our own, since openraft's types for them may change from release to release.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};
use portolan_store::raft::{LogId, TypeConfig, Vote};
use serde::{Deserialize, Serialize};

/// A follower's reply to an append request.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum AppendReply {
    Success,
    /// The follower took the entries up to this one.
    PartialSuccess(Option<LogId>),
    /// The follower's log lacks the entry that precedes those of the request.
    Conflict,
    HigherVote(Vote),
}

impl AppendReply {
    /// What the reply means for `request`. `None` for a conflict with a request that begins the log, which no log can
    /// have.
    pub(super) fn result_of(
        self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(request.last_log_id()),
            Self::PartialSuccess(matched) => Ok(matched),
            Self::Conflict => {
                Err(AppendError::Conflict { log_id: request.prev_log_id?, hint: None })
            }
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

impl From<AppendResult<TypeConfig>> for AppendReply {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

/// A candidate's request for a vote.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct RequestVote {
    vote: Vote,
    pub last_log_id: Option<LogId>,
    /// Whether the leader has asked the candidate to take over, so that voters need not wait for its lease to end.
    is_transfer: bool,
}

impl RequestVote {
    /// The request for a voter whose own vote is `followed`.
    ///
    /// A transferee campaigns in the term after its leader's. The request thus ends the lease of that term alone, and
    /// one that arrives late does not end the lease of a later leader.
    pub(super) fn for_voter(self, followed: Vote) -> VoteRequest<TypeConfig> {
        let is_next = self.vote.leader_id.term.checked_sub(1) == Some(followed.leader_id.term);
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: (self.is_transfer && is_next).then_some(followed),
        }
    }
}

impl From<VoteRequest<TypeConfig>> for RequestVote {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Self { vote, last_log_id, is_transfer: leadership_transfer_from.is_some() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_ends_only_the_lease_of_the_term_before_it() {
        let (leader, later) = (Vote::new_committed(5, 1), Vote::new_committed(6, 2));
        let ordinary = VoteRequest::<TypeConfig>::new(Vote::new(6, 3), None);
        let transfer = VoteRequest { leadership_transfer_from: Some(leader), ..ordinary };
        assert_eq!(RequestVote::from(ordinary.clone()).for_voter(leader), ordinary);
        assert_eq!(RequestVote::from(transfer.clone()).for_voter(leader), transfer);
        assert_eq!(RequestVote::from(transfer).for_voter(later), ordinary);
    }
}
