//! Keeps the plugins of a directory up to date.
//!
//! A [`Trust`] can decide which version runs under a plugin name, regardless of the files in the directory. That
//! version is *chosen*: it runs even if no file contains it any more. Other versions are *held* and do not run.

mod files;
mod included;
mod retired;
mod running;
mod status;
mod trust;
mod versions;
mod watcher;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use parking_lot::Mutex;
use portolan_types::{Message, ToMessage as _};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use self::files::{Compiling, File, Fingerprint, Loaded};
use self::included::Included;
use self::versions::Versions;
use self::watcher::Watcher;
pub use self::{
    included::IncludedComponent,
    running::Absence,
    status::{Asks, BreakerStatus, PluginState, PluginStatus},
    trust::{Trust, Verdict},
};
use crate::compiler::Urgency;
use crate::inspect::digest;
use crate::load::CheckedComponent;
use crate::{Inspected, KeyId, LoadError, Package, Plugin, Sandbox, SetupError, Signers};

/// The plugins of a directory. Cheap to clone. The directory is watched as long as a clone exists.
#[derive(Clone)]
pub struct Plugins {
    shared: Arc<Shared>,
    /// The task that watches the plugin directory, if there is a directory.
    _follower: Option<Arc<AbortOnDropHandle<()>>>,
}

struct Shared {
    sandbox: Arc<Sandbox>,
    dir: Option<PathBuf>,
    /// The state of each plugin file, by file name. When both are needed, lock this before `chosen`.
    files: Mutex<BTreeMap<String, File>>,
    /// The versions that [`Plugins::choose`] has set, by plugin name.
    chosen: Mutex<BTreeMap<String, Plugin>>,
    /// The trusted versions that can never run, by digest, each with the reason.
    retired: Mutex<BTreeMap<String, Message>>,
    versions: Versions,
    included: OnceLock<Vec<Included>>,
    trust: OnceLock<Weak<dyn Trust>>,
    signers: Signers,
    /// The key that signed each component seen so far, by the component's digest.
    signed: Mutex<BTreeMap<String, KeyId>>,
    changes: watch::Sender<u64>,
}

/// Lists the plugin files in a directory, as [`Plugins::open`] finds them.
pub fn plugin_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let names = files::found(dir)?.into_keys();
    Ok(names.map(|name| dir.join(name)).collect())
}

impl Plugins {
    /// Reads every `*.wasm` file in `dir`, then watches the directory: plugins are added, replaced and removed with
    /// their files. Without a directory there are no plugins.
    ///
    /// Returns when all files have been read. Plugins whose code is in the cache are ready then. The
    /// others are compiled in the background, which can take minutes. A broken file is not an error
    /// here; [`Plugins::list`] shows it with its error.
    pub async fn open(sandbox: Arc<Sandbox>, dir: Option<PathBuf>) -> Result<Self, SetupError> {
        Self::open_signed(sandbox, dir, Signers::default()).await
    }

    /// Like [`Plugins::open`], with trusted signing keys. If `signers` requires signatures, only components signed by
    /// one of those keys are loaded.
    pub async fn open_signed(
        sandbox: Arc<Sandbox>,
        dir: Option<PathBuf>,
        signers: Signers,
    ) -> Result<Self, SetupError> {
        let shared = Arc::new(Shared {
            sandbox,
            dir: dir.clone(),
            files: Mutex::default(),
            chosen: Mutex::default(),
            retired: Mutex::default(),
            versions: Versions::default(),
            included: OnceLock::new(),
            trust: OnceLock::new(),
            signers,
            signed: Mutex::default(),
            changes: watch::Sender::new(0),
        });
        let Some(dir) = dir else {
            return Ok(Self { shared, _follower: None });
        };
        // Watch before reading, so that no change is missed.
        let watcher = Watcher::new(&dir);
        let scanned = shared.scan(&dir).await;
        scanned.map_err(|error| SetupError::Directory {
            path: dir.display().to_string(),
            reason: error.to_message(),
        })?;
        let following = shared.clone().follow(dir, watcher);
        let follower = AbortOnDropHandle::new(shared.sandbox.handle().spawn(following));
        Ok(Self { shared, _follower: Some(Arc::new(follower)) })
    }

