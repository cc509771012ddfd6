//! The files of a simulated server, which survive a restart.

use super::data::{Entry, Keys, Position};
use super::setup::{Settings, Setup};

/// The approximate size in bytes of an empty snapshot, and of each key in a snapshot.
const SNAPSHOT_BYTES: (u64, u64) = (89, 48);

/// The data that a disk loses while its server is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    /// This many entries are lost from the end of the append-only file.
    LogTail(usize),
    /// The snapshot and the append-only file are lost. The configuration and `nodes.conf` stay.
    AllData,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Snapshot {
    pub(super) keys: Keys,
    /// The replication position saved in the snapshot; `None` if the server had no backlog.
    pub(super) position: Option<Position>,
}

/// The append-only file (AOF) of a simulated Redis server. It does not record the server's replication id.
#[derive(Debug, Clone, Default)]
pub(super) struct AppendOnlyFile {
    exists: bool,
    /// Whether `INFO` counts the base. As on real servers, the process that has created the file does not.
    is_base_counted: bool,
    base: Keys,
    entries: Vec<Entry>,
    entry_bytes: u64,
}

impl AppendOnlyFile {
    pub(super) fn rewritten(keys: &Keys) -> Self {
        Self { exists: true, is_base_counted: true, base: keys.clone(), ..Self::default() }
    }

    pub(super) fn append(&mut self, entry: Entry) {
        self.entry_bytes += entry.bytes();
        self.entries.push(entry);
    }

    pub(super) fn base_bytes(&self) -> u64 {
        u64::from(self.is_base_counted)
            * (SNAPSHOT_BYTES.0 + SNAPSHOT_BYTES.1 * self.base.len() as u64)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.base_bytes() + self.entry_bytes
    }

    pub(super) fn load(&mut self) -> Keys {
        self.is_base_counted = std::mem::replace(&mut self.exists, true);
        let mut keys = self.base.clone();
        self.entries.iter().for_each(|entry| entry.apply_to(&mut keys));
        keys
    }
}

/// A copy of a server's data files.
#[derive(Debug, Clone)]
pub struct Backup(Snapshot, AppendOnlyFile);

#[derive(Debug)]
pub(super) struct Disk {
    pub(super) snapshot: Snapshot,
    pub(super) log: AppendOnlyFile,
    /// The settings in the simulated server's configuration file. `replica_of` is the host in that file's `replicaof`
    /// line.
    pub(super) settings: Settings,
    pub(super) replica_of: Option<String>,
}

impl Disk {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            snapshot: Snapshot::default(),
            log: AppendOnlyFile::default(),
            settings: setup.settings(),
            replica_of: setup.replica_of.clone(),
        }
    }

    pub(super) fn back_up(&self) -> Backup {
        Backup(self.snapshot.clone(), self.log.clone())
    }

    pub(super) fn restore(&mut self, Backup(snapshot, log): Backup) {
        (self.snapshot, self.log) = (snapshot, log);
    }

    pub(super) fn damage(&mut self, damage: Damage) {
        let log = &mut self.log;
        match damage {
            Damage::LogTail(count) => {
                log.entries.truncate(log.entries.len().saturating_sub(count));
                log.entry_bytes = log.entries.iter().map(Entry::bytes).sum();
            }
            Damage::AllData => (self.snapshot, *log) = Default::default(),
        }
    }
}
