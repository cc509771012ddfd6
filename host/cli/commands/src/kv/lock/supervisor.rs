//! The process between `portolan kv lock` and its command. It ends only when all processes of the command have ended.
//!
//! A process group cannot guarantee that all processes of the command are found: a child may leave the group, and a
//! command at a terminal has no group of its own. So the supervisor is a subreaper (prctl(2)), and every orphaned
//! descendant becomes its child. As a separate process it has no other children, and it outlives a `portolan kv lock`
//! that is killed.

use std::collections::HashSet;
use std::fs;
use std::io::{self, IsTerminal as _, stdin};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{self, ExitStatus};
use std::time::Duration;

use clap::Args;
use nix::errno::Errno;
use nix::sys::prctl::{set_child_subreaper, set_pdeathsig};
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};
use nix::unistd::{Pid, getppid};
use tokio::process::{Child, Command};
use tokio::signal::unix;
use tokio::time::{Instant, timeout};

use crate::ClientError;
use crate::signals::{Signals, handle, is_from_keyboard};

/// The path of the running executable, which stays valid if an upgrade replaces the file.
const THIS_PROGRAM: &str = "/proc/self/exe";
/// The signal with which `portolan kv lock` tells the process that supervises its command that the lock is lost.
pub(super) const LOST: Signal = Signal::SIGUSR1;
/// How long the processes that a command leaves behind have between SIGTERM and SIGKILL. The lock is held meanwhile.
const GRACE: Duration = Duration::from_secs(2);
/// How often to scan for orphaned processes that have become children of this subreaper, because no signal announces
/// them.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The arguments of the helper process that runs the command of `portolan kv lock` and ends all of the command's
/// descendants.
#[derive(Debug, Args)]
pub struct Supervisor {
    /// The process that holds the lock
    holder: i32,
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

impl Supervisor {
    /// Starts the helper process that runs `command` and ends all of its descendants.
    pub(super) fn start(command: &[String], revision: u64) -> io::Result<Child> {
        let mut supervisor = Command::new(THIS_PROGRAM);
        supervisor
            .arg0("portolan")
            .args(["supervise", &process::id().to_string(), "--"])
            .args(command)
            .env("PORTOLAN_LOCK_REVISION", revision.to_string());
        if has_own_groups() {
            supervisor.process_group(0);
        }
        supervisor.spawn()
    }

    /// Runs the command, then terminates any of its descendants that still run, and exits with the command's status.
    pub(crate) async fn run(self) -> Result<(), ClientError> {
        let program = &self.command[0];
        let failed = |error| ClientError::Failed(format!("cannot run {program}: {error}"));
        let (mut signals, mut lost) = (Signals::new()?, handle(LOST)?);
        let mut ended = handle(Signal::SIGCHLD)?;
        set_child_subreaper(true)
            .and_then(|()| set_pdeathsig(LOST))
            .map_err(|error| failed(io::Error::from(error)))?;
        if getppid().as_raw() != self.holder {
            return Err(ClientError::Failed("the lock's holder has ended".to_owned()));
        }
        let mut family = Family::start(&self.command).map_err(failed)?;
        let grace = loop {
            tokio::select! {
                biased;
                _ = lost.recv() => break Duration::ZERO,
                _ = ended.recv() => {
                    family.reap();
                    if family.code.is_some() {
                        break GRACE;
                    }
                }
                signal = signals.next() => if family.has_group || !is_from_keyboard(signal) {
                    family.signal(signal);
                },
            }
        };
        let is_in_time = tokio::select! {
            biased;
            _ = lost.recv() => false,
            () = family.end(grace, &mut ended) => true,
        };
        if !is_in_time {
            family.end(Duration::ZERO, &mut ended).await;
        }
        process::exit(family.code.unwrap_or(1))
    }
}

/// Whether the command under the lock and its supervising process get their own process groups. They do not if stdin is
/// a terminal, because only the foreground group may read it.
pub(super) fn has_own_groups() -> bool {
    !stdin().is_terminal()
}

/// The exit code as a shell reports it: 128 plus the signal's number if a signal ended the process.
pub(super) fn code_of(status: ExitStatus) -> i32 {
    let by_signal = status.signal().map(|signal| 128 + signal);
    status.code().or(by_signal).unwrap_or(1)
}

/// The child process that runs a command under a lock, and all processes that descend from it.
struct Family {
    command: Pid,
    has_group: bool,
    /// The command's exit code, once it has been reaped. From then on, its PID may belong to another process.
    code: Option<i32>,
}

impl Family {
    fn start(words: &[String]) -> io::Result<Self> {
        let mut command = process::Command::new(&words[0]);
        command.args(&words[1..]);
        let has_group = has_own_groups();
        if has_group {
            command.process_group(0);
        }
        Ok(Self {
            command: Pid::from_raw(command.spawn()?.id().cast_signed()),
            has_group,
            code: None,
        })
    }

    /// Sends a signal to the running command, or to its whole process group if it has its own.
    fn signal(&self, signal: Signal) {
        let _: nix::Result<()> = match self.code {
            Some(_) => Ok(()),
            None if self.has_group => killpg(self.command, signal),
            None => kill(self.command, signal),
        };
    }

    /// Reaps the children that have ended. Returns whether any child is left.
    fn reap(&mut self) -> bool {
        loop {
            let code = match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) => return true,
                Ok(WaitStatus::Exited(id, code)) if id == self.command => code,
                Ok(WaitStatus::Signaled(id, signal, _)) if id == self.command => {
                    128 + signal as i32
                }
                Err(Errno::ECHILD) => return false,
                // The command was killed by a real-time signal. The `nix` crate cannot represent such signals, so
                // waiting for the child has returned an error instead of its status.
                Err(_) if !is_child(self.command) => 1,
                Ok(_) | Err(_) => continue,
            };
            self.code.get_or_insert(code);
        }
    }

    /// Ends all of the command's processes: with SIGTERM at first, and with SIGKILL after `grace`. Parents are
    /// signalled before their children, so that a shell script does not go on to its next command.
    async fn end(&mut self, grace: Duration, ended: &mut unix::Signal) {
        let deadline = Instant::now() + grace;
        let mut asked = HashSet::new();
        while self.reap() {
            let is_late = Instant::now() >= deadline;
            if is_late {
                self.signal(Signal::SIGKILL);
            }
            for child in children() {
                if is_late || asked.insert(child) {
                    let signal = if is_late { Signal::SIGKILL } else { Signal::SIGTERM };
                    // A child that has switched to another user cannot be signalled, so just wait for it.
                    let _: nix::Result<()> = kill(child, signal);
                }
            }
            let _ = timeout(LOOK_EVERY, ended.recv()).await;
        }
    }
}

/// The children of this process. Their PIDs cannot be reused until they are reaped.
fn children() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    ids.map(Pid::from_raw).filter(|id| is_child(*id))
}

fn is_child(id: Pid) -> bool {
    let peek = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
    waitid(Id::Pid(id), peek) != Err(Errno::ECHILD)
}