    /// Lets `trust` decide which plugin versions run. It must live as long as the plugins are used. Later calls are
    /// ignored.
    pub fn trusted_by(&self, trust: Weak<dyn Trust>) {
        let _ = self.shared.trust.set(trust);
    }

    /// Lists the status of all plugins: each file in the directory, sorted by name, then the trusted versions that run
    /// without a file, then the plugins included in the program.
    pub fn list(&self) -> Vec<PluginStatus> {
        let files = self.shared.files.lock();
        let holders = files::holders(&files);
        let trusted = |name: &str| self.shared.trusted(name);
        let of_files =
            files.iter().map(|(name, file)| PluginStatus::of(name, file, &holders, trusted));
        let chosen = self.shared.chosen.lock();
        let others =
            chosen.values().filter(|plugin| files::version(&files, plugin.digest()).is_none());
        let others = others.map(|plugin| {
            let mut status = PluginStatus::without_file(plugin);
            // A running version that is no longer the trusted one will be replaced once the trusted version has loaded.
            // Show that by reporting a compilation in progress.
            let is_replaced = trusted(&status.name).is_some_and(|it| it != plugin.digest())
                && self.shared.retired_trusted(&status.name).is_none();
            status.compiling_ms = is_replaced.then_some(0);
            status
        });
        let mut all: Vec<_> = of_files.chain(others).collect();
        for included in self.shared.list_included(&files) {
            if all.iter().all(|it| it.digest != included.digest) {
                all.push(included);
            }
        }
        for status in &mut all {
            let digest = status.digest.as_deref().unwrap_or_default();
            status.signed_by = self.signer(digest).map(|key| key.to_string());
            status.included = self.shared.included_with(digest).is_some();
        }
        all
    }

    /// The trusted key that has signed the component with this digest, as far as that is known.
    pub fn signer(&self, digest: &str) -> Option<KeyId> {
        self.shared.signed.lock().get(digest).copied()
    }

    /// The running version of a plugin. The first use of an included plugin starts compiling it in the background, and
    /// returns `None` until that is done.
    pub fn get(&self, name: &str) -> Option<Plugin> {
        let running = self.running(name);
        if running.is_none() {
            self.shared.hurry(|it| it.manifest.name == name);
        }
        running
    }

    fn running(&self, name: &str) -> Option<Plugin> {
        let trusted = self.shared.trusted(name);
        let files = self.shared.files.lock();
        if let Some(digest) = trusted {
            // After the trusted version changes, the previous version keeps running until the new one is loaded.
            let chosen = self.shared.chosen.lock().get(name).cloned();
            let included = || self.shared.only_source(&files, &digest)?.require(&self.shared);
            let in_file = || files::version(&files, &digest).cloned();
            return chosen.or_else(in_file).or_else(included);
        }
        if let Some(included) = self.shared.standing_in(&files, name) {
            return included.require(&self.shared);
        }
        let holder = files::holders(&files).get(name).copied()?;
        files.get(holder)?.plugin(name).cloned()
    }

    /// Whether the plugin has a trusted version that is not loaded yet, and no other version runs meanwhile.
    pub fn is_awaited(&self, name: &str) -> bool {
        self.shared.trusted(name).is_some() && self.get(name).is_none()
    }

    /// Returns the package (a plugin component with its signature) if it meets this member's signature requirements.
    ///
    /// # Errors
    /// [`LoadError::Unsigned`] if the package lacks a signature that this member accepts.
    pub fn check_signature(&self, package: Package) -> Result<Package, LoadError> {
        self.shared.check_signature(package)
    }

