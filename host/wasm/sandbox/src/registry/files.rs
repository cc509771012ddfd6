//! The files of a plugin directory, and which file provides which plugin.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use portolan_types::ToMessage as _;
use tokio_util::task::AbortOnDropHandle;

use crate::{LoadError, Package, Plugin, inspect::Inspected};

/// The extension of plugin files.
const EXTENSION: &str = "wasm";

/// The loading state of one `*.wasm` file in the plugin directory.
#[derive(Default)]
pub(super) struct File {
    /// The file's fingerprint when it was last read.
    pub(super) seen: Fingerprint,
    /// The last plugin version that was loaded from this file.
    pub(super) loaded: Option<Loaded>,
    /// The file's current content, while it is being compiled and loaded.
    pub(super) compiling: Option<Compiling>,
    /// Why the file's current content cannot be loaded.
    pub(super) error: Option<LoadError>,
}

/// A plugin that was loaded from a file in the plugin directory.
pub(super) struct Loaded {
    pub(super) plugin: Plugin,
    /// A sequence number, assigned when this file first took its plugin name. If two files have the same plugin name,
    /// the lower number wins.
    pub(super) claim: u64,
}

/// A plugin from a file in the plugin directory that is still being compiled.
pub(super) struct Compiling {
    pub(super) inspected: Arc<Inspected>,
    /// The order in which plugin files first declared their plugin's name, as a counter value. If two files declare the
    /// same name, the file with the lower value wins.
    pub(super) claim: u64,
    pub(super) since: Instant,
    /// The task that compiles the component. Dropping it cancels the task. `None` while the cache is searched.
    pub(super) task: Option<AbortOnDropHandle<()>>,
    /// The component that is being compiled, kept only while the compilation runs at low priority. It allows a restart
    /// at normal priority if the plugin is needed sooner.
    pub(super) spare: Option<Arc<crate::load::CheckedComponent>>,
}

impl File {
    /// The plugin with this name, if this file provides it.
    pub(super) fn plugin(&self, name: &str) -> Option<&Plugin> {
        let plugin = &self.loaded.as_ref()?.plugin;
        (plugin.manifest().name == name).then_some(plugin)
    }

    /// Whether the file's current content is the component with this digest.
    pub(super) fn contains(&self, digest: &str) -> bool {
        match (&self.compiling, &self.error) {
            (Some(compiling), _) => compiling.inspected.digest == digest,
            (None, Some(_)) => false,
            (None, None) => self.has_loaded(digest),
        }
    }

    /// The name of the file's plugin, if the file does not run because its interface is retired.
    pub(super) fn retired_name(&self) -> Option<&str> {
        match &self.error {
            Some(LoadError::RetiredInterface { name, .. }) if !name.is_empty() => Some(name),
            _ => None,
        }
    }

    fn has_loaded(&self, digest: &str) -> bool {
        let loaded = self.loaded.as_ref();
        loaded.is_some_and(|it| it.plugin.digest() == digest)
    }

    /// Records why the plugin file's current content cannot be run. The previously loaded version keeps running.
    pub(super) fn fail(&mut self, name: &str, error: LoadError) {
        let still_running = self.loaded.is_some();
        tracing::warn!(file = name, %error, still_running, "plugin file is broken");
        self.error = Some(error);
    }

    /// When this file first offered a plugin with this name, as a value of an increasing counter. If several files
    /// offer the name, the earliest one wins. `None` if this file does not offer it.
    pub(super) fn claim(&self, name: &str) -> Option<u64> {
        let mut claims = self.claims();
        claims.find_map(|(claimed, claim)| (claimed == name).then_some(claim))
    }

    /// The names of the plugins that this file has loaded or is compiling. Each comes with a counter value that orders
    /// the files by when they first declared the name. If two files declare the same name, the file with the lower
    /// value wins.
    fn claims(&self) -> impl Iterator<Item = (&str, u64)> {
        let loaded = self.loaded.iter();
        let loaded = loaded.map(|it| (it.plugin.manifest().name.as_str(), it.claim));
        let compiling = self.compiling.iter();
        loaded.chain(compiling.map(|it| (it.inspected.manifest.name.as_str(), it.claim)))
    }
}

