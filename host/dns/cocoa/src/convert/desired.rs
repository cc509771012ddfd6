//! The state that Portolan should have after applying a configuration from CocoaSyncer.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{BindingName, ServiceName, SiteCode, ZoneName};
use portolan_lines::{Service, Site};
use portolan_steering::SteeringError;
use portolan_types::ToMessage as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::contract_data::{ContractData, key};
use crate::wire::{Hidden, ManagedService};

/// The providers, sites and services that should exist once a pushed configuration is applied. The configuration comes
/// from CocoaSyncer, an earlier DNS failover tool.
#[derive(Default)]
pub(crate) struct DesiredDeployment {
    pub(crate) bindings: BTreeMap<BindingName, BindingChange>,
    /// The sites of all nodes in the pushed configuration.
    pub(crate) sites: Vec<Site>,
    /// The site code for each node in the pushed configuration; `None` for a node that could not be converted.
    pub(crate) site_codes: Vec<Option<SiteCode>>,
    /// The services in the configuration that CocoaSyncer (an earlier DNS failover tool) has pushed. Services that run
    /// at no node are left out.
    pub(crate) services: Vec<Service>,
    pub(crate) removed_services: BTreeSet<ServiceName>,
    pub(crate) removed_sites: BTreeSet<SiteCode>,
    /// The remaining data pushed by CocoaSyncer, the earlier DNS failover tool: whatever does not fit into sites,
    /// services or DNS provider accounts. The new secrets of its nodes are in `secrets` instead.
    pub(crate) data: ContractData,
    /// The new secrets of CocoaSyncer nodes, by the code of each node's site in lower case.
    pub(crate) secrets: BTreeMap<String, Hidden>,
}

/// The changes to a provider binding (a DNS account with its zones), or the content of a new one.
#[derive(Default)]
pub(crate) struct BindingChange {
    /// The credentials, by name.
    pub(crate) credentials: BTreeMap<&'static str, Hidden>,
    /// The zones to add to the provider binding (a DNS account with its zones).
    pub(crate) zones: BTreeSet<ZoneName>,
}

impl DesiredDeployment {
    pub(super) fn names(&self, code: &SiteCode) -> bool {
        self.sites.iter().any(|site| key(&site.code) == key(code))
    }

    /// The sites of the CocoaSyncer nodes at these list indexes. Nodes that could not be converted are skipped.
    pub(super) fn sites_of(&self, nodes: &BTreeSet<usize>) -> BTreeSet<SiteCode> {
        let codes = nodes.iter().filter_map(|node| self.site_codes.get(*node));
        codes.flatten().cloned().collect()
    }

    /// Records why a part of the pushed configuration is not applied. The error names the field in the request.
    pub(super) fn leave_out(&mut self, error: &SteeringError) {
        self.data.left_out.push(error.to_message());
    }

    pub(super) fn idle(&mut self, service: ManagedService) {
        if !self.data.idle.contains(&service) {
            self.data.idle.push(service);
        }
    }
}

/// The path of a field in the request.
pub(super) fn at(rest: impl std::fmt::Display) -> String {
    format!("cocoaBasic.{rest}")
}

/// Deserializes a document, with default values for the missing fields.
pub(super) fn with_defaults<T: DeserializeOwned>(body: Value) -> Result<T, SteeringError> {
    portolan_types::from_json(&body)
        .map_err(|error| SteeringError::invalid("", error.inner().to_message()))
}