    /// Checks and compiles a component, without making it the running version of its plugin.
    pub async fn load(&self, package: Package) -> Result<Plugin, LoadError> {
        let shared = self.shared.clone();
        let sandbox = &self.shared.sandbox;
        let loaded = sandbox.load_from(move || Ok(shared.check_signature(package)?.component));
        Ok(self.shared.versions.only(loaded.await?))
    }

    /// The largest component, in bytes.
    pub fn component_bytes(&self) -> usize {
        self.shared.sandbox.options().component_bytes
    }

    /// The lines that a plugin has logged on this member after the time `after_us`, as far as they are still kept.
    pub fn log(&self, name: &str, after_us: u64) -> Vec<crate::LogLine> {
        self.shared.sandbox.journal.lines(name, after_us)
    }

    /// The loaded version with this digest, whether it runs or not.
    pub fn version(&self, digest: &str) -> Option<Plugin> {
        let files = self.shared.files.lock();
        let in_file = files::version(&files, digest).cloned();
        let included = || self.shared.included_with(digest)?.loaded();
        let chosen = || self.shared.chosen_version(digest);
        in_file.or_else(chosen).or_else(included)
    }

    /// The file in the directory that has the component with this digest, loaded or not.
    pub fn file_of(&self, digest: &str) -> Option<PathBuf> {
        let files = self.shared.files.lock();
        let (name, _) = files.iter().find(|(_, file)| file.contains(digest))?;
        Some(self.shared.dir.as_ref()?.join(name))
    }

    /// Whether the component with this digest is in the plugin directory or included in the program.
    pub fn has_source(&self, digest: &str) -> bool {
        self.file_of(digest).is_some() || self.shared.included_with(digest).is_some()
    }

    /// Makes `version` the running version of its plugin. This choice has an effect only while [`Trust`] lists a
    /// trusted version of that plugin.
    pub fn choose(&self, version: Plugin) {
        let name = version.manifest().name.clone();
        let version = self.shared.versions.only(version);
        let before = self.get(&name);
        let is_new = before.is_none_or(|before| before.digest() != version.digest());
        self.shared.chosen.lock().insert(name, version);
        if is_new {
            self.shared.announce();
        }
    }

    /// Forgets which version was chosen to run, for every plugin for whose name `is_kept` returns false.
    pub fn keep_chosen(&self, is_kept: impl Fn(&str) -> bool) {
        let mut chosen = self.shared.chosen.lock();
        let before = chosen.len();
        chosen.retain(|name, _| is_kept(name));
        let is_changed = chosen.len() != before;
        drop(chosen);
        if is_changed {
            self.shared.announce();
        }
    }

    /// A number that increases whenever a plugin is added, replaced or removed, and when one has been
    /// compiled.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.shared.changes.subscribe()
    }
}

impl Shared {
    /// Like [`Plugins::check_signature`], and also remembers which key signed the component.
    fn check_signature(&self, package: Package) -> Result<Package, LoadError> {
        if let Some(signer) = self.signers.check(&package)? {
            let digest = digest(&package.component);
            self.signed.lock().insert(digest, signer);
        }
        Ok(package)
    }

    /// The digest of the only version that may run under a name, if there is one.
    fn trusted(&self, name: &str) -> Option<String> {
        let trust = self.trust.get()?;
        // If the `Trust` has been dropped, the daemon is stopping. Return an empty digest, which matches no component.
        let stopping = || Some(String::new());
        trust.upgrade().map_or_else(stopping, |trust| trust.digest(name))
    }

    fn chosen_version(&self, digest: &str) -> Option<Plugin> {
        let chosen = self.chosen.lock();
        let mut versions = chosen.values();
        versions.find(|it| it.digest() == digest).cloned()
    }

    /// Returns the `Trust` that must approve a new version of this plugin file before it is loaded. Returns `None` if
    /// no `Trust` is set, or if no version of the file is loaded yet.
    fn admits(&self, file: &str) -> Option<Arc<dyn Trust>> {
        let files = self.files.lock();
        files.get(file)?.loaded.as_ref()?;
        self.trust.get()?.upgrade()
    }

