//! Child processes that end with the demo, however that ends.

use std::env;
use std::ffi::{OsStr, OsString};
use std::os::unix::process::{CommandExt as _, parent_id};
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::{Child, Command};

/// Unlike the program's path, this stays valid when a build or an upgrade replaces the file.
pub(crate) const THIS_PROGRAM: &str = "/proc/self/exe";

/// What programs need to start. Other variables could configure them.
const KEPT_VARIABLES: [&str; 4] = ["PATH", "HOME", "LD_LIBRARY_PATH", "TMPDIR"];

/// This program, without the user's settings. In a process group of its own, it does not get the terminal's Ctrl-C.
pub(crate) fn this_program() -> Command {
    let kept = KEPT_VARIABLES.into_iter().filter_map(|name| Some((name, env::var_os(name)?)));
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0("portolan").env_clear().envs(kept);
    command.stdin(Stdio::null()).process_group(0);
    command
}

/// A program that the kernel kills when the demo is gone. Safe code cannot ask for that between `fork` and `exec`, so
/// the child begins as this program, in [`exec`].
pub(crate) fn supervised(program: impl AsRef<OsStr>) -> Command {
    let mut command = this_program();
    command.args(["demo", "--child-of", &std::process::id().to_string(), "--exec"]);
    command.arg(program).kill_on_drop(true);
    command
}

/// Becomes the program in `words`, which dies with `parent`. Returns only an error.
pub(crate) fn exec(parent: u32, words: &[OsString]) -> anyhow::Result<()> {
    let (program, arguments) = words.split_first().context("--exec needs a program")?;
    set_pdeathsig(Signal::SIGKILL)?;
    ensure!(parent_id() == parent, "the demo has ended");
    let mut command = std::process::Command::new(program);
    if program == THIS_PROGRAM {
        command.arg0("portolan");
    }
    Err(command.args(arguments).exec()).with_context(|| format!("cannot run {}", program.display()))
}

/// Kills the children at the same moment, each with all that it has forked, and waits for their end.
pub(crate) async fn kill_all(children: Vec<Child>) {
    // A child has an id only until it is reaped, so that cannot be another process's. Errors mean that it is gone.
    for id in children.iter().filter_map(Child::id) {
        let _ = killpg(Pid::from_raw(id.cast_signed()), Signal::SIGKILL);
    }
    for mut child in children {
        let _ = child.wait().await;
    }
}
