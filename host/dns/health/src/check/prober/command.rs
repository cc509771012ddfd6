//! Health checks that run a command which this member's operator has enabled.

use std::io;
use std::net::IpAddr;
use std::process::{ExitStatus, Stdio};

use futures_util::FutureExt as _;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use portolan_types::{Message, message};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};

use crate::check::probe::ProbeFailure;

/// The environment variable with the address to check.
const ADDRESS: &str = "PORTOLAN_ADDRESS";
/// How many characters of a check command's output are shown in the check's result.
const MAX_WORDS: usize = 200;
/// How many bytes of a command's output are kept while it runs.
const MAX_KEPT: usize = 4096;

/// Runs a command. Exit status 0 means up, and any other status means down. A command that was killed by a signal gives
/// no result.
pub(super) async fn run(
    name: &str,
    program: &str,
    arguments: &[String],
    address: IpAddr,
) -> Result<(), ProbeFailure> {
    let unable = |error: &io::Error| {
        ProbeFailure::Unable(message!(
            "check-command-cannot-run",
            "the command {name} cannot be run: {error}"
        ))
    };
    let mut group = Group::start(program, arguments, address).map_err(|error| unable(&error))?;
    let (status, said) = group.finish().await.map_err(|error| unable(&error))?;
    match (status.success(), status.code()) {
        (true, _) => Ok(()),
        (false, Some(code)) => Err(ProbeFailure::Down(sentence(name, code, &said))),
        (false, None) => Err(ProbeFailure::Unable(message!(
            "check-command-ended-by",
            "the command {name} ended by {status}"
        ))),
    }
}

/// A running command and its child processes, in a process group of their own. Dropping this value before the command
/// ends, for example at the deadline, kills the whole group, so that no child of a shell survives.
struct Group(Child);

impl Group {
    fn start(program: &str, arguments: &[String], address: IpAddr) -> io::Result<Self> {
        let mut command = Command::new(program);
        command
            .args(arguments)
            .env_clear()
            .env(ADDRESS, address.to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true);
        if let Some(path) = std::env::var_os("PATH") {
            command.env("PATH", path);
        }
        command.spawn().map(Self)
    }

    /// Waits for the command itself, not for processes that it left running. Returns its status and what it
    /// wrote to standard error.
    async fn finish(&mut self) -> io::Result<(ExitStatus, Vec<u8>)> {
        let mut said = Vec::new();
        let Some(mut stderr) = self.0.stderr.take() else {
            return Ok((self.0.wait().await?, said));
        };
        let status = tokio::select! {
            status = self.0.wait() => status?,
            () = keep_reading(&mut stderr, &mut said) => self.0.wait().await?,
        };
        // The end of the command's output may still be in the pipe.
        let _rest = keep_reading(&mut stderr, &mut said).now_or_never();
        Ok((status, said))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // The process ID stays reserved until the child has been waited for, so the signal cannot hit another process.
        let id = self.0.id().and_then(|id| i32::try_from(id).ok());
        if let Some(id) = id {
            // An error means that the process group has already ended.
            let _ = killpg(Pid::from_raw(id), Signal::SIGKILL);
        }
    }
}

/// Reads a stream to its end, so that the writer never blocks, and keeps only the first bytes.
async fn keep_reading(from: &mut (impl AsyncRead + Unpin), kept: &mut Vec<u8>) {
    let mut buffer = [0; 1024];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        let room = MAX_KEPT - kept.len();
        kept.extend_from_slice(&buffer[..length.min(room)]);
    }
}

fn sentence(name: &str, code: i32, said: &[u8]) -> Message {
    let said = String::from_utf8_lossy(said);
    let first_line = said.lines().map(str::trim).find(|line| !line.is_empty());
    match first_line {
        None => message!(
            "check-the-command-ended-with-status",
            "the command {name} ended with status {code}"
        ),
        Some(line) => {
            let visible = line.chars().filter(|c| !c.is_control()).take(MAX_WORDS);
            let line = Message::verbatim(String::from_iter(visible));
            message!(
                "check-command-ended-status",
                "the command {name} ended with status {code}: {line}"
            )
        }
    }
}
