//! An on-disk cache of compiled plugins, so that a restart takes milliseconds instead of seconds.
//!
//! A cache file is named after the component's code and the engine it was compiled for, and begins with a digest of its
//! content. A damaged file is never loaded: the plugin is compiled again.

mod key;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read as _, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt as _, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::SystemTime;
use std::{env, fs};

use portolan_types::{Message, ToMessage as _, message};
use wasmtime::{Engine, component::Component};
use xxhash_rust::xxh3::xxh3_128;

pub(crate) use self::key::code_key;
use crate::{SetupError, native};

/// The extension of cache files.
const EXTENSION: &str = "cwasm";

/// A directory of compiled components.
pub(crate) struct CodeCache {
    dir: PathBuf,
    /// A hash of the engine's configuration. It is part of each file name, so that incompatible engines do not share
    /// code.
    engine: String,
    max_bytes: u64,
    pub(crate) has_room: OnceLock<HasRoom>,
    /// A second cache directory of the same user, from which code missing here is copied.
    pub(crate) fallback: OnceLock<PathBuf>,
}

/// The cache directory of the commands for plugin authors. It holds native code, so it is in the user's own cache
/// folder, never in a project folder that may come from somebody else.
pub fn user_cache_dir() -> Option<PathBuf> {
    let named = env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let usual = env::home_dir().map(|home| home.join(".cache"));
    let cache = named.into_iter().chain(usual).find(|it| it.is_absolute())?;
    Some(cache.join("portolan"))
}

/// Whether only the user of this process can change a file or a directory.
fn is_private(metadata: &fs::Metadata) -> bool {
    metadata.uid() == rustix::process::geteuid().as_raw() && metadata.mode() & 0o022 == 0
}

/// A callback that checks whether a directory has room for the given number of bytes.
type HasRoom = Box<dyn Fn(&Path, u64) -> bool + Send + Sync>;

/// Native code that this program compiled itself, in this process or another one, preceded by its digest.
pub(crate) struct OwnCode(Vec<u8>);

/// The length of the digest that precedes compiled code. The digest only detects damage; the directory's permissions
/// protect against forgery.
const DIGEST_BYTES: usize = 16;

impl OwnCode {
    /// Compiles a component for engines with the same configuration as `engine`.
    pub(crate) fn compile(engine: &Engine, component: &[u8]) -> wasmtime::Result<Self> {
        let code = engine.precompile_component(component)?;
        let mut bytes = xxh3_128(&code).to_be_bytes().to_vec();
        bytes.extend_from_slice(&code);
        Ok(Self(bytes))
    }

    /// Restores compiled code from bytes that [`OwnCode::with_digest`] returned. `None` if the digest in those bytes no
    /// longer matches the code.
    pub(crate) fn checked(bytes: Vec<u8>) -> Option<Self> {
        let (digest, code) = bytes.split_at_checked(DIGEST_BYTES)?;
        (xxh3_128(code).to_be_bytes() == digest).then_some(Self(bytes))
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0[DIGEST_BYTES..]
    }

    /// The digest followed by the code, for writing to a file or to another process.
    pub(crate) fn with_digest(&self) -> &[u8] {
        &self.0
    }
}

impl CodeCache {
    /// Opens `dir`, or creates it. Only this user may have write access to it.
    pub(crate) fn open(dir: &Path, engine: &Engine, max_bytes: u64) -> Result<Self, SetupError> {
        let refused =
            |reason: Message| SetupError::Cache { path: dir.display().to_string(), reason };
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(dir)
            .map_err(|error| refused(error.to_message()))?;
        let metadata = fs::metadata(dir).map_err(|error| refused(error.to_message()))?;
        if metadata.permissions().mode() & 0o022 != 0 {
            let text = message!(
                "plugin-other-users-can-write-files",
                "other users can write to it, and its files run as code; use `chmod 700`"
            );
            return Err(refused(text.to_owned()));
        }
        let mut hasher = DefaultHasher::new();
        engine.precompile_compatibility_hash().hash(&mut hasher);
        DIGEST_BYTES.hash(&mut hasher);
        let engine = format!("{:016x}", hasher.finish());
        Ok(Self {
            dir: dir.to_owned(),
            engine,
            max_bytes,
            has_room: OnceLock::new(),
            fallback: OnceLock::new(),
        })
    }

    fn path(&self, key: &str) -> PathBuf {
        self.dir.join(format!("{key}-{}.{EXTENSION}", self.engine))
    }

