//! Backups at regular intervals, in a directory of this member.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use parking_lot::Mutex;
use portolan_consensus::files::UNFINISHED;
use portolan_consensus::{Member, MemberId, Revision};
use portolan_types::{Message, ToMessage as _, message, now_ms, unix_ms};
use prometheus::{IntGauge, Registry};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::file::BackupFile;
use crate::write::Backup;

/// The pause after a backup that failed.
const RETRY: Duration = Duration::from_secs(60);
/// How often a member that is not ready yet is asked again.
const NOT_READY: Duration = Duration::from_secs(1);

/// The name of a backup's file ends like this.
const ENDING: &str = ".backup";

/// When this member writes backups, and where.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupOptions {
    /// The directory; created if it does not exist. Without it, this member writes none.
    pub directory: Option<PathBuf>,
    /// The time from one backup to the next, in milliseconds.
    pub every_ms: NonZeroU64,
    /// How many of this member's backups stay in the directory.
    pub keep: NonZeroUsize,
}

impl Default for BackupOptions {
    fn default() -> Self {
        const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
        Self {
            directory: None,
            every_ms: NonZeroU64::new(DAY_MS).unwrap_or(NonZeroU64::MIN),
            keep: NonZeroUsize::new(7).unwrap_or(NonZeroUsize::MIN),
        }
    }
}

/// Writes this member's automatic backups.
pub struct Backups {
    member: Member,
    options: watch::Sender<BackupOptions>,
    state: Mutex<State>,
    last_success: IntGauge,
}

#[derive(Default)]
struct State {
    /// When the newest good backup was made. Milliseconds since 1970.
    made_ms: Option<u64>,
    failure: Option<BackupFailure>,
}

/// Backups that fail since some time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupFailure {
    /// Since when. Milliseconds since 1970.
    pub since_ms: u64,
    /// Why the last attempt failed.
    pub reason: Message,
}

impl Backups {
    /// The backups of this member; [`Backups::run`] writes them.
    ///
    /// # Errors
    /// When `registry` has their metric already.
    pub fn new(
        member: Member,
        options: BackupOptions,
        registry: &Registry,
    ) -> Result<Arc<Self>, prometheus::Error> {
        let last_success = IntGauge::new(
            "portolan_backup_last_success_timestamp_seconds",
            "When this member made its newest automatic backup; 0 without one.",
        )?;
        registry.register(Box::new(last_success.clone()))?;
        Ok(Arc::new(Self {
            member,
            options: watch::Sender::new(options),
            state: Mutex::default(),
            last_success,
        }))
    }

    /// When the newest good backup was made, in milliseconds since 1970.
    pub fn last_ms(&self) -> Option<u64> {
        self.state.lock().made_ms
    }

    /// Why there is no newer backup, if the last attempt failed.
    pub fn failure(&self) -> Option<BackupFailure> {
        self.state.lock().failure.clone()
    }

    /// Goes on with other options.
    pub fn reconfigure(&self, options: BackupOptions) {
        self.options.send_if_modified(|present| std::mem::replace(present, options) != *present);
    }

    /// Writes backups until `stop`, while this member has a directory for them.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut changes = self.options.subscribe();
        while !stop.is_cancelled() {
            let options = changes.borrow_and_update().clone();
            tokio::select! {
                () = self.repeat(options) => {}
                _ = changes.changed() => self.state.lock().failure = None,
                () = stop.cancelled() => {}
            }
        }
    }

    async fn repeat(&self, BackupOptions { directory, every_ms, keep }: BackupOptions) {
        let Some(directory) = directory else {
            return std::future::pending().await;
        };
        let backups = &BackupDirectory { directory, member: self.member.id() };
        // If the directory cannot be read, the first backup will say so.
        let known = backups.list().unwrap_or_default();
        if let Some(newest) = known.last() {
            self.succeeded(newest.at_ms);
        }
        loop {
            sleep(self.pause(every_ms.get())).await;
            while self.member.lifecycle().ready().await.is_err() {
                sleep(NOT_READY).await;
            }
            match self.make(backups, keep).await {
                Ok(at_ms) => self.succeeded(at_ms),
                Err(reason) => {
                    self.failed(reason);
                    sleep(RETRY).await;
                }
            }
        }
    }

    /// The time until the next backup. A clock that was turned back does not put it off for long.
    fn pause(&self, every_ms: u64) -> Duration {
        let due_ms = self.last_ms().map_or(0, |made| made.saturating_add(every_ms));
        Duration::from_millis(due_ms.saturating_sub(now_ms()).min(every_ms))
    }

    /// Writes a backup, and returns when it was made.
    async fn make(&self, backups: &BackupDirectory, keep: NonZeroUsize) -> Result<u64, Message> {
        let backup = Backup::of(&self.member).await;
        let backup = backup.map_err(|error| error.to_message())?;
        let at_ms = backup.header().at_ms;
        let backups = backups.clone();
        let written = tokio::task::spawn_blocking(move || backups.add(backup, keep)).await;
        written.map_err(Message::verbatim)??;
        Ok(at_ms)
    }

    fn succeeded(&self, at_ms: u64) {
        let seconds = i64::try_from(at_ms / 1_000).unwrap_or(i64::MAX);
        self.last_success.set(seconds);
        *self.state.lock() = State { made_ms: Some(at_ms), failure: None };
    }

    fn failed(&self, reason: Message) {
        tracing::error!(reason = reason.as_str(), "the automatic backup has failed");
        let mut state = self.state.lock();
        let since_ms = state.failure.as_ref().map_or_else(now_ms, |it| it.since_ms);
        state.failure = Some(BackupFailure { since_ms, reason });
    }
}

