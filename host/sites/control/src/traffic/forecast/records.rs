//! Finds fixed records that point to a site. No failover or evacuation moves them.

use std::collections::BTreeSet;

use portolan_consensus::Consistency::Stale;
use portolan_dns::{DomainName, ZoneName};
use portolan_lines::Site;
use portolan_site_model::{Dependency, DependencyKind, Effort, Evidence, Grounds, Proof};
use portolan_steering::{Steering, SteeringError};
use portolan_steering_store::{DesiredSets, Scope};
use portolan_types::{Message, message};

use super::fixed_names::FixedNames;
use crate::traffic::sites::PlaceValues;

/// Looks for static DNS records that point to the site. Failover does not change them, so they would break if the site
/// failed. Adds a failed check to `evidence` for each, or one passed check if there are none.
pub(super) async fn add(
    steering: &Steering,
    site: &Site,
    values: &PlaceValues,
    fixed: &FixedNames,
    effort: Effort,
    evidence: &mut Evidence,
) -> Result<(), SteeringError> {
    let (mut found, code) = (fixed.leading_to(values)?, &site.code);
    evidence
        .unknowable
        .extend(super::aliases::follow(steering, values, fixed, &mut found, effort).await?);
    let mut all = Vec::new();
    for (zone, name) in &found {
        if !is_own(site, name) && !is_one_of_several_servers(steering, zone, name, &found).await? {
            let message = message!(
                "site-fixed-record-leads-not-move",
                "the fixed record {name} leads to {code}, and would not move: make it a service, or list it with \
                 `portolan site set {code} --own-name` if it may go down with the site"
            );
            all.push(Dependency::new(
                DependencyKind::Records,
                Message::verbatim(name),
                Proof::Failed,
                message,
            ));
        }
    }
    if all.is_empty() {
        let message = message!(
            "site-no-fixed-record-outlive-leads",
            "no fixed record that must survive the site's loss points to the site"
        );
        all.push(
            Dependency::new(
                DependencyKind::Records,
                Message::verbatim(code),
                Proof::Proven,
                message,
            )
            .resting_on(if found.iter().any(|it| is_own(site, &it.1)) {
                Grounds::Stated
            } else {
                Grounds::Read
            }),
        );
    }
    evidence.decided.extend(all);
    Ok(())
}

pub(crate) type Names = BTreeSet<(ZoneName, DomainName)>;

/// Whether the operator has said that a name may go down with the site.
pub(crate) fn is_own(site: &Site, name: &DomainName) -> bool {
    site.own_names.iter().any(|own| match own.as_str().strip_prefix('*') {
        Some(below) => name.as_str().ends_with(below),
        None => own == name,
    })
}

/// Whether a name is one of the zone's name servers, and another one is outside the site. Resolvers then fall back on
/// that other server.
async fn is_one_of_several_servers(
    steering: &Steering,
    zone: &ZoneName,
    name: &DomainName,
    found: &Names,
) -> Result<bool, SteeringError> {
    let apex = Scope::Names([DomainName::apex(zone)].into());
    let sets = steering.store.at_names::<DesiredSets>(zone, &apex, Stale).await?;
    let servers =
        sets.into_documents().flat_map(|it| it.records).filter(|it| it.key.rtype.is("NS"));
    let servers = Vec::from_iter(
        servers.flat_map(|it| it.values).filter_map(|it| DomainName::parse(&it.content).ok()),
    );
    Ok(servers.contains(name)
        && servers.iter().any(|server| found.iter().all(|it| it.1 != *server)))
}
