//! The components in the data directory, each in a file that is named after its digest, with its signature beside it.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::DiskBudget;
use portolan_consensus::files::write_atomically;
use portolan_sandbox::Package;
use portolan_types::ToMessage as _;

use crate::{Digest, PluginsError};

const EXTENSION: &str = "wasm";

/// How many bytes of a component are sent to another member at once. Members share one connection for all traffic, so a
/// large part would delay heartbeats.
const PART_BYTES: u64 = 256 << 10;
/// A plugin component of up to this size, about that of a bundled plugin, is stored without checking the free disk
/// space. Such a component may use the disk space that is reserved for recording failovers.
const ALWAYS_KEPT: u64 = 1 << 20;

/// The plugin components stored in this member's data directory.
pub(crate) struct ComponentStore {
    dir: PathBuf,
    /// Serialises writes, so that two writers of one file do not interfere.
    writing: Mutex<()>,
    budget: Option<Arc<DiskBudget>>,
}

impl ComponentStore {
    /// A store in `dir`. The directory is created when the first file is written.
    pub(crate) fn new(dir: PathBuf) -> Self {
        Self { dir, writing: Mutex::default(), budget: None }
    }

    pub(crate) fn within(self, budget: Arc<DiskBudget>) -> Self {
        Self { budget: Some(budget), ..self }
    }

    pub(crate) fn path(&self, digest: Digest) -> PathBuf {
        self.dir.join(format!("{digest}.{EXTENSION}"))
    }

    /// Whether the component is stored, together with its signature if `is_signed`.
    pub(crate) fn has(&self, digest: Digest, is_signed: bool) -> bool {
        let path = self.path(digest);
        path.exists() && (!is_signed || Package::signature_file(&path).exists())
    }

    /// Reads a component. `None` if it is missing or does not match its digest.
    pub(crate) fn read(&self, digest: Digest) -> Option<Package> {
        read(&self.path(digest), digest)
    }

    /// Stores a component unless an intact copy exists. A signature in the package replaces the stored one.
    pub(crate) fn write(&self, digest: Digest, package: &Package) -> Result<(), PluginsError> {
        let _writing = self.writing.lock();
        let path = self.path(digest);
        let written = match read(&path, digest) {
            Some(_) => Ok(()),
            None => {
                let bytes = package.component.len() as u64;
                if let Some((budget, data)) =
                    self.budget.as_ref().zip(self.dir.parent()).filter(|_| bytes > ALWAYS_KEPT)
                {
                    budget
                        .make_room(data, bytes, 0)
                        .map_err(|reason| PluginsError::Disk { path: path.clone(), reason })?;
                }
                self.write_file(&path, &package.component)
            }
        };
        let signed = written.and_then(|()| match &package.signature {
            Some(text) => self.write_file(&Package::signature_file(&path), text.as_bytes()),
            None => Ok(()),
        });
        signed.map_err(|error| PluginsError::Disk { path, reason: error.to_message() })
    }

    fn write_file(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        // Create only the last directory of the path, so that a data directory that has vanished is not recreated
        // empty.
        match DirBuilder::new().mode(0o700).create(&self.dir) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => write_atomically(path, content, 0o600),
        }
    }

    /// Reads one chunk of a stored component for transfer to another member. Returns the component's total length
    /// (eight bytes, big endian), followed by the chunk at `offset`. By convention, an `offset` at or past the end
    /// requests the component's signature instead.
    pub(crate) fn part(&self, digest: Digest, offset: u64) -> io::Result<Vec<u8>> {
        let path = self.path(digest);
        let mut file = File::open(&path)?;
        let length = file.metadata()?.len();
        let mut part = length.to_be_bytes().to_vec();
        if offset >= length {
            part.extend(fs::read(Package::signature_file(&path)).unwrap_or_default());
            return Ok(part);
        }
        file.seek(SeekFrom::Start(offset))?;
        file.take(PART_BYTES).read_to_end(&mut part)?;
        Ok(part)
    }

    /// Removes the components that are not in `named` and were written more than `age` ago.
    pub(crate) fn keep_only(&self, named: &BTreeSet<Digest>, age: Duration) -> io::Result<()> {
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let path = entry.path();
            let name = path.file_name().and_then(|name| name.to_str());
            let stem = name.and_then(|name| name.split('.').next());
            // Skip files that are not named after a digest: an operator may have put them here.
            let Some(digest) = stem.and_then(|stem| stem.parse().ok()) else {
                continue;
            };
            let written = entry.metadata()?.modified()?;
            if !named.contains(&digest) && written.elapsed().is_ok_and(|since| since > age) {
                fs::remove_file(&path)?;
                tracing::info!(path = %path.display(), "removed a component that no plugin needs");
            }
        }
        Ok(())
    }
}

