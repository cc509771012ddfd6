//! An early election after the leader's process has ended.
//!
//! When a leader stops responding, its followers normally wait for its lease to expire, and then for an election
//! timeout. If the leader's connection was closed, they wait only for the lease. The election starts with a pre-vote,
//! which fails as long as a majority still hears from the leader.

use std::time::Duration;

use portolan_store::MemberId;
use tokio::time::sleep_until;

use crate::election::eligibility::may_campaign;
use crate::member::Core;

/// Starts an early election if `caller`, whose connection has just closed, is the leader and is not heard from again.
pub(crate) async fn campaign_after_disconnect(core: &Core, caller: MemberId) {
    let known = || (*core.leadership.borrow(), *core.leader_contact.lock());
    let before @ (leadership, heard) = known();
    let Some(heard) = heard.filter(|_| leadership.leader == Some(caller)) else {
        return;
    };
    let voters: Vec<_> = core.applied_membership().voter_ids().collect();
    let delay = sleep_until(heard + delay(core.id(), &voters, caller, core.options.timing()));
    let waited = core.stop.run_until_cancelled(delay).await;
    if waited.is_some()
        && known() == before
        && may_campaign(&core.effective_membership(), &core.group)
    {
        // An error means that the Raft core has ended, which is reported elsewhere.
        let _ = core.raft.trigger().elect(true).await;
    }
}

/// How long after the leader's last message a voter campaigns. Voters wait for the lease to expire, and then campaign
/// one after the other so that they do not split the vote.
fn delay(
    id: MemberId,
    voters: &[MemberId],
    leader: MemberId,
    (heartbeat_ms, (_, lease_ms)): (u64, (u64, u64)),
) -> Duration {
    let ahead = voters.iter().filter(|it| **it < id && **it != leader).count() as u64;
    Duration::from_millis(lease_ms + heartbeat_ms / 10 + ahead * heartbeat_ms / 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::RaftOptions;

    #[test]
    fn voters_campaign_one_by_one_after_the_lease() {
        let (voters, timing) = ([1, 2, 3, 5, 8], RaftOptions::default().timing());
        let delays = [1, 3, 5, 8].map(|id| delay(id, &voters, 2, timing).as_millis());
        assert_eq!(delays, [360, 410, 460, 510]);
    }
}
