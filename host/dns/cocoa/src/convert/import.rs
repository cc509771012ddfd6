//! Converts a CocoaSyncer deployment for `portolan dns import`, without regard to the providers, sites and services
//! that Portolan already has.
//!
//! CocoaSyncer is the earlier DNS failover tool. When it only pushes its configuration to Portolan, it still manages
//! its own DNS records. An import replaces it instead. Each site then gets the address of its CocoaSyncer node and
//! serves its ISP lines at once, and each service creates its records.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_dns::{Family, SiteCode, ZoneName, is_global};
use serde_json::{Map, Value, json};
use url::Url;

use super::listing::{ListedService, Listing};
use super::platforms;
use crate::vocabulary::{ALI, ALI_HOST, ALI_PLUGIN, ALI_TTL, NONE};
use crate::wire::{CloudPlatform, ClusterInfo, NodeInfo};

/// A configuration of CocoaSyncer (an earlier DNS failover tool), converted to Portolan's providers, sites and services
/// for import.
#[derive(Debug, Default)]
pub struct Conversion {
    /// The providers, sites and services to import, in an order in which they can be created.
    pub resources: Vec<ImportedResource>,
    /// Notes for the operator: the parts that could not be imported unchanged, and what to do about them.
    pub notes: Vec<String>,
}

/// A provider, site or service to create or change.
#[derive(Debug)]
pub struct ImportedResource {
    /// Whether the resource is a provider, a site or a service.
    pub kind: ResourceKind,
    /// The name of the provider or service, or the code of the site.
    pub name: String,
    /// The fields whose values come from the imported deployment, without the secrets.
    pub fields: Map<String, Value>,
    /// The secrets, which the import sets only when it creates the provider, site or service. An existing one keeps its
    /// own.
    pub secrets: Map<String, Value>,
    /// The fields that the import sets only when it creates the provider, site or service, so that a repeated import
    /// keeps an operator's changes.
    pub initial: Map<String, Value>,
    /// For a site: the warning that the import command prints if the site ends up without an IP address.
    pub without_address: Option<String>,
}

/// The kind of an [`ImportedResource`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceKind {
    /// Converted from a DNS account of the CocoaSyncer deployment.
    Provider,
    /// Converted from a node of the CocoaSyncer deployment.
    Site,
    /// Converted from a service of the CocoaSyncer deployment.
    Service,
}

impl ResourceKind {
    /// The name of this kind in the output of an import.
    pub fn word(self) -> &'static str {
        match self {
            Self::Provider => "provider",
            Self::Site => "site",
            Self::Service => "service",
        }
    }
}

/// Converts a deployment of CocoaSyncer (an earlier DNS failover tool). Its accounts become providers, its nodes become
/// sites, and its services become Portolan's. If `only` names zones, the services of other zones are left out. With
/// `adopt`, the services replace the existing DNS records.
pub fn import(mut deployment: ClusterInfo, only: &[ZoneName], adopt: bool) -> Conversion {
    let mut nodes = nodes(&deployment);
    let of_nodes = nodes.iter_mut().map(|node| &mut node.cocoa_managed_service);
    let is_excluded = |zone| !only.is_empty() && !only.contains(&zone);
    for services in of_nodes.chain([&mut deployment.cocoa_managed_service]).flatten() {
        services.retain(|it| !ZoneName::parse(&it.domain).is_ok_and(is_excluded));
    }
    deployment.other_cocoa_syncer = Some(nodes.clone());
    let Listing { services, invalid } = Listing::of(&deployment);

    let mut conversion = Conversion::default();
    for service in invalid {
        let (name, reason) = (&service.given.service_name, service.reason);
        conversion.notes.push(format!("the service {name}: {reason}"));
    }
    for platform in deployment.cloud_platform_info.iter().flatten() {
        conversion.provider(platform, &services);
    }
    for node in &nodes {
        conversion.site(node);
    }
    for service in &services {
        conversion.service(service, &nodes, adopt);
    }
    conversion
}

/// All nodes of a CocoaSyncer deployment (an earlier DNS failover tool), sorted by code. Includes the node that sent
/// `deployment`, which reports only a few fields about itself.
fn nodes(deployment: &ClusterInfo) -> Vec<NodeInfo> {
    let own = NodeInfo {
        node_name: deployment.node_name.clone(),
        node_code: deployment.node_code.clone(),
        node_address: deployment.node_address.clone(),
        ..NodeInfo::default()
    };
    let mut nodes: BTreeMap<String, NodeInfo> = BTreeMap::new();
    let others = deployment.other_cocoa_syncer.iter().flatten().cloned();
    for node in others.chain([own]).filter(|it| !it.node_code.is_empty()) {
        nodes.entry(node.node_code.clone()).or_insert(node);
    }
    nodes.into_values().collect()
}

