//! The membership of the Raft group: adding, promoting, moving and removing members.
//!
//! A daemon joins through an [`invitation`] or, without TLS, by asking to [`join`]. It gets its id from the
//! [`registry`]. The leader makes one change at a time: a [`voter_change`], a new address ([`moving`]), or the
//! [`rejoin`] of a removed member. A change of voters waits until their [`progress`] allows it.

pub(crate) mod change;
pub(crate) mod invitation;
pub(crate) mod join;
pub(crate) mod moving;
pub(crate) mod progress;
pub(crate) mod registry;
pub(crate) mod rejoin;
pub(crate) mod voter_change;

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::vote::RaftLeaderId;
use openraft::{ChangeMembers, alias};
use portolan_store::raft::{LogId, Membership, TypeConfig};
use portolan_store::{Incarnation, MemberId, MemberNode};
use portolan_types::{Message, ToMessage as _, message};
use tokio::sync::{Mutex, MutexGuard};
use tracing::Instrument as _;

use crate::error::Error;
use crate::member::{Core, Member, unexpected};
use crate::membership::change::MembershipChange;
use crate::membership::voter_change::VoterChange;
use crate::peers::{Forward, ForwardReply, Join, JoinReply, Link, LinkError, Welcome};
use crate::upgrade::features;

/// How long a new member may take to answer.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before a new member that does not answer yet is called again.
const WELCOME_RETRY: Duration = Duration::from_millis(100);
/// How long a membership change may take to be committed: a little less than the requester waits.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a membership change waits for earlier changes to finish. An earlier change needs less time than this to
/// detect that voters are down or lagging.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(12);

/// The lock that the leader holds while it makes a membership change.
#[derive(Default)]
pub(crate) struct ChangeLock(Mutex<()>);

/// The right to change the membership. While it is held, this member makes no other change.
pub(crate) struct ChangePermit<'a> {
    _guard: MutexGuard<'a, ()>,
}

/// Adds, promotes, moves and removes members, whichever member leads. [`Member::membership`] returns it.
#[derive(Clone, Copy)]
pub struct MembershipManager<'a> {
    pub(crate) member: &'a Member,
    pub(crate) core: &'a Core,
    pub(crate) change_lock: &'a ChangeLock,
}

impl<'a> MembershipManager<'a> {
    /// Adds a learner: a member that receives the log and does not vote. Adding an existing member again,
    /// with the same address, succeeds. So does adding a removed member that still has its data directory.
    ///
    /// # Errors
    /// [`Error::IdTaken`] and [`Error::AddressTaken`] when id or address belong to another member,
    /// [`Error::CannotAdd`] when no standby with this id answers at the address.
    pub async fn add_learner(self, id: MemberId, addr: String) -> Result<MembershipChange, Error> {
        self.change(Forward::AddLearner { id, addr }).await
    }

    /// Makes exactly these members the voters. Voters that are left out leave the group.
    ///
    /// # Errors
    /// [`Error::EmptyMembership`] without ids, [`Error::NotMembers`] with ids that are not in the group,
    /// [`Error::NotFit`] when the voters could not commit anything; then nothing is changed.
    pub async fn change_membership(
        self,
        ids: BTreeSet<MemberId>,
    ) -> Result<MembershipChange, Error> {
        if ids.is_empty() {
            return Err(Error::EmptyMembership);
        }
        self.change(Forward::ChangeMembership(ids)).await
    }

    /// Removes a member, voter or learner, from the group.
    ///
    /// # Errors
    /// [`Error::NotMembers`] when the member is not in the group, [`Error::NotFit`] when the others would have no
    /// majority without it.
    pub async fn remove_member(self, id: MemberId) -> Result<MembershipChange, Error> {
        self.change(Forward::RemoveMember(id)).await
    }

    /// Makes a learner a voter, once it has caught up. Does nothing if the member is already a voter.
    ///
    /// # Errors
    /// [`Error::NotMembers`] when the member is not in the group, [`Error::NotFit`] when it does not answer or lags.
    pub async fn promote(self, id: MemberId) -> Result<MembershipChange, Error> {
        self.change(Forward::Promote(id)).await
    }

