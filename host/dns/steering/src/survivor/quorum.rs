//! Detects whether the group has a quorum, from which members answer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use portolan_consensus::Member;
use portolan_survivor::Quorum;
use portolan_types::MemberId;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::monitor::peers;

/// How often each member checks the group's quorum.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The topic of the request that asks another member whether it sees a quorum.
const GROUP: &str = "steering/group";
/// The longest time that a healthy leader may stay silent. It covers many heartbeats in both timing profiles.
const SILENCE: Duration = Duration::from_secs(3);

/// What a member finds out by itself about the group's quorum.
#[derive(Debug, Default)]
struct QuorumEvidence {
    /// Whether this member reaches a leader that has a quorum at this moment.
    is_ready: bool,
    /// Whether this member has recently heard from a leader.
    hears_leader: bool,
    leader: Option<MemberId>,
    /// The members that answer, and the quorum that they see.
    reached: BTreeMap<MemberId, Option<Quorum>>,
}

/// Finds out whether the group has a quorum, and shares the result with the other members.
pub(super) struct QuorumWatch {
    member: Member,
    /// The result of the last quorum check. `None` until this member runs failover without a quorum for some zone,
    /// because no check runs before that.
    found: Mutex<Option<Quorum>>,
}

impl QuorumWatch {
    /// Creates the watch, and registers its handler for the other members' requests.
    pub(super) fn new(member: &Member) -> Arc<Self> {
        let watch = Arc::new(Self { member: member.clone(), found: Mutex::default() });
        peers::answer(member, &watch, GROUP, |watch, _| *watch.found.lock());
        watch
    }

    /// Periodically checks the group's quorum, and publishes the result. `members` are the members of the sites that
    /// can fail over without a quorum.
    pub(super) async fn run(
        self: Arc<Self>,
        members: BTreeSet<MemberId>,
        results: watch::Sender<Quorum>,
    ) {
        loop {
            let found = self.check(&members).await;
            *self.found.lock() = Some(found);
            results.send_if_modified(|quorum| {
                let changed = *quorum != found;
                if changed {
                    tracing::info!(from = %quorum, to = %found, "the group's quorum, as this member finds it");
                }
                *quorum = found;
                changed
            });
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn check(&self, members: &BTreeSet<MemberId>) -> Quorum {
        let me = self.member.id();
        let voters: BTreeSet<MemberId> = self.member.voters().into_iter().collect();
        let mut others: BTreeSet<MemberId> = voters.union(members).copied().collect();
        others.remove(&me);
        let asked = others.iter().map(async |&id| {
            let answer = peers::ask(&self.member, id, GROUP, Vec::new()).await;
            Some((id, answer.ok()?))
        });
        let (ready, reached) = tokio::join!(self.member.lifecycle().ready(), join_all(asked));
        let evidence = QuorumEvidence {
            is_ready: ready.is_ok(),
            hears_leader: self.member.hears_leader(SILENCE),
            leader: self.member.leadership().borrow().leader,
            reached: reached.into_iter().flatten().collect(),
        };
        evidence.quorum(&others)
    }
}

impl QuorumEvidence {
    /// Decides whether the group has a quorum. If this member receives the leader's messages but cannot reach the
    /// leader, the group may still have a quorum. In that case the quorum counts as lost only if the leader itself
    /// reports so.
    fn quorum(&self, others: &BTreeSet<MemberId>) -> Quorum {
        let of_leader = self.leader.and_then(|leader| self.reached.get(&leader));
        let leader_has_none = of_leader == Some(&Some(Quorum::Lost));
        let stands = self.is_ready || (self.hears_leader && !leader_has_none);
        if !stands {
            Quorum::Lost
        } else if others.iter().all(|id| self.reached.contains_key(id)) {
            Quorum::Whole
        } else {
            Quorum::Partial
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(is_ready: bool, hears_leader: bool, reached: &[(u64, Option<Quorum>)]) -> Quorum {
        let evidence = QuorumEvidence {
            is_ready,
            hears_leader,
            leader: Some(2),
            reached: reached.iter().copied().collect(),
        };
        evidence.quorum(&[2, 3].into())
    }

    #[test]
    fn quorum_is_whole_only_if_the_leader_and_all_members_answer() {
        let all = [(2, Some(Quorum::Whole)), (3, None)];
        assert_eq!(found(true, false, &all), Quorum::Whole);
        assert_eq!(found(true, true, &all[..1]), Quorum::Partial);
        assert_eq!(found(false, false, &all), Quorum::Lost);
    }

    #[test]
    fn heard_leader_is_assumed_to_have_a_quorum_unless_it_denies_it() {
        assert_eq!(found(false, true, &[]), Quorum::Partial, "it cannot be asked");
        assert_eq!(found(false, true, &[(2, Some(Quorum::Lost))]), Quorum::Lost);
        assert_eq!(found(false, true, &[(2, None)]), Quorum::Partial);
    }
}
