//! A snapshot of the providers, sites, services and other state that a configuration from CocoaSyncer (an earlier DNS
//! failover tool) can change.

use std::collections::BTreeMap;

use portolan_consensus::documents::{Documents, Stored};
use portolan_consensus::{Consistency, MemberId, Space};
use portolan_dns::{BindingName, ServiceName, SiteCode, ZoneName};
use portolan_lines::{Service, Site};
use portolan_steering::{Binding, Steering, SteeringError};

use crate::contract_data::{self, ContractData, key};
use crate::vocabulary::{ALI, ALI_PLUGIN};

/// The stored providers, sites and services that a pushed configuration can change. Such a configuration comes from
/// CocoaSyncer, an earlier DNS failover tool.
pub(crate) struct DeploymentSnapshot {
    /// The sites, by their codes in lower case.
    pub(crate) sites: BTreeMap<String, Stored<Site>>,
    pub(crate) services: BTreeMap<ServiceName, Stored<Service>>,
    pub(crate) bindings: BTreeMap<BindingName, Stored<Binding>>,
    pub(crate) data: Option<Stored<ContractData>>,
    /// The URLs of the members.
    pub(crate) members: BTreeMap<MemberId, String>,
}

impl DeploymentSnapshot {
    pub(crate) fn site(&self, code: &SiteCode) -> Option<&Site> {
        Some(&self.sites.get(&key(code))?.document)
    }

    pub(crate) fn all_sites(&self) -> impl Iterator<Item = &Site> {
        self.sites.values().map(|stored| &stored.document)
    }

    pub(crate) fn service(&self, name: &ServiceName) -> Option<&Service> {
        Some(&self.services.get(name)?.document)
    }

    pub(crate) fn data(&self) -> ContractData {
        let data = self.data.as_ref();
        data.map(|stored| stored.document.clone()).unwrap_or_default()
    }

    /// The provider binding (a DNS account with its zones) that serves a zone.
    pub(crate) fn serving(&self, zone: &ZoneName) -> Option<&BindingName> {
        let mut bindings = self.bindings.iter();
        let serving = bindings.find(|(_, stored)| stored.document.zones.contains(zone));
        serving.map(|(name, _)| name)
    }

    /// The name of a DNS account in the API of CocoaSyncer, an earlier DNS failover tool. That API calls an account a
    /// platform. The name is `Ali` for Alibaba Cloud DNS, and otherwise the account's own name.
    pub(crate) fn platform(&self, name: &BindingName) -> String {
        let plugin = self.bindings.get(name).map(|it| it.document.plugin.as_str());
        if plugin == Some(ALI_PLUGIN) || name.as_str().eq_ignore_ascii_case(ALI) {
            return ALI.to_owned();
        }
        name.to_string()
    }

    /// Finds the DNS account (binding) for a platform name from CocoaSyncer, an earlier DNS failover tool. A binding
    /// with exactly that name wins. Otherwise exactly one binding must be shown under that platform name.
    pub(crate) fn binding_of(&self, platform: &str) -> Option<&BindingName> {
        let mut names = self.bindings.keys();
        let named = names.find(|name| name.as_str().eq_ignore_ascii_case(platform));
        let called: Vec<&BindingName> =
            self.bindings.keys().filter(|name| self.platform(name) == platform).collect();
        match (named, &called[..]) {
            (Some(named), _) => Some(named),
            (None, [only]) => Some(only),
            (None, _) => None,
        }
    }

    /// Reads the sites, services and related data.
    pub(crate) async fn load(
        steering: &Steering,
        consistency: Consistency,
    ) -> Result<Self, SteeringError> {
        let sites = steering.store.load_sites(consistency).await?;
        // The remaining reads can be local: after one linearizable read, the local state is at least as new.
        let consistency = Consistency::Stale;
        let services = steering.store.load_services(consistency).await?;
        let member = steering.member();
        let members = member.addresses().into_iter();
        let store = Documents::new(member.clone(), Space::Steering);
        Ok(Self {
            sites: sites.into_iter().map(|it| (key(&it.document.code), it)).collect(),
            services: services.into_iter().map(|it| (it.document.name.clone(), it)).collect(),
            bindings: steering.store.load_bindings(consistency).await?,
            data: store.load(contract_data::KEY, consistency).await?,
            members: members.map(|(id, addr)| (id, member.url(&addr))).collect(),
        })
    }
}
