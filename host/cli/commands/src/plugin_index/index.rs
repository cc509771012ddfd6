//! The plugin index, and the checks that it must pass before it is trusted.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use portolan_sandbox::{KeyId, Manifest, Package, PublicKey};
use portolan_types::text::Kind;
use serde::{Deserialize, Serialize};

use crate::plugin_index::version::Preference;
use crate::plugin_index::{IndexEntry, IndexError, Timestamp};

/// The name of an index in its folder. Its signature is in `index.json.minisig`.
pub const FILE_NAME: &str = "index.json";
/// The largest index, in bytes.
pub const MAX_BYTES: usize = 16 << 20;
pub(crate) const MAX_ENTRIES: usize = 10_000;
/// The version of the index format. It changes only if an older reader would be misled. New fields do not change it,
/// because readers ignore them.
const FORMAT: u64 = 1;

/// A list of plugins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PluginIndex {
    /// The version of the format. The field's name distinguishes an index from other files signed with the same key.
    plugin_index: u64,
    /// When the index was written.
    pub created: Timestamp,
    /// When the index expires, so that a server cannot keep offering withdrawn plugins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Timestamp>,
    /// The entries, sorted by name and then with the preferred version first.
    pub plugins: Vec<IndexEntry>,
}

/// The `plugin_index` field of an index file, which holds the format's version number. It can be parsed by itself in
/// any version of the format.
#[derive(Deserialize)]
struct Header {
    plugin_index: u64,
}

impl PluginIndex {
    /// Builds an index of these entries. If a component appears several times, only the first copy is listed.
    ///
    /// # Errors
    /// If there are too many entries, or two components claim to be the same version of a plugin.
    pub fn new(
        mut plugins: Vec<IndexEntry>,
        created: Timestamp,
        expires: Option<Timestamp>,
    ) -> Result<Self, IndexError> {
        if plugins.len() > MAX_ENTRIES {
            let reason = format!("it lists more than {MAX_ENTRIES} components; split it");
            return Err(IndexError::Invalid(reason));
        }
        let mut seen = BTreeMap::new();
        for entry in &plugins {
            let IndexEntry { name, version, url, .. } = entry;
            Manifest::check_identity(name, version)
                .and_then(|()| entry.provenance.check())
                .map_err(|reason| IndexError::Invalid(format!("{url}: {reason}")))?;
            let first = *seen.entry((name, version)).or_insert(entry);
            if first.digest != entry.digest {
                return Err(IndexError::Invalid(format!(
                    "{} and {url} differ, and both are {name} {version}; remove one, or give it another version",
                    first.url
                )));
            }
        }
        plugins = seen.into_values().cloned().collect();
        plugins.sort_by(|a, b| rank(a).cmp(&rank(b)));
        Ok(Self { plugin_index: FORMAT, created, expires, plugins })
    }

    /// Reads an index if one of `keys` has signed it and it has not expired. Also returns the id of the signing key.
    /// Nothing is parsed before the signature is verified.
    pub fn open(
        file: Vec<u8>,
        signature: Option<String>,
        keys: &[PublicKey],
        now: Timestamp,
        max_age: Option<Duration>,
    ) -> Result<(Self, KeyId), IndexError> {
        let signed = Package { component: file, signature };
        let signer = signed.signer(keys).map_err(IndexError::Unsigned)?;
        let index = Self::parse(signed.component)?;
        if let Some(expires) = index.expires.filter(|&expires| expires <= now) {
            return Err(IndexError::Expired(expires));
        }
        if max_age.is_some_and(|age| index.created.after(age) < now) {
            return Err(IndexError::TooOld(index.created));
        }
        Ok((index, signer))
    }

    /// Parses an index without checking its signature or its age. Readers use [`PluginIndex::open`].
    pub fn parse(file: Vec<u8>) -> Result<Self, IndexError> {
        fn invalid(error: impl std::error::Error) -> IndexError {
            IndexError::Invalid(format!("it is no index of plugins: {error}"))
        }
        check_size(file.len())?;
        let text = portolan_types::text::decode(file, Kind::Json).map_err(invalid)?;
        let Header { plugin_index } = serde_json::from_str(&text).map_err(invalid)?;
        if plugin_index != FORMAT {
            return Err(IndexError::Format(plugin_index));
        }
        let read: Self = serde_json::from_str(&text).map_err(invalid)?;
        Self::new(read.plugins, read.created, read.expires)
    }

    /// Serializes the index to the content of its file.
    ///
    /// # Errors
    /// If the serialised index exceeds the size that its readers accept.
    pub fn to_bytes(&self) -> Result<Vec<u8>, IndexError> {
        let file = serde_json::to_vec_pretty(self);
        let mut file = file.map_err(|error| IndexError::Invalid(error.to_string()))?;
        file.push(b'\n');
        check_size(file.len())?;
        Ok(file)
    }

    /// The plugins in the index that match all of these words, ignoring case.
    pub fn search(&self, words: &[String]) -> Vec<&IndexEntry> {
        let words = words.iter().flat_map(|words| words.split_whitespace());
        let words = Vec::from_iter(words.map(str::to_lowercase));
        Vec::from_iter(self.plugins.iter().filter(|it| it.has_all(&words)))
    }
}

fn rank(entry: &IndexEntry) -> (&str, Reverse<Preference<'_>>) {
    (&entry.name, Reverse(Preference::of(&entry.version)))
}

fn check_size(bytes: usize) -> Result<(), IndexError> {
    match bytes > MAX_BYTES {
        true => {
            Err(IndexError::Invalid(format!("it is larger than {} MiB; split it", MAX_BYTES >> 20)))
        }
        false => Ok(()),
    }
}