/// The backups of one member in a directory. Others may use the same one.
#[derive(Debug, Clone)]
struct BackupDirectory {
    directory: PathBuf,
    member: MemberId,
}

/// A backup in a directory, as its name describes it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct DatedBackup {
    at_ms: u64,
    name: String,
}

impl BackupDirectory {
    /// Writes a backup. Removes old ones only after that.
    fn add(&self, backup: Backup, keep: NonZeroUsize) -> Result<(), Message> {
        let at = |path: &Path| {
            let path = path.display().to_string();
            move |error: io::Error| message!("{path}: {error}")
        };
        fs::create_dir_all(&self.directory).map_err(at(&self.directory))?;
        let header = backup.header();
        let name = self.name(header.at_ms, header.revision);
        let path = self.directory.join(&name);
        let mut file = BackupFile::create(&path).map_err(at(&path))?;
        for part in backup {
            let written = part.and_then(|part| file.write(&part));
            written.map_err(at(&path))?;
        }
        let finished = file.finish();
        let summary =
            finished.map_err(|error| message!("{path}: {error}", path = path.display()))?;
        tracing::info!(
            file = %path.display(), rows = summary.rows, bytes = summary.bytes,
            "wrote a backup"
        );
        if let Err(error) = self.thin_out(keep) {
            // The new one is good.
            tracing::warn!(%error, directory = %self.directory.display(), "cannot remove old backups");
        }
        Ok(())
    }

    /// Removes all but the newest, and what was left unfinished when a daemon was ended.
    fn thin_out(&self, keep: NonZeroUsize) -> io::Result<()> {
        let is_unfinished = |name: &String| {
            let finished = name.strip_suffix(UNFINISHED);
            finished.is_some_and(|name| self.parse(name).is_some())
        };
        let unfinished = names(&self.directory)?.into_iter().filter(is_unfinished);
        let backups = self.list()?;
        let old = backups.len().saturating_sub(keep.get());
        let old = backups.into_iter().take(old).map(|it| it.name);
        for name in unfinished.chain(old) {
            fs::remove_file(self.directory.join(name))?;
        }
        Ok(())
    }

    /// The backups, oldest first.
    fn list(&self) -> io::Result<Vec<DatedBackup>> {
        let names = names(&self.directory)?.into_iter();
        let found = names.filter_map(|name| {
            let at_ms = self.parse(&name)?;
            Some(DatedBackup { at_ms, name })
        });
        let mut found: Vec<DatedBackup> = found.collect();
        found.sort();
        Ok(found)
    }

    /// `member-1-2026-11-21T20-15-34Z-r1042.backup`: a time without colons, which some file systems refuse.
    fn name(&self, at_ms: u64, revision: Revision) -> String {
        // The last moment of the year 9999, after which this notation ends.
        const LAST_MS: u64 = 253_402_300_799_999;
        let at = UNIX_EPOCH + Duration::from_millis(at_ms.min(LAST_MS));
        let at = humantime::format_rfc3339_seconds(at).to_string();
        let at = at.replace(':', "-");
        format!("member-{}-{at}-r{revision}{ENDING}", self.member)
    }

    /// When the backup with this name was made; none if it is not this member's.
    fn parse(&self, name: &str) -> Option<u64> {
        let rest = name.strip_prefix(&format!("member-{}-", self.member))?;
        let (at, revision) = rest.strip_suffix(ENDING)?.rsplit_once("-r")?;
        revision.parse::<u64>().ok()?;
        let (date, time) = at.split_once('T')?;
        let at = format!("{date}T{}", time.replace('-', ":"));
        humantime::parse_rfc3339(&at).ok().map(unix_ms)
    }
}

/// The names in a directory.
fn names(directory: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(directory)?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_tells_the_time_and_whose_it_is() {
        let backups = |member| BackupDirectory { directory: PathBuf::new(), member };
        let name = backups(1).name(1_795_292_134_999, Revision(1042));
        assert_eq!(name, "member-1-2026-11-21T20-15-34Z-r1042.backup");
        assert_eq!(backups(1).parse(&name), Some(1_795_292_134_000));
        assert_eq!(backups(11).parse(&name), None);
        for other in [
            format!("{name}.new"),
            name.replace("r1042", ""),
            name.replace("21T", "41T"),
            "notes".to_owned(),
        ] {
            assert_eq!(backups(1).parse(&other), None, "{other}");
        }
    }

    #[test]
    fn the_newest_are_kept_and_other_files_stay() {
        let temp = tempfile::tempdir().unwrap();
        let backups = BackupDirectory { directory: temp.path().to_owned(), member: 1 };
        let other = BackupDirectory { member: 2, ..backups.clone() };
        let names: Vec<String> =
            (1..=4).map(|day| backups.name(day * 86_400_000, Revision(9 - day))).collect();
        let others = [other.name(0, Revision(1)), "notes".to_owned()];
        let unfinished = [format!("{}{UNFINISHED}", names[0])];
        for name in names.iter().chain(&others).chain(&unfinished) {
            fs::write(temp.path().join(name), "").unwrap();
        }
        backups.thin_out(NonZeroUsize::new(2).unwrap()).unwrap();
        let left = backups.list().unwrap().into_iter().map(|kept| kept.name);
        assert_eq!(left.collect::<Vec<_>>(), names[2..]);
        assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 4);
    }
}
