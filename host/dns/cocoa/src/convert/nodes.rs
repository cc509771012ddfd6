//! Converts CocoaSyncer nodes to sites.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::MemberId;
use portolan_dns::{Family, SiteCode};
use portolan_health::{BySources, Detection};
use portolan_lines::{Addresses, Detected, STANDARD_PRIORITY, Site, SiteLine};
use portolan_steering::SteeringError;
use portolan_types::{Message, message};
use serde_json::json;

use super::desired::{DesiredDeployment, at, with_defaults};
use crate::contract_data::{NodeData, key};
use crate::show;
use crate::snapshot::DeploymentSnapshot;
use crate::vocabulary::{Isps, NetworkType, is_known};
use crate::wire::NodeInfo;

/// Converts all nodes of a CocoaSyncer deployment to Portolan sites. CocoaSyncer is an earlier DNS failover tool.
pub(super) fn convert(
    nodes: &[NodeInfo],
    snapshot: &DeploymentSnapshot,
    desired: &mut DesiredDeployment,
) {
    for (index, node) in nodes.iter().enumerate() {
        let at = at(format_args!("otherCocoaSyncer[{index}]"));
        let code = convert_node(node, &at, snapshot, desired);
        let code = code.map_err(|error| desired.leave_out(&error)).ok();
        desired.site_codes.push(code);
    }
    let codes = nodes.iter().map(|node| node.node_code.to_ascii_lowercase());
    let codes: BTreeSet<String> = codes.collect();
    let removed = desired.data.nodes.iter().filter_map(|(key, data)| {
        let site = &snapshot.sites.get(key)?.document;
        (data.created_by_push && !codes.contains(key)).then(|| site.code.clone())
    });
    let removed: BTreeSet<SiteCode> = removed.collect();
    for code in &removed {
        desired.data.nodes.remove(&key(code));
    }
    desired.removed_sites = removed;
}

/// Converts one CocoaSyncer node to a Portolan site, and returns the site's code.
fn convert_node(
    node: &NodeInfo,
    at: &str,
    snapshot: &DeploymentSnapshot,
    desired: &mut DesiredDeployment,
) -> Result<SiteCode, SteeringError> {
    let converter = NodeConverter { node, at, snapshot };
    let (site, data) = converter.read()?;
    if desired.names(&site.code) {
        let sentence =
            message!("cocoa-two-nodes-code", "two nodes have the code {code}", code = site.code);
        return Err(converter.wrong("nodeCode")(sentence));
    }
    let same_member = |other: &&Site| other.member.is_some() && other.member == site.member;
    // Two nodes of CocoaSyncer (an earlier DNS failover tool) must not map to one Raft member. The exception is a site
    // that is already stored with that member, because an operator may give one member several sites.
    let is_stored = snapshot.all_sites().any(|it| it.code == site.code && it.member == site.member);
    if let Some(other) = desired.sites.iter().find(same_member).filter(|_| !is_stored) {
        let sentence = message!(
            "cocoa-also-address-node",
            "is also the address of the node {code}",
            code = other.code
        );
        return Err(converter.wrong("nodeAddress")(sentence));
    }
    for (index, sentence) in Isps::parse(node.isps.as_deref().unwrap_or_default()).1 {
        let error = converter.wrong(format_args!("ISPs[{index}]"))(sentence);
        desired.leave_out(&error);
    }
    let (code, key) = (site.code.clone(), key(&site.code));
    if node.cocoa_secret.given().is_some() {
        desired.secrets.insert(key.clone(), node.cocoa_secret.clone());
    }
    desired.data.nodes.insert(key, data);
    desired.sites.push(site);
    Ok(code)
}

/// Converts one node of CocoaSyncer (an earlier DNS failover tool) to a Portolan site, based on Portolan's current
/// configuration.
struct NodeConverter<'a> {
    node: &'a NodeInfo,
    at: &'a str,
    snapshot: &'a DeploymentSnapshot,
}

