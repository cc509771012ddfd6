//! Checks a service for conflicts with operator-defined records on its lines, and with sites that have a host name
//! instead of addresses.

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_dns::{Desired, RecordType};
use portolan_lines::{Service, Site, host_conflict, service_lines};
use portolan_steering_store::{SteeringError, SteeringStore};
use portolan_types::{Message, message};

/// The hint for an error in which an operator-defined (fixed) record conflicts with a service. It says that the record
/// must be on an ISP line that the service does not use.
pub(super) fn leave_the_line() -> Message {
    message!(
        "dns-fixed-record-can-only-line",
        "a fixed record can only be on a line that the service leaves out of its `lines`"
    )
}

/// The index of the first record in `records` that conflicts with the service. These are the records that the operator
/// has defined. A conflicting record has the service's name and one of its ISP lines. Its type is CNAME or one of the
/// service's types.
pub(super) async fn record_of(
    store: &SteeringStore,
    service: &Service,
    records: &[Desired],
) -> Result<Option<usize>, SteeringError> {
    if records.is_empty() {
        return Ok(None);
    }
    let lines = service_lines(service, &store.load_sites_of(service, Stale).await?);
    Ok(records.iter().position(|Desired { key, .. }| {
        service.domain().is_ok_and(|name| name == key.name)
            && lines.contains(&key.line)
            && may_write(service, &key.rtype)
    }))
}

/// Whether a service's records can be of this type.
pub(super) fn may_write(service: &Service, rtype: &RecordType) -> bool {
    let mut types = service.types.iter();
    rtype.is("CNAME") || types.any(|it| RecordType::of_family(it.family()) == *rtype)
}

/// Checks that a service has no conflict with the sites that are given by a host name instead of addresses. `own` are
/// the service's sites.
pub(super) async fn check_hosts_of(
    store: &SteeringStore,
    service: &Service,
    own: &[Site],
) -> Result<(), SteeringError> {
    if own.iter().all(|site| site.host.is_none()) {
        return Ok(());
    }
    let (sites, snapshot) = (sites(store).await?, store.snapshot());
    let others = snapshot.services.values().map(|it| &it.document);
    let others: Vec<&Service> = others.filter(|it| it.name != service.name).collect();
    let conflict = host_conflict(service, &sites, &others);
    conflict.map_or(Ok(()), |why| Err(SteeringError::invalid("target", why)))
}

/// Checks that a site's host name has no conflict with the services that run at the site.
pub(super) async fn check_host(store: &SteeringStore, site: &Site) -> Result<(), SteeringError> {
    if store.current_snapshot().await?.services_at(&site.code)?.is_empty() {
        return Ok(());
    }
    let mut sites = sites(store).await?;
    sites.retain(|other| other.code != site.code);
    sites.push(site.clone());
    let services = store.load_services(Linearizable).await?;
    let services: Vec<&Service> = services.iter().map(|it| &it.document).collect();
    let mut there = services.iter().filter(|it| it.runs_at(&site.code));
    let conflict = there.find_map(|service| host_conflict(service, &sites, &services));
    conflict.map_or(Ok(()), |why| Err(SteeringError::invalid("host", why)))
}

/// Loads all sites with a local read. That is current enough, because every caller has just done a linearizable read.
async fn sites(store: &SteeringStore) -> Result<Vec<Site>, SteeringError> {
    let sites = store.load_sites(Stale).await?;
    Ok(sites.into_iter().map(|it| it.document).collect())
}
