//! The secrets in a cluster's document, and the contexts to which their encryption is bound.

use portolan_consensus::Space;
use portolan_engine::{NodeAddr, NodeId};
use portolan_keyring::{Sealed, SealedDocuments};
use portolan_types::{Message, message};

use crate::keys;
use crate::model::Cluster;

/// The kinds of documents of this crate that contain encrypted secrets.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<Cluster>()];

/// The encryption context of a cluster's TLS settings.
pub(crate) const TLS_CONTEXT: &str = "shards/tls";

/// The encryption context of a Sentinel's password.
pub(crate) const SENTINEL_CONTEXT: &str = "shards/sentinel";

impl Sealed for Cluster {
    const SPACE: Space = Space::Shards;
    const PREFIX: &'static str = keys::CLUSTERS;

    fn visit(&mut self, key: &str, secrets: &mut portolan_keyring::Secrets<'_>) {
        if let Some(sealed) = &mut self.sealed_tls {
            let mut text = sealed.to_string();
            secrets.visit(
                || message!("cluster-tls-settings-of", "the TLS settings of {key}"),
                TLS_CONTEXT,
                &mut text,
            );
            *sealed = text.into();
        }
        if let Some(login) = &mut self.sentinel_login {
            let name = || {
                message!("cluster-sentinel-password-of", "the password for the Sentinel of {key}")
            };
            secrets.visit(name, SENTINEL_CONTEXT, &mut login.sealed_password);
        }
        let in_shards = self.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
        for node in in_shards.chain(&mut self.leaving) {
            for (setting, sealed) in &mut node.originals {
                if let Some(sealed) = sealed {
                    let name = || original_name(&node.addr, setting);
                    secrets.visit(name, &original_context(&node.id, setting), sealed);
                }
            }
            if let Some(sealed) = &mut node.sealed_password {
                let name = || {
                    message!(
                        "cluster-password-of-node",
                        "the password of node {addr}",
                        addr = node.addr
                    )
                };
                secrets.visit(name, &context(&node.id), sealed);
            }
        }
    }
}

/// The encryption context of a node's password.
pub(crate) fn context(id: &NodeId) -> String {
    format!("shards/node/{id}/password")
}

/// The encryption context of the original value of a node's setting.
pub(crate) fn original_context(id: &NodeId, setting: &str) -> String {
    format!("shards/node/{id}/originals/{setting}")
}

pub(crate) fn original_name(addr: &NodeAddr, setting: &str) -> Message {
    message!("cluster-original-setting-of-node", "the original `{setting}` of node {addr}")
}
