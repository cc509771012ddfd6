//! The secrets in the document of a cluster, and the contexts for which they are sealed.

use portolan_consensus::Space;
use portolan_engine::NodeId;
use portolan_keyring::{Sealed, SealedDocuments};
use portolan_types::message;

use crate::keys;
use crate::model::Cluster;

/// The documents with secrets.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<Cluster>()];

/// The context of the settings for TLS.
pub(crate) const TLS_CONTEXT: &str = "shards/tls";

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
        let in_shards = self.shards.iter_mut().flat_map(|shard| &mut shard.nodes);
        for node in in_shards.chain(&mut self.leaving) {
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

/// The context of a node's password.
pub(crate) fn context(id: &NodeId) -> String {
    format!("shards/node/{id}/password")
}
