//! Compares a plugin's running version with a new version that waits for an operator's approval or is about to be
//! installed.

use std::collections::{BTreeMap, BTreeSet};

use portolan_sandbox::{
    Asks, CredentialAsk, HostGrant, Inspected, Manifest, PluginStatus, Setting,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{BrokenUser, Trusted};

/// What changes if an operator accepts a new version of a plugin.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Held")]
pub struct VersionDiff {
    /// The plugin version that is currently running.
    pub from: String,
    /// The new version.
    pub to: String,
    /// The hosts that only the new version requests.
    pub hosts: Vec<HostGrant>,
    /// The credentials that only the new version requests, or requests in another way.
    pub credentials: Vec<CredentialAsk>,
    /// The tokens, such as session cookies, that are hidden from the running version but that the new version could
    /// read in responses.
    #[serde(default)]
    pub uncovered_tokens: Vec<String>,
    /// The names of the settings that are added, removed or changed.
    pub settings: Vec<String>,
    /// The interfaces that only the new version imports.
    pub imports: Vec<String>,
    /// The users of the plugin, such as providers, that would not work with the new version.
    pub breaks: Vec<BrokenUser>,
}

/// The parts of a plugin version that are compared.
struct Version<'a> {
    version: String,
    asks: &'a Asks,
    imports: &'a [String],
}

impl VersionDiff {
    /// The differences between a plugin's trusted version and a version that requests these hosts, credentials and
    /// settings (`asks`) and has these imports.
    pub(crate) fn new(trusted: Trusted, version: String, asks: &Asks, imports: &[String]) -> Self {
        let old =
            Version { version: trusted.version, asks: &trusted.asks, imports: &trusted.imports };
        let new = Version { version, asks, imports };
        Self::between(old, new)
    }

    /// Describes what would change if `component` replaced the running plugin version. `None` if the running version's
    /// manifest is not known. No plugin code is run, so `breaks` is empty.
    pub fn of_upgrade(running: &PluginStatus, component: &Inspected) -> Option<Self> {
        let old = Version {
            version: running.version.clone()?,
            asks: running.asks.as_ref()?,
            imports: &running.imports,
        };
        let manifest = &component.manifest;
        let new = Version {
            version: manifest.version.clone(),
            asks: &manifest.asks(),
            imports: &component.imports,
        };
        Some(Self::between(old, new))
    }

    /// The differences between what two manifests request.
    pub(crate) fn of_manifests(old: &Manifest, new: &Manifest) -> Self {
        let (asked, asks) = (old.asks(), new.asks());
        Self::between(
            Version { version: old.version.clone(), asks: &asked, imports: &[] },
            Version { version: new.version.clone(), asks: &asks, imports: &[] },
        )
    }

    fn between(old: Version<'_>, new: Version<'_>) -> Self {
        let places = |asks: &Asks| -> Vec<String> {
            let tokens = asks.credentials.iter().filter_map(|it| it.token.as_ref());
            tokens.map(|token| token.from.to_string()).collect()
        };
        Self {
            uncovered_tokens: new_in(&places(old.asks), &places(new.asks)),
            from: old.version,
            to: new.version,
            hosts: new_in(&new.asks.hosts, &old.asks.hosts),
            credentials: new_in(&new.asks.credentials, &old.asks.credentials),
            settings: changed_settings(&old.asks.settings, &new.asks.settings),
            imports: new_in(new.imports, old.imports),
            breaks: Vec::new(),
        }
    }
}

fn new_in<T: Clone + PartialEq>(new: &[T], old: &[T]) -> Vec<T> {
    let only_there = new.iter().filter(|it| !old.contains(it));
    only_there.cloned().collect()
}

/// The names of the settings that differ between two JSON Schemas, including differences in referenced subschemas.
fn changed_settings(old: &Value, new: &Value) -> Vec<String> {
    let [old, new] = [old, new].map(|schema| {
        let forms = Setting::all(schema).into_iter();
        BTreeMap::from_iter(forms.map(|it| (it.name, (referred(schema, &it.parts), it))))
    });
    let names: BTreeSet<&str> = old.keys().chain(new.keys()).copied().collect();
    let changed = names.into_iter().filter(|it| old.get(it) != new.get(it));
    changed.map(str::to_owned).collect()
}

/// All subschemas that `parts` refer to, directly or indirectly, keyed by JSON pointer.
fn referred<'a>(root: &'a Value, parts: &[&'a Value]) -> BTreeMap<&'a str, &'a Value> {
    let (mut targets, mut open) = (BTreeMap::new(), parts.to_vec());
    while let Some(part) = open.pop() {
        if let Some(pointer) = part["$ref"].as_str().and_then(|it| it.strip_prefix('#'))
            && let Some(target) = root.pointer(pointer)
            && targets.insert(pointer, target).is_none()
        {
            open.push(target);
        }
        open.extend(part.as_object().into_iter().flat_map(|it| it.values()));
        open.extend(part.as_array().into_iter().flatten());
    }
    targets
}

#[cfg(test)]
mod tests {
    use portolan_sandbox::PluginKind;
    use serde_json::json;

    use super::*;
    use crate::digest::Digest;

    fn asks(hosts: Value, credentials: Value, settings: Value) -> Asks {
        let asks = json!({"hosts": hosts, "credentials": credentials, "settings": settings});
        serde_json::from_value(asks).unwrap()
    }

    #[test]
    fn a_default_that_changes_behind_a_reference_is_a_changed_setting() {
        let schema = |port: u16| {
            json!({
                "$defs": {"peer": {"properties": {"port": {"default": port}}}},
                "properties": {"peers": {"items": {"$ref": "#/$defs/peer"}}, "url": {"type": "string"}},
            })
        };
        assert_eq!(changed_settings(&schema(53), &schema(853)), ["peers"]);
    }

    #[test]
    fn version_diff_lists_only_what_changed() {
        let key = json!({"name": "key"});
        let url = json!({"type": "string"});
        let old = Trusted {
            digest: Digest::of(b"old"),
            version: "0.1.0".into(),
            kind: PluginKind::DnsProvider,
            size: 3,
            asks: asks(
                json!(["api.example"]),
                json!([key, {"name": "session", "token": {"from": {"cookie": "sid"}}}]),
                json!({"properties": {"url": url, "gone": url, "zone": url}}),
            ),
            imports: vec!["portolan:plugin/log@0.2.0".into()],
            by: "admin".into(),
            at_ms: 1,
            previous: None,
            replaces_included: false,
        };
        let new = asks(
            json!(["api.example", "http://new.example"]),
            json!([key, {"name": "token"}]),
            json!({"properties": {"url": url, "zone": url, "new": url}, "required": ["zone"]}),
        );
        let imports = ["portolan:plugin/http@0.2.0", "portolan:plugin/log@0.2.0"];
        let held = VersionDiff::new(old, "0.2.0".into(), &new, &imports.map(str::to_owned));
        let shown = serde_json::to_value(&held).unwrap();
        assert_eq!(shown["from"], "0.1.0");
        assert_eq!(shown["to"], "0.2.0");
        assert_eq!(shown["hosts"], json!(["http://new.example"]));
        assert_eq!(shown["credentials"][0]["name"], "token");
        assert_eq!(held.credentials.len(), 1);
        assert_eq!(held.uncovered_tokens, ["the cookie \"sid\""]);
        assert_eq!(held.settings, ["gone", "new", "zone"]);
        assert_eq!(held.imports, ["portolan:plugin/http@0.2.0"]);
    }
}
