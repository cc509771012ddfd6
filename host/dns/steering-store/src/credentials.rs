//! The secrets of a provider. They are encrypted in the store, and decrypted for a call to the provider.

use std::fmt::Display;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use portolan_consensus::{ClusterKey, Space};
use portolan_dns::{BindingName, UnsealedAccess, UnsealedBinding};
use portolan_keyring::{Sealed, Secrets};
use portolan_types::{Message, ToMessage, message};
use secrecy::SecretString;
use serde_json::{Value, json};

use super::documents::Binding;
use super::{SteeringStore, keys};
use crate::error::SteeringError;

/// Identifies one secret of a provider.
#[derive(Clone, Copy)]
pub enum BindingSecret<'a> {
    /// The provider's credential with this name.
    Credential(&'a str),
    /// The login for the provider's proxy.
    ProxyLogin,
    /// The private key of the provider's client certificate.
    ClientKey,
}

impl ToMessage for BindingSecret<'_> {
    fn to_message(&self) -> Message {
        match self {
            Self::Credential(name) => message!("dns-credential", "credential {name}"),
            Self::ProxyLogin => message!("dns-proxy-login", "proxy login"),
            Self::ClientKey => message!("dns-client-key", "client key"),
        }
    }
}

portolan_types::display_message!(BindingSecret<'_>);

impl SteeringStore {
    /// The cluster key, with which stored secrets are encrypted.
    ///
    /// # Errors
    /// [`SteeringError::Unavailable`] until this member has joined the group.
    pub fn cluster_key(&self) -> Result<ClusterKey, SteeringError> {
        self.member.cluster_key().ok_or_else(|| {
            SteeringError::Unavailable(message!(
                "dns-member-not-given-cluster-key",
                "this member has not been given the cluster key yet, which seals credentials; ask \
                 another member, or try again when it has joined"
            ))
        })
    }

    /// Returns a provider's configuration with its credentials decrypted.
    pub fn unseal(
        &self,
        name: &BindingName,
        binding: &Binding,
    ) -> Result<UnsealedBinding, SteeringError> {
        let opened = |secret, sealed: &String| open(&self.cluster_key()?, name, secret, sealed);
        let credentials = binding.credentials.iter().map(|(credential, sealed)| {
            let secret = BindingSecret::Credential(credential);
            Ok((credential.clone(), opened(secret, sealed)?))
        });
        let optional = |secret, sealed: &Option<String>| {
            sealed.as_ref().map(|it| opened(secret, it)).transpose()
        };
        let fields = json!(binding.access).as_object().cloned();
        let access = UnsealedAccess {
            fields: fields.unwrap_or_default(),
            proxy_login: optional(BindingSecret::ProxyLogin, &binding.proxy_login)?,
            client_key: optional(BindingSecret::ClientKey, &binding.client_key)?,
        };
        Ok(UnsealedBinding {
            binding: name.clone(),
            plugin: binding.plugin.clone(),
            settings: Value::Object(binding.settings.clone()),
            credentials: credentials.collect::<Result<_, SteeringError>>()?,
            hosts: binding.hosts.iter().map(|host| json!(host)).collect(),
            calls_per_second: binding.calls_per_second,
            access,
        })
    }
}

impl Sealed for Binding {
    const SPACE: Space = Space::Steering;
    const PREFIX: &'static str = keys::BINDINGS;

    fn visit(&mut self, binding: &str, secrets: &mut Secrets<'_>) {
        let credentials = self.credentials.iter_mut();
        let credentials = credentials.map(|(name, it)| (BindingSecret::Credential(name), it));
        let login = self.proxy_login.as_mut().map(|it| (BindingSecret::ProxyLogin, it));
        let key = self.client_key.as_mut().map(|it| (BindingSecret::ClientKey, it));
        for (secret, sealed) in credentials.chain(login).chain(key) {
            let name = || message!("dns-of-provider", "the {secret} of the provider {binding}");
            secrets.visit(name, &context(binding, secret), sealed);
        }
    }
}

/// The encryption context that ties a sealed value to one secret of one provider. A value that is copied to another
/// provider or secret cannot be decrypted.
fn context(binding: impl Display, secret: BindingSecret<'_>) -> String {
    match secret {
        BindingSecret::Credential(name) => format!("steering/provider/{binding}/credential/{name}"),
        BindingSecret::ProxyLogin => format!("steering/provider/{binding}/proxy-login"),
        BindingSecret::ClientKey => format!("steering/provider/{binding}/client-key"),
    }
}

/// Encrypts a provider's secret and encodes it in base64 for the store.
pub fn seal(
    key: &ClusterKey,
    binding: &BindingName,
    secret: BindingSecret<'_>,
    value: &str,
) -> String {
    BASE64.encode(key.seal(&context(binding, secret), value.as_bytes()))
}

fn open(
    key: &ClusterKey,
    binding: &BindingName,
    secret: BindingSecret<'_>,
    sealed: &str,
) -> Result<SecretString, SteeringError> {
    let fail = || {
        SteeringError::Conflict(message!(
            "dns-provider-not-sealed-group-key",
            "the {secret} of the provider {binding} was not sealed with this group's key; give it again"
        ))
    };
    let sealed = BASE64.decode(sealed).map_err(|_| fail())?;
    let plain = key.open(&context(binding, secret), &sealed).map_err(|_| fail())?;
    let text = std::str::from_utf8(&plain).map_err(|_| fail())?;
    Ok(SecretString::from(text))
}
