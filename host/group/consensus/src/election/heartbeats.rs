//! The leader's heartbeats, and its resignation when no majority answers them.
//!
//! This module triggers heartbeats instead of openraft's timer. openraft uses its heartbeat interval as the reply
//! timeout too, so on a slow or lossy link it would miss replies from a healthy majority. openraft's interval is
//! therefore configured as a longer reply timeout ([`crate::RaftOptions`]).
//!
//! This module also makes a leader resign when it loses its majority, which openraft never does. Otherwise the
//! followers that still hear that leader would refuse to vote for anyone else, and could block an election.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::VoteRequest;
use portolan_store::raft::Vote;
use portolan_store::{MemberId, Raft};
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval};

use crate::unsound::Defect;

/// The number of election timeouts without a majority after which a leader steps down. Followers that hear nothing
/// campaign after two.
const TIMEOUTS: u64 = 3;

/// Sends heartbeats whenever this member leads others, until the Raft core ends. Each heartbeat notifies `activity`,
/// because even a short pause of such a leader can cause an election, and so must be measured.
pub(crate) async fn run(
    raft: Raft,
    (heartbeat_ms, (_, election_ms)): (u64, (u64, u64)),
    activity: Arc<Notify>,
) {
    let mut server = raft.server_metrics();
    let mut beats = interval(Duration::from_millis(heartbeat_ms.max(1)));
    // To decide when the leader steps down, count unanswered heartbeats and not elapsed time, because a suspended
    // process has sent none.
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut answered, mut unanswered) = (None, 0);
    loop {
        beats.tick().await;
        let (leads_others, is_replaceable) = {
            let now = server.borrow_watched();
            let memberships = [&now.membership_config, &now.committed_membership_config];
            let has_others = memberships.iter().any(|it| it.nodes().count() > 1);
            let voters = now.membership_config.get_joint_config();
            let leads = now.state == ServerState::Leader;
            (leads && has_others, can_elect_without(voters, now.id))
        };
        if !leads_others {
            unanswered = 0;
            match server.changed().await {
                Ok(()) => continue,
                Err(_) => return,
            }
        }
        activity.notify_one();
        let latest = raft.metrics().borrow_watched().last_quorum_acked;
        unanswered = match std::mem::replace(&mut answered, latest) == latest {
            true => unanswered + 1,
            false => 0,
        };
        let is_cut_off = unanswered * heartbeat_ms > TIMEOUTS * election_ms
            && !Defect::ReadsWithoutQuorum.is_present();
        let done = match is_replaceable && is_cut_off {
            true => resign(&raft).await,
            false => raft.trigger().heartbeat().await.ok(),
        };
        // Stop sending heartbeats if the Raft core has ended. Its end is reported elsewhere.
        if done.is_none() {
            return;
        }
    }
}

/// Whether the other members could elect a new leader: they must form a majority of each set of voters. If not,
/// `leader` need not step down. It blocks no election, and can continue to lead when the others are back.
fn can_elect_without(voters: &[BTreeSet<MemberId>], leader: MemberId) -> bool {
    let others = |voters: &BTreeSet<MemberId>| voters.iter().filter(|id| **id != leader).count();
    voters.iter().all(|voters| 2 * others(voters) > voters.len())
}

/// Makes this leader step down, by sending its own Raft core a vote request for the next term. The request names member
/// 0, so that any real candidate outranks it. The core refuses it if a majority has answered a heartbeat meanwhile.
/// Returns `None` if the core has ended.
async fn resign(raft: &Raft) -> Option<()> {
    let (term, last) = raft
        .with_raft_state(|state| (state.vote_ref().leader_id.term, state.log_ids.last().copied()))
        .await
        .ok()?;
    let request = VoteRequest::new(Vote::new(term + 1, 0), last);
    if raft.vote(request).await.ok()?.vote_granted {
        tracing::warn!(term, "no majority answers; this member steps down");
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_makes_way_where_the_others_could_elect() {
        let can = |voters: &[&[MemberId]]| {
            let voters: Vec<_> = voters.iter().map(|ids| ids.iter().copied().collect()).collect();
            can_elect_without(&voters, 1)
        };
        assert!(can(&[&[1, 2, 3]]) && can(&[&[1, 2, 3, 4]]) && can(&[&[1, 2, 3], &[2]]));
        assert!(!can(&[&[1]]) && !can(&[&[1, 2]]) && !can(&[&[1, 2], &[1, 2, 3]]));
    }
}
