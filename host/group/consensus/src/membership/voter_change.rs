//! A change of the voters, from its decision to its end.
//!
//! A change of the voters takes several log entries. It also takes a leadership transfer if the leader is to stop being
//! a voter. The change continues even if the request that began it ends. What the Raft membership cannot record about
//! the wanted result is stored first. So any leader can complete an unfinished change.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use portolan_store::raft::Membership;
use portolan_store::{MemberId, MemberNode, Revision, Space, Txn};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use crate::documents::{Document, decode, guarded_put};
use crate::election::transfer;
use crate::error::Error;
use crate::member::{Member, WeakMember};
use crate::membership::change::MembershipChange;
use crate::membership::{ChangePermit, progress};
use crate::peers::ForwardReply;

const KEY: &str = "voter-change";
/// The pause before a step of a change of the Raft voters is tried again.
const RETRY: Duration = Duration::from_millis(100);
/// The most attempts at one step of changing the Raft voters. Raft refuses a step while the leader's lease has lapsed,
/// or while the previous step is not committed.
const ATTEMPTS: u32 = 100;
/// How long a new leader waits before it resumes an unfinished membership change by itself. The wait lets the previous
/// leader forward the change and get the result. That must happen before the previous leader is removed from the group.
const GRACE: Duration = Duration::from_secs(2);

/// The goal of a change of the voters: who votes afterwards, and who leaves the group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Goal {
    pub voters: BTreeSet<MemberId>,
    /// The members that leave the group. Others that lose their vote stay as learners.
    pub leaving: BTreeSet<MemberId>,
}

impl Document for Goal {}

#[derive(Debug, PartialEq, Eq)]
enum VoterStep {
    /// Makes `voters` the voters. With `retain`, former voters become learners.
    SetVoters {
        voters: BTreeSet<MemberId>,
        retain: bool,
    },
    RemoveLearners(BTreeSet<MemberId>),
    HandOver,
}

impl Goal {
    /// The set of Raft voters that the group is changing to. This is the `stored` goal, or else the last voter set in
    /// the membership. A stored goal with unknown member ids is ignored, because it dates from before a recovery or a
    /// restore.
    fn of(membership: &Membership, stored: Option<Self>) -> Self {
        let is_member = |id: &MemberId| membership.get_node(id).is_some();
        let stored = stored.filter(|goal| goal.voters.iter().all(is_member));
        let mut goal = stored.unwrap_or_else(|| Self {
            voters: membership.get_joint_config().last().cloned().unwrap_or_default(),
            leaving: BTreeSet::new(),
        });
        goal.leaving.retain(is_member);
        goal
    }

    /// The next step that `leader` takes towards the wanted set of voters; `None` if the membership already has that
    /// set.
    fn next_step(&self, membership: &Membership, leader: MemberId) -> Option<VoterStep> {
        let present: BTreeSet<MemberId> = membership.voter_ids().collect();
        let mut voters = self.voters.clone();
        // Transfer leadership before the leader is removed from the voters. Otherwise it would not learn the outcome of
        // its last writes.
        if voters.insert(leader) && !self.voters.is_disjoint(&present) {
            return Some(VoterStep::HandOver);
        }
        if membership.get_joint_config()[..] != *std::slice::from_ref(&voters) {
            let retain = present.difference(&voters).any(|id| !self.leaving.contains(id));
            return Some(VoterStep::SetVoters { voters, retain });
        }
        let is_member = |id: &MemberId| membership.get_node(id).is_some();
        let learners: BTreeSet<_> = self.leaving.iter().copied().filter(is_member).collect();
        (!learners.is_empty()).then_some(VoterStep::RemoveLearners(learners))
    }
}

/// The change of the voters that a leader is making.
pub(crate) struct VoterChange<'a> {
    member: &'a Member,
    permit: ChangePermit<'a>,
    pub membership: Membership,
    /// The target of the membership change: the wanted voters, and the members that must leave. It starts as the target
    /// of an unfinished change, if there is one. Otherwise it starts as the present voters.
    pub goal: Goal,
    /// The revision at which the target set of voters was written to the store; zero if no target is stored.
    stored: Revision,
}

impl<'a> VoterChange<'a> {
    /// Takes the lock for membership changes, and reads the wanted voters of any unfinished change.
    pub(crate) async fn begin(member: &'a Member) -> Result<Self, Error> {
        // First apply all committed entries. An unfinished membership change stores its target voters in an entry that
        // a new leader may not have applied yet. Ignore the error that a missing majority causes here. The later check
        // of the voters fails too, and names the missing member.
        let _ = member.catch_up_at_any_level().await;
        let permit = member.membership().acquire_permit().await?;
        let (_, membership) = member.membership().current_membership().await?;
        let record = member.peek(Space::System, KEY);
        let stored = record.as_ref().map_or(Revision::ZERO, |it| it.modified);
        let goal = record.map(|record| decode(KEY, &record.value)).transpose();
        let goal = goal.map_err(|error| Error::Unreadable { reason: Message::verbatim(error) })?;
        Ok(Self { member, permit, goal: Goal::of(&membership, goal), membership, stored })
    }

