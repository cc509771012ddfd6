//! Running the binary, and its result.

use std::process::{Output, Stdio};

use portolan_tests::{Cluster, Setup};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::stage::RealStage;

/// How a command ended.
pub(crate) struct Ran {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Ran {
    /// What it printed; it must have succeeded.
    pub(crate) fn done(self) -> String {
        assert_eq!(self.code, Some(0), "{}{}", self.stdout, self.stderr);
        self.stdout
    }

    pub(crate) fn json(self) -> Value {
        serde_json::from_str(&self.done()).unwrap()
    }

    /// Its error: one sentence on stderr, and nothing on stdout.
    pub(crate) fn failed(self, code: i32) -> String {
        assert_eq!(self.code, Some(code), "{}{}", self.stdout, self.stderr);
        assert_eq!(self.stdout, "");
        assert!(self.stderr.starts_with("portolan: "), "{}", self.stderr);
        assert_eq!(self.stderr.lines().count(), 1, "{}", self.stderr);
        self.stderr
    }
}

impl From<Output> for Ran {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

/// A group of one.
pub(crate) async fn alone() -> Cluster {
    let setup = Setup { members: Some(1), ..Setup::default() };
    Cluster::start_with(setup).await
}

/// A command of the binary that the members run, which asks one of them.
pub(crate) fn command(group: &Cluster, line: &str) -> Command {
    let running = &group.members[group.running()[0]];
    let mut command = Command::new(running.executable());
    for (name, _) in std::env::vars() {
        if name.starts_with("PORTOLAN_") {
            command.env_remove(name);
        }
    }
    command
        .args(line.split_whitespace())
        .env("PORTOLAN_SERVER", format!("http://{}", running.address()))
        .stdin(Stdio::null())
        .kill_on_drop(true);
    command
}

impl RealStage {
    /// A command that asks a member.
    pub(crate) fn command(&self, line: &str) -> Command {
        command(&self.group, line)
    }

    pub(crate) async fn portolan(&self, line: &str) -> Ran {
        ran(&mut self.command(line)).await
    }

    /// `migration cancel`, `pause` or `resume`.
    pub(crate) async fn change(&self, action: &str, migration: &str) -> Ran {
        let line = format!("migration {action} ns/c {migration}");
        self.portolan(&line).await
    }
}

/// Runs a command to its end.
pub(crate) async fn ran(command: &mut Command) -> Ran {
    command.output().await.unwrap().into()
}

/// The same, with this on its stdin.
pub(crate) async fn with_input(mut command: Command, text: &str) -> Ran {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(text.as_bytes()).await.unwrap();
    drop(stdin);
    child.wait_with_output().await.unwrap().into()
}
