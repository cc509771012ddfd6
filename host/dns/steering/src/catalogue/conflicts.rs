//! Checks a service for conflicts with operator-defined records on its lines, and with sites that have a host name
//! instead of addresses.

use portolan_consensus::Consistency::Stale;
use portolan_consensus::documents::encode;
use portolan_dns::{Desired, RecordType};
use portolan_lines::{Service, Site, service_lines};
use portolan_steering_store::{SteeringError, SteeringStore, keys};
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
    let conflict = store.current_snapshot().await?.host_conflict(service);
    conflict.map_or(Ok(()), |why| Err(SteeringError::invalid("target", why)))
}

/// Checks that a site's host name has no conflict with the services that run at the site. The caller has just done a
/// linearizable read, so this member's snapshot is current.
pub(super) async fn check_host(store: &SteeringStore, site: &Site) -> Result<(), SteeringError> {
    let mut snapshot = store.current_snapshot().await?;
    snapshot.assume(&keys::site(&site.code), Some(encode(site)));
    let there = snapshot.services_at(&site.code)?;
    let conflict = there.into_iter().find_map(|service| snapshot.host_conflict(service));
    conflict.map_or(Ok(()), |why| Err(SteeringError::invalid("host", why)))
}
