//! The data of CocoaSyncer's API for which Portolan's documents have no fields. It is stored beside them, as it was
//! received.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Space;
use portolan_consensus::documents::Document;
use portolan_dns::{ServiceName, SiteCode};
use portolan_keyring::{Sealed, SealedDocuments, Secrets};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use crate::vocabulary::{Isps, NetworkType};
use crate::wire::{ManagedService, Timestamp};

/// The store key, in the space `steering`, of the document with the CocoaSyncer data for which Portolan has no fields.
pub(crate) const KEY: &str = "contract";

/// Lists this crate's documents that hold encrypted secrets, so that a rotation of the cluster key can encrypt them
/// again.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<ContractData>()];

/// The pushed CocoaSyncer data that does not fit into sites, services or bindings. The store has one such document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContractData {
    /// The extra data of each CocoaSyncer node, by the code of its site in lower case.
    pub(crate) nodes: BTreeMap<String, NodeData>,
    /// The services that were created from a configuration that CocoaSyncer pushed. A later one may remove them.
    pub(crate) services: BTreeSet<ServiceName>,
    /// Services from CocoaSyncer that no node runs. A Portolan service needs at least one site, so these services exist
    /// only in this list.
    pub(crate) idle: Vec<ManagedService>,
    /// The parts of CocoaSyncer's last pushed configuration that could not be applied, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) left_out: Vec<Message>,
    /// When a configuration from CocoaSyncer first changed something, in milliseconds since 1970.
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
}

/// The pushed data of a CocoaSyncer node that does not fit into its site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeData {
    pub(crate) address: String,
    pub(crate) work_mode: String,
    pub(crate) network_type: NetworkType,
    /// The CocoaSyncer node's ISP lines, kept here while its site has neither a member nor an address. Until the site
    /// has one of the two, Portolan writes no DNS records for these lines; see [`super::convert`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) isps: Option<Isps>,
    /// When the node last reported, according to CocoaSyncer. Portolan's responses show this time if no member checks
    /// the node's site.
    pub(crate) watch_dog: Timestamp,
    /// The node's own secret, sealed with the cluster key, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secret: Option<String>,
    /// Whether the site was created from a configuration that CocoaSyncer pushed. Only then may a later one remove the
    /// site.
    #[serde(rename = "made")]
    pub(crate) created_by_push: bool,
}

impl Document for ContractData {}

impl Sealed for ContractData {
    const SPACE: Space = Space::Steering;
    const PREFIX: &'static str = KEY;

    fn visit(&mut self, _: &str, secrets: &mut Secrets<'_>) {
        for (node, data) in &mut self.nodes {
            if let Some(sealed) = &mut data.secret {
                let name = || message!("cocoa-secret-of-node", "the secret of the node {node}");
                secrets.visit(name, &context(node), sealed);
            }
        }
    }
}

/// The encryption context that binds a sealed secret to its node.
pub(crate) fn context(node: &str) -> String {
    format!("steering/contract/node/{node}/secret")
}

impl ContractData {
    pub(crate) fn node(&self, code: &SiteCode) -> Option<&NodeData> {
        self.nodes.get(&key(code))
    }
}

/// The map key of a site: its code in lower case. No two site codes differ only in case.
pub(crate) fn key(code: &SiteCode) -> String {
    code.as_str().to_ascii_lowercase()
}
