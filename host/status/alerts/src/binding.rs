//! A webhook's plugin, with its settings, credentials and granted hosts.

use std::collections::BTreeMap;

use portolan_sandbox::{Access, Grants, HostGrant};
use portolan_types::message;
use secrecy::{ExposeSecret as _, SecretString};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::error::WebhookError;
use crate::webhook::SET;

/// The maximum number of credentials, and of allowed hosts, for a webhook's plugin.
const MAX_ITEMS: usize = 64;
/// The maximum size in bytes of the settings as JSON, and of each credential.
const MAX_BYTES: usize = 16 << 10;

/// The plugin that delivers a webhook's messages, and what the operator has granted it.
#[derive(Clone, Default)]
pub struct NotifierBinding {
    /// The plugin's name.
    pub plugin: String,
    pub(crate) settings: Map<String, Value>,
    /// The plugin's credentials, by their names in its manifest.
    pub credentials: BTreeMap<String, SecretString>,
    pub(crate) hosts: Vec<HostGrant>,
    pub(crate) access: Access,
    pub(crate) proxy_login: Option<SecretString>,
    pub(crate) client_key: Option<SecretString>,
}

impl NotifierBinding {
    /// Checks the limits on the plugin's settings, credentials and hosts. Checks that need the plugin's manifest happen
    /// elsewhere.
    pub(crate) fn check(&self) -> Result<(), WebhookError> {
        for (field, count) in [("credentials", self.credentials.len()), ("hosts", self.hosts.len())]
        {
            if count > MAX_ITEMS {
                let message =
                    message!("webhook-more-than-entries", "has more than {MAX_ITEMS} entries");
                return Err(WebhookError::new(field, message));
            }
        }
        let too_long = |at| {
            WebhookError::new(
                at,
                message!("webhook-more-than-bytes", "has more than {MAX_BYTES} bytes"),
            )
        };
        if json!(self.settings).to_string().len() > MAX_BYTES {
            return Err(too_long("settings".to_owned()));
        }
        for (name, value) in &self.credentials {
            let at = format!("credentials.{name}");
            match value.expose_secret().len() {
                0 => {
                    return Err(WebhookError::new(
                        at,
                        message!("webhook-empty-give", "is empty; give its value"),
                    ));
                }
                1..=MAX_BYTES => {}
                _ => return Err(too_long(at)),
            }
        }
        Ok(())
    }

    pub(crate) fn grants(&self, webhook: &str) -> Grants {
        Grants {
            binding: webhook.to_owned(),
            hosts: self.hosts.clone(),
            credentials: self.credentials.clone(),
            settings: self.settings.clone().into(),
            access: self.access.clone(),
            proxy_login: self.proxy_login.clone(),
            client_key: self.client_key.clone(),
            ..Grants::default()
        }
    }

    /// The proxy login and the client key, if they are set, each with the name of its field.
    pub fn connection_secrets(&self) -> impl Iterator<Item = (&'static str, &SecretString)> {
        let secrets = [("proxy_login", &self.proxy_login), ("client_key", &self.client_key)];
        secrets.into_iter().filter_map(|(field, secret)| Some((field, secret.as_ref()?)))
    }

    /// A hash of the webhook's plugin configuration and of the plugin's digest, which changes whenever either does.
    pub(crate) fn version(&self, digest: &str) -> [u8; 32] {
        let hashed = |(field, secret): (_, &SecretString)| {
            (field, Sha256::digest(secret.expose_secret()).to_vec())
        };
        let secrets = Vec::from_iter(self.connection_secrets().map(hashed));
        self.fingerprint(&json!([digest, self.settings, self.hosts, self.access, secrets]))
    }

    /// A hash for detecting configuration changes. It covers the plugin's name, the credentials, and any further
    /// settings that the caller passes in `more`.
    pub(crate) fn fingerprint(&self, more: &Value) -> [u8; 32] {
        let mut hash = Sha256::new_with_prefix(json!([self.plugin, more]).to_string());
        for (name, value) in &self.credentials {
            hash.update(Sha256::digest(name));
            hash.update(Sha256::digest(value.expose_secret()));
        }
        hash.finalize().into()
    }
}

