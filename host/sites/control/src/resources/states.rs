//! Keeps the leader's latest observations of each site resource (such as a database) in the replicated store, where any
//! member can read them.

use std::net::IpAddr;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{Documents, guarded_put, until_settled};
use portolan_consensus::{Member, Revision};
use portolan_site_model::{
    Instance, InstanceRole, ResourceState, ResourceView, SiteEvent, SitesError,
};
use portolan_steering::{NodesUnknown, PlacedNode, RESOURCE_STATES};
use portolan_types::{Message, ToMessage as _, message};

use super::gone;
use crate::catalogue::{NamedDocument as _, SealedResource};
use crate::store::{EVENTS, SPACE, SiteStore};

pub(crate) fn key(name: &str) -> String {
    format!("{RESOURCE_STATES}{name}")
}

pub(crate) fn events_key(name: &str) -> String {
    format!("{EVENTS}resource/{name}")
}

/// The state of a site resource from this member's copy of the store, with its revision.
pub(crate) async fn load(
    member: &Member,
    name: &str,
) -> Result<(Revision, ResourceState), SitesError> {
    let stored = Documents::new(member.clone(), SPACE).load(&key(name), Stale).await?;
    Ok(stored.map_or_else(Default::default, |it| (it.modified, it.document)))
}

/// All site resources from this member's copy of the store, ordered by name.
pub async fn all(member: &Member) -> Result<Vec<ResourceView>, SitesError> {
    let mut views = Vec::new();
    for stored in
        SiteStore::new(member.clone()).list::<SealedResource>(SealedResource::KEYS, Stale).await?
    {
        let resource = stored.document.resource;
        views.push(ResourceView { state: load(member, &resource.name).await?.1, resource });
    }
    Ok(views)
}

/// Stores a site resource's state, unless the state or the resource has changed since they were read.
pub(super) async fn save(
    store: &SiteStore,
    name: &str,
    (resource_read, state_read): (Revision, Revision),
    state: &ResourceState,
    events: &[(SiteEvent, Message)],
) -> Result<Revision, SitesError> {
    let txn = guarded_put(&key(name), state_read, state).guard(
        SPACE,
        SealedResource::key(name),
        resource_read,
    );
    Ok(store.documents.commit_with(txn, &events_key(name), events).await?)
}

/// The store revision of a site resource's definition.
pub(super) async fn revision(
    store: &SiteStore,
    name: &str,
    consistency: portolan_consensus::Consistency,
) -> Result<Revision, SitesError> {
    let revision =
        store.member.state(consistency).await?.modified(SPACE, &SealedResource::key(name));
    if revision == Revision::ZERO { Err(gone(name)) } else { Ok(revision) }
}

/// Changes a site resource's stored state, and retries after a write conflict.
pub(crate) async fn change(
    store: &SiteStore,
    name: &str,
    events: &[(SiteEvent, Message)],
    change: impl Fn(&mut ResourceState) + Send + Sync,
) -> Result<Revision, SitesError> {
    let change = &change;
    until_settled(|| async move {
        let resource_read = revision(store, name, Linearizable).await?;
        let (state_read, mut state) = load(&store.member, name).await?;
        change(&mut state);
        save(store, name, (resource_read, state_read), &state, events).await
    })
    .await
}

/// The address of a site resource's active instance. The DNS records of services that point to the resource hold this
/// address.
pub async fn address(member: &Member, name: &str) -> Result<IpAddr, NodesUnknown> {
    let unknown = |error: SitesError| NodesUnknown(error.to_message());
    revision(&SiteStore::new(member.clone()), name, Stale).await.map_err(unknown)?;
    let (_, state) = load(member, name).await.map_err(unknown)?;
    let active = state.last_active().ok_or_else(|| {
        NodesUnknown(message!(
            "site-resource-never-active",
            "no instance of the resource {name} was seen to be active"
        ))
    })?;
    active.address.ok_or_else(|| NodesUnknown(lacks_address(name, active)))
}

pub(crate) fn lacks_address(name: &str, instance: &Instance) -> Message {
    message!(
        "site-instance-no-address",
        "the instance {instance} has no IP address that is a site's or a granted host's; name one with `portolan site resource set {name} --address INSTANCE=ADDRESS`",
        instance = instance.name
    )
}

/// Formats a plugin-managed instance like a Redis node's address, so that DNS steering can treat both alike: its IP
/// address with port 0, or else its name.
pub(super) fn node_address(instance: &Instance) -> String {
    instance
        .address
        .map_or_else(|| instance.name.clone(), |it| std::net::SocketAddr::new(it, 0).to_string())
}

/// Lists the instances of a plugin-managed resource as if they were the nodes of one Redis shard, with the active
/// instance as master. DNS steering can then treat both alike.
pub async fn nodes(member: &Member, name: &str) -> Vec<PlacedNode> {
    let (_, state) = load(member, name).await.unwrap_or_default();
    let nodes = state.instances.iter().map(|it| PlacedNode {
        shard: 0,
        addr: node_address(it),
        site: it.site.clone(),
        is_master: state.active.as_ref() == Some(&it.name),
        is_readable: it.is_healthy && it.role == InstanceRole::Standby,
        is_drained: false,
    });
    nodes.collect()
}
