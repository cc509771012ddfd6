//! Finds the host names in a DNS provider's settings. Before saving, the console's form offers to let the provider's
//! plugin contact these hosts.
//!
//! A form turns this feature on with a field named `grants`. The settings named in that field are read as addresses of
//! DNS servers. All other settings are searched for URLs. The field `offered` lists the hosts already offered, so that
//! a declined host is not offered again.

use std::collections::BTreeSet;

use serde_json::Value;
use url::Url;

use super::Form;

impl Form {
    /// The hosts to propose for the plugin's allowlist: those that are new in the provider's settings, and neither
    /// allowed nor proposed yet.
    pub(crate) fn hosts_to_offer(&self, provider: &Value) -> BTreeSet<String> {
        let mut hosts = BTreeSet::new();
        if !self.has("grants") {
            return hosts;
        }
        let servers: BTreeSet<&str> = self.text("grants").split_whitespace().collect();
        collect(&provider["settings"], false, &servers, &mut hosts);
        let mut known = BTreeSet::new();
        let original = self.original().unwrap_or_default();
        collect(&original["settings"], false, &servers, &mut known);
        known.extend(self.text("offered").split_whitespace().map(str::to_owned));
        let grants = provider["hosts"].as_array().into_iter().flatten();
        let grants = grants.filter_map(|grant| grant.as_str().or(grant["url"].as_str()));
        known.extend(grants.filter_map(|grant| match grant.contains("://") {
            true => host(grant),
            false => host(&format!("https://{grant}")),
        }));
        &hosts - &known
    }
}

fn collect(value: &Value, is_server: bool, servers: &BTreeSet<&str>, hosts: &mut BTreeSet<String>) {
    match value {
        Value::String(server) if is_server => hosts.extend(host(&format!("dns://{server}"))),
        Value::String(text) => hosts.extend(host(text)),
        Value::Array(items) => {
            for item in items {
                collect(item, is_server, servers, hosts);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                collect(member, servers.contains(name.as_str()), servers, hosts);
            }
        }
        _ => {}
    }
}

/// Converts a URL to an entry of a plugin's host allowlist, which permits exactly the URL's scheme, host and port.
fn host(text: &str) -> Option<String> {
    let url = Url::parse(text).ok()?;
    let (scheme, host) = (url.scheme(), url.host_str()?);
    let port = url.port().map(|port| format!(":{port}"));
    let is_grantable = matches!(scheme, "http" | "https" | "dns") && !host.contains('*');
    is_grantable.then(|| format!("{scheme}://{host}{}", port.unwrap_or_default()))
}