    /// The compiled form of the component with this [`code_key`], if the cache has an intact one.
    pub(crate) fn load(&self, engine: &Engine, key: &str) -> Option<Component> {
        let path = self.path(key);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return self.copy_from_fallback(engine, key);
            }
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "cannot read a compiled plugin");
                return None;
            }
        };
        let loaded = match OwnCode::checked(bytes) {
            Some(code) => native::load(engine, &code).map_err(|error| format!("{error:#}")),
            None => Err("its digest does not match its content".to_owned()),
        };
        match loaded {
            Ok(component) => {
                // Eviction uses the modification time as the time of last use. If it cannot be set, eviction is only
                // less accurate.
                let _ = fs::File::open(&path).and_then(|file| file.set_modified(SystemTime::now()));
                Some(component)
            }
            Err(error) => {
                tracing::warn!(path = %path.display(), error, "a compiled plugin is unusable; compiling again");
                let _ = fs::remove_file(&path);
                None
            }
        }
    }

    fn copy_from_fallback(&self, engine: &Engine, key: &str) -> Option<Component> {
        let dir = self.fallback.get()?;
        fs::metadata(dir).ok().filter(is_private)?;
        let mut file = fs::File::open(dir.join(self.path(key).file_name()?)).ok()?;
        // Check the permissions of the opened file too, because the directory may have been replaced since its own
        // permissions were checked.
        file.metadata().ok().filter(is_private)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).ok()?;
        let code = OwnCode::checked(bytes)?;
        let component = native::load(engine, &code).ok()?;
        self.store(key, &code);
        Some(component)
    }

    /// Whether the cache has code for the component with this [`code_key`].
    pub(crate) fn has(&self, key: &str) -> bool {
        self.path(key).exists()
    }

    /// Stores the code of a component. A failure is logged; the next start then compiles again.
    pub(crate) fn store(&self, key: &str, code: &OwnCode) {
        let path = self.path(key);
        let stored = self.write(&path, code).and_then(|()| self.evict());
        if let Err(error) = stored {
            tracing::warn!(path = %path.display(), %error, "cannot store a compiled plugin");
        }
    }

    fn write(&self, path: &Path, code: &OwnCode) -> io::Result<()> {
        if self.has_room.get().is_some_and(|has_room| !has_room(&self.dir, code.0.len() as u64)) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let mut file = tempfile::NamedTempFile::new_in(&self.dir)?;
        file.write_all(code.with_digest())?;
        file.persist(path).map_err(|error| error.error)?;
        Ok(())
    }

    /// The cache files with their time of last use and their size, least recently used first.
    pub(crate) fn files(&self) -> io::Result<Vec<(SystemTime, u64, PathBuf)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            if entry.path().extension().is_some_and(|it| it == EXTENSION) {
                let metadata = entry.metadata()?;
                files.push((metadata.modified()?, metadata.len(), entry.path()));
            }
        }
        files.sort();
        Ok(files)
    }

    /// Removes the least recently used files until the cache is within its size limit.
    fn evict(&self) -> io::Result<()> {
        let files = self.files()?;
        let mut total: u64 = files.iter().map(|(_, size, _)| size).sum();
        for (_, size, path) in files {
            if total <= self.max_bytes {
                break;
            }
            fs::remove_file(path)?;
            total -= size;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn empty(engine: &Engine) -> OwnCode {
        OwnCode::compile(engine, b"(component)").unwrap()
    }

    fn only_file(dir: &Path) -> PathBuf {
        let mut files: Vec<_> =
            fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert_eq!(files.len(), 1, "{files:?}");
        files.remove(0)
    }

    #[test]
    fn stored_code_loads_and_damaged_code_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::default();
        let cache = CodeCache::open(&dir.path().join("code"), &engine, 1 << 20).unwrap();
        assert!(cache.load(&engine, "aa").is_none());
        cache.store("aa", &empty(&engine));
        assert!(cache.load(&engine, "aa").is_some());
        assert!(cache.load(&engine, "bb").is_none());

        let path = only_file(&cache.dir);
        let mut bytes = fs::read(&path).unwrap();
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        fs::write(&path, bytes).unwrap();
        assert!(cache.load(&engine, "aa").is_none());
        assert!(!path.exists());

        fs::write(&path, b"short").unwrap();
        assert!(cache.load(&engine, "aa").is_none());
    }

    #[test]
    fn code_is_copied_from_a_fallback_that_nobody_else_can_write_to() {
        let (dir, engine) = (tempfile::tempdir().unwrap(), Engine::default());
        let [author, daemon] = ["author", "daemon"]
            .map(|it| CodeCache::open(&dir.path().join(it), &engine, 1 << 20).unwrap());
        author.store("aa", &empty(&engine));
        daemon.fallback.set(author.dir.clone()).unwrap();
        for path in [only_file(&author.dir), author.dir] {
            fs::set_permissions(&path, fs::Permissions::from_mode(0o770)).unwrap();
            assert!(daemon.load(&engine, "aa").is_none());
            fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).unwrap();
        }
        assert!(daemon.load(&engine, "aa").is_some() && daemon.has("aa"));
    }

    #[test]
    fn engine_with_another_configuration_misses_the_cache() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::default();
        let cache = CodeCache::open(dir.path(), &engine, 1 << 20).unwrap();
        cache.store("aa", &empty(&engine));
        let other = Engine::new(wasmtime::Config::new().epoch_interruption(true)).unwrap();
        let cache = CodeCache::open(dir.path(), &other, 1 << 20).unwrap();
        assert!(cache.load(&other, "aa").is_none());
    }

    #[test]
    fn the_cache_stays_within_its_size() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::default();
        let cache = CodeCache::open(dir.path(), &engine, 0).unwrap();
        cache.store("aa", &empty(&engine));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_directory_that_others_write_to_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
        let error = CodeCache::open(dir.path(), &Engine::default(), 0).err().unwrap();
        assert!(error.to_string().contains("chmod 700"), "{error}");
    }
}
