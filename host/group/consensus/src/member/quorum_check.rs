//! The quorum check of a read (ReadIndex, Raft §6.4), with as few messages as a majority needs.
//!
//! The leader notes its commit index, and then asks voters which leader they follow. If a majority still follows it, no
//! other leader was elected before the read began. A voter answers from its stored vote, which changes before it grants
//! another, so no clock is involved. The Raft core is asked for the commit index when the log or the vote has changed,
//! and whenever all voters are asked.
//!
//! The leader normally asks only the voters that answered fastest the last time it asked them all. In unusual cases it
//! uses the Raft core's own check, which sends a heartbeat to all members. These cases are a new leader, a change of
//! the voters, a late answer, and a member whose release does not know this request.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft::raft::AppendEntriesRequest;
use openraft::{RaftState, ServerState};
use parking_lot::Mutex;
use portolan_store::MemberId;
use portolan_store::log::LogStore;
use portolan_store::raft::{LogId, StoredMembership, TypeConfig, Vote};
use tokio::time::{Instant, sleep};

use crate::error::Error;
use crate::member::{Core, Member, SILENCE};
use crate::peers::RpcRequest;

const TOPIC: &str = "follows";
/// How often a quorum check asks all voters, to find the quickest majority again.
const ALL_EVERY: Duration = Duration::from_millis(250);
/// A voter's answer counts as late after twice the usual time plus this margin.
const GRACE: Duration = Duration::from_millis(2);

/// The leader checks that a majority still follows it, and this caches the last such check. It holds the leader's vote,
/// commit index and membership, and the voters that answered first. The next check can then ask only those voters.
#[derive(Default)]
pub(crate) struct QuorumCheck(Mutex<Option<(Claim, Quickest)>>);

struct Quickest {
    voters: Vec<MemberId>,
    took: Duration,
    found: Instant,
}

/// The leader's state that a quorum check confirms: its vote, its last committed entry and its membership at one
/// moment.
struct Claim {
    vote: Vote,
    committed: LogId,
    membership: Arc<StoredMembership>,
}

impl Claim {
    /// Captures the leader's current vote, commit index and membership. `None` if this member does not lead, or has not
    /// yet committed an entry of its own term. Also `None` during a membership change.
    fn of(state: &RaftState<TypeConfig>) -> Option<Self> {
        let (vote, committed) = (*state.vote_ref(), *state.cluster_committed()?);
        let membership = state.membership_state.effective();
        let is_settled = state.server_state == ServerState::Leader
            && *committed.committed_leader_id() == vote.leader_id
            && *membership.log_id() <= Some(committed)
            && membership.get_joint_config().len() == 1
            && membership.voter_ids().any(|id| id == vote.leader_id.node_id);
        is_settled.then(|| Self { vote, committed, membership: Arc::clone(membership) })
    }

    /// Whether this snapshot of the leader's Raft vote, commit index and membership is still up to date. Only the vote
    /// and the last log entry are compared. The commit index and the membership cannot change without a new entry.
    fn is_current(&self, log: &LogStore) -> bool {
        log.last() == Some(self.committed) && log.vote() == Some(self.vote)
    }

    /// Asks the voters in `asked` (all voters if `None`) whether they still follow this leader. Returns those that have
    /// confirmed, as soon as they and the leader form a majority. `None` if too few confirm.
    async fn confirm(&self, core: &Core, asked: Option<&[MemberId]>) -> Option<Vec<MemberId>> {
        let question = postcard::to_vec(&(self.vote, self.committed)).ok()?;
        let question = &RpcRequest::new(TOPIC, question);
        let ask = |id| async move {
            let link = core.peers.link(id, self.membership.get_node(&id)?);
            (link.call(question, SILENCE).await.ok()? == [1]).then_some(id)
        };
        let is_asked = |id: &MemberId| *id != core.id() && asked.is_none_or(|it| it.contains(id));
        let voters = || self.membership.voter_ids();
        let mut answers = FuturesUnordered::from_iter(voters().filter(is_asked).map(ask));
        let (needed, mut followers) = (voters().count() / 2, Vec::new());
        while followers.len() < needed {
            followers.extend(answers.next().await?);
        }
        Some(followers)
    }
}

