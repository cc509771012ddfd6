//! Which sites the addresses and the members are at. Finding that out takes a pass over all sites, so the result is kept
//! until a site, its detected addresses or a member's address changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_site_model::{AddressBook, Layout};
use portolan_steering_store::{SiteDocuments, SteeringSnapshot};
use portolan_types::MemberId;

/// The address of each member.
type Members = BTreeMap<MemberId, String>;

/// The last layout, and what it was derived from.
#[derive(Default)]
pub(super) struct LayoutCache(Mutex<Option<(SiteDocuments, Members, Arc<Layout>)>>);

impl LayoutCache {
    pub(super) fn of(&self, snapshot: &SteeringSnapshot, members: Members) -> Arc<Layout> {
        let mut known = self.0.lock();
        if let Some((documents, addresses, layout)) = &*known
            && documents.are_those_of(snapshot)
            && *addresses == members
        {
            return Arc::clone(layout);
        }
        let layout = Arc::new(derive(snapshot, &members));
        *known = Some((snapshot.site_documents(), members, Arc::clone(&layout)));
        layout
    }
}

/// A member that no site names belongs to the site that has its address.
fn derive(snapshot: &SteeringSnapshot, addresses: &Members) -> Layout {
    let book = address_book(snapshot);
    let (mut members, mut unnamed) = (BTreeMap::<_, BTreeSet<_>>::new(), addresses.clone());
    for site in snapshot.sites.values().map(|it| &it.document) {
        for id in site.other_members.iter().copied().chain(site.member) {
            members.entry(site.code.to_string()).or_default().insert(id);
            unnamed.remove(&id);
        }
    }
    for (id, address) in unnamed {
        if let Some(site) = book.site_of(&address) {
            members.entry(site.to_owned()).or_default().insert(id);
        }
    }
    Layout { book, members }
}

/// Maps addresses to their sites. Sites with a host name are left out: their addresses are those of a CDN or a load
/// balancer, where no member or node runs.
fn address_book(snapshot: &SteeringSnapshot) -> AddressBook {
    let sites = snapshot.sites.values().map(|it| &it.document);
    let all = snapshot.addresses_at(sites.filter(|it| it.host.is_none()));
    all.into_iter()
        .flat_map(|((code, _), all)| all.into_iter().map(move |it| (it, code.to_string())))
        .collect()
}
