//! A temporary directory that is removed even if the demo gets SIGKILL.
//!
//! A child process, the janitor, creates the directory and blocks reading a pipe. The demo and its servers hold the
//! write end, so the read returns when the last of them has died. The janitor then removes the directory.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind, PipeWriter, Write as _};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;
use tokio::sync::Mutex;

use crate::demo::process::this_program;

/// The directory that holds all data and logs of the demo.
pub(crate) struct Directory {
    path: PathBuf,
    in_use: PipeWriter,
    janitor: Mutex<Child>,
}

impl Directory {
    pub(crate) async fn create() -> anyhow::Result<Self> {
        let (reader, in_use) = io::pipe()?;
        let mut command = this_program();
        command.args(["demo", "--janitor"]).stdin(reader);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut janitor = command.spawn().context("cannot start a child process")?;
        let mut path = Vec::new();
        if let Some(output) = janitor.stdout.take() {
            BufReader::new(output).read_until(0, &mut path).await?;
        }
        if path.pop() != Some(0) {
            let reason = janitor.wait_with_output().await?.stderr;
            let reason = String::from_utf8_lossy(&reason);
            let reason = reason.trim().trim_start_matches("portolan: ");
            bail!("cannot create a temporary directory: {reason}; name another place in TMPDIR");
        }
        Ok(Self { path: OsString::from_vec(path).into(), in_use, janitor: Mutex::new(janitor) })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a pipe handle that keeps the temporary directory alive: the cleanup process removes the directory only
    /// when all such handles are closed. Pass it to a server process as stdin, so that it stays open until that server
    /// exits.
    pub(crate) fn hold(&self) -> io::Result<PipeWriter> {
        self.in_use.try_clone()
    }

    /// Removes the directory at once. All servers must have ended.
    pub(crate) async fn remove(&self) -> anyhow::Result<()> {
        match fs::remove_dir_all(&self.path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot remove {}", self.path.display()))
            }
            _ => Ok(self.janitor.lock().await.kill().await?),
        }
    }
}

/// The main function of the janitor process: creates the temporary directory, prints its path, and removes it when
/// stdin closes.
pub(crate) fn run_janitor() -> anyhow::Result<()> {
    let directory = tempfile::Builder::new()
        .prefix("portolan-demo-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir()?;
    let mut output = io::stdout();
    output.write_all(&[directory.path().as_os_str().as_bytes(), b"\0"].concat())?;
    output.flush()?;
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(directory.close()?)
}