    async fn follow(self: Arc<Self>, dir: PathBuf, watcher: Watcher) {
        loop {
            watcher.due().await;
            if let Err(error) = self.scan(&dir).await {
                tracing::warn!(dir = %dir.display(), %error, "cannot read the plugin directory; its plugins stay as they are");
            }
        }
    }

    /// Updates the plugins to match the directory. Compiling happens in background tasks.
    async fn scan(self: &Arc<Self>, dir: &Path) -> io::Result<()> {
        let found = files::found(dir)?;
        let mut changed = {
            let mut files = self.files.lock();
            let before = files.len();
            files.retain(|name, _| found.contains_key(name));
            files.len() != before
        };
        let mut uncompiled = Vec::new();
        for (name, seen) in found {
            let before = self.files.lock().get(&name).map(|file| file.seen);
            if before == Some(seen) {
                continue;
            }
            changed = true;
            let path = dir.join(&name);
            let limit = self.sandbox.options().component_bytes;
            let shared = self.clone();
            let read = self.sandbox.check(move || {
                let package = files::read(&path, limit)?;
                Ok(shared.check_signature(package)?.component)
            });
            let Some(checked) = self.take_in(&name, seen, read.await) else {
                continue;
            };
            let cached = match self.admits(&name) {
                // If the file replaces a loaded plugin version, do not load it straight from the cache of compiled
                // code. Send it through the background compile task, because only that task asks `Trust` to approve the
                // new version.
                Some(_) => None,
                None => self.sandbox.cached(&checked).await.transpose(),
            };
            match cached {
                Some(loaded) => self.settle(&name, &checked.inspected, loaded),
                None => uncompiled.push((name, checked)),
            }
        }
        // Queue the smallest plugins for compilation first. The queue sorts only those that have to wait, so a large
        // plugin that is queued first would start before the small ones.
        uncompiled.sort_by_key(|(_, checked)| checked.inspected.size);
        for (name, checked) in uncompiled {
            self.compile(name, checked, Urgency::Spare);
        }
        if changed {
            self.announce();
        }
        Ok(())
    }

    /// Records the content of a new or changed file. Returns the component unless it is broken, already loaded or being
    /// compiled. The previous version keeps running until the new one is loaded.
    fn take_in(
        &self,
        name: &str,
        seen: Fingerprint,
        read: Result<Arc<CheckedComponent>, LoadError>,
    ) -> Option<Arc<CheckedComponent>> {
        let mut files = self.files.lock();
        let next = files::next_claim(&files);
        let file = files.entry(name.to_owned()).or_default();
        file.seen = seen;
        file.error = None;
        let checked = match read {
            Ok(checked) => checked,
            Err(error) => {
                file.compiling = None;
                file.fail(name, error);
                return None;
            }
        };
        let inspected = checked.inspected.clone();
        let compiling = file.compiling.as_ref();
        if compiling.is_some_and(|it| it.inspected.digest == inspected.digest) {
            return None;
        }
        // If several files declare the same plugin name, the first one wins. A file keeps its place in that order when
        // its content changes.
        let claim = file.claim(&inspected.manifest.name).unwrap_or(next);
        // Dropping the previous compile task cancels the compilation of the file's old content.
        file.compiling = None;
        let loaded = file.loaded.as_ref();
        if loaded.is_some_and(|it| it.plugin.digest() == inspected.digest) {
            return None;
        }
        file.compiling =
            Some(Compiling { inspected, claim, since: Instant::now(), task: None, spare: None });
        Some(checked)
    }

