//! Members that move to another address.
//!
//! A member is identified by its id and its data directory, not by its address. There are two ways to move a member:
//!
//! - An operator tells the group first ([`MembershipManager::set_address`]), and restarts the member at the new address
//!   afterwards. Until then the others reach it at the old one ([`crate::peers`]).
//! - The member starts at the new address and tells the group itself ([`announce`]).
//!
//! A member that starts at a new address could be a copy whose original still runs, and the two together would cast
//! that member's vote twice. So a member that has moved takes no part in elections until the group knows its address,
//! and the leader commits the address change only with a majority that does not include this member. The original then
//! lacks that log entry, which the majority has. So it cannot be elected, and its vote cannot elect any other member
//! that lacks the entry.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::ChangeMembers;
use portolan_store::raft::Membership;
use portolan_store::{Boot, MemberId, MemberNode};
use portolan_types::message;

use crate::directory::Group;
use crate::error::{Error, StartError};
use crate::member::{Member, WeakMember};
use crate::membership::change::MembershipChange;
use crate::membership::{MembershipManager, is_address, progress};
use crate::peers::{Forward, Link, LinkError, Process, RpcRequest};

/// The topic on which a member is asked for the number and token that identify its current process.
const TOPIC: &str = "run";
/// The timeout for checking whether a member answers at its old or its new address.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);
/// How long the group may take to record a new address, including its search for a majority.
const RECORDED_WITHIN: Duration = Duration::from_secs(65);
/// The delay before a moved member announces its address to the group again.
const RETRY: Duration = Duration::from_secs(1);
/// A member with a new address keeps asking the group to record that address. It logs a warning once per this many
/// failed attempts.
const REMIND_EVERY: u32 = 10;

impl MembershipManager<'_> {
    /// Changes the address at which the group reaches a member. The member may still run at the old one;
    /// restart it at the new one afterwards.
    ///
    /// # Errors
    /// [`Error::NotMembers`] when the member is not in the group, [`Error::AddressTaken`] when the address belongs to
    /// another member, [`Error::CannotMove`] when another daemon answers there.
    pub async fn set_address(self, id: MemberId, addr: String) -> Result<MembershipChange, Error> {
        let by = None;
        self.change(Forward::SetAddress { id, addr, by }).await
    }

    pub(crate) async fn set_address_as_leader(
        self,
        id: MemberId,
        addr: String,
        by: Option<Process>,
    ) -> Result<MembershipChange, Error> {
        if !is_address(&addr) {
            return Err(Error::BadAddress { addr });
        }
        let (_, membership) = self.current_membership().await?;
        let Some(node) = membership.get_node(&id) else {
            return Err(match by {
                Some(_) => Error::removed(id, &membership),
                None => Error::NotMembers { ids: vec![id] },
            });
        };
        if node.addr == addr {
            return self.as_change().await;
        }
        if let Some((id, _)) = membership.nodes().find(|(_, node)| node.addr == addr) {
            return Err(Error::AddressTaken { addr, id: *id });
        }
        match by {
            Some(process) => self.check_moved(id, node, &addr, process).await?,
            None => self.check_address_free(id, node, &addr).await?,
        }
        let moved = MemberNode { addr: addr.clone(), incarnation: node.incarnation };
        let change = ChangeMembers::SetNodes(BTreeMap::from([(id, moved)]));
        let permit = self.acquire_permit().await?;
        // Check that the member is still in the group, or the change would bring back one that was removed meanwhile.
        self.membership_with(id).await?;
        let change = self
            .replace_voters(
                &permit,
                change,
                true,
                &message!("group-change-of-address", "the change of address"),
            )
            .await?;
        tracing::info!(id, addr, "a member has a new address");
        Ok(change)
    }

    /// Verifies that a process really is member `id` and has moved to `addr`, as it says.
    async fn check_moved(
        self,
        id: MemberId,
        node: &MemberNode,
        addr: &str,
        process: Process,
    ) -> Result<(), Error> {
        if !node.is(process.incarnation) {
            return Err(Error::Replaced { id, addr: addr.to_owned() });
        }
        if another_runs(&self.core.group, id, node, Some(process.boot)).await {
            return Err(Error::StillThere { id, addr: node.addr.clone() });
        }
        let is_vouched_for = self.core.group.address_of(id, node) == addr;
        // Changing a member's address normally requires that the other running voters form a majority. That is
        // unnecessary if the member is this leader itself, because the others have already elected it at its new
        // address.
        let leads = id == self.core.id();
        if is_vouched_for || leads || progress::has_majority_without(self.core, id).await {
            return Ok(());
        }
        let old = &node.addr;
        Err(Error::CannotMove {
            id,
            addr: addr.to_owned(),
            reason: message!(
                "group-other-voters-run-no-majority",
                "the other voters that run are no majority. Start it at {old} again, run `portolan member \
                 set {id} --address {addr}`, and then restart it at {addr}. If a majority has moved at once, see \
                 `portolan recover --help`"
            ),
        })
    }

    /// Checks that no other daemon answers at a member's new address.
    async fn check_address_free(
        self,
        id: MemberId,
        node: &MemberNode,
        addr: &str,
    ) -> Result<(), Error> {
        let link = Link::to(addr).from(&self.core.group);
        let reason = match (link.hello(ANSWERS_WITHIN).await, link.refusal()) {
            (Ok(there), _) if there.id != id => {
                message!("group-member-answers-there", "member {id} answers there", id = there.id)
            }
            (Ok(there), _) if !node.is(there.incarnation) => {
                message!(
                    "group-daemon-another-data-directory-answers",
                    "a daemon with another data directory answers there"
                )
            }
            (Err(_), Some(refusal)) => refusal,
            // The new address is free, because no other daemon answers there. This is the usual case.
            _ => return Ok(()),
        };
        Err(Error::CannotMove { id, addr: addr.to_owned(), reason })
    }
}

