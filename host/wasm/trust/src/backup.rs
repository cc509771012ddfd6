//! Backs up and restores plugin components. Components included in the program are left out, because the restoring
//! program has them or newer versions.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use portolan_consensus::State;
use portolan_sandbox::{IncludedComponent, Package};
use serde::Serialize;

use crate::component_store::ComponentStore;
use crate::record::records;
use crate::{Digest, PluginTrust, PluginsError, component_dir};

impl PluginTrust {
    /// The trusted components that a backup of this state needs, and their signatures.
    pub fn files_for_backup(&self, state: &State) -> Vec<PathBuf> {
        let own = records(state).filter(|(name, it)| {
            self.plugins.included_digest(name) != Some(&it.digest.to_string())
        });
        own.map(|(_, it)| self.components.path(it.digest))
            .flat_map(|it| [Package::signature_file(&it), it])
            .collect()
    }
}

/// The outcome of restoring a backup's trusted plugins.
#[derive(Default, Serialize)]
pub struct RestoredPlugins {
    /// The plugins that are restored in the version bundled with this program. That version supersedes the one in the
    /// backup.
    pub succeeded: Vec<String>,
    /// The plugins that an operator has to install again.
    pub missing: Vec<String>,
    #[serde(skip)]
    packages: Vec<(Digest, Package)>,
}

impl RestoredPlugins {
    /// Decides how each trusted plugin in `state` is restored. `files` are the backup's attachments, by name.
    pub fn new(
        state: &State,
        mut files: BTreeMap<PathBuf, Vec<u8>>,
        included: &[IncludedComponent],
    ) -> Self {
        let mut restored = Self::default();
        for (name, trusted) in records(state) {
            let (digest, own) = (trusted.digest, included.iter().find(|it| it.name == name));
            let file = ComponentStore::new(PathBuf::new()).path(digest);
            let signature = files
                .remove(&Package::signature_file(&file))
                .and_then(|it| String::from_utf8(it).ok());
            match (files.remove(&file).filter(|it| Digest::of(it) == digest), own) {
                (Some(component), _) => {
                    restored.packages.push((digest, Package { component, signature }))
                }
                (None, Some(own)) if own.digest == digest.to_string() => {}
                (None, Some(_)) if !trusted.replaces_included => restored.succeeded.push(name),
                (None, _) => restored.missing.push(name),
            }
        }
        restored
    }

    /// Writes the plugins' WebAssembly components from a backup into a data directory.
    pub fn write(&self, data: &Path) -> Result<(), PluginsError> {
        let store = ComponentStore::new(component_dir(data));
        self.packages.iter().try_for_each(|(digest, package)| store.write(*digest, package))
    }
}
