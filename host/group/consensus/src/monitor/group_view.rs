//! The group as one member sees it, for health checks.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::Instant as _;
use portolan_store::MemberId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::member::Member;

/// The group as one member sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupView {
    /// The member whose view this is.
    pub id: MemberId,
    pub leader: Option<MemberId>,
    /// The Raft term.
    pub term: u64,
    /// All members, ordered by id. The viewing member is missing if it was removed.
    pub members: Vec<MemberView>,
    /// The voters. There is more than one set during a membership change; each then needs its own majority.
    pub voters: Vec<BTreeSet<MemberId>>,
}

/// A member, as another sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    pub id: MemberId,
    /// The `host:port` at which the member is reached.
    pub address: String,
    /// How long ago the member last answered the leader, in milliseconds. None if it never did, and in the view of any
    /// member but the leader.
    pub heard_ms: Option<u64>,
    /// How many log entries the member lacks. None in the view of any member but the leader.
    #[serde(default)]
    pub lag: Option<u64>,
    /// The shortest round trip from the leader to the member during the last minute, in microseconds. None until it is
    /// known, and in the view of any member but the leader.
    #[serde(default)]
    pub round_trip_us: Option<u64>,
    /// For how long the member has lacked a committed entry, in milliseconds. None in the view of any member but the
    /// leader.
    #[serde(default)]
    pub behind_ms: Option<u64>,
    /// The transfer rate from the leader to the member, in bytes per second. None unless much data was sent there
    /// lately.
    #[serde(default)]
    pub bytes_per_second: Option<u64>,
}

impl GroupView {
    /// Whether this description of the group comes from the leader.
    pub fn is_leaders(&self) -> bool {
        self.leader == Some(self.id)
    }

    /// Whether a member is in the group.
    pub fn has(&self, id: MemberId) -> bool {
        self.members.iter().any(|member| member.id == id)
    }

    /// Whether a member votes.
    pub fn is_voter(&self, id: MemberId) -> bool {
        self.voters.iter().any(|voters| voters.contains(&id))
    }

    /// Whether a majority of the voters has answered this leader within the last `within_ms` milliseconds. A sole voter
    /// is always its own majority.
    pub fn has_quorum(&self, within_ms: u64) -> bool {
        let hears = |id: &MemberId| {
            let mut members = self.members.iter();
            let member = members.find(|member| member.id == *id);
            *id == self.id || member.and_then(|it| it.heard_ms).is_some_and(|ms| ms <= within_ms)
        };
        let has_majority = |voters: &BTreeSet<MemberId>| {
            2 * voters.iter().filter(|id| hears(id)).count() > voters.len()
        };
        self.voters.iter().all(has_majority)
    }
}

impl Member {
    /// The group as this member sees it now.
    pub fn view(&self) -> GroupView {
        let metrics = self.core().raft_metrics();
        let membership = metrics.membership_config.membership();
        let heard = metrics.heartbeat.unwrap_or_default();
        let heard_ms = |id: &MemberId| {
            let at = heard.get(id).copied().flatten()?;
            Some(u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX))
        };
        let last = metrics.last_log_index.unwrap_or(0);
        let replicated = metrics.replication.unwrap_or_default();
        let matched =
            |id: &MemberId| Some(replicated.get(id).copied()?.map_or(0, |entry| entry.index));
        let behind_ms =
            |matched| self.0.commit_times.lag_of(matched, Instant::now()).as_millis() as u64;
        let round_trip_us = |id: &MemberId| {
            let took = self.0.round_trips.shortest(*id)?;
            Some(u64::try_from(took.as_micros()).unwrap_or(u64::MAX))
        };
        let members = membership.nodes().map(|(id, node)| MemberView {
            id: *id,
            address: node.addr.clone(),
            heard_ms: heard_ms(id),
            lag: matched(id).map(|matched| last.saturating_sub(matched)),
            round_trip_us: round_trip_us(id),
            behind_ms: matched(id).map(behind_ms),
            bytes_per_second: matched(id)
                .and_then(|_| self.core().peers.link(*id, node).rate())
                .map(|rate| rate.within(Duration::from_secs(1))),
        });
        GroupView {
            id: self.id(),
            leader: metrics.current_leader,
            term: metrics.current_term,
            members: members.collect(),
            voters: membership.get_joint_config().clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(voters: &[&[MemberId]], heard: &[(MemberId, Option<u64>)]) -> GroupView {
        let members = heard.iter().map(|(id, heard_ms)| MemberView {
            id: *id,
            address: format!("m{id}:1"),
            heard_ms: *heard_ms,
            ..MemberView::default()
        });
        GroupView {
            id: 1,
            leader: Some(1),
            term: 1,
            members: members.collect(),
            voters: voters.iter().map(|ids| ids.iter().copied().collect()).collect(),
        }
    }

    #[test]
    fn a_leader_needs_the_answers_of_a_majority_of_each_set_of_voters() {
        assert!(view(&[&[1]], &[(1, None)]).has_quorum(10));
        let two = |ms| view(&[&[1, 2]], &[(1, None), (2, ms)]);
        assert!(two(Some(10)).has_quorum(10));
        assert!(!two(Some(11)).has_quorum(10) && !two(None).has_quorum(10));
        let three = |voters: &[&[MemberId]]| view(voters, &[(1, None), (2, Some(1)), (3, None)]);
        assert!(three(&[&[1, 2, 3]]).has_quorum(10));
        assert!(!three(&[&[1, 2, 3], &[1, 3]]).has_quorum(10));
    }
}
