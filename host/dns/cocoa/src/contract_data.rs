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

/// Data pushed by CocoaSyncer (an earlier DNS failover tool) that does not fit into Portolan's sites, services or
/// providers. The store has one such document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContractData {
    /// The data of each node from CocoaSyncer (an earlier DNS failover tool) that Portolan's sites have no fields for.
    /// The key is the site's code in lower case.
    pub(crate) nodes: BTreeMap<String, NodeData>,
    /// The services created from a configuration pushed by CocoaSyncer, an earlier DNS failover tool. A later push may
    /// remove them.
    pub(crate) services: BTreeSet<ServiceName>,
    /// Services received from CocoaSyncer (an earlier DNS failover tool) that none of its nodes runs. A Portolan
    /// service needs at least one site, so these exist only in this list.
    pub(crate) idle: Vec<ManagedService>,
    /// The parts of the last configuration from CocoaSyncer (an earlier DNS failover tool) that could not be applied,
    /// and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) left_out: Vec<Message>,
    /// When a configuration pushed by CocoaSyncer (the earlier DNS failover tool) first changed something, in
    /// milliseconds since 1970.
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
}

/// Each node of CocoaSyncer, the earlier DNS failover tool, becomes a site. This holds the node's data that a site has
/// no field for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeData {
    pub(crate) address: String,
    pub(crate) work_mode: String,
    pub(crate) network_type: NetworkType,
    /// The ISP lines of a node from CocoaSyncer, an earlier DNS failover tool. They are kept here while the node's site
    /// has neither a Portolan member nor an address. During that time Portolan writes no DNS records for these lines;
    /// see [`super::convert`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) isps: Option<Isps>,
    /// When the node last reported, according to CocoaSyncer (an earlier DNS failover tool). Portolan's responses show
    /// this time if no member runs health checks on the node's site.
    pub(crate) watch_dog: Timestamp,
    /// The node's own secret, sealed with the cluster key, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secret: Option<String>,
    /// Whether the site was created by a configuration that CocoaSyncer (an earlier DNS failover tool) pushed. A later
    /// push may remove only such sites.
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
