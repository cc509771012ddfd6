//! The lines files, which assign networks to lines. They are read at startup, and again whenever they change.
//!
//! A file may be missing, empty or have an invalid row, for example after an interrupted download. Its last valid
//! version then stays in force, also after a restart. Only if there never was a valid version are the valid rows of the
//! faulty file used.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use portolan_dns::LineCode;
use portolan_networks::{LineList, LineMatch, LineTable, ListEntry};
use portolan_types::text::Kind;
use portolan_types::{Message, ToMessage as _, message};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::lines::Lines;

/// How often the files that assign networks to ISP lines are polled for changes. A poll reads only their metadata, so
/// it is cheap. Unlike file system notifications, it works on every file system and with every way of replacing a file.
const LOOK: Duration = Duration::from_secs(1);

/// The file in the data directory that stores the last good version of each file that assigns networks to ISP lines.
const LAST_GOOD: &str = "last-good-lines.json";

/// The path of a file that assigns networks to ISP lines, with a line code if the file lists the networks of only that
/// line.
pub(crate) type Source = (PathBuf, Option<LineCode>);

/// Distinguishes versions of a file: its inode, its size, and when its content or permissions last changed.
type Stamp = (u64, u64, i64, i64);

/// The lines files, and the current mapping from networks to lines that is built from them.
pub(crate) struct LinesFiles {
    files: Mutex<Files>,
    lines: RwLock<Arc<Lines>>,
    faults: RwLock<Vec<Message>>,
    imported: Mutex<Option<watch::Receiver<Arc<LineTable>>>>,
}

struct Files {
    all: Vec<Followed>,
    last_good: Option<PathBuf>,
    is_saved: bool,
}

struct Followed {
    source: Source,
    /// Identifies the version of the file that was last read.
    stamp: Option<Stamp>,
    entries: Vec<ListEntry>,
    /// Whether the entries come from a version of the file that had no errors.
    is_good: bool,
    fault: Option<Message>,
}

impl LinesFiles {
    /// Reads the files that assign networks to ISP lines. Without any, every client is on the line `default`. `data` is
    /// the directory that keeps the last valid version of each file.
    pub(crate) fn open(sources: Vec<Source>, data: Option<&Path>) -> Self {
        let mut files = Files {
            all: sources.into_iter().map(Followed::new).collect(),
            last_good: data.map(|data| data.join(LAST_GOOD)),
            is_saved: false,
        };
        files.refresh();
        files.restore();
        Self {
            lines: RwLock::new(Arc::new(files.lines())),
            faults: RwLock::new(files.faults()),
            files: Mutex::new(files),
            imported: Mutex::default(),
        }
    }

    /// The current mapping from networks to lines.
    pub(crate) fn current(&self) -> Arc<Lines> {
        Arc::clone(&self.lines.read())
    }

    /// The errors in the files that assign networks to lines, each with how clients are answered until it is fixed.
    pub(crate) fn faults(&self) -> Vec<Message> {
        self.faults.read().clone()
    }

    /// The networks in the files of ISP lines that contain `address`, the most specific first. The first one decides
    /// the line.
    pub(crate) fn matches(&self, address: IpAddr) -> Vec<LineMatch> {
        let files = self.files.lock();
        let mut found = Vec::new();
        for file in &files.all {
            let entries = file.entries.iter().filter(|(_, it)| it.contains(&address));
            found.extend(entries.map(|entry| (&file.source.0, entry)));
        }
        found.sort_by_key(|(_, (_, network))| Reverse(network.prefix_len()));
        let found = found.into_iter().map(|(path, (line, network))| LineMatch {
            source: path.display().to_string(),
            priority: None,
            network: network.to_string(),
            line: line.clone(),
        });
        found.collect()
    }

    /// Uses the group's imported table of ISP lines for addresses that none of these files lists. Call it before
    /// [`Self::follow`].
    pub(crate) fn fall_back_to(&self, mut imported: watch::Receiver<Arc<LineTable>>) {
        self.take_in(&mut imported);
        *self.imported.lock() = Some(imported);
    }

    fn take_in(&self, imported: &mut watch::Receiver<Arc<LineTable>>) {
        let table = Arc::clone(&imported.borrow_and_update());
        let mut lines = self.lines.write();
        *lines = Arc::new(lines.with_imported(table));
    }

    /// Updates the mapping from networks to ISP lines whenever the files or the imported table change, until
    /// `shutdown`.
    pub(crate) async fn follow(self: &Arc<Self>, shutdown: &CancellationToken) {
        let imported = self.imported.lock().take();
        let follow_imported = async {
            let Some(mut imported) = imported else { return };
            while imported.changed().await.is_ok() {
                self.take_in(&mut imported);
            }
        };
        tokio::join!(shutdown.run_until_cancelled(follow_imported), self.follow_files(shutdown));
    }

    async fn follow_files(self: &Arc<Self>, shutdown: &CancellationToken) {
        let mut logged = Vec::new();
        while !self.files.lock().all.is_empty() {
            let files = Arc::clone(self);
            if let Err(error) = tokio::task::spawn_blocking(move || files.reload()).await {
                tracing::error!(%error, "reading the lines files ended abnormally");
            }
            let faults = self.faults();
            for reason in faults.iter().filter(|fault| !logged.contains(*fault)) {
                tracing::error!(reason = reason.as_str(), "a lines file cannot be used");
            }
            logged = faults;
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = tokio::time::sleep(LOOK) => {}
            }
        }
    }

    fn reload(&self) {
        let mut files = self.files.lock();
        if files.refresh() {
            let lines = files.lines();
            tracing::info!(ranges = lines.len(), "lines file reloaded");
            let mut current = self.lines.write();
            *current = Arc::new(lines.with_imported(current.imported()));
            files.is_saved = false;
        }
        if !std::mem::replace(&mut files.is_saved, true)
            && let Err(error) = files.save()
        {
            tracing::warn!(%error, "the last good lists of lines cannot be kept for a restart");
        }
        *self.faults.write() = files.faults();
    }
}

