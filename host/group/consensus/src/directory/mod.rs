//! The member's identity on disk: `member.json` and `cluster.key` in its data directory.

mod group;
pub mod key_file;

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::ops::Not;
use std::path::{Path, PathBuf};

use portolan_seal::ClusterKey;
use portolan_store::log::{Fsyncs, Location, LogStore};
use portolan_store::{Boot, ClusterId, Incarnation, MemberId};
use portolan_types::{Message, ToMessage as _, message};
use serde::{Deserialize, Serialize};

use crate::certificates::files::TlsDir;
use crate::error::StartError;
use crate::files::write_atomically;
use crate::history::Divergence;
use crate::monitor::telemetry::Telemetry;
use crate::options::RaftOptions;
use crate::unsound::Defect;
use crate::upgrade::FeatureLevel;
pub(crate) use group::Group;

/// The format version of `member.json`. A new field needs no new version if an older daemon may ignore and drop the
/// field.
const FORMAT: u32 = 3;

/// The folder of the checkpoint.
pub(crate) const STATE: &str = "state";

/// The content of `member.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberFile {
    format: u32,
    pub id: MemberId,
    /// The identity of this data directory. A file of format 1 has none, so a random one is generated when such a file
    /// is read.
    #[serde(default = "Incarnation::random")]
    pub incarnation: Incarnation,
    /// The id of the member's group; `None` until a group has added the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterId>,
    /// True while this member is founding a new group, until that group has its first Raft membership.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub founding: bool,
    /// Whether this member founded its group, and nobody has joined it yet.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub alone: bool,
    /// The member of another group as which this lone founder was called, until an administrator confirms its own group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub called_as: Option<String>,
    /// Whether the group's membership has ever included this member. If it did and does not any more, the member was
    /// removed.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub admitted: bool,
    /// The addresses to which this member sends its request to join the group. Empty once it has been added as a voter
    /// or learner.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joining: Vec<String>,
    /// Whether the member was invited as a learner, so that it never asks to become a voter.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub learner: bool,
    /// The last known addresses of the other members, to find them when the checkpoint is lost.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub peers: BTreeMap<MemberId, String>,
    /// New addresses of members, as given by the operator. They are kept until the membership has them
    /// ([`crate::Relocation`]).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub moved: BTreeMap<MemberId, String>,
    /// True once this member has a log: from then on a missing log is an error.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub has_log: bool,
    /// Identifies the daemon's latest start in this directory, by a counter and a random token. It is used to detect an
    /// old copy of the directory.
    #[serde(default, rename = "run", skip_serializing_if = "Option::is_none")]
    pub boot: Option<Boot>,
    /// The ids of the daemon's starts, oldest first. The daemon reports each one to the group. If the id stored by the
    /// group is missing here, this data directory is an old copy ([`crate::history::boots`]).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reported: Vec<Boot>,
    /// Set once members of the group are known to have committed different Raft entries (diverged histories).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divergence: Option<Divergence>,
    /// The group's feature level (which data formats it may write), if it is above 1. A daemon must support
    /// this level to read the directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub features: Option<FeatureLevel>,
}

/// The part of `member.json` that all formats have in common.
#[derive(Deserialize)]
struct FileHeader {
    format: u32,
}

impl MemberFile {
    /// Whether this member waits for an administrator to confirm its group. Adding a member to the group confirms it too.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.alone && self.called_as.is_some()
    }

    pub(crate) fn new(id: MemberId, incarnation: Incarnation, cluster: Option<ClusterId>) -> Self {
        Self {
            format: FORMAT,
            id,
            incarnation,
            cluster,
            founding: false,
            alone: false,
            called_as: None,
            admitted: false,
            joining: Vec::new(),
            learner: false,
            peers: BTreeMap::new(),
            moved: BTreeMap::new(),
            has_log: false,
            boot: None,
            reported: Vec::new(),
            divergence: None,
            features: None,
        }
    }
}

/// The data directory, held by this process until it is released or dropped.
pub(crate) struct DataDir {
    path: PathBuf,
    lock: File,
}

