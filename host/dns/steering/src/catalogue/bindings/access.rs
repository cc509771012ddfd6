//! Rules for the settings with which a provider connects to its API: which of them need an extra permission to change,
//! and when they can be set.

use portolan_sandbox::Access;
use portolan_steering_store::{Binding, SteeringError};
use portolan_types::message;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::BindingView;
use crate::catalogue::input;

/// The provider fields that, like `hosts`, can be changed only with the permission to grant plugins access. They
/// control who can see the credentials in transit, which file the members read, and how many resources a plugin may
/// use.
pub const GRANT_FIELDS: [&str; 4] = ["proxy", "ca", "rotating_credentials", "limits"];

/// Some fields of a DNS provider may be changed only with the permission to grant plugins access. Returns the first
/// such field that changed, not counting `hosts`. `before` and `after` are whole provider documents; `before` is null
/// for a new provider. Removing a field counts too: without its proxy or CA, a provider reaches or trusts more hosts.
pub fn changed_grant(before: &Value, after: &Value) -> Option<&'static str> {
    let normal = |document: &Value| match Access::deserialize(document) {
        Ok(access) => json!(access),
        Err(_) => document.clone(),
    };
    let (old, new) = (normal(before), normal(after));
    let changed = GRANT_FIELDS.into_iter().find(|it| old[it] != new[it]);
    // If a provider has a credentials file, changing its plugin hands those credentials to another plugin. So it needs
    // the same permission as changing what a plugin may access.
    let inherits = !new["rotating_credentials"].is_null() && before["plugin"] != after["plugin"];
    changed.or(inherits.then_some("plugin"))
}

impl BindingView {
    /// Returns the binding's JSON with a merge patch applied.
    pub fn patched(&self, patch: &Value) -> Result<Value, SteeringError> {
        input::patched(self, patch)
    }
}

/// Refuses connection settings (proxy, certificates, limits) for the embedded DNS server.
pub(super) fn check_access(binding: &Binding, is_local: bool) -> Result<(), SteeringError> {
    let access = json!(binding.access);
    let fields = access.as_object().into_iter().flat_map(|it| it.keys());
    let login = binding.proxy_login.as_ref().map(|_| "proxy_login");
    let key = binding.client_key.as_ref().map(|_| "client_key");
    match fields.map(String::as_str).chain(login).chain(key).next() {
        Some(field) if is_local => Err(SteeringError::invalid(
            field,
            message!(
                "dns-provider-local-sends-no-requests",
                "the provider local sends no requests; leave it out"
            ),
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_could_redirect_credentials_is_a_grant() {
        let before = json!({
            "plugin": "route53",
            "proxy": {"url": "http://proxy.example:3128"},
            "rotating_credentials": {"file": "aws.json", "fields": {"key": "Key"}},
        });
        for (patch, expected) in [
            (json!({"zones": ["example.com"], "proxy_login": "a:b"}), None),
            (json!({"client_certificate": "new", "limits": {}}), None),
            (json!({"proxy": {"url": "HTTP://proxy.example:3128/", "private": false}}), None),
            (json!({"proxy": {"url": "http://evil.example:3128"}}), Some("proxy")),
            (json!({"proxy": {"resolves": true}}), Some("proxy")),
            (json!({"proxy": {"url": 7}}), Some("proxy")),
            (json!({"proxy": null}), Some("proxy")),
            (json!({"ca": "mine"}), Some("ca")),
            (json!({"limits": {"requests": 9000}}), Some("limits")),
            (json!({"rotating_credentials": {"file": "other.json"}}), Some("rotating_credentials")),
            (json!({"plugin": "alidns"}), Some("plugin")),
        ] {
            let after = input::patched(&before, &patch).unwrap();
            assert_eq!(changed_grant(&before, &after), expected, "{patch}");
        }
        assert_eq!(changed_grant(&Value::Null, &before), Some("proxy"));
        assert_eq!(changed_grant(&Value::Null, &json!({"plugin": "a"})), None);
    }
}