impl Conversion {
    fn provider(&mut self, platform: &CloudPlatform, services: &[ListedService<'_>]) {
        let name = &platform.platform_provider;
        let Some(binding) = platforms::new_name(name) else {
            let note =
                format!("the account at {name} is left out: no plugin supports that platform");
            return self.notes.push(note);
        };
        let own = services.iter().filter(|it| it.given.platform_provider == *name);
        let zones = BTreeSet::from_iter(own.map(|service| &service.zone));
        if zones.is_empty() {
            return;
        }
        let keys =
            platforms::keys(platform).map(|(_, name, key)| (name.into(), key.expose().into()));
        self.resources.push(ImportedResource {
            kind: ResourceKind::Provider,
            name: binding.into(),
            fields: fields(json!({"zones": zones})),
            secrets: Map::from_iter(keys),
            initial: fields(
                json!({"plugin": ALI_PLUGIN, "hosts": [format!("https://{ALI_HOST}")]}),
            ),
            without_address: None,
        });
    }

    fn site(&mut self, node: &NodeInfo) {
        let code = match SiteCode::parse(&node.node_code) {
            Ok(code) => code,
            Err(reason) => {
                let note = format!("the node {} is left out: {reason}", node.node_name);
                return self.notes.push(note);
            }
        };
        let address = public_address(&node.node_address);
        let initial = address.map(|it| json!({"addresses": {Family::of(it).to_string(): [it]}}));
        let without_address = format!(
            "the site {code} has no address yet, because its node is only known as {}; set one with \
             `portolan site set {code} --ipv4 …`, or let its member detect it: until then, no other \
             site takes over its lines",
            node.node_address
        );
        let isps = node.isps.as_deref().unwrap_or_default();
        let lines = Vec::from_iter(isps.iter().filter(|isp| *isp != NONE));
        let mut site = json!({"name": node.node_name, "lines": lines});
        if isps.len() > lines.len() {
            site["fallback"] = Value::Null;
        }
        if lines.is_empty() {
            self.notes.push(format!("the site {code} serves no line of its own"));
        }
        self.resources.push(ImportedResource {
            kind: ResourceKind::Site,
            name: code.into(),
            fields: fields(site),
            secrets: Map::new(),
            initial: fields(initial.unwrap_or_default()),
            without_address: Some(without_address),
        });
    }

    fn service(&mut self, listed: &ListedService<'_>, nodes: &[NodeInfo], adopt: bool) {
        let ListedService { name, zone, .. } = listed;
        let platform = &listed.given.platform_provider;
        if platform != ALI {
            return self.notes.push(format!(
                "the service {name} is left out: no plugin supports its platform {platform}; create a provider for \
                 {zone} first"
            ));
        }
        // In a configuration of CocoaSyncer (an earlier DNS failover tool), a service runs at all sites if no node
        // lists it.
        let runs_at = |index| listed.nodes.is_empty() || listed.nodes.contains(&index);
        let at = nodes.iter().enumerate().filter(|(index, _)| runs_at(*index));
        let at = Vec::from_iter(at.map(|(_, node)| node));
        let sites = match at.len() == nodes.len() {
            true => json!("all"),
            false => at.iter().map(|node| node.node_code.as_str()).collect(),
        };
        let mut service =
            json!({"zone": zone, "record": listed.given.record, "target": {"sites": sites}});
        if adopt {
            // Set the service's `adopt` flag (take over existing DNS records) on every import, not only on creation. A
            // repeated import can then turn it on for services that an earlier import created.
            service["adopt"] = true.into();
        }
        self.resources.push(ImportedResource {
            kind: ResourceKind::Service,
            name: name.to_string(),
            fields: fields(service),
            secrets: Map::new(),
            initial: fields(json!({"types": types(&at), "ttl": ALI_TTL})),
            without_address: None,
        });
    }
}

/// The DNS record types (A, AAAA or both) for the address families of these nodes.
fn types(nodes: &[&NodeInfo]) -> Vec<&'static str> {
    let any = |digit: char| nodes.iter().any(|node| node.network_type.contains(digit));
    match (any('4'), any('6')) {
        (true, false) => vec![Family::Ipv4.record_type()],
        (false, true) => vec![Family::Ipv6.record_type()],
        _ => Family::ALL.map(Family::record_type).to_vec(),
    }
}

/// The IP address in a CocoaSyncer node's URL, if it is public. The node's DNS records point to this address.
fn public_address(url: &str) -> Option<IpAddr> {
    let url = Url::parse(url).ok()?;
    let host = url.host_str()?.trim_matches(['[', ']']);
    host.parse().ok().filter(|address| is_global(*address))
}

fn fields(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(fields) => fields,
        _ => Map::new(),
    }
}

#[cfg(test)]
mod tests;
