//! Bindings that are ready to be connected, and where their providers come from.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use async_trait::async_trait;
use portolan_types::{Message, ToMessage};
use secrecy::SecretString;
use tokio::sync::watch;

use crate::{BindingName, DnsProvider};

/// A binding with its secrets decrypted.
#[derive(Debug, Clone)]
pub struct UnsealedBinding {
    /// The binding's name.
    pub binding: BindingName,
    /// The plugin's name.
    pub plugin: String,
    /// A JSON object.
    pub settings: serde_json::Value,
    /// Values by the names that the plugin declares.
    pub credentials: BTreeMap<String, SecretString>,
    /// The hosts that the operator lets the plugin call, each in the form that the plugin host parses.
    pub hosts: Vec<serde_json::Value>,
    /// How many requests may be sent within a second; none leaves this to the plugin's own declaration.
    pub calls_per_second: Option<NonZeroU32>,
    /// How it reaches its service.
    pub access: UnsealedAccess,
}

/// How a binding reaches its service, with the secrets decrypted. By default: directly.
#[derive(Debug, Clone, Default)]
pub struct UnsealedAccess {
    /// Those of its fields for that which are set, in the form that the plugin host parses: `proxy`, `ca` and so on.
    pub fields: serde_json::Map<String, serde_json::Value>,
    /// `USER:PASSWORD` for its proxy.
    pub proxy_login: Option<SecretString>,
    /// The private key of its client certificate, in PEM.
    pub client_key: Option<SecretString>,
}

/// Why a binding cannot be connected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum ConnectError {
    /// The binding does not fit the installed plugins.
    #[error("{at}: {message}")]
    Refused {
        /// The path of the binding's field: `plugin`, `credentials.api-key`, `settings.url`.
        at: String,
        /// What is wrong and what to do.
        message: Message,
    },
    /// The plugin is being compiled. The binding can be connected afterwards, without any change.
    #[error("the plugin {plugin} is being compiled ({seconds} s so far); try again soon")]
    #[message("dns-plugin-being-compiled-far-try")]
    Compiling {
        /// The plugin's name.
        plugin: String,
        /// For how long, in seconds.
        seconds: u64,
    },
    /// This member is getting the version of the plugin that the group runs. The binding can be connected
    /// afterwards, without any change.
    #[error("this member is getting the plugin {plugin} from the others; try again soon")]
    #[message("dns-member-getting-plugin-others")]
    Awaited {
        /// The plugin's name.
        plugin: String,
    },
}

/// Returns the exchanges so far, without secrets; none if they are not all there.
pub type Recorder = Box<dyn FnOnce() -> Option<serde_json::Value> + Send>;

/// Connects bindings, through the installed plugins or through twins in tests.
#[async_trait]
pub trait Providers: Send + Sync {
    /// Checks the binding against what the plugin declares (credentials, settings schema, hosts)
    /// and connects it.
    fn connect(&self, binding: UnsealedBinding) -> Result<Arc<dyn DnsProvider>, ConnectError>;

    /// The same, for a test whose HTTP exchanges are kept.
    fn connect_recorded(
        &self,
        binding: UnsealedBinding,
    ) -> Result<(Arc<dyn DnsProvider>, Recorder), ConnectError> {
        Ok((self.connect(binding)?, Box::new(|| None)))
    }

    /// Called before a new binding is connected. Waits a while for a plugin that is compiled on its first use.
    async fn prepare(&self, _plugin: &str) {}

    /// Reads the file that a binding of this plugin has as its `rotating_credentials`, and returns what keeps this
    /// member from using its present content.
    async fn credentials_fault(
        &self,
        _plugin: &str,
        _rotating: serde_json::Value,
    ) -> Option<Message> {
        None
    }

    /// Ticks whenever a plugin is added, removed, changed or compiled.
    fn changes(&self) -> watch::Receiver<u64>;
}
