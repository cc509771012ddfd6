//! Watches the data directory: a member that has lost its disk must not look healthy.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use portolan_store::log::InventoryWriter;
use portolan_store::{machine, reserve};
use portolan_types::{Message, ToMessage, message};
use tokio::sync::watch;
use tokio::time::Instant;

use super::room;
use crate::beat::next_beat;
use crate::member::WeakMember;

/// How often the member's data directory is checked for faults.
const INTERVAL: Duration = Duration::from_secs(1);
/// A fault of the data directory is reported only once it has lasted this long.
const SUSTAINED: Duration = Duration::from_secs(10);
/// How many bytes the test write to the data directory has: enough for a full file system to refuse it.
const PROBE_BYTES: usize = 4_096;

/// A fault of a member's data directory that has lasted for at least ten seconds.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum DiskTrouble {
    /// The data directory was removed, replaced or unmounted while the member runs. Anything that the member writes
    /// from then on is lost.
    #[error("the data directory lost {path} while this member runs: what it writes there will be gone when it \
         ends; remove the member from the group and join it again with an empty directory", path = path.display())]
    #[message("group-data-directory-lost-while-member")]
    Gone {
        /// The directory that is missing or was replaced.
        path: PathBuf,
    },
    /// Files cannot be created or written in the data directory.
    #[error("the data directory {path} cannot be written: {reason}", path = path.display())]
    #[message("group-data-directory-cannot-written")]
    Unwritable {
        /// The data directory.
        path: PathBuf,
        /// The system's error.
        reason: Message,
    },
    /// File operations in the data directory hang.
    #[error("the data directory {path} does not answer: its disk or its server hangs", path = path.display())]
    #[message("group-data-directory-not-answer")]
    Silent {
        /// The data directory.
        path: PathBuf,
    },
}

/// The device and inode of the member's data directories at its start, used to detect that one was replaced.
#[derive(Clone)]
pub(crate) struct Directories {
    data: PathBuf,
    known: Vec<(PathBuf, (u64, u64))>,
}

impl Directories {
    /// Records the identities of the data directory and of the directories `inner` inside it.
    pub(crate) fn of(data: &Path, inner: [PathBuf; 2]) -> io::Result<Self> {
        let all = [data.to_path_buf()].into_iter().chain(inner);
        let known = all.map(|path| identity(&path).map(|id| (path, id)));
        Ok(Self { data: data.to_path_buf(), known: known.collect::<io::Result<_>>()? })
    }

    /// Checks whether the data directory is gone or unwritable at this moment. Does blocking I/O.
    fn probe(&self) -> Option<DiskTrouble> {
        for (path, known) in &self.known {
            match identity(path) {
                Ok(id) if id == *known => {}
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Some(self.unwritable(&error));
                }
                _ => return Some(DiskTrouble::Gone { path: path.clone() }),
            }
        }
        let probed = machine::probe(&self.data, PROBE_BYTES);
        let can_go_on =
            |error: &io::Error| reserve::is_full(error) && reserve::left(&self.data) > 0;
        probed.err().filter(|it| !can_go_on(it)).map(|error| self.unwritable(&error))
    }

    fn unwritable(&self, error: &io::Error) -> DiskTrouble {
        DiskTrouble::Unwritable {
            path: self.data.clone(),
            reason: message!("{error}{machine_error}", machine_error = machine::remedy(error)),
        }
    }
}

/// Device and inode: they tell a directory from another one at the same path.
fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let metadata = std::fs::metadata(path)?;
    Ok((metadata.dev(), metadata.ino()))
}

/// Reports a fault of the data directory only once it has lasted for [`SUSTAINED`].
#[derive(Default)]
struct Debounce {
    since: Option<Instant>,
}

impl Debounce {
    fn filter(&mut self, found: Option<DiskTrouble>, now: Instant) -> Option<DiskTrouble> {
        if found.is_none() {
            self.since = None;
        }
        let trouble = found?;
        let since = *self.since.get_or_insert(now);
        (now.duration_since(since) >= SUSTAINED).then_some(trouble)
    }
}

