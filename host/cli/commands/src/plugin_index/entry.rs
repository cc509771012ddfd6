//! One version of a plugin in an index.

use std::fmt;

use portolan_plugins::Digest;
use portolan_sandbox::{CredentialAsk, Inspected, Provenance};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::plugin_index::Location;

/// The length at which a description is truncated, so that one manifest cannot fill an index.
const DESCRIPTION_CHARS: usize = 500;

/// One version of a plugin in an index. Its kind, hosts and credential uses are strings, so that an index can contain
/// values that only a later release knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexEntry {
    /// The plugin's name.
    pub name: String,
    pub version: String,
    /// The plugin's kind as the API spells it, such as `dns-provider`.
    pub kind: String,
    /// The WIT world that the plugin implements.
    pub world: String,
    /// The description from the plugin's manifest.
    pub description: String,
    /// The links and the licence from the plugin's manifest.
    #[serde(flatten)]
    pub provenance: Provenance,
    /// The digest of the component.
    pub digest: Digest,
    /// The component's size in bytes.
    pub size: usize,
    /// The component's location, relative to the index.
    pub url: Location,
    /// The hosts that the plugin asks to connect to.
    pub hosts: Vec<String>,
    /// The credentials that the plugin asks for.
    pub credentials: Vec<CredentialUses>,
}

/// A credential, and what a plugin wants to do with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialUses {
    pub name: String,
    /// How the plugin uses the credential, as in its manifest: `header` or `hmac`, for example.
    pub uses: Vec<String>,
}

impl IndexEntry {
    pub(crate) fn new(plugin: &Inspected, digest: Digest, url: Location) -> Self {
        let manifest = &plugin.manifest;
        let uses = |ask: &CredentialAsk| CredentialUses {
            name: ask.name.clone(),
            uses: ask.uses.iter().map(ToString::to_string).collect(),
        };
        Self {
            name: manifest.name.clone(),
            version: manifest.version.clone(),
            kind: json!(plugin.kind()).as_str().unwrap_or_default().to_owned(),
            world: manifest.world.clone(),
            description: String::from_iter(manifest.description.chars().take(DESCRIPTION_CHARS)),
            provenance: manifest.provenance(),
            digest,
            size: plugin.size,
            url,
            hosts: manifest.hosts.iter().map(ToString::to_string).collect(),
            credentials: manifest.credentials.iter().map(uses).collect(),
        }
    }

    /// Whether each of the lower-case `words` occurs in the plugin's name, kind, description, licence or hosts.
    pub(crate) fn has_all(&self, words: &[String]) -> bool {
        let texts = [&self.name, &self.kind, &self.description].into_iter();
        let texts = texts.chain(&self.provenance.license).chain(&self.hosts);
        let texts = Vec::from_iter(texts.map(|text| text.to_lowercase()));
        let has = |word: &String| texts.iter().any(|text| text.contains(word.as_str()));
        words.iter().all(has)
    }
}

impl fmt::Display for CredentialUses {
    /// Formats the credential with its uses, such as `secret (header, hmac)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.uses.join(", "))
    }
}