impl QuorumCheck {
    /// Confirms that this member still leads, and returns the index of the entry that a read must wait for.
    pub(crate) async fn read_index(&self, member: &Member) -> Result<u64, Error> {
        member.core().check_history()?;
        // Leadership is normally confirmed by asking only the voters that answered fastest last time. Remove that list
        // from the cache, so that all voters are asked next time if this confirmation fails.
        let known = self.0.lock().take();
        let late = GRACE + 2 * known.as_ref().map_or(Duration::ZERO, |(_, it)| it.took);
        let by_heartbeat = || Box::pin(member.confirm_as_leader());
        tokio::select! {
            biased;
            index = self.ask(member.core(), known) => match index {
                Some(index) => Ok(index),
                None => by_heartbeat().await,
            },
            index = async { sleep(late).await; by_heartbeat().await } => index,
        }
    }

    async fn ask(&self, core: &Core, known: Option<(Claim, Quickest)>) -> Option<u64> {
        let (claim, known) = known.filter(|(_, it)| it.found.elapsed() < ALL_EVERY).unzip();
        let claim = match claim.filter(|it| it.is_current(&core.log)) {
            Some(claim) => claim,
            None => core.raft.with_raft_state(Claim::of).await.ok()??,
        };
        let (began, index) = (Instant::now(), claim.committed.index);
        let asked = known.as_ref().map(|it| &it.voters[..]);
        let voters = claim.confirm(core, asked).await?;
        let found = || Quickest { voters, took: began.elapsed(), found: began };
        *self.0.lock() = Some((claim, known.unwrap_or_else(found)));
        Some(index)
    }
}

/// Registers the handler that answers the leader's quorum checks.
pub(crate) fn answer(member: &Member) {
    member.answer_with(TOPIC, |member, question| {
        let claim = postcard::from_bytes(question);
        vec![claim.is_ok_and(|claim| follows(member, claim)).into()]
    });
}

/// Whether this member's stored Raft vote equals the leader's `vote`, and its log does not contradict the leader's
/// committed entry.
fn follows(member: &Member, (vote, committed): (Vote, LogId)) -> bool {
    let heartbeat = AppendEntriesRequest {
        vote,
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: Some(committed),
    };
    let core = member.core();
    core.log.vote() == Some(vote) && member.0.checker.check_entries(core, &heartbeat).is_ok()
}

#[cfg(test)]
mod tests {
    use portolan_store::{Space, Txn};

    use super::*;
    use crate::testing;

    #[tokio::test]
    async fn a_claim_ends_with_the_next_entry_or_vote() {
        let data = tempfile::tempdir().unwrap();
        let member = testing::start_ready(data.path()).await;
        for _ in 0..10 {
            let written = member.txn(Txn::new().put(Space::User, "k", "v")).await.unwrap();
            let index = member.0.quorum_check.read_index(&member).await.unwrap();
            assert!(index >= written.revision.0);
        }
        let core = member.core();
        let claim = core.raft.with_raft_state(Claim::of).await.unwrap().unwrap();
        // Stop the Raft core, because the member's own background writes would change the log.
        core.raft.shutdown().await.unwrap();
        let claim = Claim { committed: core.log.last().unwrap(), ..claim };
        assert!(claim.is_current(&core.log));
        let vote = Vote::new_committed(claim.vote.leader_id.term - 1, 1);
        assert!(!Claim { vote, ..claim }.is_current(&core.log));
    }

    #[tokio::test]
    async fn a_member_follows_the_leader_of_its_vote_and_no_other() {
        let data = tempfile::tempdir().unwrap();
        let member = testing::start_ready(data.path()).await;
        let claim = member.core().raft.with_raft_state(Claim::of).await;
        let Claim { vote, committed, .. } = claim.unwrap().unwrap();
        assert!(follows(&member, (vote, committed)));
        let term = vote.leader_id.term;
        for (term, leader) in [(term - 1, 1), (term, 0), (term + 1, 2)] {
            assert!(!follows(&member, (Vote::new_committed(term, leader), committed)));
        }
    }
}
