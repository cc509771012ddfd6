//! The formats of an export, and what a zone file needs besides the desired records.

use portolan_dns::{DomainName, ZoneName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The file format of a zone export. Each of these formats can be imported again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ExportFormat {
    /// A zone file, with lines, weights and paused values in comments.
    #[default]
    Zone,
    /// A table for spreadsheets, with a row for each value.
    Csv,
    /// The desired records as the API has them.
    Json,
}

/// The name servers of a zone of the embedded DNS server, from its provider's setting `ns`. Empty for other plugins,
/// which do not report them.
pub fn name_servers(zone: &ZoneName, plugin: &str, setting: Option<&Value>) -> Vec<DomainName> {
    if plugin != "local" {
        return Vec::new();
    }
    let name = |name: &str| match name.contains('.') {
        true => DomainName::parse(name).ok(),
        false => DomainName::in_zone(name, zone).ok(),
    };
    match setting.and_then(Value::as_array) {
        Some(names) => names.iter().filter_map(|it| name(it.as_str()?)).collect(),
        None => name("ns").into_iter().collect(),
    }
}

/// Whether a provider has no configured name servers, and so depends on the zone's own NS records. That is the plugin
/// `local` without the setting `ns`.
pub fn lacks_name_servers(plugin: &str, setting: Option<&Value>) -> bool {
    plugin == "local" && setting.is_none()
}
