//! The TSIG keys that secondaries sign with (RFC 8945). A binding's setting `tsig` names the keys, and the binding's
//! credentials of the same names hold their secrets. The keys are valid for all zones of that binding.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::rr::LowerName;
use ipnet::IpNet;
use portolan_dns::{ConnectError, UnsealedBinding, ZoneName};
use portolan_tsig::{Algorithm, Key, KeyError};
use portolan_types::{Message, message};
use secrecy::{ExposeSecret as _, SecretString};
use serde::Deserialize;
use tokio::sync::watch;

use crate::settings::{Settings, wrong};
use crate::wire;

/// The maximum number of TSIG keys of one `local` provider. It is limited because a secondary that rejects a
/// notification is tried with each key.
const MAX_KEYS: usize = 16;
const MAX_NETWORKS: usize = 64;

/// The settings of one key in the binding's setting `tsig`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct KeySettings {
    /// The key's name at the secondaries, if it differs from the credential's name.
    name: Option<String>,
    /// The TSIG algorithm. Defaults to `hmac-sha256`.
    algorithm: Option<String>,
    /// The networks of the secondaries that may use the key; any network if empty.
    networks: Vec<IpNet>,
}

/// The TSIG keys of one `local` provider, each with the networks that may use it.
#[derive(Debug, Default)]
pub(crate) struct BindingKeys(Vec<(Key, Vec<IpNet>)>);

impl BindingKeys {
    /// Pairs the keys in the settings with their secrets. An error names the wrong field, and never a secret.
    pub(crate) fn new(
        settings: &BTreeMap<String, KeySettings>,
        credentials: &BTreeMap<String, SecretString>,
    ) -> Result<Self, ConnectError> {
        if let Some(id) = credentials.keys().find(|id| !settings.contains_key(*id)) {
            let message = message!(
                "local-provider-uses-no-credentials-secrets",
                "the provider local uses no credentials but the secrets of TSIG keys; add `{id}` to \
                 `settings.tsig`, or remove the credential"
            );
            return Err(wrong(format!("credentials.{id}"), message));
        }
        if settings.len() > MAX_KEYS {
            let message = message!("local-more-than-keys", "has more than {MAX_KEYS} keys");
            return Err(wrong("settings.tsig".to_owned(), message));
        }
        let mut names = Vec::new();
        let keys = settings.iter().map(|(id, it)| {
            let key = it.key(id, credentials.get(id))?;
            let name = it.name.as_ref().unwrap_or(id);
            let name = name.trim_end_matches('.').to_ascii_lowercase();
            if names.contains(&name) {
                let message = message!(
                    "local-another-key-name-too",
                    "another key has the name `{name}`, too"
                );
                return Err(wrong(format!("settings.tsig.{id}"), message));
            }
            names.push(name);
            Ok((key, it.networks.clone()))
        });
        keys.collect::<Result<_, _>>().map(Self)
    }

    /// The TSIG keys that the secondary name server at this address may use for zone transfers.
    pub(crate) fn at(&self, secondary: IpAddr) -> impl Iterator<Item = &Key> {
        let address = secondary.to_canonical();
        let usable = self.0.iter().filter(move |(_, networks)| {
            networks.is_empty() || networks.iter().any(|it| it.contains(&address))
        });
        usable.map(|(key, _)| key)
    }
}

impl KeySettings {
    fn key(&self, id: &str, secret: Option<&SecretString>) -> Result<Key, ConnectError> {
        let setting = |field: &str, message| wrong(format!("settings.tsig.{id}{field}"), message);
        let credential = |message| wrong(format!("credentials.{id}"), message);
        if self.networks.len() > MAX_NETWORKS {
            let message =
                message!("local-more-than-networks", "has more than {MAX_NETWORKS} networks");
            return Err(setting(".networks", message));
        }
        let algorithm = self.algorithm.as_deref().unwrap_or("hmac-sha256");
        let mut known = Algorithm::ALL.into_iter();
        let Some(algorithm) = known.find(|it| it.name().eq_ignore_ascii_case(algorithm)) else {
            let known = Algorithm::ALL.map(Algorithm::name).join(", ");
            return Err(setting(".algorithm", message!("local-is-none-of", "is none of {known}")));
        };
        let Some(secret) = secret else {
            return Err(credential(message!(
                "local-missing-secret-tsig-key-base64",
                "is missing (the secret of the TSIG key, in base64)"
            )));
        };
        let name = self.name.as_deref().unwrap_or(id);
        Key::new(name, algorithm, secret.expose_secret()).map_err(|error| match error {
            KeyError::Name(_) => setting("", Message::verbatim(error)),
            KeyError::Secret => credential(Message::verbatim(error)),
        })
    }
}

