//! Takes data from a server, and leaves it its identity.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use portolan_tests::{Flavour, RedisServer, files, truncate};
use tempfile::TempDir;

/// A copy of a server's data, as a snapshot of its disk would have it.
#[derive(Debug)]
pub(crate) struct Snapshot(TempDir);

impl Snapshot {
    pub(crate) fn take(server: &RedisServer) -> Self {
        let snapshot = Self(TempDir::new().expect("create a temporary directory"));
        server.pause();
        copy(&store(server), &snapshot.path());
        server.resume();
        snapshot
    }

    /// Puts it in the place of a dead server's data.
    pub(crate) fn restore(&self, server: &RedisServer) {
        empty(server);
        copy(&self.path(), &store(server));
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("store")
    }
}

/// Removes all data of a dead server.
pub(crate) fn empty(server: &RedisServer) {
    fs::remove_dir_all(store(server)).expect("remove the server's data");
}

/// Cuts up to `bytes` off a dead server's WAL or append-only file, as a power failure does.
pub(crate) fn cut_log(server: &RedisServer, bytes: u64) {
    let is_log = |file: &PathBuf| {
        let name = file.to_string_lossy();
        name.ends_with(".log") || name.ends_with(".incr.aof")
    };
    let logs = files(&store(server)).into_iter().filter(is_log);
    let logs = logs.map(|file| (fs::metadata(&file).expect("a log's size"), file));
    let newest = logs
        .filter(|(about, _)| about.len() > 0)
        .max_by_key(|(about, _)| about.modified().expect("a log's time"));
    let (about, log) = newest.expect("a server that has taken writes has a log");
    truncate(&log, bytes.min(about.len() / 2));
}

/// The directory with a server's keys. Its `nodes.conf` is not in it.
fn store(server: &RedisServer) -> PathBuf {
    server.data().join(match server.flavour() {
        Flavour::Kvrocks => "db",
        Flavour::Redis7 | Flavour::Redis8 | Flavour::Valkey9 => "appendonlydir",
    })
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    let from = from.display();
    assert!(copied.expect("run cp").success(), "cannot copy {from}");
}
