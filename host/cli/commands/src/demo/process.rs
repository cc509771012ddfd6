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

/// The path of the running executable. It stays valid when a build or an upgrade replaces the file.
pub(crate) const THIS_PROGRAM: &str = "/proc/self/exe";

/// The environment variables that child processes inherit. The others are dropped because they could change a child's
/// configuration.
const KEPT_VARIABLES: [&str; 4] = ["PATH", "HOME", "LD_LIBRARY_PATH", "TMPDIR"];

/// A command that runs this program with a minimal environment. It has its own process group, so it does not get the
/// terminal's Ctrl-C.
pub(crate) fn this_program() -> Command {
    let kept = KEPT_VARIABLES.into_iter().filter_map(|name| Some((name, env::var_os(name)?)));
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0("portolan").env_clear().envs(kept);
    command.stdin(Stdio::null()).process_group(0);
    command
}

/// A command for `program`, which the kernel kills when the demo exits. Safe Rust cannot set the parent-death signal
/// between `fork` and `exec`, so the child starts as `portolan` and sets it in [`exec`].
pub(crate) fn supervised(program: impl AsRef<OsStr>) -> Command {
    let mut command = this_program();
    command.args(["demo", "--child-of", &std::process::id().to_string(), "--exec"]);
    command.arg(program).kill_on_drop(true);
    command
}

/// Replaces this process with the command in `words`, set to be killed when `parent` exits. Returns only on error.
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
    // A child has an id only until it is reaped, so the id cannot belong to another process. An error means that the
    // child is gone.
    for id in children.iter().filter_map(Child::id) {
        let _ = killpg(Pid::from_raw(id.cast_signed()), Signal::SIGKILL);
    }
    for mut child in children {
        let _ = child.wait().await;
    }
}
