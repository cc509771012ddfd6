//! A system clock of one member's own, through libfaketime. Its monotonic clock stays real, as after a real step.

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;

use crate::Daemon;

/// A clock that a test can step. It is right at first.
#[derive(Debug)]
pub struct WallClock(TempDir);

impl Default for WallClock {
    fn default() -> Self {
        let clock = Self(TempDir::new().expect("create a temporary directory"));
        clock.set(0);
        clock
    }
}

impl WallClock {
    fn file(&self) -> PathBuf {
        self.0.path().join("offset")
    }

    /// Has a member run by this clock.
    pub fn install(&self, member: Daemon) -> Daemon {
        let library =
            format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        assert!(fs::exists(&library).unwrap(), "install libfaketime");
        member
            .variable("LD_PRELOAD", &library)
            .variable("FAKETIME_TIMESTAMP_FILE", &self.file().to_string_lossy())
            .variable("FAKETIME_CACHE_DURATION", "1")
            .variable("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .variable("NO_FAKE_STAT", "1")
    }

    /// Sets it so many seconds ahead of the real time. A running member sees that within two seconds.
    pub fn set(&self, seconds: i64) {
        let unfinished = self.0.path().join("new");
        fs::write(&unfinished, format!("{seconds:+}\n"))
            .and_then(|()| fs::rename(unfinished, self.file()))
            .expect("set a clock");
    }
}