/// A configured account of the built-in DNS provider `local`, with credentials that hold TSIG secrets.
pub struct KeyedBinding {
    /// The zones that are assigned to this account of `local`, the built-in DNS provider.
    pub zones: Vec<ZoneName>,
    /// The provider's configuration with its credentials decrypted. `None` if they cannot be decrypted; then nobody may
    /// transfer its zones.
    pub unsealed: Option<UnsealedBinding>,
}

pub(crate) type KeysByZone = HashMap<LowerName, Arc<BindingKeys>>;

/// The TSIG keys of the server's zones. Clones share them.
#[derive(Clone, Default)]
pub struct TransferKeys(pub(crate) watch::Sender<KeysByZone>);

impl TransferKeys {
    /// Replaces all TSIG keys by those of these `local` providers.
    pub fn replace(&self, bindings: Vec<KeyedBinding>) {
        let mut by_zone = KeysByZone::new();
        for KeyedBinding { zones, unsealed } in bindings {
            let keys = Arc::new(unsealed.and_then(keys_of).unwrap_or_default());
            let names = zones.iter().filter_map(|it| wire::name(it.as_str()).ok());
            by_zone.extend(names.map(|name| (name.into(), Arc::clone(&keys))));
        }
        self.0.send_replace(by_zone);
    }

    /// The TSIG keys of a zone; `None` if the zone's provider has none.
    pub(crate) fn of(&self, zone: &LowerName) -> Option<Arc<BindingKeys>> {
        self.0.borrow().get(zone).cloned()
    }
}

fn keys_of(unsealed: UnsealedBinding) -> Option<BindingKeys> {
    let settings = Settings::parse(unsealed.settings);
    let keys = settings.and_then(|it| BindingKeys::new(&it.tsig, &unsealed.credentials));
    let binding = unsealed.binding;
    keys.inspect_err(|error| tracing::error!(%binding, %error, "tsig keys cannot be used")).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn keys(tsig: &Value, secrets: &[(&str, &str)]) -> Result<BindingKeys, ConnectError> {
        let secrets = secrets.iter();
        let secrets = secrets.map(|(id, secret)| ((*id).to_owned(), (*secret).into()));
        let settings = Settings::parse(json!({"tsig": tsig}))?;
        BindingKeys::new(&settings.tsig, &secrets.collect())
    }

    #[test]
    fn key_with_networks_is_valid_only_from_those_networks() {
        let tsig = json!({
            "a": {},
            "b": {"name": "b.example.", "algorithm": "HMAC-SHA512", "networks": ["192.0.2.0/24"]},
        });
        let keys = keys(&tsig, &[("a", "YQ=="), ("b", "Yg==\n")]).unwrap();
        let at = |address: &str| -> Vec<String> {
            let usable = keys.at(address.parse().unwrap());
            usable.map(Key::to_string).collect()
        };
        let both = ["`a` (hmac-sha256)", "`b.example.` (hmac-sha512)"];
        assert_eq!(at("::ffff:192.0.2.1"), both);
        assert_eq!(at("198.51.100.1"), both[..1]);
    }

    #[test]
    fn invalid_key_is_refused_with_its_path_and_without_the_secret() {
        let secrets = [("a", "YQ=="), ("b", "top secret")];
        for (tsig, given, words) in [
            (json!({"a": {}}), 0, "credentials.a: is missing"),
            (json!({}), 1, "credentials.a: the provider local"),
            (json!({"a": {}, "b": {}}), 2, "credentials.b: it is not"),
            (json!({"a": {"name": "x y"}}), 1, "settings.tsig.a: `x y`"),
            (json!({"a": {"algorithm": "hmac-md5"}}), 1, "settings.tsig.a.algorithm: is none of"),
            (json!({"a": {"secret": "top secret"}}), 1, "settings.tsig.a.secret: unknown field"),
        ] {
            let error = keys(&tsig, &secrets[..given]).unwrap_err().to_string();
            assert!(error.starts_with(words), "{error}");
            assert!(!error.contains("top secret"), "{error}");
        }
        let twice = json!({"a": {}, "b": {"name": "A."}});
        let error = keys(&twice, &[("a", "YQ=="), ("b", "Yg==")]).unwrap_err();
        assert!(error.to_string().contains("another key has the name `a`"));
    }
}