impl Files {
    /// Reads the files that have changed. Returns whether any list of networks has changed.
    fn refresh(&mut self) -> bool {
        let changed = self.all.iter_mut().map(Followed::refresh);
        changed.filter(|changed| *changed).count() > 0
    }

    fn lines(&self) -> Lines {
        Lines::new(self.all.iter().flat_map(|file| &file.entries))
    }

    fn faults(&self) -> Vec<Message> {
        let faults = self.all.iter().filter_map(|file| {
            let meanwhile = match file.entries.len() {
                _ if file.is_good => message!(
                    "local-last-good-list-stays-force",
                    "its last good list stays in force"
                ),
                0 => message!(
                    "local-clients-get-answers-line-default",
                    "its clients get the answers of the line default"
                ),
                count => message!(
                    "local-only-readable-networks-lines",
                    "only its {count} readable networks are on their lines"
                ),
            };
            Some(message!(
                "{source}: {fault}; {meanwhile}",
                source = file.source.0.display(),
                fault = file.fault.as_ref()?
            ))
        });
        faults.collect()
    }

    /// For each lines file (a list of IP networks with their ISP lines) that has errors, uses its last valid content,
    /// which was saved before the daemon restarted.
    fn restore(&mut self) {
        let path = self.last_good.as_ref();
        let path = path.filter(|_| self.all.iter().any(|file| !file.is_good));
        let saved = path.and_then(|path| serde_json::from_slice(&fs::read(path).ok()?).ok());
        let saved: Vec<(Source, Vec<ListEntry>)> = saved.unwrap_or_default();
        for (source, entries) in saved {
            let mut bad = self.all.iter_mut().filter(|file| !file.is_good);
            if let Some(file) = bad.find(|file| file.source == source) {
                (file.entries, file.is_good) = (entries, true);
            }
        }
    }

    fn save(&self) -> io::Result<()> {
        let good = self.all.iter().filter(|file| file.is_good);
        let good: Vec<_> = good.map(|file| (&file.source, &file.entries)).collect();
        let Some(path) = self.last_good.as_ref().filter(|_| !good.is_empty()) else {
            return Ok(());
        };
        let new = path.with_extension("new");
        let mut file = File::create(&new)?;
        file.write_all(&serde_json::to_vec(&good)?)?;
        file.sync_all()?;
        fs::rename(new, path)
    }
}

impl Followed {
    fn new(source: Source) -> Self {
        Self { source, stamp: None, entries: Vec::new(), is_good: false, fault: None }
    }

    /// Reads the file if it has changed. Returns whether its list of networks has changed.
    fn refresh(&mut self) -> bool {
        let (path, line) = &self.source;
        let stamp = fs::metadata(path).ok();
        let stamp = stamp.map(|it| (it.ino(), it.len(), it.ctime(), it.ctime_nsec()));
        if stamp.is_some() && stamp == self.stamp {
            return false;
        }
        self.stamp = stamp;
        let list = match portolan_types::text::read(path, Kind::Lines) {
            Ok(text) => LineList::parse(&text, line.as_ref()),
            Err(error) => {
                // Read the file again next time, because an I/O error may go away without a change of the file.
                let kind = error.kind();
                if !matches!(kind, ErrorKind::InvalidData | ErrorKind::FileTooLarge) {
                    self.stamp = None;
                }
                self.fault = Some(error.to_message());
                return false;
            }
        };
        self.fault = list.fault;
        if self.fault.is_some() && self.is_good {
            return false;
        }
        let was_good = std::mem::replace(&mut self.is_good, self.fault.is_none());
        let has_changed = was_good != self.is_good || self.entries != list.entries;
        self.entries = list.entries;
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(files: &LinesFiles, client: [u8; 4]) -> String {
        files.current().locate(client.into()).line.to_string()
    }

    #[test]
    fn a_broken_file_leaves_its_last_good_list_in_force_also_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let (path, other) = (directory.path().join("all"), directory.path().join("cu"));
        let sources = vec![(path.clone(), None), (other.clone(), LineCode::parse("CU").ok())];
        let open = || LinesFiles::open(sources.clone(), Some(directory.path()));
        fs::write(&path, "CT 10.0.0.0/8\nCT 11.0").unwrap();
        let files = open();
        assert_eq!(line(&files, [10, 0, 0, 1]), "CT", "better than nothing");
        assert_eq!(files.faults().len(), 2);

        fs::write(&path, "CMCC 10.0.0.0/8").unwrap();
        files.reload();
        fs::write(&other, "12.0.0.0/8").unwrap();
        for broken in [Some(""), Some("CU 10.0.0.0/8\nCU 11.0"), Some("\0"), None] {
            broken.map_or_else(|| fs::remove_file(&path), |it| fs::write(&path, it)).unwrap();
            files.reload();
            for files in [&files, &open()] {
                assert_eq!(line(files, [10, 0, 0, 1]), "CMCC", "{broken:?}");
                assert_eq!(line(files, [12, 0, 0, 1]), "CU", "the other file counts");
                assert!(files.faults()[0].contains("last good list"), "{broken:?}");
            }
        }
        fs::write(&path, "CU 10.0.0.0/8").unwrap();
        files.reload();
        assert_eq!(line(&files, [10, 0, 0, 1]), "CU");
        assert!(files.faults().is_empty());
    }
}