/// Reads a component file and its signature. `None` unless the file has the given digest.
pub(crate) fn read(path: &Path, digest: Digest) -> Option<Package> {
    let package = Package::read(path).ok()?;
    (Digest::of(&package.component) == digest).then_some(package)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn package(component: &[u8], signature: Option<&str>) -> Package {
        Package { component: component.to_vec(), signature: signature.map(str::to_owned) }
    }

    #[test]
    fn a_data_directory_that_was_lost_is_not_made_again() {
        let lost = tempfile::tempdir().unwrap().path().to_owned();
        let kept = ComponentStore::new(lost.join("plugins"));
        kept.write(Digest::of(b"a"), &package(b"a", None)).unwrap_err();
        assert!(!lost.exists());
    }

    #[test]
    fn component_store_is_private_and_detects_damage() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join("plugins");
        let kept = ComponentStore::new(dir.clone());
        let digest = Digest::of(b"a component");
        assert!(!kept.has(digest, false) && kept.read(digest).is_none());
        let unsigned = package(b"a component", None);
        kept.write(digest, &unsigned).unwrap();
        assert_eq!(kept.read(digest).unwrap(), unsigned);
        assert!(kept.has(digest, false) && !kept.has(digest, true));
        // A signature can be added later, and a later unsigned write does not remove it.
        let signed = package(b"a component", Some("a signature"));
        kept.write(digest, &signed).unwrap();
        kept.write(digest, &unsigned).unwrap();
        assert_eq!(kept.read(digest).unwrap(), signed);
        assert!(kept.has(digest, true));
        let mode = fs::metadata(&dir).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
        fs::write(kept.path(digest), b"another one").unwrap();
        assert!(kept.read(digest).is_none());
    }

    #[test]
    fn a_component_is_read_in_parts() {
        let home = tempfile::tempdir().unwrap();
        let kept = ComponentStore::new(home.path().to_owned());
        let component: Vec<u8> = (0..PART_BYTES + 10).map(|byte| byte as u8).collect();
        let digest = Digest::of(&component);
        let signed = package(&component, Some("a signature"));
        kept.write(digest, &signed).unwrap();
        let length = component.len() as u64;
        let parts = [0, PART_BYTES, length].map(|offset| {
            let part = kept.part(digest, offset).unwrap();
            assert_eq!(part[..8], length.to_be_bytes());
            part[8..].to_vec()
        });
        assert_eq!(parts[..2].concat(), component);
        assert_eq!(parts[2], b"a signature");
    }

    #[test]
    fn unreferenced_components_are_removed_after_a_while() {
        let home = tempfile::tempdir().unwrap();
        let kept = ComponentStore::new(home.path().join("plugins"));
        kept.keep_only(&BTreeSet::new(), Duration::ZERO).unwrap();
        let [needed, other] = [b"needed", b"others"].map(|it| {
            let digest = Digest::of(it);
            let signed = package(it, Some("a signature"));
            kept.write(digest, &signed).unwrap();
            digest
        });
        let named = BTreeSet::from([needed]);
        kept.keep_only(&named, Duration::from_secs(3_600)).unwrap();
        assert!(kept.has(other, true));
        kept.keep_only(&named, Duration::ZERO).unwrap();
        assert!(kept.has(needed, true) && !kept.has(other, false));
        assert_eq!(fs::read_dir(&kept.dir).unwrap().count(), 2);
    }
}
