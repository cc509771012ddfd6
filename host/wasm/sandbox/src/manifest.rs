//! A plugin's manifest, which is read without running the plugin.

mod provenance;

use std::collections::BTreeMap;

use portolan_quota::{KindRate, Rate};
use portolan_types::{Message, ToMessage as _, message};
use serde::{Deserialize, Serialize};

pub use self::provenance::Provenance;
use crate::world::{World, precedes};
use crate::{Asks, CredentialAsk, HostGrant, LoadError, PluginKind};

/// The custom section with the manifest, in the component or in a core module inside it.
pub const SECTION: &str = "portolan:manifest";

/// A plugin's manifest, version 1: a JSON document in the custom section
/// `portolan:manifest`.
///
/// ```json
/// {
///   "manifest": 1,
///   "name": "alidns",
///   "version": "0.1.0",
///   "description": "Alibaba Cloud DNS",
///   "world": "portolan:dns/dns-provider@0.3.0",
///   "hosts": ["alidns.aliyuncs.com"],
///   "credentials": [{ "name": "secret", "description": "AccessKey secret", "required": true }],
///   "settings": { "type": "object" },
///   "limits": { "memory_bytes": 16777216 },
///   "rates": [{ "requests": 60, "seconds": 1 }]
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// The format's version: 1.
    pub manifest: u32,
    /// The plugin's name: lower-case letters, digits and hyphens, at most 63.
    pub name: String,
    /// The plugin's own version.
    pub version: String,
    /// A one-line description of the plugin, shown to the operator.
    #[serde(default)]
    pub description: String,
    /// The URL of the plugin's documentation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub homepage: Option<String>,
    /// The URL of the plugin's source code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The plugin's licence, as an SPDX expression: `MIT OR Apache-2.0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// The world that the plugin implements, such as `portolan:dns/dns-provider@0.3.0`.
    pub world: String,
    /// The hosts that the plugin requests, as host grants. The operator grants these or others.
    #[serde(default)]
    pub hosts: Vec<HostGrant>,
    /// The credentials that the plugin uses.
    #[serde(default)]
    pub credentials: Vec<CredentialAsk>,
    /// The JSON Schema of the plugin's settings; `{}` accepts anything.
    #[serde(default = "any_object")]
    pub settings: serde_json::Value,
    /// Limits that the plugin requests for its calls. They can only lower the daemon's limits.
    #[serde(default)]
    pub limits: LimitAsks,
    /// The API rate limits that the remote service publishes. The daemon keeps the requests of each configured account
    /// within all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rates: Vec<Rate>,
    /// Additional quotas that apply only to certain kinds of request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rates_by_kind: Vec<KindRate>,
    /// Maps the codes of Portolan's ISP lines, which may name a region within an ISP, to the DNS service's own line
    /// codes: `{"CT-gd": "cn_telecom_guangdong"}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lines: BTreeMap<String, String>,
    /// The optional CNAME features that the DNS service supports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cname: Vec<CnameSupport>,
    /// The schema of each attribute that the DNS service stores with records, keyed by attribute name.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    pub attributes: serde_json::Map<String, serde_json::Value>,
    /// How the DNS service's name servers differ from its API. The first entry that fits a binding applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub name_servers: Vec<NameServerHabits>,
}

/// What the name servers of a DNS service do that its API does not show.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NameServerHabits {
    /// The settings that a binding must have. Empty for all bindings.
    #[serde(skip_serializing_if = "serde_json::Map::is_empty")]
    pub if_settings: serde_json::Map<String, serde_json::Value>,
    /// How long they may take to serve a change.
    pub lag_seconds: u16,
    /// Whether they may answer with only some addresses of a set that has no weights.
    pub may_pick: bool,
}

/// An optional CNAME feature of a DNS service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CnameSupport {
    /// A name can have a CNAME on one ISP line, and addresses on others.
    PerLine,
    /// A single `apply` atomically replaces a CNAME with address records, or the reverse.
    Atomic,
}

