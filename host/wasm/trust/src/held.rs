//! How a version that waits for an operator differs from the trusted one.

use std::collections::BTreeSet;

use portolan_sandbox::{Asks, CredentialAsk, HostGrant};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{BrokenUser, Trusted};

/// What changes if a held version is accepted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Held")]
pub struct VersionDiff {
    /// The version that runs.
    pub from: String,
    /// The version that waits.
    pub to: String,
    /// The hosts that only the new version requests.
    pub hosts: Vec<HostGrant>,
    /// The credentials that only the new version requests, or requests in another way.
    pub credentials: Vec<CredentialAsk>,
    /// The tokens that the host would no longer take out of responses, so that the new version could see them.
    #[serde(default)]
    pub uncovered_tokens: Vec<String>,
    /// The names of settings that are new, gone, or of another form.
    pub settings: Vec<String>,
    /// The interfaces that only the new version imports.
    pub imports: Vec<String>,
    /// Who could not go on with the new version.
    pub breaks: Vec<BrokenUser>,
}

impl VersionDiff {
    /// The difference to a version with this manifest and these imports.
    pub(crate) fn new(trusted: Trusted, version: String, asks: &Asks, imports: &[String]) -> Self {
        let places = |asks: &Asks| -> Vec<String> {
            let tokens = asks.credentials.iter().filter_map(|it| it.token.as_ref());
            tokens.map(|token| token.from.to_string()).collect()
        };
        Self {
            uncovered_tokens: new_in(&places(&trusted.asks), &places(asks)),
            from: trusted.version,
            to: version,
            hosts: new_in(&asks.hosts, &trusted.asks.hosts),
            credentials: new_in(&asks.credentials, &trusted.asks.credentials),
            settings: changed_settings(&trusted.asks.settings, &asks.settings),
            imports: new_in(imports, &trusted.imports),
            breaks: Vec::new(),
        }
    }
}

fn new_in<T: Clone + PartialEq>(new: &[T], old: &[T]) -> Vec<T> {
    let only_there = new.iter().filter(|it| !old.contains(it));
    only_there.cloned().collect()
}

/// The names of properties that differ between two JSON Schemas.
fn changed_settings(old: &Value, new: &Value) -> Vec<String> {
    let is_required = |schema: &Value, name: &str| {
        let required = schema["required"].as_array();
        required.is_some_and(|all| all.iter().any(|it| it == name))
    };
    let form = |schema: &Value, name: &str| {
        let property = schema["properties"][name].clone();
        (property, is_required(schema, name))
    };
    let properties = [old, new].map(|schema| schema["properties"].as_object());
    let names = properties
        .into_iter()
        .flatten()
        .flat_map(|properties| properties.keys());
    let names: BTreeSet<&String> = names.collect();
    let changed = names
        .into_iter()
        .filter(|name| form(old, name) != form(new, name));
    changed.cloned().collect()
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
    fn what_a_new_version_asks_for_is_named_and_what_stays_is_not() {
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