impl NodeConverter<'_> {
    fn read(&self) -> Result<(Site, NodeData), SteeringError> {
        let code =
            SiteCode::parse(&self.node.node_code).map_err(|it| self.wrong("nodeCode")(it.0))?;
        let before = self.snapshot.site(&code);
        if let Some(other) = before.filter(|before| before.code != code) {
            let sentence = message!(
                "cocoa-site-codes-must-differ-more",
                "there is a site {code}, and codes must differ in more than their case",
                code = other.code
            );
            return Err(self.wrong("nodeCode")(sentence));
        }
        let isps = self.node.isps.as_ref().map(|codes| Isps::parse(codes).0);
        let network =
            NetworkType::parse(&self.node.network_type).map_err(self.wrong("networkType"))?;
        let mut data = self.data(&code, before, network)?;

        let mut site = match before {
            Some(before) => before.clone(),
            None => with_defaults(json!({"code": code}))?,
        };
        if !self.node.node_name.is_empty() && self.node.node_name != show::title(&site) {
            site.name.clone_from(&self.node.node_name);
        }
        self.set_member(&mut site);
        self.set_addresses(&mut site, network, before);
        let reached = site.member.is_some() || !site.addresses.is_empty();
        let held_back = data.isps.is_some() || before.is_none();
        if held_back && !reached {
            site.fallback = None;
            data.isps = Some(isps.or(data.isps).unwrap_or_default());
        } else {
            let was_held_back = data.isps.take();
            let fresh = before.is_none() || was_held_back.is_some();
            if let Some(isps) = isps.or(was_held_back) {
                set_lines(&mut site, &isps, fresh);
            }
        }
        site.check().map_err(|it| self.wrong(it.at)(it.message))?;
        Ok((site, data))
    }

    fn wrong(&self, field: impl std::fmt::Display) -> impl Fn(Message) -> SteeringError {
        let at = format!("{}.{field}", self.at);
        move |sentence| SteeringError::invalid(at.clone(), sentence)
    }

    fn data(
        &self,
        code: &SiteCode,
        before: Option<&Site>,
        network: NetworkType,
    ) -> Result<NodeData, SteeringError> {
        let node = self.node;
        if !["", "leader", "follower"].contains(&node.work_mode.as_str()) {
            let sentence = message!(
                "cocoa-not-work-mode",
                "`{work_mode}` is not a work mode; write leader or follower",
                work_mode = node.work_mode.escape_debug()
            );
            return Err(self.wrong("workMode")(sentence));
        }
        let old = self.snapshot.data().node(code).cloned();
        let mut data = old.unwrap_or_else(|| NodeData {
            created_by_push: before.is_none(),
            ..NodeData::default()
        });
        for (data, given) in
            [(&mut data.address, &node.node_address), (&mut data.work_mode, &node.work_mode)]
        {
            if !given.is_empty() {
                data.clone_from(given);
            }
        }
        if network != NetworkType::Unset {
            data.network_type = network;
        }
        data.watch_dog = data.watch_dog.max(node.watch_dog);
        Ok(data)
    }

    /// Assigns the site to the Raft member that has the CocoaSyncer node's address, if there is such a member.
    fn set_member(&self, site: &mut Site) {
        if site.member.is_some() {
            return;
        }
        let address = authority(&self.node.node_address);
        let members = self.snapshot.members.iter();
        let mut here = members.filter(|(_, url)| authority(url) == address);
        let has_site = |id: MemberId| self.snapshot.all_sites().any(|it| it.member == Some(id));
        if let Some((id, _)) = here.next().filter(|(id, _)| !has_site(**id)) {
            site.member = Some(*id);
        }
    }

    /// Sets a site's address families (IPv4, IPv6) from its node in CocoaSyncer, an earlier DNS failover tool.
    /// CocoaSyncer does not send the addresses themselves. So the site keeps its existing addresses of those families,
    /// and the Portolan member at the site detects any missing ones.
    fn set_addresses(&self, site: &mut Site, network: NetworkType, before: Option<&Site>) {
        let shown =
            before.map(|site| show::network_type(site, self.snapshot.data().node(&site.code)));
        let same_member = before.is_some_and(|before| before.member == site.member);
        if network == NetworkType::Unset || (shown == Some(network) && same_member) {
            return;
        }
        let families = network.families();
        site.addresses.retain(|family, _| families.contains(family));
        if site.member.is_some() {
            let missing: BTreeMap<Family, Addresses> = families
                .into_iter()
                .filter(|family| !site.addresses.contains_key(family))
                .map(|family| (family, detected()))
                .collect();
            site.addresses.extend(missing);
        }
    }
}

/// Sets a site's ISP lines to those sent by CocoaSyncer, an earlier DNS failover tool. Does nothing if they match
/// already. The site keeps any lines that CocoaSyncer does not know.
fn set_lines(site: &mut Site, isps: &Isps, fresh: bool) {
    let shown = show::isps(site);
    if !fresh && shown == *isps {
        return;
    }
    let others = site.lines.iter().filter(|own| !is_known(&own.line)).cloned();
    let others: Vec<SiteLine> = others.collect();
    let lines = isps.lines.iter().map(|line| SiteLine {
        line: line.clone(),
        priority: site.priority(line).unwrap_or(STANDARD_PRIORITY),
    });
    site.lines = lines.chain(others).collect();
    if isps.none {
        site.fallback = None;
    } else if fresh || shown.none {
        site.fallback = Some(STANDARD_PRIORITY);
    }
}

fn detected() -> Addresses {
    let sources = BySources { urls: None, via: None, allow_private: false };
    Addresses::Detected(Detected { detect: vec![Detection::Sources(sources)] })
}

/// The `host:port` of a node URL as CocoaSyncer writes it: `https://node.example.com:44443`.
fn authority(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split('/').next().unwrap_or_default()
}