    /// Changes the set of Raft voters. It checks that the new voters are up and caught up, and stores them as the goal.
    /// Then it changes the membership step by step. If this member is not a new voter, it finally hands over
    /// leadership.
    ///
    /// # Errors
    /// [`Error::EmptyMembership`], [`Error::NotMembers`] and [`Error::NotFit`]: then nothing was changed.
    pub(crate) async fn carry_out(mut self) -> Result<ForwardReply, Error> {
        let (member, goal) = (self.member, &self.goal);
        if goal.voters.is_empty() {
            return Err(Error::EmptyMembership);
        }
        let is_unknown = |id: &MemberId| self.membership.get_node(id).is_none();
        let ids: Vec<_> = goal.voters.iter().copied().filter(is_unknown).collect();
        if !ids.is_empty() {
            return Err(Error::NotMembers { ids });
        }
        if goal.next_step(&self.membership, member.id()).is_some() {
            progress::wait_until_fit(member.core(), &self.membership, &goal.voters).await?;
            // If this leader fails, its successor must be able to finish this change of voters. Raft's joint membership
            // normally has all the information for that. Store the intended result separately only if further steps
            // follow: some members leave the group, or this leader stops being a voter.
            let takes_more = !goal.leaving.is_empty() || !goal.voters.contains(&member.id());
            if takes_more {
                let (registry, leaving) = (member.registry(), &goal.leaving);
                registry.register_members(&self.membership, leaving).await?;
            }
            if takes_more || self.stored != Revision::ZERO {
                let txn = guarded_put(KEY, self.stored, goal);
                self.stored = member.write(txn.into()).await?;
            }
        }
        self.advance().await
    }

    /// Adds Raft learners. First deletes the stored record of the last change of voters, if that change has finished.
    /// The record may list one of these learners as leaving the group.
    pub(crate) async fn add_learner(
        self,
        add: ChangeMembers<MemberId, MemberNode>,
    ) -> Result<MembershipChange, Error> {
        if self.goal.next_step(&self.membership, self.member.id()).is_none() {
            self.forget().await?;
        } else if self.stored != Revision::ZERO {
            return Err(Error::ChangeInProgress);
        }
        let (manager, what) = (self.member.membership(), "adding the learner");
        manager.replace_voters(&self.permit, add, true, &Message::verbatim(what)).await
    }

    async fn advance(self) -> Result<ForwardReply, Error> {
        let (member, manager) = (self.member, self.member.membership());
        let mut attempts = 0;
        loop {
            let (_, membership) = manager.current_membership().await?;
            let (change, retain) = match self.goal.next_step(&membership, member.id()) {
                None => break,
                Some(VoterStep::HandOver) => {
                    let transferee =
                        transfer::hand_over_among(member.core(), &self.goal.voters).await;
                    if let Err(Error::NotHandedOver { .. }) = transferee {
                        self.forget().await?;
                    }
                    return transferee.map(ForwardReply::HandedOver);
                }
                Some(VoterStep::SetVoters { voters, retain }) => {
                    (ChangeMembers::ReplaceAllVoters(voters), retain)
                }
                Some(VoterStep::RemoveLearners(ids)) => (ChangeMembers::RemoveNodes(ids), false),
            };
            let what = message!("group-membership-change", "the membership change");
            match manager.replace_voters(&self.permit, change, retain, &what).await {
                Ok(_) => tracing::info!(goal = ?self.goal, "changed the membership"),
                Err(Error::NotLeader { .. } | Error::ChangeInProgress)
                    if attempts < ATTEMPTS && member.core().check_leading().is_ok() =>
                {
                    attempts += 1;
                    tokio::time::sleep(RETRY).await;
                }
                Err(error) => return Err(error),
            }
        }
        // Wait for the last membership entry, which may come from another leader and not be committed yet.
        let (last, _) = manager.current_membership().await?;
        member.core().wait_applied(last.index).await?;
        if let Err(error) = self.forget().await {
            tracing::debug!(%error, "the goal of the change is deleted later");
        }
        manager.as_change().await.map(ForwardReply::Membership)
    }

    /// Deletes the stored record of the wanted voters.
    async fn forget(&self) -> Result<(), Error> {
        if self.stored != Revision::ZERO {
            let txn = Txn::new().guard(Space::System, KEY, self.stored);
            let txn = txn.delete(Space::System, KEY);
            self.member.write(txn.into()).await?;
        }
        Ok(())
    }