    /// Makes a voter a learner. Does nothing if the member is not a voter.
    ///
    /// # Errors
    /// As [`Self::remove_member`].
    pub async fn demote(self, id: MemberId) -> Result<MembershipChange, Error> {
        self.change(Forward::Demote(id)).await
    }

    /// Has the current leader hand leadership over to `to` or, if that is `None`, to the voter with the most complete
    /// log. Returns the new leader.
    ///
    /// # Errors
    /// [`Error::NotMembers`] when `to` is not in the group, [`Error::NotHandedOver`] when it cannot lead or did
    /// not take over.
    pub async fn hand_over(self, to: Option<MemberId>) -> Result<MemberId, Error> {
        match self.member.submit(Forward::HandOver(to)).await? {
            ForwardReply::HandedOver(leader) => Ok(leader),
            other => Err(unexpected(self.core.id(), &other)),
        }
    }

    pub(crate) async fn change(self, request: Forward) -> Result<MembershipChange, Error> {
        match self.member.submit(request).await? {
            ForwardReply::Membership(change) => Ok(change),
            other => Err(unexpected(self.core.id(), &other)),
        }
    }

    /// Accepts a member that asks to join, and returns its id, the group's id and the cluster key. The membership
    /// changes later, when the new member runs and asks the leader to make it a voter.
    pub(crate) async fn admit(self, join: Join) -> Result<JoinReply, Error> {
        let (Some(cluster), Some(key)) = (self.core.group.cluster(), self.core.group.key()) else {
            return Err(self.core.not_initialised());
        };
        let (_, membership) = self.current_membership().await?;
        let at_address =
            membership.nodes().find(|(_, node)| node.addr == join.addr).map(|(id, _)| *id);
        let registry = self.member.registry();
        let id = match join.id.or(at_address) {
            // Reuse the id of a member that is already in the group: it asks again because it stopped before it could
            // record that it had joined.
            Some(id) if is_member_at(&membership, id, &join.addr, Some(join.incarnation))? => id,
            wanted => registry.register(wanted, join.incarnation).await?,
        };
        tracing::info!(id, addr = ?join.addr, "a member asks to join");
        Ok(JoinReply { id, cluster, key: key.to_bytes().to_vec() })
    }

