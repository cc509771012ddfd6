//! What a role that is limited to some zones may do with services, and what it sees of sites.
//!
//! The URL of a service does not name its zone. So the route's access check admits a role that is limited to some
//! zones, and the handlers check the service's zone with this module.

use http::StatusCode;
use portolan_access::{Scope, Target, Verb};
use portolan_api_types::changes::RevertSpec;
use portolan_api_types::dns::{ServiceResource, ServiceView, SiteResource, SiteView};
use portolan_consensus::Revision;
use portolan_consensus::documents::check_revision;
use portolan_dns::ZoneName;
use portolan_lines::{Addresses, Service};
use portolan_steering::Services;
use portolan_types::{ErrorKind, Message, message};

use crate::identity::Client;
use crate::resource::{Rights, WriteKind, WriteRequest, hidden};
use crate::{ApiError, ApiState};

pub(super) struct ByZone;

impl Rights<SiteResource> for ByZone {
    const HANDLER_DECIDES: &[Verb] = &[Verb::Read];

    fn shown(client: &Client, view: SiteView) -> Option<SiteView> {
        Some(site(client, view))
    }
}

impl Rights<ServiceResource> for ByZone {
    const HANDLER_DECIDES: &[Verb] = &[Verb::Read, Verb::Write];

    fn shown(client: &Client, view: ServiceView) -> Option<ServiceView> {
        may_read(client, &view.service.zone).then_some(view)
    }

    async fn check(
        write: WriteRequest<'_>,
        change: WriteKind<'_>,
    ) -> Result<Option<Revision>, ApiError> {
        check(write, change).await
    }
}

pub(crate) fn may_read(client: &Client, zone: &ZoneName) -> bool {
    may(client, Verb::Read, zone).is_ok()
}

fn may(client: &Client, verb: Verb, zone: &ZoneName) -> Result<(), ApiError> {
    client.may(Scope::Dns, verb, Target::One(zone.as_str()))
}

fn may_change_all(client: &Client, scope: Scope) -> bool {
    client.may(scope, Verb::Write, Target::All).is_ok()
}

/// Redacts a site for a client. A role that is limited to zones sees the site's state and fixed addresses, but not how
/// the site is health-checked or how its addresses are detected.
pub(crate) fn site(client: &Client, mut view: SiteView) -> SiteView {
    if client.may(Scope::Dns, Verb::Read, Target::All).is_err() {
        let site = &mut view.site;
        (site.check, site.check_address, site.member) = (None, None, None);
        site.other_members.clear();
        site.addresses.retain(|_, it| matches!(it, Addresses::Fixed(_)));
        view.reason = Message::default();
    }
    view
}

/// Refuses a change of a DNS service if it affects more than the zones that the client may change. Returns the revision
/// that the write must expect, so that the service cannot change after this check.
pub(super) async fn check(
    write: WriteRequest<'_>,
    change: WriteKind<'_>,
) -> Result<Option<Revision>, ApiError> {
    let (client, name) = (write.client, write.name);
    if may_change_all(client, Scope::Dns) && may_change_all(client, Scope::Shards) {
        return Ok(write.revision);
    }
    let is_put = matches!(change, WriteKind::Put(_));
    let (before, found) = match write.state.steering.catalogue.services.get(name).await {
        Ok(view) => (Some(view.service), view.revision),
        Err(error) if is_put && error.kind() == ErrorKind::NotFound => (None, Revision::ZERO),
        Err(error) => return Err(error.into()),
    };
    if let Some(Service { zone, .. }) = &before
        && let Err(refusal) = may(client, Verb::Write, zone)
    {
        // The "access denied" error names the service's zone, so send it only to a client that may read that zone.
        return Err(match (may_read(client, zone), is_put) {
            (true, _) => refusal,
            (false, true) => forbidden(message!(
                "api-service-another-zone-called-choose",
                "a service of another zone is called {name}; choose another name"
            ))
            .at("name"),
            (false, false) => hidden("service", name),
        });
    }
    check_revision(message!("dns-service", "the service {name}"), write.revision, found)?;
    let service = match change {
        WriteKind::Put(body) => Services::parse(name, body, None)?,
        WriteKind::Patch(patch) => Services::parse(name, patch, before.as_ref())?,
        WriteKind::Delete => return may_steer(client, before.as_ref()).map(|()| Some(found)),
        WriteKind::Order => return Ok(Some(found)),
    };
    may(client, Verb::Write, &service.zone).map_err(|refusal| refusal.at("zone"))?;
    check_reach(write.state, client, &service, before.as_ref()).await?;
    Ok(Some(found))
}

/// Refuses a revert that would give a service a setting which the client may not set.
pub(super) async fn check_revert(
    state: &ApiState,
    client: &Client,
    zone: &str,
    spec: &RevertSpec,
) -> Result<(), ApiError> {
    if may_change_all(client, Scope::Dns) && may_change_all(client, Scope::Shards) {
        return Ok(());
    }
    for (before, service) in state.steering.catalogue.services_to_revert(zone, spec).await? {
        check_reach(state, client, &service, before.as_ref()).await?;
    }
    Ok(())
}

async fn check_reach(
    state: &ApiState,
    client: &Client,
    service: &Service,
    before: Option<&Service>,
) -> Result<(), ApiError> {
    if before.is_none_or(|before| before.follow != service.follow) {
        may_steer(client, Some(service)).and(may_steer(client, before))?;
    }
    if may_change_all(client, Scope::Dns) {
        return Ok(());
    }
    // A service may point to a database cluster only if the client may read that cluster, because the service's records
    // would reveal the addresses of its nodes.
    if let portolan_lines::Target::Cluster(it) = &service.target
        && before.is_none_or(|before| before.target != service.target)
    {
        let cluster = format!("{}/{}", it.namespace, it.cluster);
        let allowed = client.may(Scope::Shards, Verb::Read, Target::One(&cluster));
        allowed.map_err(|refusal| refusal.at("target"))?;
    }
    if matches!(service.target, portolan_lines::Target::Resource(_))
        && before.is_none_or(|before| before.target != service.target)
    {
        client
            .may(Scope::Sites, Verb::Read, Target::All)
            .map_err(|refusal| refusal.at("target"))?;
    }
    let services = &state.steering.catalogue.services;
    let field = services.beyond_its_zone(service, before).await?;
    field.map_or(Ok(()), |it| Err(forbidden(it.message).at(it.at)))
}

/// Checks that the client may write to the database cluster that a DNS service follows, if any. Such a service points
/// to the cluster's site, and influences where its masters fail over. The check applies both when a service starts and
/// when it stops following a cluster.
fn may_steer(client: &Client, service: Option<&Service>) -> Result<(), ApiError> {
    let Some(it) = service.and_then(|it| it.follow.as_ref()) else {
        return Ok(());
    };
    let cluster = format!("{}/{}", it.namespace, it.cluster);
    let allowed = client.may(Scope::Shards, Verb::Write, Target::One(&cluster));
    allowed.map_err(|refusal| refusal.at("follow"))
}

fn forbidden(message: Message) -> ApiError {
    ApiError::new(StatusCode::FORBIDDEN, "forbidden", message)
}
