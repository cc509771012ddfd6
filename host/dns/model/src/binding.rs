//! Provider bindings that are ready to be connected, and the trait that connects them.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use async_trait::async_trait;
use portolan_types::{Message, ToMessage};
use secrecy::SecretString;
use tokio::sync::watch;

use crate::{BindingName, DnsProvider};

/// A provider binding (a DNS account and the plugin that serves it) with its secrets decrypted.
#[derive(Debug, Clone)]
pub struct UnsealedBinding {
    /// The name of the provider binding (a configured DNS account).
    pub binding: BindingName,
    /// The plugin's name.
    pub plugin: String,
    /// The plugin's settings, as a JSON object.
    pub settings: serde_json::Value,
    /// The credentials, by the names that the plugin declares.
    pub credentials: BTreeMap<String, SecretString>,
    /// The hosts that the operator lets the plugin call, each in the form that the plugin host parses.
    pub hosts: Vec<serde_json::Value>,
    /// The rate limit for requests to the provider. If `None`, the limit that the plugin declares applies.
    pub calls_per_second: Option<NonZeroU32>,
    /// The proxy and TLS settings with which the plugin reaches the provider.
    pub access: UnsealedAccess,
}

/// The proxy and TLS settings for connecting to a DNS provider, with the secrets decrypted. The default is a direct
/// connection.
#[derive(Debug, Clone, Default)]
pub struct UnsealedAccess {
    /// The binding's connection settings that are set (`proxy`, `ca` and so on), in the form that the plugin host
    /// parses.
    pub fields: serde_json::Map<String, serde_json::Value>,
    /// The login for the proxy through which the DNS provider is reached, as `USER:PASSWORD`.
    pub proxy_login: Option<SecretString>,
    /// The private key of the binding's client certificate, in PEM.
    pub client_key: Option<SecretString>,
}

/// Why a provider binding (a configured DNS account) cannot be connected to its plugin.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum ConnectError {
    /// The provider binding (a configured DNS account) does not fit the installed plugins.
    #[error("{at}: {message}")]
    Refused {
        /// The path of the invalid field in the DNS provider's configuration: `plugin`, `credentials.api-key`,
        /// `settings.url`.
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
        /// For how many seconds the plugin has been compiling.
        seconds: u64,
    },
    /// This member is still fetching the version of the plugin that the group runs. The binding can be connected
    /// afterwards, without any change.
    #[error("this member is getting the plugin {plugin} from the others; try again soon")]
    #[message("dns-member-getting-plugin-others")]
    Awaited {
        /// The plugin's name.
        plugin: String,
    },
}

/// A callback that returns the recorded HTTP requests and responses between a plugin and its DNS provider, without
/// secrets. It returns `None` if the recording is incomplete.
pub type Recorder = Box<dyn FnOnce() -> Option<serde_json::Value> + Send>;

/// Connects provider bindings: through the installed plugins, or through in-memory providers in tests.
#[async_trait]
pub trait Providers: Send + Sync {
    /// Checks the binding against what the plugin declares (credentials, settings schema, hosts)
    /// and connects it.
    fn connect(&self, binding: UnsealedBinding) -> Result<Arc<dyn DnsProvider>, ConnectError>;

    /// Like `connect`, but also records the provider's HTTP exchanges, for a test of the provider.
    fn connect_recorded(
        &self,
        binding: UnsealedBinding,
    ) -> Result<(Arc<dyn DnsProvider>, Recorder), ConnectError> {
        Ok((self.connect(binding)?, Box::new(|| None)))
    }

    /// Called before a new provider binding (a configured DNS account) is connected. Waits a while for a plugin that is
    /// compiled on its first use.
    async fn prepare(&self, _plugin: &str) {}

    /// Checks this member's copy of the file that holds a DNS provider's `rotating_credentials`. Returns the reason if
    /// the plugin cannot use the file's current content.
    async fn credentials_fault(
        &self,
        _plugin: &str,
        _rotating: serde_json::Value,
    ) -> Option<Message> {
        None
    }

    /// A watch channel that signals whenever a plugin is added, removed, changed or compiled.
    fn changes(&self) -> watch::Receiver<u64>;
}
