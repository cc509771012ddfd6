//! The passwords of nodes, and the TLS settings with their private key. In the store they are encrypted with the
//! cluster key, and they are decrypted only to connect to a node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use portolan_consensus::ClusterKey;
use portolan_engine::{NodeId, NodeTls, TlsSettings};
use portolan_types::{Message, message};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::error::ShardsError;
use crate::group::Group;
use crate::model::Node;
use crate::sealed::{TLS_CONTEXT, context};

/// Decrypted TLS settings that were not used for this long are dropped from the cache when other settings are
/// decrypted.
const UNUSED: Duration = Duration::from_secs(600);

/// Encrypts and decrypts the secrets of clusters.
#[derive(Clone)]
pub(crate) struct NodeSecrets {
    group: Arc<dyn Group>,
    /// A cache of decrypted TLS settings by their ciphertext, with the time of their last use.
    opened_tls: Arc<Mutex<OpenedTls>>,
}

type OpenedTls = HashMap<Arc<str>, (NodeTls, Instant)>;

impl NodeSecrets {
    pub(crate) fn new(group: Arc<dyn Group>) -> Self {
        Self { group, opened_tls: Arc::default() }
    }

    /// Encrypts a node's password. Returns `None` for an empty password.
    pub(crate) fn seal(&self, id: &NodeId, password: &str) -> Result<Option<String>, ShardsError> {
        (!password.is_empty()).then(|| self.seal_in(&context(id), password)).transpose()
    }

    pub(crate) fn seal_in(&self, context: &str, text: &str) -> Result<String, ShardsError> {
        Ok(STANDARD.encode(self.key()?.seal(context, text.as_bytes())))
    }

    /// Decrypts a node's password. Returns `None` if the node needs none.
    pub(crate) fn open(&self, node: &Node) -> Result<Option<Zeroizing<String>>, ShardsError> {
        let Some(sealed) = &node.sealed_password else {
            return Ok(None);
        };
        self.unseal(sealed, &context(&node.id), |reason| {
            message!(
                "cluster-the-password-of-node",
                "the password of node {addr}: {reason}",
                addr = node.addr
            )
        })
        .map(Some)
    }

    /// Validates and encrypts TLS settings.
    pub(crate) fn seal_tls(
        &self,
        settings: Option<&TlsSettings>,
    ) -> Result<Option<Arc<str>>, ShardsError> {
        let Some(settings) = settings else {
            return Ok(None);
        };
        prepare(settings)?;
        // Serializing the TLS settings cannot fail, because they are a plain struct.
        let plain = Zeroizing::new(serde_json::to_vec(settings).unwrap_or_default());
        Ok(Some(STANDARD.encode(self.key()?.seal(TLS_CONTEXT, &plain)).into()))
    }

    pub(crate) fn open_tls(&self, sealed: &str) -> Result<TlsSettings, ShardsError> {
        let describe = |reason: Message| {
            message!("cluster-tls-settings", "the TLS settings of the cluster: {reason}")
        };
        let plain = self.unseal(sealed, TLS_CONTEXT, describe)?;
        serde_json::from_str(&plain)
            .map_err(|error| ShardsError::Secret(describe(Message::verbatim(error))))
    }

    /// Decrypts TLS settings and prepares them for connections. The same ciphertext gives the same cached value, so
    /// that open connections are reused.
    pub(crate) fn tls(&self, sealed: Option<&Arc<str>>) -> Result<Option<NodeTls>, ShardsError> {
        let Some(sealed) = sealed else {
            return Ok(None);
        };
        let mut opened = self.opened_tls.lock();
        if let Some((tls, used)) = opened.get_mut(sealed) {
            *used = Instant::now();
            return Ok(Some(tls.clone()));
        }
        let tls = prepare(&self.open_tls(sealed)?)?;
        opened.retain(|_, (_, used)| used.elapsed() < UNUSED);
        opened.insert(Arc::clone(sealed), (tls.clone(), Instant::now()));
        Ok(Some(tls))
    }

    pub(crate) fn unseal(
        &self,
        sealed: &str,
        context: &str,
        describe: impl Fn(Message) -> Message,
    ) -> Result<Zeroizing<String>, ShardsError> {
        let broken = |reason| ShardsError::Secret(describe(reason));
        let bytes = STANDARD.decode(sealed).map_err(|error| broken(Message::verbatim(error)))?;
        let plain =
            self.key()?.open(context, &bytes).map_err(|error| broken(Message::verbatim(error)))?;
        let text = std::str::from_utf8(&plain).map_err(|error| broken(Message::verbatim(error)))?;
        Ok(Zeroizing::new(text.to_owned()))
    }

    fn key(&self) -> Result<ClusterKey, ShardsError> {
        self.group.key().ok_or_else(|| {
            ShardsError::Secret(message!(
                "cluster-member-no-key-yet",
                "this member has no cluster key yet: it belongs to no group"
            ))
        })
    }
}

fn prepare(settings: &TlsSettings) -> Result<NodeTls, ShardsError> {
    NodeTls::new(settings)
        .map_err(|error| ShardsError::invalid(format!("tls.{}", error.field), error.reason))
}