/// Limits that a plugin requests for each of its calls. A value above the daemon's own has no
/// effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LimitAsks {
    /// The total time of a call, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u64>,
    /// The CPU time of a call, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compute_ms: Option<u64>,
    /// The memory of a call's instance, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<usize>,
    /// The number of HTTP requests and DNS messages in a call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests: Option<u32>,
    /// The total size of a call's requests, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent_bytes: Option<usize>,
    /// The total size of a call's responses, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received_bytes: Option<usize>,
}

fn any_object() -> serde_json::Value {
    serde_json::json!({ "type": "object" })
}

/// The newest manifest version that this daemon reads.
const VERSION: u64 = 1;

/// The largest manifest, in bytes. A manifest is meant for people to read.
const MAX_BYTES: usize = 256 << 10;

/// The maximum number of credentials in a manifest. It is limited because every response is searched for each
/// credential to mask it.
const MAX_CREDENTIALS: usize = 64;
const MAX_TOKENS: usize = 4;

impl Manifest {
    /// The habits of the name servers for a binding with these settings.
    pub fn name_servers_for(&self, settings: &serde_json::Value) -> Option<&NameServerHabits> {
        let mut all = self.name_servers.iter();
        all.find(|it| it.if_settings.iter().all(|(name, value)| settings[name] == *value))
    }

    /// Reads and checks a manifest. An error says what is wrong with it, and where.
    pub fn parse(bytes: &[u8]) -> Result<Self, LoadError> {
        let wrong = LoadError::Manifest;
        let size = bytes.len();
        if size > MAX_BYTES {
            return Err(wrong(message!(
                "plugin-bytes-more-than",
                "it has {size} bytes, more than {MAX_BYTES}"
            )));
        }
        let json: serde_json::Value = serde_json::from_slice(bytes)
            .map_err(|error| wrong(message!("plugin-it-is-not-json", "it is not JSON: {error}")))?;
        let Some(version) = json.get("manifest").and_then(serde_json::Value::as_u64) else {
            return Err(wrong(message!(
                "plugin-not-json-object-number-manifest",
                "it is not a JSON object with a number `manifest`"
            )));
        };
        if version != VERSION {
            return Err(wrong(message!(
                "plugin-version-daemon-reads-version-use",
                "it is of version {version}, and this daemon reads version {known}; \
                 use a daemon or a plugin that fits",
                known = VERSION
            )));
        }
        // Parse the manifest from its bytes rather than from the JSON value, because only then does an error give the
        // line number.
        let manifest: Self =
            serde_json::from_slice(bytes).map_err(|error| wrong(error.to_message()))?;
        manifest.check().map_err(|why| wrong(Message::verbatim(why)))?;
        Ok(manifest)
    }

    /// The kind of plugin that `world` stands for, whatever its version. `None` if no such world exists.
    pub fn kind(&self) -> Option<PluginKind> {
        World::named(&self.world).map(World::kind)
    }

    /// Refuses an earlier version of a world, with [`LoadError::RetiredInterface`].
    pub fn check_world(&self) -> Result<(), LoadError> {
        match World::named(&self.world) {
            Some(world) if precedes(&self.world, world.id()) => {
                Err(world.retired(&self.name, &self.world))
            }
            _ => Ok(()),
        }
    }

    /// The hosts, credentials and settings schema that the plugin requests.
    pub fn asks(&self) -> Asks {
        Asks {
            hosts: self.hosts.clone(),
            credentials: self.credentials.clone(),
            settings: self.settings.clone(),
        }
    }

    /// The homepage, source and licence that the manifest states.
    pub fn provenance(&self) -> Provenance {
        Provenance {
            homepage: self.homepage.clone(),
            source: self.source.clone(),
            license: self.license.clone(),
        }
    }

