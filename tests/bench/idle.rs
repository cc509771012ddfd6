//! What a member with all included plugins costs while it does nothing, and the size of the program.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use portolan_tests::{Daemon, binary, built_plugins, eventually};
use tempfile::TempDir;
use tokio::time::sleep;

use crate::report::MEBIBYTE;
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, progress};

/// Processor time is counted in steps of 10 ms.
const IDLE_FOR: Duration = Duration::from_secs(40);

pub(crate) async fn measure(directory: &Path) -> [Verdict; 3] {
    progress("idling");
    let home = TempDir::new_in(directory).expect("create the daemon's home");
    let mut daemon = Daemon::new(home.path(), 1).plugins(&built_plugins());
    daemon.start_ready().await;
    eventually("the plugins are ready", async || {
        let list = daemon.client().get("/api/v1/plugins").await.json();
        let mut plugins = list["plugins"].as_array().expect("a list").iter();
        plugins
            .all(|it| it["state"] == "ready")
            .then_some(())
            .ok_or("not yet")
    })
    .await;
    sleep(SETTLE).await;
    let (process, before) = (daemon.running(), daemon.running().cpu_seconds());
    sleep(IDLE_FOR).await;
    let share = (process.cpu_seconds() - before) / IDLE_FOR.as_secs_f64();

    let stripped = home.path().join("stripped");
    let status = Command::new("strip")
        .arg("-o")
        .arg(&stripped)
        .arg(binary())
        .status();
    assert!(status.expect("run strip (package binutils)").success());
    let size = fs::metadata(stripped).expect("the stripped program").len();
    [
        at_most(
            "idle, twelve plugins: MiB".into(),
            50.0,
            process.resident_bytes() as f64 / MEBIBYTE,
        ),
        at_most(
            "idle, twelve plugins: % of a core".into(),
            0.2,
            100.0 * share,
        ),
        at_most(
            "program, stripped: MiB".into(),
            40.0,
            size as f64 / MEBIBYTE,
        ),
    ]
}