/// Identifies the state of a plugin file. It changes whenever the file or its signature file changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    component: Stamp,
    signature: Option<Stamp>,
}

/// A file's inode, size, mtime and ctime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl From<Metadata> for Stamp {
    fn from(metadata: Metadata) -> Self {
        Self {
            inode: metadata.ino(),
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }
}

/// Whether a file of this name is a plugin.
pub(super) fn is_plugin(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    let is_hidden = name.to_string_lossy().starts_with('.');
    path.extension().is_some_and(|it| it == EXTENSION) && !is_hidden
}

/// The plugin files in a directory. A file that is deleted during the search is left out.
pub(super) fn found(dir: &Path) -> io::Result<BTreeMap<String, Fingerprint>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if !is_plugin(&path) {
            continue;
        }
        // Read the metadata of a symbolic link's target, not of the link, so that a change of the target is noticed.
        if let Ok(metadata) = fs::metadata(&path)
            && metadata.is_file()
            && let Some(name) = path.file_name()
        {
            let signature = fs::metadata(Package::signature_file(&path)).ok();
            let fingerprint =
                Fingerprint { component: metadata.into(), signature: signature.map(Stamp::from) };
            found.insert(name.to_string_lossy().into_owned(), fingerprint);
        }
    }
    Ok(found)
}

/// Reads a component of at most `limit` bytes, and its signature.
pub(super) fn read(path: &Path, limit: usize) -> Result<Package, LoadError> {
    let failed = |error: io::Error| LoadError::Read {
        path: path.display().to_string(),
        reason: error.to_message(),
    };
    let size = usize::try_from(fs::metadata(path).map_err(failed)?.len()).unwrap_or(usize::MAX);
    if size > limit {
        return Err(LoadError::TooLarge { size, limit });
    }
    Package::read(path).map_err(failed)
}

/// The next sequence number to give to a file in the plugin directory. If several files contain a plugin of the same
/// name, the file with the lowest number is used.
pub(super) fn next_claim(files: &BTreeMap<String, File>) -> u64 {
    let claims = files.values().flat_map(|file| file.claims());
    claims.map(|(_, claim)| claim + 1).max().unwrap_or(0)
}

/// Maps each plugin name to the file that provides it, or will provide it. If several files have the same plugin name,
/// the one that claimed the name first wins.
pub(super) fn holders(files: &BTreeMap<String, File>) -> BTreeMap<&str, &str> {
    let mut holders: BTreeMap<&str, (u64, &str)> = BTreeMap::new();
    for (file_name, file) in files {
        for (name, claim) in file.claims() {
            let holder = holders.entry(name).or_insert((claim, file_name));
            *holder = (*holder).min((claim, file_name));
        }
    }
    holders.into_iter().map(|(name, (_, file))| (name, file)).collect()
}

/// Whether a file in the plugin directory overrides the version of `plugin` that is built into the program. It does if
/// it provides that plugin. A broken file with the plugin's name counts too.
pub(super) fn provide(files: &BTreeMap<String, File>, plugin: &str) -> bool {
    let named = files.get(&format!("{plugin}.{EXTENSION}"));
    named.is_some_and(|file| file.error.is_some())
        || files.values().any(|it| it.claim(plugin).is_some() || it.retired_name() == Some(plugin))
}

/// Finds the plugin version with this digest among those loaded from `files`.
pub(super) fn version<'a>(files: &'a BTreeMap<String, File>, digest: &str) -> Option<&'a Plugin> {
    let file = files.values().find(|file| file.has_loaded(digest))?;
    file.loaded.as_ref().map(|loaded| &loaded.plugin)
}

/// The plugins that run if every valid file in the plugin directory is accepted. That is the case when there is no list
/// of trusted versions (`Trust`).
pub(super) fn running(files: &BTreeMap<String, File>) -> impl Iterator<Item = &Plugin> {
    let holders = holders(files).into_iter();
    holders.filter_map(move |(name, file)| files.get(file)?.plugin(name))
}
