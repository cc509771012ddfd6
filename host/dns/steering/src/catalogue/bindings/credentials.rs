//! The secrets in a request that configures a DNS provider.

use std::collections::BTreeMap;

use portolan_dns::BindingName;
use portolan_steering_store::{Binding, BindingSecret, SteeringError, SteeringStore, seal};
use portolan_types::message;
use secrecy::{ExposeSecret as _, SecretString};

use super::BindingSpec;

/// The placeholder for a credential's value in responses. In a request it means "keep the stored value".
pub(super) const SET: &str = "set";

/// Encrypts the credentials that a request gives. A stored credential is kept if the request gives the placeholder
/// `set` for it, or leaves out the credentials altogether.
pub(super) fn seal_credentials(
    store: &SteeringStore,
    name: &BindingName,
    before: Option<&Binding>,
    spec: &BindingSpec,
) -> Result<BTreeMap<String, String>, SteeringError> {
    let same_plugin = before.filter(|before| before.plugin == spec.plugin);
    let stored = same_plugin.map(|before| &before.credentials);
    let Some(given) = &spec.credentials else {
        return match (stored, before) {
            (Some(stored), _) => Ok(stored.clone()),
            (None, Some(before)) if !before.credentials.is_empty() => Err(SteeringError::invalid(
                "credentials",
                message!(
                    "dns-stored-ones-given-plugin-another",
                    "the stored ones were given to the plugin {plugin}, and another one does not get \
                             them: give its own, or \"credentials\": {{}} where it needs none",
                    plugin = before.plugin
                ),
            )),
            (None, _) => Ok(BTreeMap::new()),
        };
    };
    given
            .iter()
            .map(|(credential, value)| {
                let at = format!("credentials.{credential}");
                let sealed = match value.expose_secret() {
                    SET => stored
                        .and_then(|stored| stored.get(credential))
                        .cloned()
                        .ok_or_else(|| {
                            let sentence = match before.filter(|_| stored.is_none()) {
                                Some(before) => message!("dns-given-plugin-another-one-not", "was given to the plugin {plugin}, and another one does not get it: give its \
                                     value, or null where it needs none", plugin = before.plugin),
                                None => message!("dns-no-stored-value-keep", "there is no stored value to keep; give one"),
                            };
                            SteeringError::invalid(at, sentence)
                        })?,
                    "" => return Err(SteeringError::invalid(at, message!("check-is-empty", "is empty"))),
                    value => {
                        let secret = BindingSecret::Credential(credential);
                        seal(&store.cluster_key()?, name, secret, value)
                    }
                };
                Ok((credential.clone(), sealed))
            })
            .collect()
}

/// Encrypts the proxy login that a request gives, or keeps the stored login if the request gives the placeholder `set`.
pub(super) fn seal_proxy_login(
    store: &SteeringStore,
    name: &BindingName,
    before: Option<&Binding>,
    spec: &BindingSpec,
) -> Result<Option<String>, SteeringError> {
    let stored = before.and_then(|it| it.proxy_login.as_ref());
    let secret = (BindingSecret::ProxyLogin, "proxy_login");
    seal_or_keep(store, name, secret, spec.proxy_login.as_ref(), stored)
}

/// Encrypts the TLS client key in a request that configures a DNS provider. The placeholder `set` means "keep the
/// stored key". As with credentials, the stored key is not kept if the provider switches to another plugin.
pub(super) fn seal_client_key(
    store: &SteeringStore,
    name: &BindingName,
    before: Option<&Binding>,
    spec: &BindingSpec,
) -> Result<Option<String>, SteeringError> {
    let same_plugin = before.filter(|before| before.plugin == spec.plugin);
    let stored = same_plugin.and_then(|it| it.client_key.as_ref());
    let secret = (BindingSecret::ClientKey, "client_key");
    seal_or_keep(store, name, secret, spec.client_key.as_ref(), stored)
}

fn seal_or_keep(
    store: &SteeringStore,
    name: &BindingName,
    (secret, at): (BindingSecret<'_>, &str),
    given: Option<&SecretString>,
    stored: Option<&String>,
) -> Result<Option<String>, SteeringError> {
    match given.map(|it| it.expose_secret()) {
        None => Ok(None),
        Some(SET) if stored.is_some() => Ok(stored.cloned()),
        Some(SET) => Err(SteeringError::invalid(
            at,
            message!("dns-no-stored-value-keep", "there is no stored value to keep; give one"),
        )),
        Some(value) => Ok(Some(seal(&store.cluster_key()?, name, secret, value))),
    }
}