/// Registers the handler that tells other members which start of this member's daemon is running. A number and a token
/// identify each start.
pub(crate) fn answer(member: &Member) {
    // Ignoring the error is safe: serializing numbers with `postcard` cannot fail.
    let boot = postcard::to_vec(&member.core().group.file().boot).unwrap_or_default();
    member.on_ask(TOPIC, move |_| {
        let boot = boot.clone();
        async move { boot }
    });
}

/// The old address of this member if it has moved since its group last heard of it; `None` if it has not moved.
///
/// # Errors
/// [`StartError::RunsElsewhere`] when the member still runs at its old address, so that this directory is a copy.
pub(crate) async fn check(
    membership: &Membership,
    group: &Group,
) -> Result<Option<String>, StartError> {
    let id = group.id;
    let node = membership.get_node(&id);
    let Some(node) = node.filter(|node| node.addr != group.advertise) else {
        return Ok(None);
    };
    if another_runs(group, id, node, group.file().boot).await {
        return Err(StartError::RunsElsewhere {
            id,
            addr: node.addr.clone(),
            data: group.dir.path().to_path_buf(),
        });
    }
    let is_vouched_for = group.address_of(id, node) == group.advertise;
    let is_alone = membership.voter_ids().all(|voter| voter == id);
    if !is_vouched_for && !is_alone {
        group.set_pending_move(pending_reason(group, &node.addr, "it is being told"));
    }
    Ok(Some(node.addr.clone()))
}

/// Tells the group this member's new address. Repeats until the Raft membership has that address.
pub(crate) async fn announce(member: WeakMember, old: String) {
    for attempt in 0u32.. {
        let Some(member) = member.upgrade() else {
            return;
        };
        let group = member.core().group.clone();
        let known = member.core().node_of(group.id);
        if known.is_some_and(|node| node.addr == group.advertise) {
            tracing::info!(addr = group.advertise, "the group knows the new address");
            return;
        }
        let requested = tokio::select! {
            requested = request_move(&member, &group) => requested,
            () = member.core().stop.cancelled() => return,
        };
        let reason = match requested {
            Ok(()) => {
                "it was told, but has not called here since. Check that the others can reach that address"
                    .to_owned()
            }
            Err(Error::Removed { members, .. }) => return group.record_removal(members),
            Err(error @ Error::StillThere { .. }) => return member.lifecycle().fail(error.to_string()),
            Err(error @ Error::NoLeader { .. }) => format!(
                "{error}. This one votes again once it is started at {old}; if a majority has moved at once, see \
                 `portolan recover --help`"
            ),
            Err(error) => error.to_string(),
        };
        let reason = pending_reason(&group, &old, &reason);
        if attempt % REMIND_EVERY == REMIND_EVERY - 1 {
            tracing::warn!("{reason}");
        }
        group.update_pending_move(reason);
        // Drop the references to the member before sleeping, because they keep the data directory locked.
        drop((group, member));
        tokio::time::sleep(RETRY).await;
    }
}

/// Asks the leader to record this member's new address. The leader still sends its heartbeats to the old address, so
/// this member may not know who leads. It therefore asks any member, which forwards the request.
async fn request_move(member: &Member, group: &Group) -> Result<(), Error> {
    // `boot` is never `None` here, because the member records it as soon as it starts.
    let Some(boot) = group.file().boot else {
        return Ok(());
    };
    let request = Forward::SetAddress {
        id: group.id,
        addr: group.advertise.clone(),
        by: Some(Process { incarnation: group.incarnation(), boot }),
    };
    for (id, addr) in group.peers() {
        let link = Link::to(addr).from(group).expecting(id, None);
        match link.call(&request, RECORDED_WITHIN).await {
            Ok(_) => return Ok(()),
            // The member that was asked knows no leader, so ask the next member.
            Err(LinkError::Remote(Error::NoLeader { .. })) => {}
            Err(LinkError::Remote(error)) => return Err(error),
            Err(error) => tracing::debug!(%error, "cannot tell a member of the move"),
        }
    }
    member.submit(request).await.map(drop)
}

/// Whether a second process of member `id` answers at the address in `node`. The same process may answer at both its
/// old and its new address. So this compares the answering process's start id with `boot`.
async fn another_runs(group: &Group, id: MemberId, node: &MemberNode, boot: Option<Boot>) -> bool {
    // Connect without saying which member id is expected. The address may now belong to a daemon that has created its
    // own one-member group. Addressing it as a member of this group would make it stop, because it would assume that it
    // had lost its data (`eligibility.rs`).
    let link = Link::to(&node.addr).from(group);
    let Ok(there) = link.hello(ANSWERS_WITHIN).await else {
        return false;
    };
    if there.id != id || !node.is(there.incarnation) {
        return false;
    }
    let question = RpcRequest::new(TOPIC, Vec::new());
    let answer = link.call(&question, ANSWERS_WITHIN).await.ok();
    answer.and_then(|answer| postcard::from_bytes(&answer).ok()) != Some(boot)
}

/// The message that says why a member whose address has changed does not take part in the group yet.
fn pending_reason(group: &Group, old: &str, reason: &str) -> String {
    format!(
        "member {} has moved from {old} to {}, and the group does not know that yet: {reason}",
        group.id, group.advertise
    )
}
