//! Stored plugins that were built for an interface which this release no longer has.
//!
//! Such a component never runs. Each member runs the included version in its place, if that is a later build with no
//! more rights, and neither an operator nor a file has chosen otherwise. It does so at once, since the group may fail
//! over long before its last member is upgraded. Any other plugin in use is critical, and keeps the feature level from
//! rising, so that the operator can go back to the release that runs it.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use portolan_consensus::State;
use portolan_sandbox::{
    IncludedComponent, LoadError, Manifest, Package, inspect, manifest_of, plugin_files,
};
use portolan_types::{Joined as _, Message, ToMessage as _, message};

use crate::included::succeeds;
use crate::record::records;
use crate::{Digest, PluginTrust, PluginsError, TrustMode, Trusted, component_dir};

/// A plugin whose interface is retired, and that no included version replaces.
#[derive(Debug, Clone)]
pub struct RetiredPlugin {
    /// The plugin's name.
    pub name: String,
    /// The providers, webhooks and the like that use it.
    pub users: Vec<Message>,
    /// What it was built for, and how to rebuild it.
    reason: Message,
    /// Whether this program has a plugin of the same name.
    is_included: bool,
}

impl RetiredPlugin {
    /// Says what stops working, and what to do.
    pub fn explain(&self) -> Message {
        let Self { name, reason, .. } = self;
        let fault = match self.users.is_empty() {
            true => message!("plugin-retired-unused", "the plugin {name} cannot run: {reason}"),
            false => message!(
                "plugin-retired-in-use",
                "the plugin {name} cannot run, so nothing works for {users}: {reason}",
                users = self.users.joined(", ")
            ),
        };
        match self.is_included {
            true => message!(
                "plugin-retired-take-included",
                "{fault}. Or install the version in this program, which `portolan plugin extract` writes"
            ),
            false => fault,
        }
    }
}

/// A component that was built for a retired interface.
pub(crate) struct Retired {
    pub(crate) manifest: Manifest,
    /// What it was built for, and how to rebuild it.
    pub(crate) reason: Message,
}

/// Whether the included version with the manifest `new` may run in place of a retired one.
fn may_replace(new: &Manifest, old: &Manifest, trusted: &Trusted) -> bool {
    !trusted.replaces_included && succeeds(new, old)
}

impl PluginTrust {
    /// Runs the included version in place of a trusted one that is retired.
    ///
    /// # Errors
    /// Why it is retired, if no included version may take its place.
    pub(crate) async fn replace_retired(
        &self,
        (name, trusted): (&str, &Trusted),
        Retired { manifest, reason }: &Retired,
    ) -> Result<(), PluginsError> {
        let mut replaced = Err(PluginsError::Failed(reason.clone()));
        if let Some(included) = self.plugins.offered_digest(name) {
            // The member comes back here once the included version is compiled.
            let Some(new) = self.plugins.prepare_version(included).await else { return Ok(()) };
            if may_replace(new.manifest(), manifest, trusted) {
                self.plugins.choose(new);
                replaced = Ok(());
            }
        }
        self.plugins.retire(&trusted.digest.to_string(), reason.clone());
        replaced
    }

    /// Whether the included version of a plugin runs in place of a trusted one that is retired.
    pub fn is_succeeded(&self, name: &str) -> bool {
        self.plugins.is_succeeded(name)
    }

    /// The retired plugins among `names` that are in use.
    pub async fn retired_in_use<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
    ) -> Vec<RetiredPlugin> {
        let reasons = names.filter_map(|name| Some((name, self.plugins.retirement(name)?)));
        let reasons = BTreeMap::from_iter(reasons);
        if reasons.is_empty() {
            return Vec::new();
        }
        let users = self.all_users().await.unwrap_or_default().into_iter();
        let retired = users.filter_map(|(name, users)| {
            let reason = reasons.get(&*name)?.clone();
            let is_included = self.plugins.included_digest(&name).is_some();
            Some(RetiredPlugin { name, users, reason, is_included })
        });
        retired.collect()
    }
}

/// The retired components of a member, read from its files before this release starts there.
pub struct RetiredComponents {
    retired: BTreeMap<Digest, Retired>,
    /// The plugins in the plugin directory, by name. The digest is that of a retired component, if no other has the name.
    in_directory: BTreeMap<String, Option<Digest>>,
}

impl RetiredComponents {
    /// Reads the components in a data directory and in a plugin directory.
    ///
    /// # Errors
    /// If one of the directories exists, but cannot be read.
    pub fn find(data: &Path, directory: Option<&Path>) -> io::Result<Self> {
        let mut found = Self { retired: BTreeMap::new(), in_directory: BTreeMap::new() };
        for component in components(&component_dir(data))? {
            found.note(&component?);
        }
        for component in directory.map(components).transpose()?.into_iter().flatten() {
            if let Some((name, digest)) = found.note(&component?) {
                let known = found.in_directory.entry(name).or_insert(digest);
                *known = known.and(digest);
            }
        }
        Ok(found)
    }

    /// Keeps a component if it is retired. Returns its plugin's name and, in that case, its digest.
    fn note(&mut self, component: &[u8]) -> Option<(String, Option<Digest>)> {
        let manifest = manifest_of(component).ok()?;
        let name = manifest.name.clone();
        let Err(reason @ LoadError::RetiredInterface { .. }) = inspect(component) else {
            return Some((name, None));
        };
        let digest = Digest::of(component);
        self.retired.insert(digest, Retired { manifest, reason: reason.to_message() });
        Some((name, Some(digest)))
    }

    /// Whether no component is retired.
    pub fn is_empty(&self) -> bool {
        self.retired.is_empty()
    }

    /// The plugins that would not run if the member started with this `state`, in which they have these `users`.
    /// `included` are the plugins of this program, which replace none if signatures are required.
    pub fn unreplaced(
        &self,
        (state, mode): (&State, TrustMode),
        mut users: BTreeMap<String, Vec<Message>>,
        included: &[IncludedComponent],
        needs_signatures: bool,
    ) -> Vec<RetiredPlugin> {
        let records = BTreeMap::from_iter(records(state).filter(|_| mode == TrustMode::Accepted));
        let mut digests = self.in_directory.clone();
        digests.extend(records.iter().map(|(name, it)| (name.clone(), Some(it.digest))));
        let retired = digests.into_iter().filter_map(|(name, digest)| {
            let Retired { manifest: old, reason } = self.retired.get(&digest?)?;
            let included = included.iter().find(|it| it.name == name);
            let is_replaced = !needs_signatures
                && !self.in_directory.contains_key(&name)
                && (included.and_then(|it| manifest_of(it.outline).ok()).zip(records.get(&name)))
                    .is_some_and(|(new, trusted)| may_replace(&new, old, trusted));
            (!is_replaced).then(|| RetiredPlugin {
                users: users.remove(&name).unwrap_or_default(),
                name,
                reason: reason.clone(),
                is_included: included.is_some(),
            })
        });
        retired.collect()
    }
}

fn components(directory: &Path) -> io::Result<impl Iterator<Item = io::Result<Vec<u8>>> + use<>> {
    let files = match plugin_files(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        files => files?,
    };
    Ok(files.into_iter().map(|file| Ok(Package::read(&file)?.component)))
}
