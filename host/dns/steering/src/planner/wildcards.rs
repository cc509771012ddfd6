//! Finds the CNAMEs that keep a wildcard service answering for empty non-terminals. These are names without records
//! that have another name below them. A DNS wildcard does not match such names.

use std::collections::BTreeSet;

use portolan_consensus::Consistency::Stale;
use portolan_consensus::Space;
use portolan_dns::{Desired, DomainName, ZoneName};
use portolan_lines::{wildcard_cnames, wildcards_above};
use portolan_steering_store::{
    DesiredSets, NameDocument as _, NameDocuments, Scope, ServicesAt, SteeringError, SteeringStore,
    keys,
};

/// Whether `name` falls under the wildcard name of some service, as `a.b.example.com` falls under `*.example.com`.
pub(crate) fn is_below_wildcard(store: &SteeringStore, zone: &ZoneName, name: &DomainName) -> bool {
    let mut keys =
        wildcards_above(name, zone).map(|it| keys::at_name(ServicesAt::PREFIX, zone, &it));
    keys.any(|key| store.member.peek(Space::Steering, &key).is_some())
}

/// Returns the extra CNAMEs that services with wildcard names need. A DNS wildcard does not match an empty non-terminal
/// (a name that has subdomains but no records), so each such name gets a CNAME. `scope` selects the names to examine;
/// `records` and `services` must be loaded for those names.
pub(super) async fn cnames(
    store: &SteeringStore,
    zone: &ZoneName,
    scope: &Scope,
    records: &NameDocuments<DesiredSets>,
    services: &NameDocuments<ServicesAt>,
) -> Result<Vec<Desired>, SteeringError> {
    let Scope::Names(names) = scope else {
        let services = BTreeSet::from_iter(services.iter().map(|it| it.0));
        return Ok(match services.iter().any(|it| it.as_str().starts_with('*')) {
            true => wildcard_cnames(zone, &records.iter().map(|it| it.0).collect(), &services),
            false => Vec::new(),
        });
    };
    let mut empty = names.iter().filter(|it| records.at(it).is_none() && services.at(it).is_none());
    if !empty.any(|it| is_below_wildcard(store, zone, it)) {
        return Ok(Vec::new());
    }
    let mut all = [Vec::new(), Vec::new()];
    for (found, prefix) in all.iter_mut().zip([DesiredSets::PREFIX, ServicesAt::PREFIX]) {
        let (listed, _) = store.names(&keys::names_in(prefix, zone), Stale).await?;
        found.extend(listed.iter().filter_map(|it| keys::parse_name(it)));
    }
    let mut cnames = wildcard_cnames(zone, &all[0].iter().collect(), &all[1].iter().collect());
    cnames.retain(|it| names.contains(&it.key.name));
    Ok(cnames)
}
