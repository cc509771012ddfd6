//! The state of a plugin as an operator sees it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use portolan_types::{Message, ToMessage};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::IncludedComponent;
use super::files::{File, Loaded};
use crate::inspect::Outline;
use crate::{
    CredentialAsk, HostGrant, LastFailure, Limits, LoadError, Manifest, Plugin, PluginKind,
    Provenance,
};

/// The state of one file in the plugin directory, or of a plugin version that runs without such a file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PluginStatus {
    /// The plugin's name; the file's name if no manifest could be read.
    pub name: String,
    /// The version that runs; if none does, the one that is being compiled.
    pub version: Option<String>,
    /// The description in the plugin's manifest.
    pub description: Option<String>,
    /// The links and the licence in the plugin's manifest.
    #[serde(flatten)]
    pub provenance: Provenance,
    /// The file's name within the directory; empty if no file there has this version.
    pub file: String,
    /// Whether this version is part of the program. Such a plugin is compiled when it is first used.
    #[serde(default)]
    pub included: bool,
    /// SHA-256 of the component, in hexadecimal.
    pub digest: Option<String>,
    /// The id of the trusted key that has signed the component.
    pub signed_by: Option<String>,
    /// The component's size in bytes.
    pub size: Option<usize>,
    /// The plugin's kind.
    pub kind: Option<PluginKind>,
    /// The WIT world that the plugin implements.
    pub world: Option<String>,
    /// Whether the plugin runs.
    pub state: PluginState,
    /// How long the file's current content has been queued or compiling, in milliseconds. The previous version may run
    /// meanwhile.
    pub compiling_ms: Option<u64>,
    /// Why the plugin in the current version of the file cannot be run.
    pub error: Option<Message>,
    /// The hosts, credentials and settings schema that the manifest requests.
    pub asks: Option<Asks>,
    /// The interfaces that the plugin imports.
    pub imports: Vec<String>,
    /// The limits for each call of the plugin.
    pub limits: Option<Limits>,
    /// When the plugin was loaded, in seconds since 1970-01-01T00:00:00Z.
    pub loaded_at: Option<u64>,
    /// The number of calls since the plugin was loaded.
    pub calls: u64,
    /// The number of calls that the sandbox had to end since the plugin was loaded.
    pub failures: u64,
    /// The last failure of each function that has failed since the plugin was loaded.
    pub last_failures: Vec<LastFailure>,
    /// The open circuit breakers. Each stops calls to one plugin function for one configured use, such as a DNS
    /// account, after repeated failures.
    pub breaker: Vec<BreakerStatus>,
}

/// Whether a plugin runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PluginState {
    /// The plugin runs, or is included in the program and will run when it is first used.
    Ready,
    /// The plugin is being compiled, and no version of this file runs yet.
    Compiling,
    /// The plugin's file is broken, so the previously loaded version keeps running.
    Outdated,
    /// The plugin in this file has failed, and no earlier version of it runs instead.
    Failed,
    /// The plugin file contains a version that the group does not trust. The trusted version runs instead.
    Held,
    /// This member does not have the trusted version yet.
    Awaited,
}

/// The hosts, credentials and settings schema that a plugin's manifest requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Asks {
    /// The hosts that the plugin asks to connect to.
    #[serde(deserialize_with = "HostGrant::stored")]
    pub hosts: Vec<HostGrant>,
    /// The credentials that the plugin uses.
    pub credentials: Vec<CredentialAsk>,
    /// The JSON Schema of the plugin's settings.
    pub settings: serde_json::Value,
}

impl From<&Manifest> for Asks {
    fn from(manifest: &Manifest) -> Self {
        Self {
            hosts: manifest.hosts.clone(),
            credentials: manifest.credentials.clone(),
            settings: manifest.settings.clone(),
        }
    }
}

/// An open circuit breaker: a plugin function that is temporarily not called for a binding, after repeated failures.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BreakerStatus {
    /// The name of the binding: the provider account, cluster or the like for which the plugin is called.
    pub binding: String,
    /// The name of the plugin function whose failures this circuit breaker counts.
    pub function: Cow<'static, str>,
    /// The number of failures in a row.
    pub failures: u32,
    /// Milliseconds until the next attempt.
    pub retry_in_ms: u64,
    /// The error message of the plugin function's last failed call.
    pub last: String,
}

