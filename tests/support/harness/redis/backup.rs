//! Copies of a server's data files.

use std::path::Path;
use std::{fs, io};

use tempfile::TempDir;

use super::{Flavour, RedisServer};
use crate::resp::Resp;
use crate::wait::eventually;

/// A copy of a server's data directory.
#[derive(Debug)]
pub struct DataBackup(TempDir);

impl RedisServer {
    /// Copies its data directory, after it has saved a snapshot if it has no log. It stands still for that moment.
    pub async fn back_up(&self) -> DataBackup {
        let has_log =
            self.flavour() == Flavour::Kvrocks || self.config("appendonly").await == "yes";
        eventually("the server has saved its data", async || match has_log {
            true => {
                let is_rewriting =
                    self.info("aof_rewrite_in_progress").await.is_some_and(|it| it == "1");
                (!is_rewriting).then_some(()).ok_or_else(|| "it rewrites its log".to_owned())
            }
            false => {
                self.try_call(&["SAVE"]).await?.error().map_or(Ok(()), |it| Err(it.to_owned()))
            }
        })
        .await;
        let copy = TempDir::new().expect("create a temporary directory");
        self.pause();
        let copied = copy_folder(&self.data(), copy.path());
        self.resume();
        copied.expect("copy the data directory");
        DataBackup(copy)
    }

    /// Kills it, and replaces its data directory.
    pub fn put_in_place(&mut self, backup: &DataBackup) {
        self.wipe();
        copy_folder(backup.0.path(), &self.data()).expect("copy the backup");
    }

    /// Stops it as a service manager does, so that it saves its data if it has save points.
    pub async fn shut_down(&mut self) {
        // The server closes the connection without an answer. A replica refuses while it writes its first log.
        eventually("the server agrees to stop", async || {
            let reply = self.try_call(&["SHUTDOWN"]).await.ok();
            reply.as_ref().and_then(Resp::error).map_or(Ok(()), |error| Err(error.to_owned()))
        })
        .await;
        eventually("the server has ended", async || {
            self.has_ended().then_some(()).ok_or("it runs")
        })
        .await;
        self.kill();
    }
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy_folder(&entry.path(), &target)?,
            // A child process may still be saving, and rename its temporary file.
            false if entry.file_name().to_string_lossy().starts_with("temp-") => {}
            false => drop(fs::copy(entry.path(), target)?),
        }
    }
    Ok(())
}