    /// Checks the name and the version of a plugin.
    ///
    /// # Errors
    /// If the name or the version is invalid. The message is for the plugin's author.
    pub fn check_identity(name: &str, version: &str) -> Result<(), String> {
        let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        if !name.starts_with(plain)
            || !name.chars().all(|c| plain(c) || c == '-')
            || name.len() > 63
        {
            return Err(format!(
                "`name` is {name:?}; it has lower-case letters, digits and hyphens, at most 63"
            ));
        }
        let version_fits = |c: char| c.is_ascii_alphanumeric() || ".-+".contains(c);
        if version.is_empty() || version.len() > 63 || !version.chars().all(version_fits) {
            return Err(format!("`version` is {version:?}; write one like `0.1.0`"));
        }
        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        Self::check_identity(&self.name, &self.version)?;
        self.provenance().check()?;
        let tokens = self.credentials.iter().filter(|ask| ask.token.is_some());
        if self.credentials.len() > MAX_CREDENTIALS || tokens.count() > MAX_TOKENS {
            return Err(format!(
                "it declares more than {MAX_CREDENTIALS} credentials, or more than {MAX_TOKENS} tokens"
            ));
        }
        for (index, ask) in self.credentials.iter().enumerate() {
            ask.check()?;
            let earlier = &self.credentials[..index];
            if earlier.iter().any(|other| other.name == ask.name) {
                return Err(format!("credential `{}` is declared twice", ask.name));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(change: impl FnOnce(&mut serde_json::Value)) -> Result<Manifest, String> {
        let mut manifest = json!({
            "manifest": 1, "name": "alidns", "version": "0.1.0",
            "world": "portolan:dns/dns-provider@0.3.0",
            "hosts": ["alidns.aliyuncs.com"],
            "credentials": [{ "name": "secret", "description": "AccessKey secret" }],
        });
        change(&mut manifest);
        Manifest::parse(manifest.to_string().as_bytes()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_manifest_is_read_with_its_defaults() {
        let manifest = parse(|_| ()).unwrap();
        assert_eq!(manifest.hosts[0].to_string(), "alidns.aliyuncs.com");
        assert!(manifest.credentials[0].required);
        assert_eq!(manifest.limits, LimitAsks::default());
    }

    #[test]
    fn manifest_refuses_misleading_links_and_malformed_licences() {
        let long = format!("https://a.example/{}", "a".repeat(500));
        for (field, value, is_valid) in [
            ("homepage", "https://a.example/b?c=d#e", true),
            ("source", "http://git.a.example:3000/b.git", true),
            ("license", "(MIT OR Apache-2.0) AND LicenseRef-a", true),
            ("homepage", "javascript:alert(1)", false),
            ("homepage", "https://a.example@b.example/", false),
            ("homepage", "https://\u{430}.example/", false),
            ("homepage", "https://a.example/\n\u{1b}[2J", false),
            ("source", "https://", false),
            ("source", &long, false),
            ("license", "<b>MIT</b>", false),
            ("license", " ", false),
        ] {
            match parse(|m| m[field] = json!(value)) {
                Ok(it) => {
                    assert!(is_valid, "{value}");
                    assert!(it.provenance().fields().contains(&(field, Some(value))));
                }
                Err(error) => assert!(!is_valid && error.contains(field), "{error}"),
            }
        }
    }

    #[test]
    fn a_wrong_manifest_says_what_is_wrong() {
        type Edit = fn(&mut serde_json::Value);
        let cases: [(Edit, &str); 7] = [
            (|m| m["manifest"] = json!(2), "version 2, and this daemon reads version 1"),
            (|m| m["name"] = json!("Ali DNS"), "`name` is \"Ali DNS\""),
            (|m| m["hosts"] = json!(["ftp://x"]), "none of http, https and dns"),
            (|m| m["credentials"][0]["name"] = json!("a b"), "\"a b\""),
            (|m| m["setings"] = json!({}), "unknown field `setings`"),
            (
                |m| m["rates"] = json!([{"requests": 0, "seconds": 1}]),
                "invalid value: integer `0`, expected a nonzero u32",
            ),
            (|m| *m = json!([1]), "not a JSON object"),
        ];
        for (change, expected) in cases {
            let error = parse(change).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