    /// Waits for earlier membership changes, and returns the permit for the next. Raft makes one change at a time, and
    /// would refuse a second.
    pub(crate) async fn acquire_permit(self) -> Result<ChangePermit<'a>, Error> {
        let guard = tokio::time::timeout(PERMIT_TIMEOUT, self.change_lock.0.lock()).await;
        let guard = guard.map_err(|_| Error::ChangeInProgress)?;
        // Check leadership again, because the previous change may have ended with a handover.
        self.core.check_leading()?;
        Ok(ChangePermit { _guard: guard })
    }

    /// Changes the membership as the leader, and sees the change through, whether or not the requester still waits.
    pub(crate) async fn change_as_leader(self, request: Forward) -> Result<ForwardReply, Error> {
        let member = self.member.clone();
        let change = async move {
            let manager = member.membership();
            match manager.begin_change(request.clone()).await {
                // This member is no longer the leader, so it forwards the membership change to the next leader. The
                // requester cannot retry on its own. It may have left the group by now, and the next leader would then
                // ignore it.
                Ok(ForwardReply::HandedOver(_)) => manager.pass_on(request).await,
                Err(Error::NotLeader { .. }) if member.core().check_leading().is_err() => {
                    manager.pass_on(request).await
                }
                ended => ended,
            }
        };
        let change = self.core.stop.clone().run_until_cancelled_owned(change);
        let ended = tokio::spawn(change.in_current_span()).await;
        ended.ok().flatten().unwrap_or_else(|| {
            Err(Error::Interrupted {
                what: message!("group-membership-change", "the membership change"),
                reason: Error::ShuttingDown.to_message(),
            })
        })
    }

    /// Forwards an unfinished membership change to the new leader after a handover. If the change removes a member and
    /// the new leader has already removed it, that counts as success.
    async fn pass_on(self, request: Forward) -> Result<ForwardReply, Error> {
        match (self.member.submit(request.clone()).await, request) {
            (Err(gone @ Error::NotMembers { .. }), Forward::RemoveMember(id)) => {
                self.member.catch_up_at_any_level().await?;
                match self.member.registry().has_removed(id) {
                    true => self.as_change().await.map(ForwardReply::Membership),
                    false => Err(gone),
                }
            }
            (ended, _) => ended,
        }
    }

    async fn begin_change(self, request: Forward) -> Result<ForwardReply, Error> {
        match request {
            Forward::AddLearner { id, addr } => {
                let added = self.add_learner_as_leader(id, addr, true).await;
                added.map(ForwardReply::Membership)
            }
            Forward::AddVoter { id, addr } => {
                self.add_learner_as_leader(id, addr, false).await?;
                self.promote_as_leader(id).await
            }
            Forward::Promote(id) => self.promote_as_leader(id).await,
            Forward::ChangeMembership(ids) => {
                let mut change = VoterChange::begin(self.member).await?;
                let goal = &mut change.goal;
                goal.leaving.extend(&goal.voters);
                goal.leaving.retain(|id| !ids.contains(id));
                goal.voters = ids;
                change.carry_out().await
            }
            Forward::Demote(id) => {
                let mut change = self.change_of(id).await?;
                change.goal.voters.remove(&id);
                change.carry_out().await
            }
            Forward::RemoveMember(id) => {
                let mut change = self.change_of(id).await?;
                change.goal.voters.remove(&id);
                change.goal.leaving.insert(id);
                change.carry_out().await
            }
            Forward::SetAddress { id, addr, by } => {
                let moved = self.set_address_as_leader(id, addr, by).await;
                moved.map(ForwardReply::Membership)
            }
            Forward::Write(_) | Forward::ReadIndex | Forward::HandOver(_) => {
                self.member.submit(request).await
            }
        }
    }

    /// Begins a change of the Raft voters, such as promoting or demoting member `id`. Fails if that member is not in
    /// the group.
    async fn change_of(self, id: MemberId) -> Result<VoterChange<'a>, Error> {
        let change = VoterChange::begin(self.member).await?;
        match change.membership.get_node(&id) {
            Some(_) => Ok(change),
            None => Err(Error::NotMembers { ids: vec![id] }),
        }
    }

    /// Adds a learner, as the leader. With `may_return`, the learner may be a member that was removed; only an
    /// operator's request sets that.
    async fn add_learner_as_leader(
        self,
        id: MemberId,
        addr: String,
        may_return: bool,
    ) -> Result<MembershipChange, Error> {
        if !is_address(&addr) {
            return Err(Error::BadAddress { addr });
        }
        let (_, membership) = self.current_membership().await?;
        let known = is_member_at(&membership, id, &addr, None)?;
        let incarnation = match self.identify(id, &addr).await {
            Ok(incarnation) => incarnation,
            // If the learner to add is already in the group, succeed even though it does not answer: it may be down.
            Err(_) if known => return self.as_change().await,
            Err(error) => return Err(error),
        };
        if is_member_at(&membership, id, &addr, Some(incarnation))? {
            return self.as_change().await;
        }
        match self.member.registry().register(Some(id), incarnation).await {
            Err(Error::Removed { id: removed, .. }) if may_return && removed == id => {
                rejoin::check(self.member, id, &addr, incarnation).await?;
            }
            registered => drop(registered?),
        }
        self.welcome(id, &addr).await?;
        let node = MemberNode::new(addr.clone(), incarnation);
        let add = ChangeMembers::AddNodes([(id, node)].into());
        let change = VoterChange::begin(self.member).await?;
        let added = change.add_learner(add).await?;
        tracing::info!(id, addr, "added a learner");
        Ok(added)
    }

    async fn promote_as_leader(self, id: MemberId) -> Result<ForwardReply, Error> {
        let membership = self.membership_with(id).await?;
        if !membership.voter_ids().any(|voter| voter == id) {
            // Wait for the learner to catch up before taking the lock for membership changes, so that a learner that
            // has died does not hold up its own removal.
            progress::wait_for_learner(self.core, id).await?;
            let wanted = membership.voter_ids().chain([id]).collect();
            progress::wait_until_fit(self.core, &membership, &wanted).await?;
        }
        let mut change = self.change_of(id).await?;
        change.goal.voters.insert(id);
        change.goal.leaving.remove(&id);
        change.carry_out().await
    }

    /// Submits a membership change to Raft, and times out before the requester does.
    pub(crate) async fn replace_voters(
        self,
        _permit: &ChangePermit<'_>,
        change: ChangeMembers<MemberId, MemberNode>,
        retain: bool,
        what: &Message,
    ) -> Result<MembershipChange, Error> {
        let change = self.core.raft.change_membership(change, retain);
        let response = self
            .member
            .while_replicating(CHANGE_TIMEOUT, change)
            .await
            .map_err(|waited| Error::Stalled {
                what: what.to_owned(),
                waited_ms: waited.as_millis() as u64,
            })?
            .map_err(|error| self.member.write_error(error, what))?;
        match response.membership {
            Some(membership) => Ok(MembershipChange::new(response.log_id, membership)),
            None => self.as_change().await,
        }
    }

    /// Asks the daemon at `addr` for the identity of its data directory. Fails unless it is member `id`, and belongs to
    /// this group or to none yet.
    async fn identify(self, id: MemberId, addr: &str) -> Result<Incarnation, Error> {
        let cannot = |reason: Message| Error::cannot_add(id, addr, reason);
        // A member that has just been started may not listen yet.
        let deadline = tokio::time::Instant::now() + WELCOME_TIMEOUT;
        loop {
            let link = Link::to(addr).from(&self.core.group).expecting(id, None);
            match (link.hello(WELCOME_TIMEOUT).await, link.refusal()) {
                (Ok(reply), _) => {
                    features::check_level(self.member, id, &reply.versions)?;
                    return Ok(reply.incarnation);
                }
                (Err(_), Some(refusal)) => return Err(cannot(refusal)),
                (Err(LinkError::NotSent { .. }), None)
                    if tokio::time::Instant::now() < deadline =>
                {
                    tokio::time::sleep(WELCOME_RETRY).await;
                }
                (Err(error), None) if self.core.group.tls.is_clear(addr) => {
                    return Err(cannot(error.to_message()));
                }
                (Err(error), None) => {
                    return Err(cannot(message!(
                        "group-standby-called-over-tls-added",
                        "{error}. A standby that is called over TLS is added with its code, the text in \
                         tls/standby.code of its data directory: `portolan member add {id} {addr} --code CODE`"
                    )));
                }
            }
        }
    }

    /// Sends the group's id and cluster key to the standby (a daemon that waits to join) at `addr`, before that daemon
    /// is added as a member.
    async fn welcome(self, id: MemberId, addr: &str) -> Result<(), Error> {
        let cannot = |reason: Message| Error::cannot_add(id, addr, reason);
        let (Some(cluster), Some(key)) = (self.core.group.cluster(), self.core.group.key()) else {
            return Err(cannot("this member has no group itself".into()));
        };
        let welcome = Welcome { cluster, key: key.to_bytes().to_vec() };
        let link = Link::to(addr).from(&self.core.group).expecting(id, None);
        let welcomed = link.call(&welcome, WELCOME_TIMEOUT).await;
        welcomed.map_err(|error| cannot(error.to_message()))
    }

    /// The effective membership, read from the Raft core itself, because the metrics may lag behind a change that a
    /// caller was already told of.
    pub(crate) async fn current_membership(self) -> Result<(LogId, Membership), Error> {
        let nobody = alias::LeaderIdOf::<TypeConfig>::new(0, 0);
        self.core
            .raft
            .with_raft_state(move |state| {
                let stored = state.membership_state.effective();
                let log_id = stored.log_id().unwrap_or_else(|| LogId::new(nobody, 0));
                (log_id, stored.membership().clone())
            })
            .await
            .map_err(|error| self.core.fatal(&error))
    }

    /// The effective membership, or [`Error::NotMembers`] if `id` is not in it.
    pub(crate) async fn membership_with(self, id: MemberId) -> Result<Membership, Error> {
        let (_, membership) = self.current_membership().await?;
        if membership.get_node(&id).is_none() {
            return Err(Error::NotMembers { ids: vec![id] });
        }
        Ok(membership)
    }

    /// The current membership in the form of a change result, for a request whose change was already made.
    pub(crate) async fn as_change(self) -> Result<MembershipChange, Error> {
        let (log_id, membership) = self.current_membership().await?;
        Ok(MembershipChange::new(log_id, membership))
    }
}

