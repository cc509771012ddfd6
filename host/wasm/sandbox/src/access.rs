//! How a binding reaches its service: through which proxy, with which certificates, within which limits, and with
//! credentials from which file.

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

/// How a binding reaches its service, without the secrets that belong to that. By default: directly, and as the
/// member's options say.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Access {
    /// The proxy for all of its requests and DNS messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Proxy>,
    /// The only certificate authorities that it trusts for its hosts, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The certificate that it shows to its hosts, and those above it, in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<String>,
    /// Its own limits for each call.
    #[serde(default, skip_serializing_if = "BindingLimits::is_empty")]
    pub limits: BindingLimits,
    /// The credentials that each member reads from a file of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotating_credentials: Option<RotatingCredentials>,
}

/// What is wrong with the way in which a binding is to reach its service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{at}: {reason}")]
pub struct AccessError {
    /// The path of the binding's field.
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
    /// Whether a binding of this plugin can reach its service in the way that it asks for. Sends nothing.
    ///
    /// # Errors
    /// The field that is wrong. That includes a file of credentials that this member has never been able to read.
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

    /// Reads a file of credentials now, and returns what keeps this member from using its present content.
    pub async fn credentials_fault(&self, rotating: &RotatingCredentials) -> Option<Message> {
        let file = self.inner.sandbox.http.credential_files.get(rotating);
        file.refresh().await.fault
    }
}