    /// Completes a change of the Raft voters that a client request began but left unfinished. If the intended voters
    /// are down or lag behind, the change is cancelled at its current step.
    async fn complete(member: &'a Member) -> Result<(), Error> {
        let mut change = Self::begin(member).await?;
        if change.goal.next_step(&change.membership, member.id()).is_some() {
            tracing::info!(goal = ?change.goal, "completing a change of the voters");
            let fit =
                progress::wait_until_fit(member.core(), &change.membership, &change.goal.voters);
            if let Err(error) = fit.await {
                tracing::warn!(%error, "the change of the voters is called off");
                change.goal = Goal::of(&change.membership, None);
            }
        }
        change.advance().await.map(drop)
    }
}

/// Completes any unfinished change of the voters that this member finds while it leads.
pub(crate) async fn follow(member: WeakMember) {
    while let Some(member) = member.running() {
        let mut server = member.core().raft.server_metrics();
        let mut leadership = member.leadership();
        let mut goal = member.watch(Space::System, KEY, Revision::LATEST);
        let is_joint = server.borrow_and_update().membership_config.get_joint_config().len() > 1;
        let is_stored = member.peek(Space::System, KEY).is_some();
        let stop = member.core().stop.clone();
        if leadership.borrow_and_update().is_self && (is_joint || is_stored) {
            let completed = async {
                tokio::time::sleep(if is_joint { RETRY } else { GRACE }).await;
                VoterChange::complete(&member).await
            };
            if let Some(Err(error)) = stop.run_until_cancelled(completed).await {
                tracing::debug!(%error, "cannot complete the change of the voters yet");
            }
            continue;
        }
        drop(member);
        tokio::select! {
            () = stop.cancelled() => return,
            changed = server.changed() => if changed.is_err() { return },
            Ok(()) = leadership.changed() => {}
            _ = goal.changed() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use portolan_store::Incarnation;

    use super::*;

    fn set(ids: &[MemberId]) -> BTreeSet<MemberId> {
        ids.iter().copied().collect()
    }

    fn membership(voters: &[&[MemberId]], members: &[MemberId]) -> Membership {
        let node = |id: &MemberId| (*id, MemberNode::new("a:1", Incarnation::random()));
        let nodes: BTreeMap<_, _> = members.iter().map(node).collect();
        Membership::new(voters.iter().map(|ids| set(ids)).collect(), nodes).unwrap()
    }

    fn goal(voters: &[MemberId], leaving: &[MemberId]) -> Goal {
        let (voters, leaving) = (set(voters), set(leaving));
        Goal { voters, leaving }
    }

    fn set_voters(voters: &[MemberId], retain: bool) -> Option<VoterStep> {
        let voters = set(voters);
        Some(VoterStep::SetVoters { voters, retain })
    }

    #[test]
    fn all_voters_are_replaced_by_way_of_a_handover() {
        let goal = goal(&[4, 5, 6], &[1, 2, 3]);
        let start = membership(&[&[1, 2, 3]], &[1, 2, 3, 4, 5, 6]);
        assert_eq!(goal.next_step(&start, 1), set_voters(&[1, 4, 5, 6], false));
        let joint = membership(&[&[1, 2, 3], &[1, 4, 5, 6]], &[1, 2, 3, 4, 5, 6]);
        assert_eq!(goal.next_step(&joint, 2), Some(VoterStep::HandOver));
        assert_eq!(goal.next_step(&joint, 5), set_voters(&[4, 5, 6], false));
        let beside = membership(&[&[1, 4, 5, 6]], &[1, 4, 5, 6]);
        assert_eq!(goal.next_step(&beside, 1), Some(VoterStep::HandOver));
        assert_eq!(goal.next_step(&beside, 4), set_voters(&[4, 5, 6], false));
        assert_eq!(goal.next_step(&membership(&[&[4, 5, 6]], &[4, 5, 6]), 4), None);
    }

    #[test]
    fn a_demoted_voter_stays_while_another_leaves() {
        let goal = goal(&[1], &[3]);
        let start = membership(&[&[1, 2, 3]], &[1, 2, 3]);
        assert_eq!(goal.next_step(&start, 1), set_voters(&[1], true));
        let demoted = membership(&[&[1]], &[1, 2, 3]);
        assert_eq!(goal.next_step(&demoted, 1), Some(VoterStep::RemoveLearners(set(&[3]))));
    }

    #[test]
    fn a_missing_or_foreign_goal_ends_a_joint_membership_and_removes_nobody() {
        let joint = membership(&[&[1, 2, 3], &[1, 2]], &[1, 2, 3]);
        for stored in [None, Some(goal(&[4, 5, 6], &[1, 2, 3]))] {
            let found = Goal::of(&joint, stored);
            assert_eq!(found.next_step(&joint, 1), set_voters(&[1, 2], true));
        }
    }

    #[test]
    fn the_goal_of_feature_level_2_is_read() {
        let stored =
            br#"{"version":1,"written_by":"0.1.0","document":{"voters":[4,5],"leaving":[1]}}"#;
        assert_eq!(decode(KEY, stored), Ok(goal(&[4, 5], &[1])));
    }
}
