//! A plugin binding's connection settings: its proxy, certificates, limits and credentials file.

mod limits;
mod proxy;
mod rotating;

use portolan_types::{Message, ToMessage};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::proxy::{Login, Protocol};
pub use self::{
    limits::BindingLimits,
    proxy::{Proxy, ProxyUrl},
    rotating::RotatingCredentials,
};
use crate::{Grants, Plugin};

/// The connection settings of a plugin binding (a plugin configured for one account), without their secrets. By
/// default, the binding connects directly and uses the daemon's sandbox options.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Access {
    /// The proxy for all HTTP requests and DNS messages that the plugin sends with these settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Proxy>,
    /// The CA certificates to trust for the hosts that the plugin contacts, in PEM. If set, no others are trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The TLS client certificate that the binding presents to its hosts, with its chain, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<String>,
    /// Limits for each call of the plugin on behalf of this DNS account, webhook or other binding. They replace the
    /// daemon's sandbox options.
    #[serde(default, skip_serializing_if = "BindingLimits::is_empty")]
    pub limits: BindingLimits,
    /// The credentials that each member reads from a local file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotating_credentials: Option<RotatingCredentials>,
}

/// An invalid field in the connection settings (such as the proxy or certificates) that an operator has configured for
/// a plugin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{at}: {reason}")]
pub struct AccessError {
    /// The path of the invalid field in the plugin's connection settings.
    pub at: String,
    /// What is wrong, and what to do.
    pub reason: Message,
}

impl AccessError {
    pub(crate) fn new(at: impl Into<String>, reason: impl ToMessage) -> Self {
        Self { at: at.into(), reason: reason.to_message() }
    }
}

impl Plugin {
    /// Validates the connection settings of an account that is configured for this plugin, without sending anything.
    ///
    /// # Errors
    /// If a field is invalid, or refers to a credentials file that this member has never been able to read. The error
    /// names the field.
    pub fn check_access(&self, grants: &Grants) -> Result<(), AccessError> {
        let setup = &self.inner.sandbox.http;
        grants.access.limits.check()?;
        Login::of(grants)?;
        setup.tls_of(grants)?;
        let Some(rotating) = &grants.access.rotating_credentials else {
            return Ok(());
        };
        rotating.check(self.manifest(), grants)?;
        let file = setup.credential_files.get(rotating);
        let unusable = |reason| AccessError::new("rotating_credentials", reason);
        file.read_once().map_err(unusable)
    }

    /// Rereads a credentials file. Returns why this member cannot use its current content, if it cannot.
    pub async fn credentials_fault(&self, rotating: &RotatingCredentials) -> Option<Message> {
        let file = self.inner.sandbox.http.credential_files.get(rotating);
        file.refresh().await.fault
    }
}