impl DataDir {
    /// Opens the log of the member in this directory, and recovers it.
    pub(crate) fn open_log(
        &self,
        file: &MemberFile,
        file_bytes: u64,
        telemetry: &Telemetry,
    ) -> Result<LogStore, StartError> {
        let at = Location {
            dir: self.log(),
            inventory: self.log_inventory(),
            data: self.path().to_path_buf(),
            must_exist: file.has_log,
        };
        let fsyncs = Fsyncs {
            seconds: telemetry.log_fsync_seconds.clone(),
            are_skipped: Defect::AcknowledgesBeforeFsync.is_present(),
        };
        Ok(LogStore::open(&at, file_bytes, fsyncs)?)
    }

    /// Opens the log for a command that runs without a daemon, and so has no metrics.
    pub(crate) fn open_log_offline(&self, file: &MemberFile) -> Result<LogStore, StartError> {
        let unmeasured = Telemetry::register(&prometheus::Registry::new())
            .map_err(|error| StartError::Options(error.to_string()))?;
        self.open_log(file, RaftOptions::default().log_chunk_bytes, &unmeasured)
    }

    /// Creates the directory if it does not exist, and locks it.
    pub(crate) fn open(path: &Path) -> Result<Self, StartError> {
        use std::os::unix::fs::DirBuilderExt;
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(StartError::io("create the data directory", path))?;
        let lock_path = path.join("LOCK");
        let lock =
            File::create(&lock_path).map_err(StartError::io("create the lock file", &lock_path))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path: path.to_path_buf(), lock }),
            Err(TryLockError::WouldBlock) => Err(StartError::Locked { path: path.to_path_buf() }),
            Err(TryLockError::Error(error)) => Err(StartError::io("lock", lock_path)(error)),
        }
    }

    /// Opens the directory of a stopped member that belongs to a group.
    pub(crate) fn open_member(path: &Path) -> Result<(Self, MemberFile), StartError> {
        let nothing = || StartError::NothingToRecover { path: path.to_path_buf() };
        if !path.is_dir() {
            return Err(nothing());
        }
        let dir = Self::open(path)?;
        let file = dir.read_member()?.filter(|file| file.cluster.is_some());
        Ok((dir, file.ok_or_else(nothing)?))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Unlocks the data directory before it is dropped. A stopped member writes nothing more, but its last tasks may
    /// hold on to the directory for a moment.
    pub(crate) fn release(&self) {
        // A failure can be ignored, because the lock is released when the process ends.
        let _ = self.lock.unlock();
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    pub(crate) fn state(&self) -> PathBuf {
        self.path.join(STATE)
    }

    /// The path of the file that records what the Raft log must contain.
    pub(crate) fn log_inventory(&self) -> PathBuf {
        self.path.join("log.json")
    }

    /// Copies `member.json` and the log from another data directory, as far as that has them.
    pub(crate) fn copy_log_from(&self, other: &Path) -> std::io::Result<()> {
        let there = |own: &Path| other.join(own.strip_prefix(&self.path).unwrap_or(own));
        // The inventory goes first, so that it demands nothing that was written after the log was copied.
        for file in [self.member_path(), self.log_inventory()] {
            if there(&file).try_exists()? {
                std::fs::copy(there(&file), file)?;
            }
        }
        match there(&self.log()) {
            log if log.try_exists()? => portolan_store::files::copy_directory(&log, &self.log()),
            _ => Ok(()),
        }
    }

    /// The directory of certificates; created if it does not exist.
    pub(crate) fn tls(&self) -> Result<TlsDir, StartError> {
        TlsDir::open(self.path.join("tls"))
    }

    /// The path of the file in which a daemon keeps its state while it joins with an invitation.
    pub(crate) fn joining(&self) -> PathBuf {
        self.path.join("joining.json")
    }

    fn member_path(&self) -> PathBuf {
        self.path.join("member.json")
    }

    pub(crate) fn read_member(&self) -> Result<Option<MemberFile>, StartError> {
        let path = self.member_path();
        let bad = |reason: Message| StartError::BadMemberFile { path: path.clone(), reason };
        let text = match std::fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let rest = [self.log(), self.state(), self.log_inventory()];
                return match rest.iter().find(|path| path.exists()) {
                    Some(rest) => Err(bad(message!(
                        "group-it-is-missing-though-is",
                        "it is missing, though {rest} is there",
                        rest = rest.display()
                    ))),
                    None => Ok(None),
                };
            }
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                return Err(bad(error.to_message()));
            }
            result => result.map_err(StartError::io("read", &path))?,
        };
        let unreadable = |error: serde_json::Error| bad(error.to_message());
        // Check the format first: a newer format may have fields that this daemon does not know.
        let FileHeader { format } = serde_json::from_str(&text).map_err(unreadable)?;
        if format > FORMAT {
            return Err(bad(message!(
                "group-format-daemon-knows-up-use",
                "it has format {format}, this daemon knows up to {newest}: use a newer daemon",
                newest = FORMAT
            )));
        }
        let mut member: MemberFile = serde_json::from_str(&text).map_err(unreadable)?;
        if format < FORMAT {
            member.format = FORMAT;
            // Format 1 of `member.json` has no id for the data directory, so reading it has generated a random one.
            // Write the file back to keep that id.
            self.write_member(&member)?;
        }
        Ok(Some(member))
    }

    pub(crate) fn write_member(&self, member: &MemberFile) -> Result<(), StartError> {
        let path = self.member_path();
        let mut json = serde_json::to_vec_pretty(member)
            .map_err(|error| StartError::io("write", &path)(error.into()))?;
        json.push(b'\n');
        write_atomically(&path, &json, 0o600).map_err(StartError::io("write", path))
    }

    pub(crate) fn read_key(&self) -> Result<ClusterKey, StartError> {
        key_file::read(&self.path)
    }

    pub(crate) fn write_key(&self, key: &ClusterKey) -> Result<(), StartError> {
        let path = key_path(&self.path);
        write_atomically(&path, key.to_text().as_bytes(), 0o600)
            .map_err(StartError::io("write", path))
    }
}