/// Whether member `id` is already in the group, at `addr` and with the data directory that `incarnation` identifies.
/// `None` matches any directory. Fails if another member has the id or the address, or if the id belongs to another
/// directory.
pub(crate) fn is_member_at(
    membership: &Membership,
    id: MemberId,
    addr: &str,
    incarnation: Option<Incarnation>,
) -> Result<bool, Error> {
    if let Some(node) = membership.get_node(&id) {
        if node.addr != addr {
            return Err(Error::IdTaken { id, addr: node.addr.clone() });
        }
        if incarnation.is_some_and(|incarnation| !node.is(incarnation)) {
            return Err(Error::Replaced { id, addr: addr.to_owned() });
        }
        return Ok(true);
    }
    match membership.nodes().find(|(_, node)| node.addr == addr) {
        Some((id, _)) => Err(Error::AddressTaken { addr: addr.to_owned(), id: *id }),
        None => Ok(false),
    }
}

/// Whether an address has the form `host:port`, with brackets around an IPv6 host.
pub(crate) fn is_address(addr: &str) -> bool {
    let Some((host, port)) = addr.rsplit_once(':') else {
        return false;
    };
    let bare = !host.contains(':') || (host.starts_with('[') && host.ends_with(']'));
    !host.is_empty() && bare && port.parse::<u16>().is_ok_and(|port| port > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn an_id_an_address_or_a_directory_of_somebody_else_is_refused() {
        let (known, other) = (Incarnation::random(), Incarnation::random());
        let nodes: BTreeMap<MemberId, MemberNode> =
            [(1, MemberNode::new("a:1", known)), (2, MemberNode::new("b:1", known))].into();
        let membership = Membership::new(vec![BTreeSet::from([1, 2])], nodes).unwrap();
        let is_member_at =
            |id, addr: &str, incarnation| is_member_at(&membership, id, addr, incarnation);
        assert_eq!(is_member_at(1, "a:1", None), Ok(true));
        assert_eq!(is_member_at(1, "a:1", Some(known)), Ok(true));
        assert_eq!(is_member_at(3, "c:1", Some(known)), Ok(false));
        let taken = Error::IdTaken { id: 1, addr: "a:1".into() };
        assert_eq!(is_member_at(1, "c:1", None), Err(taken));
        let taken = Error::AddressTaken { addr: "b:1".into(), id: 2 };
        assert_eq!(is_member_at(3, "b:1", None), Err(taken));
        let replaced = Error::Replaced { id: 1, addr: "a:1".into() };
        assert_eq!(is_member_at(1, "a:1", Some(other)), Err(replaced));
    }

    #[test]
    fn an_address_is_a_host_and_a_port() {
        for good in ["127.0.0.1:1", "portolan-2.example:8420", "[::1]:8420"] {
            assert!(is_address(good), "{good}");
        }
        for bad in ["", "host", "host:", ":1", "host:0", "host:70000", "::1:8420", "http://a:1/"] {
            assert!(!is_address(bad), "{bad}");
        }
    }
}
