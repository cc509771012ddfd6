//! Converts CocoaSyncer services. Each runs at the sites whose nodes list it.

use std::collections::BTreeSet;

use portolan_dns::{BindingName, ServiceName, SiteCode};
use portolan_lines::{Service, SiteChoice, SitesTarget, Target};
use portolan_steering::SteeringError;
use portolan_types::message;
use serde_json::{Value, json};

use super::desired::{DesiredDeployment, with_defaults};
use super::listing::{ListedService, Listing};
use super::platforms;
use crate::snapshot::DeploymentSnapshot;
use crate::vocabulary::ALI_TTL;
use crate::wire::ClusterInfo;

/// Converts the services in a configuration from CocoaSyncer (an earlier DNS failover tool) to Portolan's. Reads both
/// the overall list of services and each node's own list.
pub(super) fn convert(
    info: &ClusterInfo,
    snapshot: &DeploymentSnapshot,
    desired: &mut DesiredDeployment,
) {
    let all = info.cocoa_managed_service.as_deref();
    let nodes = info.other_cocoa_syncer.as_deref();
    let listing = Listing::of(info);
    for invalid in listing.invalid {
        desired.leave_out(&SteeringError::invalid(invalid.at, invalid.reason));
    }
    if all.is_some() {
        desired.data.idle.clear();
    }
    for listed in &listing.services {
        if nodes.is_some() && desired.sites_of(&listed.nodes).is_empty() {
            desired.idle(listed.given.clone());
            continue;
        }
        let assigned = assign_zone(listed, snapshot, desired);
        let service = assigned.and_then(|()| read(listed, snapshot, nodes.is_some(), desired));
        match service {
            Ok(service) => {
                if snapshot.service(&listed.name).is_none() {
                    desired.data.services.insert(listed.name.clone());
                }
                desired.services.push(service);
            }
            Err(error) => desired.leave_out(&error),
        }
    }
    if all.is_some() {
        let mentioned = all.into_iter().flatten();
        let mentioned: BTreeSet<&str> = mentioned.map(|it| it.service_name.as_str()).collect();
        let stays = |name: &ServiceName| {
            let mut services = desired.services.iter();
            services.any(|it| it.name == *name) || mentioned.contains(name.as_str())
        };
        let removed: BTreeSet<ServiceName> =
            desired.data.services.iter().filter(|name| !stays(name)).cloned().collect();
        desired.data.services.retain(|name| !removed.contains(name));
        desired.removed_services = removed;
    }
}

/// Checks that the DNS account which a CocoaSyncer service names serves the service's zone. If no provider serves the
/// zone yet, adds the zone to that account.
fn assign_zone(
    listed: &ListedService<'_>,
    snapshot: &DeploymentSnapshot,
    desired: &mut DesiredDeployment,
) -> Result<(), SteeringError> {
    let platform = &listed.given.platform_provider;
    let at = format!("{}.platformProvider", listed.at);
    if let Some(serving) = snapshot.serving(&listed.zone) {
        let called = snapshot.platform(serving);
        let is_named =
            |name: &BindingName| snapshot.platform(name) == *platform || name.as_str() == platform;
        let mut bindings = snapshot.bindings.iter();
        let is_served =
            bindings.any(|(name, it)| is_named(name) && it.document.zones.contains(&listed.zone));
        if platform.is_empty() || is_served {
            return Ok(());
        }
        let sentence = message!(
            "cocoa-served-provider-contract-calls-not",
            "{zone} is served by the provider {serving}, which this contract calls {called}, and not by \
             `{platform}`",
            zone = listed.zone,
            platform = platform.escape_debug()
        );
        return Err(SteeringError::invalid(at, sentence));
    }
    let binding = snapshot.binding_of(platform).cloned();
    let pushed = || platforms::new_name(platform).filter(|it| desired.bindings.contains_key(it));
    let Some(binding) = binding.or_else(pushed) else {
        return Err(platforms::unknown(at, platform));
    };
    let change = desired.bindings.entry(binding).or_default();
    change.zones.insert(listed.zone.clone());
    Ok(())
}

/// Converts a service from the format of CocoaSyncer, an earlier DNS failover tool. Starts from the stored service if
/// there is one. `has_nodes` says whether the request lists the services of each node.
fn read(
    listed: &ListedService<'_>,
    snapshot: &DeploymentSnapshot,
    has_nodes: bool,
    desired: &DesiredDeployment,
) -> Result<Service, SteeringError> {
    let mut service = match snapshot.service(&listed.name) {
        Some(before) => before.clone(),
        None => new(listed)?,
    };
    if service.domain().as_ref() != Ok(&listed.domain) {
        service.zone = listed.zone.clone();
        service.record.clone_from(&listed.given.record);
    }
    if has_nodes {
        set_sites(&mut service, listed, snapshot, desired);
    }
    service
        .check()
        .map_err(|it| SteeringError::invalid(format!("{} ({})", listed.at, it.at), it.message))?;
    Ok(service)
}

/// Creates a service from a service entry of CocoaSyncer, an earlier DNS failover tool. The service adopts the existing
/// DNS records. Like CocoaSyncer, it changes their values but creates no new records.
fn new(listed: &ListedService<'_>) -> Result<Service, SteeringError> {
    let body: Value = json!({
        "name": listed.name,
        "zone": listed.zone,
        "record": listed.given.record,
        "ttl": ALI_TTL,
        "adopt": true,
        "update_only": true,
    });
    with_defaults(body)
}

fn set_sites(
    service: &mut Service,
    listed: &ListedService<'_>,
    snapshot: &DeploymentSnapshot,
    desired: &DesiredDeployment,
) {
    let is_new = snapshot.service(&listed.name).is_none();
    let sites = desired.sites_of(&listed.nodes);
    let as_pushed = |site: &SiteCode| service.runs_at(site) == sites.contains(site);
    let unchanged = desired.sites.iter().all(|site| as_pushed(&site.code));
    let follows_a_cluster = service.target.is_of_nodes();
    if follows_a_cluster || (unchanged && !is_new) {
        return;
    }
    let others = snapshot.all_sites().map(|site| &site.code);
    let stay = others.filter(|code| {
        !is_new
            && !desired.names(code)
            && !desired.removed_sites.contains(code)
            && service.runs_at(code)
    });
    let codes: BTreeSet<SiteCode> = sites.iter().chain(stay).cloned().collect();
    service.target = Target::Sites(SitesTarget { sites: SiteChoice::Some(codes) });
}
