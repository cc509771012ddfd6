//! Plugins, and which versions of them the group trusts.

use http::Method;
use portolan_plugins::{Accepted, Digest, Log, VersionDiff};
use portolan_sandbox::PluginStatus;
use portolan_troubles::DifferingPlugin;
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::segment;

const PLUGINS: &str = "/api/v1/plugins";

/// The plugins of the answering member.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Plugins")]
pub struct PluginList {
    /// The plugins, sorted by name. A version that waits to be accepted has its own entry.
    pub plugins: Vec<PluginView>,
}

/// A plugin on the answering member, or a file in that member's plugin directory.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Plugin")]
pub struct PluginView {
    /// The plugin's state on the answering member.
    #[serde(flatten)]
    pub status: PluginStatus,
    /// Who accepted this version, if the group trusts it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<Acceptance>,
    /// Present if this version of the plugin is held back until someone accepts it. Describes what would change if it
    /// were accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<VersionDiff>,
    /// Who uses the plugin, such as `the provider ali`; absent if the member cannot tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users: Option<Vec<Message>>,
    /// The members on which another version of the plugin runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elsewhere: Vec<DifferingPlugin>,
}

/// Who accepted a version of a plugin.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Acceptance {
    /// The name of the client that accepted the version.
    pub by: String,
    /// When the version was accepted, in milliseconds since 1970.
    pub at_ms: u64,
    /// The version that a rollback returns to.
    pub previous: Option<Digest>,
}

/// Lists the plugins.
pub fn list() -> Call<PluginList> {
    Call::new(Method::GET, PLUGINS)
}

/// Installs a plugin from the WebAssembly component that is uploaded with the call.
pub fn install(name: &str, force: bool) -> Call<Accepted> {
    Call::new(Method::PUT, path(name) + forced(force))
}

/// Makes the group trust the plugin version that waits to be accepted and whose digest starts with `digest`.
pub fn accept(name: &str, digest: &str, force: bool) -> Call<Accepted> {
    let mut path = path(name) + "/accept" + forced(force);
    if !digest.is_empty() {
        let separator = if force { '&' } else { '?' };
        path.push_str(&format!("{separator}digest={}", segment(digest)));
    }
    Call::new(Method::POST, path)
}

/// Rolls a plugin back to its previous version.
pub fn roll_back(name: &str, force: bool) -> Call<Accepted> {
    Call::new(Method::POST, path(name) + "/rollback" + forced(force))
}

/// Removes a plugin.
pub fn remove(name: &str) -> Call<()> {
    Call::new(Method::DELETE, path(name))
}

/// Reads a plugin's log, continuing from the `next` of an earlier response.
pub fn log(name: &str, after: &str) -> Call<Log> {
    Call::new(Method::GET, format!("{}/log?after={after}", path(name)))
}

fn forced(force: bool) -> &'static str {
    if force { "?force=true" } else { "" }
}

fn path(name: &str) -> String {
    format!("{PLUGINS}/{}", segment(name))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    fn kept<Kind: serde::de::DeserializeOwned + serde::Serialize>() -> Value {
        json!(from_value::<Kind>(json!("of-a-later-release")).unwrap())
    }

    #[test]
    fn kinds_of_a_later_release_are_kept() {
        assert_eq!(kept::<portolan_sandbox::PluginKind>(), "of-a-later-release");
        assert_eq!(kept::<portolan_shards::EventKind>(), "of-a-later-release");
        assert_eq!(kept::<portolan_steering::EventKind>(), "of-a-later-release");
    }
}
