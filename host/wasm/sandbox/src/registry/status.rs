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

/// One file of the plugin directory and its state, or a version that runs without a file there.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PluginStatus {
    /// The plugin's name; the file's name if no manifest could be read.
    pub name: String,
    /// The version that runs; if none does, the one that is being compiled.
    pub version: Option<String>,
    /// The description in its manifest.
    pub description: Option<String>,
    /// The links and the licence in its manifest.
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
    /// The world that it implements.
    pub world: Option<String>,
    /// Whether the plugin runs.
    pub state: PluginState,
    /// For how long the current content of the file has been waiting for the compiler or has been
    /// compiled, in milliseconds. The version before it may run meanwhile.
    pub compiling_ms: Option<u64>,
    /// Why the current content of the file does not run.
    pub error: Option<Message>,
    /// What the manifest requests.
    pub asks: Option<Asks>,
    /// The interfaces that it imports.
    pub imports: Vec<String>,
    /// The limits of each of its calls.
    pub limits: Option<Limits>,
    /// When the plugin was loaded, in seconds since 1970-01-01T00:00:00Z.
    pub loaded_at: Option<u64>,
    /// The number of calls since then.
    pub calls: u64,
    /// The number of these calls that the sandbox had to end.
    pub failures: u64,
    /// The last failure of each function that has failed since then.
    pub last_failures: Vec<LastFailure>,
    /// The bindings and functions for which the plugin is not called at the moment.
    pub breaker: Vec<BreakerStatus>,
}

/// Whether a plugin runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PluginState {
    /// It runs, or is included and will when it is first used.
    Ready,
    /// It is being compiled, and no version of this file runs yet.
    Compiling,
    /// The file is broken; the previous version runs.
    Outdated,
    /// No version of this file runs.
    Failed,
    /// The file has another version than the trusted one, which runs instead.
    Held,
    /// The trusted version is not here yet.
    Awaited,
}

/// What a manifest requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Asks {
    /// The hosts.
    #[serde(deserialize_with = "HostGrant::stored")]
    pub hosts: Vec<HostGrant>,
    /// The credentials.
    pub credentials: Vec<CredentialAsk>,
    /// The JSON Schema of its settings.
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

/// A function of a plugin that is not called for a binding at the moment.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BreakerStatus {
    /// The binding's name.
    pub binding: String,
    /// The function of the plugin's interface.
    pub function: Cow<'static, str>,
    /// The number of failures in a row.
    pub failures: u32,
    /// Milliseconds until the next attempt.
    pub retry_in_ms: u64,
    /// The last failure.
    pub last: String,
}

impl PluginStatus {
    /// The state of an included plugin that nobody has used yet.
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

    /// The state of a chosen version that no file has.
    pub(super) fn without_file(plugin: &Plugin) -> Self {
        let file =
            File { loaded: Some(Loaded { plugin: plugin.clone(), claim: 0 }), ..File::default() };
        Self::of("", &file, &BTreeMap::new(), |_| None)
    }

    /// `trusted` has the digest of the only version that may run under a name, if there is one.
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
        Self {
            name: manifest.map(|m| m.name.clone()).or(stem).unwrap_or_default(),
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
