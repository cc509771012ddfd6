//! What is stored about the trusted version of a plugin.

use portolan_consensus::documents::{Document, list_in};
use portolan_consensus::{Space, State};
use portolan_sandbox::{Asks, Plugin, PluginKind, PluginState, PluginStatus};
use portolan_types::{Message, now_ms};
use serde::{Deserialize, Serialize};

use crate::digest::Digest;

/// The key prefix of trust records in the space `plugins`. The plugin's name follows.
pub(crate) const PREFIX: &str = "trusted/";

pub(crate) fn key(plugin: &str) -> String {
    format!("{PREFIX}{plugin}")
}

/// The readable trust records in a state, with the names of their plugins.
pub(crate) fn records(state: &State) -> impl Iterator<Item = (String, Trusted)> {
    let all = list_in(state, Space::Plugins, PREFIX);
    all.filter_map(|(name, stored)| Some((name, stored.ok()?.document)))
}

/// The version of a plugin that the group trusts: the only one that runs under its name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Trusted {
    /// The digest of the trusted component.
    pub digest: Digest,
    /// The version in the plugin's manifest.
    pub version: String,
    pub kind: PluginKind,
    /// The component's size in bytes.
    pub size: usize,
    /// The hosts, credentials and settings schema that the manifest requests.
    pub asks: Asks,
    /// The interfaces that the component imports.
    pub imports: Vec<String>,
    /// Who accepted this plugin version: an API client, or the provider, webhook or the like that first used the
    /// plugin.
    pub by: String,
    /// When this version was accepted, in milliseconds since 1970.
    pub at_ms: u64,
    /// The component that was trusted before.
    pub previous: Option<Digest>,
    /// Whether an operator chose this plugin version over the one bundled with Portolan. If so, bundled versions never
    /// replace it automatically.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces_included: bool,
}

impl Document for Trusted {}

impl Trusted {
    /// Creates the record that trusts a plugin version, accepted by `by` at the current time.
    pub(crate) fn new(version: &Plugin, digest: Digest, by: &str) -> Self {
        let manifest = version.manifest();
        Self {
            digest,
            version: manifest.version.clone(),
            kind: version.kind(),
            size: version.size(),
            asks: manifest.into(),
            imports: version.imports().to_vec(),
            by: by.to_owned(),
            at_ms: now_ms(),
            previous: None,
            replaces_included: false,
        }
    }

    /// The plugin's status on a member that does not have the component yet.
    pub(crate) fn awaited(self, name: String, error: Option<Message>) -> PluginStatus {
        PluginStatus {
            name,
            version: Some(self.version),
            description: None,
            provenance: Default::default(),
            file: String::new(),
            included: false,
            digest: Some(self.digest.to_string()),
            signed_by: None,
            size: Some(self.size),
            kind: Some(self.kind),
            world: None,
            state: PluginState::Awaited,
            compiling_ms: None,
            error,
            asks: Some(self.asks),
            imports: self.imports,
            limits: None,
            loaded_at: None,
            calls: 0,
            failures: 0,
            last_failures: Vec::new(),
            breaker: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use super::*;

    #[test]
    fn a_record_is_stored_as_before_unless_it_replaces_an_included_plugin() {
        let mut stored = json!({
            "digest": "a".repeat(64), "version": "0.1.0", "kind": "dns-provider", "size": 3, "imports": [], "by": "admin",
            "asks": {"hosts": [], "credentials": [], "settings": {}}, "at_ms": 1, "previous": null,
        });
        for replaces in [false, true] {
            let record: Trusted = from_value(stored.clone()).unwrap();
            assert_eq!(record.replaces_included, replaces);
            assert_eq!(to_value(record).unwrap(), stored);
            stored["replaces_included"] = json!(true);
        }
    }
}