impl PluginStatus {
    /// The status of a plugin that is bundled with the program and has not been used yet.
    pub(super) fn unloaded(outline: &Outline, component: &IncludedComponent) -> Self {
        let manifest = &outline.manifest;
        Self {
            name: manifest.name.clone(),
            version: Some(manifest.version.clone()),
            description: Some(manifest.description.clone()),
            digest: Some(component.digest.to_owned()),
            size: Some(component.size),
            kind: Some(outline.export.kind()),
            world: Some(manifest.world.clone()),
            state: PluginState::Ready,
            asks: Some(manifest.into()),
            imports: outline.imports.clone(),
            ..Self::of("", &File::default(), &BTreeMap::new(), |_| None)
        }
    }

    /// The status of a loaded plugin version that is in no file of the plugin directory.
    pub(super) fn without_file(plugin: &Plugin) -> Self {
        let file =
            File { loaded: Some(Loaded { plugin: plugin.clone(), claim: 0 }), ..File::default() };
        Self::of("", &file, &BTreeMap::new(), |_| None)
    }

    /// The status of a plugin file. `trusted` returns the digest of the only version that may run under a plugin name,
    /// if there is one.
    pub(super) fn of(
        file_name: &str,
        file: &File,
        holders: &BTreeMap<&str, &str>,
        trusted: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let plugin = file.loaded.as_ref().map(|loaded| &loaded.plugin);
        let compiling = file.compiling.as_ref();
        let known = plugin.map(Plugin::inspected).or(compiling.map(|it| &*it.inspected));
        let manifest = known.map(|known| &known.manifest);
        let trusted = manifest.and_then(|manifest| trusted(&manifest.name));
        let decided_by_files = manifest.filter(|_| trusted.is_none());
        let lost_to = decided_by_files.and_then(|manifest| {
            let holder = *holders.get(manifest.name.as_str())?;
            (holder != file_name).then(|| LoadError::NameTaken {
                name: manifest.name.clone(),
                holder: holder.to_owned(),
            })
        });
        let digest = known.map(|known| &known.digest);
        let is_other = trusted.is_some() && trusted.as_ref() != digest;
        let state = match (plugin, &file.error, compiling) {
            _ if lost_to.is_some() => PluginState::Failed,
            (Some(_), None, _) if is_other => PluginState::Held,
            (Some(_), Some(_), _) if is_other => PluginState::Failed,
            (Some(_), None, _) => PluginState::Ready,
            (Some(_), Some(_), _) => PluginState::Outdated,
            (None, _, Some(_)) => PluginState::Compiling,
            (None, _, None) => PluginState::Failed,
        };
        let stem = Path::new(file_name).file_stem().map(|stem| stem.to_string_lossy().into_owned());
        let (calls, failures) = plugin.map(|plugin| plugin.counts()).unwrap_or_default();
        let last_failures = plugin.map(|plugin| plugin.inner.failures.last());
        let open_breakers = plugin.map(|plugin| plugin.inner.breakers.open(Instant::now()));
        let error = file.error.as_ref().or(lost_to.as_ref());
        let name = manifest.map(|m| m.name.as_str()).or(file.retired_name());
        Self {
            name: name.map(str::to_owned).or(stem).unwrap_or_default(),
            version: manifest.map(|m| m.version.clone()),
            description: manifest.map(|m| m.description.clone()),
            provenance: manifest.map(|m| m.provenance()).unwrap_or_default(),
            file: file_name.to_owned(),
            included: false,
            digest: known.map(|known| known.digest.clone()),
            signed_by: None,
            size: known.map(|known| known.size),
            kind: known.map(|known| known.kind()),
            world: manifest.map(|m| m.world.clone()),
            state,
            compiling_ms: compiling.map(|it| millis(it.since.elapsed())),
            error: error.map(ToMessage::to_message),
            asks: manifest.map(Asks::from),
            imports: known.map(|known| known.imports.clone()).unwrap_or_default(),
            limits: plugin.map(|plugin| plugin.limits().clone()),
            loaded_at: plugin.map(|plugin| seconds(plugin.loaded_at())),
            calls,
            failures,
            last_failures: last_failures.unwrap_or_default(),
            breaker: open_breakers
                .into_iter()
                .flatten()
                .map(|(at, open)| BreakerStatus {
                    binding: at.binding,
                    function: at.function.into(),
                    failures: open.failures,
                    retry_in_ms: millis(open.retry_in),
                    last: open.last,
                })
                .collect(),
        }
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn seconds(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs()
}