/// Replaces each masked credential with the stored one. A credential that was given for one plugin is not kept for
/// another.
pub(crate) fn unmask(
    credentials: &mut BTreeMap<String, SecretString>,
    plugin: &str,
    existing: Option<&NotifierBinding>,
) -> Result<(), WebhookError> {
    let existing = existing.filter(|it| it.plugin == plugin);
    for (name, value) in credentials {
        if value.expose_secret() != SET {
            continue;
        }
        let stored = existing.and_then(|it| it.credentials.get(name));
        *value = stored.cloned().ok_or_else(|| {
            WebhookError::new(
                format!("credentials.{name}"),
                message!(
                    "webhook-none-stored-plugin-keep",
                    "there is none stored for this plugin to keep; give its value"
                ),
            )
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Webhook;

    fn wecom() -> Value {
        json!({"plugin": "wecom", "credentials": {"key": "the-k3y"}, "hosts": ["qyapi.weixin.qq.com"]})
    }

    #[test]
    fn credentials_are_never_shown_and_are_kept_only_for_their_plugin() {
        let standing = Webhook::parse("ops", wecom(), None).unwrap();
        let mut shown = json!(standing.view());
        assert_eq!(shown["credentials"], json!({"key": "set"}));
        assert!(!format!("{shown} {standing:?}").contains("k3y"));

        let kept = Webhook::parse("ops", shown.clone(), Some(&standing)).unwrap();
        let key = &kept.binding().unwrap().credentials["key"];
        assert_eq!(key.expose_secret(), "the-k3y");

        shown["plugin"] = json!("another");
        let error = Webhook::parse("ops", shown, Some(&standing)).unwrap_err();
        assert_eq!(error.at, "credentials.key");
    }

    #[test]
    fn the_stored_form_of_feature_level_2_is_read_whole() {
        let mut stored = json!({
            "name": "ops", "url": "", "format": "generic", "kinds": ["site-down"], "allow_private": false,
            "plugin": "telegram", "settings": {"chat_id": -1}, "credentials": {"token": "a-token"},
            "hosts": ["api.telegram.org"], "proxy": {"url": "socks5h://proxy.example:1080"}, "proxy_login": "a:b",
            "ca": "authorities", "client_certificate": "a certificate", "client_key": "a key",
            "limits": {"deadline_ms": 60_000},
        });
        let webhook = Webhook::stored("ops", stored.clone()).unwrap();
        let binding = webhook.binding().unwrap();
        for (field, secret) in binding.connection_secrets() {
            assert_eq!(stored[field], secret.expose_secret());
            stored[field] = json!("set");
        }
        assert_eq!(binding.credentials["token"].expose_secret(), "a-token");
        stored["credentials"]["token"] = json!("set");
        assert_eq!(json!(webhook.view()), stored);
    }

    #[test]
    fn a_webhook_cannot_mix_the_fields_of_a_url_and_a_plugin() {
        let url = json!({"url": "https://hooks.example.com/x"});
        for (mut body, field, value, at) in [
            (wecom(), "url", url["url"].clone(), "url"),
            (wecom(), "format", json!("slack"), "format"),
            (wecom(), "secret", json!("SECret"), "secret"),
            (wecom(), "allow_private", json!(true), "allow_private"),
            (wecom(), "template", json!({"a": 1}), "template"),
            (wecom(), "hosts", json!(["ftp://a"]), "hosts[0]"),
            (wecom(), "hosts", json!(vec!["a.example"; 65]), "hosts"),
            (wecom(), "settings", json!({"a": "a".repeat(MAX_BYTES)}), "settings"),
            (wecom(), "credentials", json!({"key": ""}), "credentials.key"),
            (url.clone(), "hosts", json!(["a.example"]), "plugin"),
            (url.clone(), "url", json!(null), "url"),
        ] {
            body[field] = value;
            let error = Webhook::parse("ops", body, None).unwrap_err();
            assert_eq!(error.at, at, "{error}");
        }
    }
}
