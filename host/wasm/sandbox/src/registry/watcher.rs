//! Decides when to rescan the plugin directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use notify::event::ModifyKind;
use notify::{Event, EventKind, RecommendedWatcher, RecursiveMode, Watcher as _};
use tokio::{sync::Notify, time::timeout};

use super::files::is_plugin;

/// Files are read once none has changed for this long, because copying takes a while.
const SETTLE: Duration = Duration::from_millis(250);

/// The longest delay from the first change to a rescan, so that a constantly changing file does not delay the others.
const LATEST: Duration = Duration::from_secs(2);

/// The directory is rescanned this often even without a notification, because not every file system sends
/// notifications.
const RESCAN: Duration = Duration::from_secs(15);

/// Watches a plugin directory for changes.
pub(super) struct Watcher {
    stirred: Arc<Notify>,
    _watcher: Option<RecommendedWatcher>,
}

impl Watcher {
    /// Watches the plugin directory `dir` for file changes. If that is not possible, changes are found only by the
    /// periodic rescan of the directory.
    pub(super) fn new(dir: &Path) -> Self {
        let stirred = Arc::new(Notify::new());
        let heard = {
            let stirred = stirred.clone();
            move |event: notify::Result<Event>| {
                if event.is_ok_and(|event| concerns_plugins(&event)) {
                    stirred.notify_one();
                }
            }
        };
        let watcher = notify::recommended_watcher(heard).and_then(|mut watcher| {
            watcher.watch(dir, RecursiveMode::NonRecursive)?;
            Ok(watcher)
        });
        let watcher = watcher.inspect_err(|error| {
            tracing::warn!(dir = %dir.display(), %error, every = ?RESCAN, "cannot watch the plugin directory; reading it periodically");
        });
        Self { stirred, _watcher: watcher.ok() }
    }

    /// Waits until it is time to read the directory.
    pub(super) async fn due(&self) {
        if timeout(RESCAN, self.stirred.notified()).await.is_ok() {
            let settled = async { while timeout(SETTLE, self.stirred.notified()).await.is_ok() {} };
            let _ = timeout(LATEST, settled).await;
        }
    }
}

/// Whether a plugin file may have changed.
fn concerns_plugins(event: &Event) -> bool {
    // Count every rename, because a renamed directory can change where symbolic links lead. Kubernetes updates a
    // mounted ConfigMap in this way.
    let is_rename = matches!(event.kind, EventKind::Modify(ModifyKind::Name(_)));
    if is_rename || event.need_rescan() || event.paths.is_empty() {
        return true;
    }
    // A signature is named after its plugin: `a.wasm.minisig`.
    let concerns = |path: &PathBuf| is_plugin(path) || is_plugin(&path.with_extension(""));
    !event.kind.is_access() && event.paths.iter().any(concerns)
}

#[cfg(test)]
mod tests {
    use notify::event::{AccessKind, CreateKind, DataChange, Flag, RenameMode};
    use tokio::time::{Instant, sleep};

    use super::*;

    #[test]
    fn only_events_that_may_affect_plugins_trigger_a_rescan() {
        let written = EventKind::Modify(ModifyKind::Data(DataChange::Any));
        let renamed = EventKind::Modify(ModifyKind::Name(RenameMode::To));
        let at = |kind, path: &str| Event::new(kind).add_path(path.into());
        for (event, expected) in [
            (at(written, "/plugins/a.wasm"), true),
            (at(written, "/plugins/a.wasm.minisig"), true),
            (at(written, "/plugins/a.log"), false),
            (at(written, "/plugins/.a.wasm"), false),
            (at(EventKind::Create(CreateKind::File), "/plugins/notes"), false),
            (at(EventKind::Access(AccessKind::Any), "/plugins/a.wasm"), false),
            (at(renamed, "/plugins/..data"), true),
            (Event::new(written), true),
            (Event::new(EventKind::Other).set_flag(Flag::Rescan), true),
        ] {
            assert_eq!(concerns_plugins(&event), expected, "{event:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn constantly_changing_directory_is_still_rescanned() {
        let watcher = Watcher { stirred: Arc::default(), _watcher: None };
        let stirred = watcher.stirred.clone();
        let busy = tokio::spawn(async move {
            loop {
                stirred.notify_one();
                sleep(SETTLE / 2).await;
            }
        });
        let began = Instant::now();
        watcher.due().await;
        let waited = began.elapsed();
        assert!((LATEST..LATEST + SETTLE).contains(&waited), "{waited:?}");

        // Once the changes stop, the next rescan comes after the short settling time.
        busy.abort();
        watcher.stirred.notify_one();
        let began = Instant::now();
        watcher.due().await;
        assert!(began.elapsed() < 2 * SETTLE, "{:?}", began.elapsed());
    }
}