/// Until the member stops, keeps three things up to date: any fault of the data directory (`trouble`), the measured
/// disk space, and the file that says what the Raft log must contain.
pub(crate) async fn follow_disk(
    member: WeakMember,
    directories: Directories,
    log: Arc<InventoryWriter>,
    trouble: watch::Sender<Option<DiskTrouble>>,
) {
    let mut debounce = Debounce::default();
    while let Some(running) = member.running() {
        let (budget, live) = (running.lifecycle().disk_budget(), running.core().store.live_bytes());
        let disk_is_full = running.core().log.disk_is_full();
        drop(running);
        let (here, log) = (directories.clone(), log.clone());
        let mut probe = tokio::task::spawn_blocking(move || {
            let room = budget.settle(live).ok();
            if !room.is_some_and(|it| it.is_full()) {
                // Ignore a failure to write `log.json`, the list of the log's files: the disk check that follows
                // reports the cause.
                let _ = log.write();
            }
            (here.probe(), room)
        });
        let (found, room) = match tokio::time::timeout(SUSTAINED, &mut probe).await {
            Ok(found) => found.unwrap_or_default(),
            Err(_) => {
                let path = directories.data.clone();
                publish(&trouble, Some(DiskTrouble::Silent { path }));
                let _ = probe.await;
                continue;
            }
        };
        publish(&trouble, debounce.filter(found, Instant::now()));
        if let Some((member, room)) = member.running().zip(room) {
            room::update(&member, room).await;
        }
        // Measure again at once when a log write finds the disk full: users' writes must be refused before they use up
        // the emergency disk space.
        let _ = tokio::time::timeout_at(next_beat(INTERVAL), disk_is_full).await;
    }
}

fn publish(trouble: &watch::Sender<Option<DiskTrouble>>, found: Option<DiskTrouble>) {
    trouble.send_if_modified(|published| {
        if *published == found {
            return false;
        }
        match &found {
            Some(trouble) => tracing::error!("{trouble}"),
            None => tracing::info!("the data directory can be written again"),
        }
        *published = found;
        true
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directories() -> (tempfile::TempDir, PathBuf, Directories) {
        let temp = tempfile::tempdir().unwrap();
        let data = temp.path().join("data");
        let inner = [data.join("log"), data.join("state")];
        inner.iter().for_each(|dir| std::fs::create_dir_all(dir).unwrap());
        let directories = Directories::of(&data, inner).unwrap();
        (temp, data, directories)
    }

    #[test]
    fn a_directory_that_was_removed_or_replaced_is_noticed() {
        for inner in ["", "log", "state"] {
            let (_temp, data, directories) = directories();
            assert_eq!(directories.probe(), None);
            let path = data.join(inner);
            let elsewhere = data.with_extension("old");
            std::fs::rename(&path, &elsewhere).unwrap();
            assert!(matches!(directories.probe(), Some(DiskTrouble::Gone { .. })));
            std::fs::create_dir_all(&path).unwrap();
            assert!(matches!(directories.probe(), Some(DiskTrouble::Gone { .. })));
            std::fs::remove_dir(&path).unwrap();
            std::fs::rename(&elsewhere, &path).unwrap();
            assert_eq!(directories.probe(), None, "{inner} is back");
        }
    }

    #[test]
    fn only_lasting_trouble_is_reported() {
        let trouble = || Some(DiskTrouble::Silent { path: "data".into() });
        let mut debounce = Debounce::default();
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(debounce.filter(trouble(), start), None);
        assert_eq!(debounce.filter(trouble(), after(9)), None);
        assert_eq!(debounce.filter(None, after(10)), None);
        assert_eq!(debounce.filter(trouble(), after(11)), None, "it began anew");
        assert_eq!(debounce.filter(trouble(), after(21)), trouble());
        assert_eq!(debounce.filter(None, after(22)), None);
    }
}
