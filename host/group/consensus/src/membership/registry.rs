//! The registry of member ids: every id that was ever assigned, and to which data directory. An id is never assigned to
//! a second directory.
//!
//! Raft counts votes by id. An empty directory that starts with the id of a former voter would be counted
//! as if it remembered what that voter had promised.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;
use portolan_store::raft::Membership;
use portolan_store::{Consistency, Incarnation, MemberId, Revision, Scan, Space};
use portolan_types::{Message, ToMessage as _, message};
use serde::{Deserialize, Serialize};

use crate::documents::{Document, Stored, decode, guarded_put, stored};
use crate::error::Error;
use crate::member::{Core, Member};
use crate::membership::rejoin::Departure;

const PREFIX: &str = "members/";

/// The stored record of which data directory a member id was assigned to.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Registration {
    /// The identity of the data directory; `None` if the member was added by a release that did not record such
    /// identities.
    incarnation: Option<Incarnation>,
    /// Whether the member is known to have ever been in the Raft membership. It is recorded when the membership
    /// changes. If the member is absent from the membership now, `true` means that it was removed, and `false` that it
    /// may still be added.
    #[serde(default)]
    admitted: bool,
    /// The member's address and replication progress when the leader began to remove it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    departure: Option<Departure>,
}

impl Document for Registration {}

fn key(id: MemberId) -> String {
    format!("{PREFIX}{id}")
}

/// The registrations of all member ids that were ever assigned.
type Registrations = Vec<(MemberId, Stored<Registration>)>;

/// Assigns a member id to each data directory, and records which members were removed from the group.
#[derive(Clone, Copy)]
pub(crate) struct Registry<'a> {
    pub member: &'a Member,
    pub core: &'a Core,
}

impl<'a> Registry<'a> {
    /// Returns the member id for a data directory. A known directory keeps its id. A new one gets `wanted`, or else the
    /// next unused id.
    ///
    /// # Errors
    /// [`Error::IdUsed`] when the wanted id was given to another directory, [`Error::Removed`] when the
    /// directory is that of a removed member.
    pub(crate) async fn register(
        self,
        wanted: Option<MemberId>,
        incarnation: Incarnation,
    ) -> Result<MemberId, Error> {
        loop {
            let registrations = self.registrations().await?;
            let given =
                registrations.iter().find(|(_, it)| it.document.incarnation == Some(incarnation));
            let present = self.core.effective_membership();
            if let Some((id, registration)) = given {
                // Refuse a member that was removed: only an operator can bring it back ([`crate::membership::rejoin`]).
                if registration.document.admitted && !self.core.store.has_member(*id) {
                    return Err(Error::removed(*id, &present));
                }
                return Ok(*id);
            }
            let ids = registrations.iter().map(|(id, _)| *id);
            let last = ids.chain(present.nodes().map(|(id, _)| *id)).max();
            let next = last.unwrap_or(0) + 1;
            let id = wanted.unwrap_or(next);
            if registrations.iter().any(|(taken, _)| *taken == id)
                || present.get_node(&id).is_some()
            {
                return Err(Error::IdUsed { id, next });
            }
            let registration =
                Registration { incarnation: Some(incarnation), admitted: false, departure: None };
            match self.create(id, registration).await {
                // Another request took this member id first, so try again.
                Err(Error::GuardFailed { .. }) => {}
                given => return given.map(|()| id),
            }
        }
    }

    /// Marks all current members as admitted in the registry of member ids, and adds any that are missing. The group's
    /// founder can be missing, and so can members that joined under a release without the registry. The leader must
    /// call this before it removes the members in `leaving`.
    pub(crate) async fn register_members(
        self,
        membership: &Membership,
        leaving: &BTreeSet<MemberId>,
    ) -> Result<(), Error> {
        let registrations = self.registrations().await?;
        for (id, node) in membership.nodes() {
            let known = registrations.iter().find(|(known, _)| known == id);
            let known = known.map(|(_, known)| known);
            let departs = leaving.contains(id);
            if !departs && known.is_some_and(|known| known.document.admitted) {
                continue;
            }
            let registration = Registration {
                incarnation: known.map_or(node.incarnation, |known| known.document.incarnation),
                admitted: true,
                departure: departs.then(|| Departure::of(self.member, *id, node)),
            };
            let expected = known.map_or(Revision::ZERO, |known| known.modified);
            let txn = guarded_put(&key(*id), expected, &registration);
            match self.member.write(txn.into()).await {
                Ok(_) | Err(Error::GuardFailed { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Whether the group has removed member `id`, according to the entries applied here. If this member lags, it may
    /// not know of a removal yet, but it never mistakes a new member for a removed one.
    pub(crate) fn has_removed(self, id: MemberId) -> bool {
        if self.core.store.has_member(id) {
            return false;
        }
        let key = key(id);
        let record = self.core.store.get(Space::System, &key);
        let admitted = record.is_some_and(|record| {
            decode::<Registration>(&key, &record.value)
                .is_ok_and(|registration| registration.admitted)
        });
        // Check the membership again, because the member may have been added between the two reads.
        admitted && !self.core.store.has_member(id)
    }

    /// The address that a removed member had, and how far its Raft log had got, when it was removed. `None` if an older
    /// release removed it.
    pub(crate) async fn departure_of(self, id: MemberId) -> Result<Option<Departure>, Error> {
        let registrations = self.registrations().await?;
        let registration = registrations.into_iter().find(|(known, _)| *known == id);
        Ok(registration.and_then(|(_, registration)| registration.document.departure))
    }

    /// Writes the store's record about member `id`, unless there is one. The future is boxed because the async calls
    /// form a cycle. A write goes through the leader's request handler, and that handler calls this function during
    /// membership changes.
    fn create(self, id: MemberId, registration: Registration) -> BoxFuture<'a, Result<(), Error>> {
        let txn = guarded_put(&key(id), Revision::ZERO, &registration);
        Box::pin(async move { self.member.txn(txn).await.map(drop) })
    }

    fn registrations(self) -> BoxFuture<'a, Result<Registrations, Error>> {
        Box::pin(async move {
            self.member.catch_up_at_any_level().await?;
            let scan = Scan::prefix(PREFIX);
            let page = self.member.scan(Space::System, scan, Consistency::Stale).await?;
            let entries = page.items.iter().map(|(key, record)| {
                let id = key.strip_prefix(PREFIX).and_then(|id| id.parse().ok());
                let registration = stored(key, record);
                let unreadable = |reason: Message| Error::Unreadable { reason };
                match (id, registration) {
                    (Some(id), Ok(registration)) => Ok((id, registration)),
                    (None, _) => Err(unreadable(message!(
                        "group-store-names-no-member",
                        "{key} in the store names no member"
                    ))),
                    (_, Err(error)) => Err(unreadable(error.to_message())),
                }
            });
            entries.collect()
        })
    }
}
