//! An early election after the leader's process has ended.
//!
//! Followers of a silent leader wait for its lease, and then for an election timeout. If its connection was closed,
//! they only wait for the lease. A pre-vote comes first, which fails as long as a majority hears the leader.

use std::time::Duration;

use portolan_store::MemberId;
use tokio::time::sleep_until;

use crate::member::Member;

impl Member {
    /// Stands for election if `caller`, whose connection has ended, leads and is not heard again.
    pub(crate) async fn succeed(&self, caller: MemberId) {
        let known = || (*self.0.leadership.borrow(), *self.0.heard_leader.lock());
        let before @ (leadership, heard) = known();
        let Some(heard) = heard.filter(|_| leadership.leader == Some(caller)) else {
            return;
        };
        // One voter after the other, so that they do not split the vote.
        let ahead = self
            .voters()
            .into_iter()
            .filter(|id| *id < self.id() && *id != caller);
        let (heartbeat_ms, (_, lease_ms)) = self.timing();
        let turn_ms = heartbeat_ms / 10 + ahead.count() as u64 * heartbeat_ms / 2;
        let turn = sleep_until(heard + Duration::from_millis(lease_ms + turn_ms));
        let waited = self.0.stop.run_until_cancelled(turn).await;
        if waited.is_some() && known() == before && self.may_vote() {
            // An error means that the core has ended, which is reported elsewhere.
            let _ = self.raft().trigger().elect(true).await;
        }
    }
}