fn key_path(data: &Path) -> PathBuf {
    data.join("cluster.key")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_file_reads_back() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path()).unwrap();
        assert_eq!(dir.read_member().unwrap(), None);
        let mut member = MemberFile::new(3, Incarnation::random(), Some(ClusterId::random()));
        member.peers.insert(1, "127.0.0.1:1".into());
        dir.write_member(&member).unwrap();
        assert_eq!(dir.read_member().unwrap(), Some(member));
    }

    #[test]
    fn a_member_file_of_the_first_format_gets_an_incarnation_for_good() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path()).unwrap();
        let cluster = "00112233445566778899aabbccddeeff";
        let text = format!(r#"{{"format": 1, "id": 2, "cluster": "{cluster}"}}"#);
        std::fs::write(dir.member_path(), text).unwrap();
        let member = dir.read_member().unwrap().unwrap();
        assert_eq!(member.cluster.unwrap().to_string(), cluster);
        assert_eq!(dir.read_member().unwrap(), Some(member));
    }

    #[test]
    fn a_data_directory_cannot_be_opened_twice() {
        let temp = tempfile::tempdir().unwrap();
        let held = DataDir::open(temp.path()).unwrap();
        assert!(matches!(DataDir::open(temp.path()), Err(StartError::Locked { .. })));
        drop(held);
        DataDir::open(temp.path()).unwrap();
    }

    #[test]
    fn the_key_file_is_readable_only_by_its_owner() {
        use std::os::unix::fs::PermissionsExt;
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path()).unwrap();
        let key = ClusterKey::random();
        dir.write_key(&key).unwrap();
        let mode = std::fs::metadata(key_path(dir.path())).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let sealed = key.seal("here", b"secret");
        assert_eq!(&*dir.read_key().unwrap().open("here", &sealed).unwrap(), b"secret");
    }

    #[test]
    fn a_missing_member_file_beside_other_data_is_an_error() {
        for rest in ["log", "state", "log.json"] {
            let temp = tempfile::tempdir().unwrap();
            let dir = DataDir::open(temp.path()).unwrap();
            std::fs::create_dir(temp.path().join(rest)).unwrap();
            let error = dir.read_member().unwrap_err().to_string();
            assert!(error.contains("member.json is damaged: it is missing"), "{error}");
        }
    }

    #[test]
    fn a_key_that_cannot_be_read_is_not_called_damaged() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path()).unwrap();
        assert!(matches!(dir.read_key(), Err(StartError::BadKeyFile { .. })));
        // A directory in place of the key file makes the read fail with an I/O error.
        std::fs::create_dir(key_path(dir.path())).unwrap();
        assert!(matches!(dir.read_key(), Err(StartError::Io { .. })));
    }

    #[test]
    fn a_damaged_member_file_is_named() {
        let temp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(temp.path()).unwrap();
        std::fs::write(dir.member_path(), "{").unwrap();
        let error = dir.read_member().unwrap_err().to_string();
        assert!(error.contains("member.json"), "{error}");
    }
}
