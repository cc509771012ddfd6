//! What the contract has and our documents lack. It is stored next to them, as it was received.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Space;
use portolan_consensus::documents::Document;
use portolan_dns::{ServiceName, SiteCode};
use portolan_keyring::{Sealed, SealedDocuments, Secrets};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use crate::vocabulary::{Isps, NetworkType};
use crate::wire::{ManagedService, Timestamp};

/// Its key among the documents of steering.
pub(crate) const KEY: &str = "contract";

/// The document with secrets.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<ContractData>()];

/// The only document of this kind.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContractData {
    /// The nodes, by the site's code in lower case.
    pub(crate) nodes: BTreeMap<String, NodeData>,
    /// The services that a push created, and that a push may remove.
    pub(crate) services: BTreeSet<ServiceName>,
    /// Services that run at no node. Ours always run somewhere, so these exist only here.
    pub(crate) idle: Vec<ManagedService>,
    /// What could not be applied from the last push, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) left_out: Vec<Message>,
    /// When a push first changed something, in milliseconds since 1970.
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
}

/// What is stored of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeData {
    pub(crate) address: String,
    pub(crate) work_mode: String,
    pub(crate) network_type: NetworkType,
    /// The lines of a node that still manages itself; see [`super::convert`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) isps: Option<Isps>,
    /// When the node last reported, according to pushes. Shown if no member here checks it.
    pub(crate) watch_dog: Timestamp,
    /// The node's own secret, sealed with the cluster key, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secret: Option<String>,
    /// Whether a push created the site, so that a push may remove it.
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

/// Binds a sealed secret to its node.
pub(crate) fn context(node: &str) -> String {
    format!("steering/contract/node/{node}/secret")
}

impl ContractData {
    pub(crate) fn node(&self, code: &SiteCode) -> Option<&NodeData> {
        self.nodes.get(&key(code))
    }
}

/// The key of a site. Two sites never differ only in case.
pub(crate) fn key(code: &SiteCode) -> String {
    code.as_str().to_ascii_lowercase()
}