    /// Speeds up the background compilation of the plugins that match `is_needed`, by restarting it at normal priority.
    /// Each compilation runs in a child process, whose lowered priority cannot be raised again.
    fn hurry(self: &Arc<Self>, is_needed: impl Fn(&Inspected) -> bool) {
        let mut files = self.files.lock();
        let needed = files.iter_mut().filter_map(|(name, file)| {
            let spare = &mut file.compiling.as_mut()?.spare;
            Some((name.clone(), spare.take_if(|it| is_needed(&it.inspected))?))
        });
        let needed = Vec::from_iter(needed);
        drop(files);
        for (name, checked) in needed {
            self.compile(name, checked, Urgency::Needed);
        }
    }

    /// Compiles the content of a file in a task, which ends when the file is removed or replaced.
    fn compile(self: &Arc<Self>, name: String, checked: Arc<CheckedComponent>, urgency: Urgency) {
        let mut files = self.files.lock();
        let file = files.get_mut(&name);
        let Some(compiling) = file.and_then(|file| file.compiling.as_mut()) else {
            return;
        };
        let inspected = checked.inspected.clone();
        if !Arc::ptr_eq(&compiling.inspected, &inspected) {
            return;
        }
        compiling.spare = (urgency == Urgency::Spare).then(|| checked.clone());
        let manifest = &inspected.manifest;
        tracing::info!(
            plugin = manifest.name,
            version = manifest.version,
            file = name,
            "plugin is being compiled"
        );
        let compiled = self.sandbox.compile(checked, urgency);
        // Hold only a weak reference: the registry owns the task's abort handle, so a strong one would keep both alive.
        let shared = Arc::downgrade(self);
        let task = self.sandbox.handle().spawn(async move {
            let compiled = match compiled.await {
                Ok(version) => admitted(&shared, &name, version).await,
                broken => broken,
            };
            if let Some(shared) = shared.upgrade() {
                shared.settle(&name, &inspected, compiled);
                shared.announce();
            }
        });
        compiling.task = Some(AbortOnDropHandle::new(task));
    }

    /// Stores the result of compiling a file: the loaded plugin, or the error. Does nothing if the file has changed
    /// meanwhile.
    fn settle(&self, name: &str, inspected: &Arc<Inspected>, compiled: Result<Plugin, LoadError>) {
        let mut files = self.files.lock();
        let Some(file) = files.get_mut(name) else {
            return;
        };
        let is_this = |it: &mut Compiling| Arc::ptr_eq(&it.inspected, inspected);
        let Some(Compiling { claim, .. }) = file.compiling.take_if(is_this) else {
            return;
        };
        match compiled {
            Ok(plugin) => {
                let plugin = self.versions.only(plugin);
                let manifest = plugin.manifest();
                tracing::info!(
                    plugin = manifest.name,
                    version = manifest.version,
                    file = name,
                    digest = plugin.digest(),
                    compile_seconds = plugin.compiled_in().map(|time| time.as_secs_f64()),
                    "plugin loaded"
                );
                file.loaded = Some(Loaded { plugin, claim });
            }
            Err(error) => file.fail(name, error),
        }
    }

    fn announce(&self) {
        let files = self.files.lock();
        let chosen = self.chosen.lock();
        let is_chosen = |plugin: &&Plugin| chosen.contains_key(&plugin.manifest().name);
        let included = self.loaded_included(&files);
        let running = files::running(&files).chain(&included);
        let others = running.filter(|plugin| !is_chosen(plugin));
        let manifests = others.chain(chosen.values()).map(Plugin::manifest);
        let versions = manifests.map(|m| (m.name.as_str(), m.version.as_str()));
        self.sandbox.metrics.loaded(versions);
        self.changes.send_modify(|count| *count += 1);
    }
}

/// Returns a newly compiled version, or an error if the `Trust` refuses to let it replace the file's previous version.
async fn admitted(shared: &Weak<Shared>, file: &str, version: Plugin) -> Result<Plugin, LoadError> {
    let trust = shared.upgrade().and_then(|shared| shared.admits(file));
    if let Some(trust) = trust {
        let admitted = trust.admit(version.clone()).await;
        admitted.map_err(LoadError::NotAdmitted)?;
    }
    Ok(version)
}
