//! Backups at regular intervals, in a directory of this member.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::{Error, Member, State};
use portolan_types::{Message, ToMessage as _, now_ms};
use prometheus::{IntGauge, Registry};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::directory::BackupDirectory;
use crate::write::Backup;

/// The pause after a backup that failed.
const RETRY: Duration = Duration::from_secs(60);
/// How often to check again whether the member has become ready for a backup.
const NOT_READY: Duration = Duration::from_secs(1);

type Attachments = Box<dyn Fn(&State) -> Vec<PathBuf> + Send + Sync>;

/// When this member writes backups, and where.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupOptions {
    /// The directory for the backups; created if it does not exist. Without it, this member writes no automatic
    /// backups.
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
    state: Mutex<Outcome>,
    last_success: IntGauge,
    attachments: OnceLock<Attachments>,
}

#[derive(Default)]
struct Outcome {
    /// When the newest good backup was made. Milliseconds since 1970.
    made_ms: Option<u64>,
    failure: Option<BackupFailure>,
}

/// An ongoing failure of the automatic backups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupFailure {
    /// Since when backups have been failing. Milliseconds since 1970.
    pub since_ms: u64,
    /// Why the last attempt failed.
    pub reason: Message,
}

impl Backups {
    /// Sets up the automatic backups of this member. [`Backups::run`] writes them.
    ///
    /// # Errors
    /// If the backup metric is already in `registry`.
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
        let ((options, present), id) = (watch::channel(options), member.id());
        member.lifecycle().disk_budget().may_remove(move || {
            let directory = present.borrow().directory.clone();
            directory
                .map(|directory| BackupDirectory { directory, member: id }.expendable())
                .unwrap_or_default()
        });
        Ok(Arc::new(Self {
            member,
            options,
            state: Mutex::default(),
            last_success,
            attachments: OnceLock::new(),
        }))
    }

    /// Makes each backup include the files that `list` returns. Only the first call has an effect.
    pub fn attach(&self, list: impl Fn(&State) -> Vec<PathBuf> + Send + Sync + 'static) {
        let _ = self.attachments.set(Box::new(list));
    }

    /// Begins a backup of the store, including extra files such as plugin components. Returns the same errors as
    /// [`Backup::of`].
    pub async fn begin(&self) -> Result<Backup, Error> {
        let backup = Backup::of(&self.member).await?;
        let files = self.attachments.get().map_or_default(|list| list(backup.contents.state()));
        Ok(backup.with_files(files))
    }

    /// When the newest good backup was made, in milliseconds since 1970.
    pub fn last_ms(&self) -> Option<u64> {
        self.state.lock().made_ms
    }

    /// Why there is no newer backup, if the last attempt failed.
    pub fn failure(&self) -> Option<BackupFailure> {
        self.state.lock().failure.clone()
    }

    /// Switches the automatic backups to new options.
    pub fn reconfigure(&self, options: BackupOptions) {
        self.options.send_if_modified(|present| std::mem::replace(present, options) != *present);
    }

    /// Writes automatic backups until `stop` is cancelled, but only while this member has a backup directory
    /// configured.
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
        // An unreadable directory is ignored here, because the first backup will report it.
        if let Some(at_ms) = backups.last_ms() {
            self.succeeded(at_ms);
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
                    sleep(RETRY.min(Duration::from_millis(every_ms.get()))).await;
                }
            }
        }
    }

    /// The time until the next backup. It is at most one interval, even if the clock was set back.
    fn pause(&self, every_ms: u64) -> Duration {
        let due_ms = self.last_ms().map_or(0, |made| made.saturating_add(every_ms));
        Duration::from_millis(due_ms.saturating_sub(now_ms()).min(every_ms))
    }

    /// Writes a backup, and returns when it was made.
    async fn make(&self, backups: &BackupDirectory, keep: NonZeroUsize) -> Result<u64, Message> {
        let backup = self.begin().await.map_err(|error| error.to_message())?;
        let at_ms = backup.header().at_ms;
        let (backups, budget) = (backups.clone(), self.member.lifecycle().disk_budget());
        let written = tokio::task::spawn_blocking(move || backups.add(backup, keep, &budget)).await;
        written.map_err(Message::verbatim)??;
        Ok(at_ms)
    }

    fn succeeded(&self, at_ms: u64) {
        let seconds = i64::try_from(at_ms / 1_000).unwrap_or(i64::MAX);
        self.last_success.set(seconds);
        *self.state.lock() = Outcome { made_ms: Some(at_ms), failure: None };
    }

    fn failed(&self, reason: Message) {
        tracing::error!(reason = reason.as_str(), "the automatic backup has failed");
        let mut state = self.state.lock();
        let since_ms = state.failure.as_ref().map_or_else(now_ms, |it| it.since_ms);
        state.failure = Some(BackupFailure { since_ms, reason });
    }
}
