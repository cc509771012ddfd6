//! The operator's command that restarts a node.

use std::env;
use std::io::stderr;
use std::time::Duration;

use humantime::format_duration;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use portolan_api_types::client::CA_VARIABLE;
use portolan_shards::NodeView;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::session::{CONTEXT_VARIABLE, ClientError, SERVER_VARIABLE};

/// The only `PORTOLAN_*` variables that the restart command inherits. The others may hold tokens and passwords, or name
/// their files.
const INHERITED: [&str; 3] = [SERVER_VARIABLE, CONTEXT_VARIABLE, CA_VARIABLE];
/// How long a command has between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

/// A command with placeholders, and its process while it runs.
pub(crate) struct RestartCommand<'a> {
    /// The program and its arguments, with placeholders. Never empty.
    words: &'a [String],
    running: Option<Child>,
}

/// The node's values for the restart command, by name. For example, `host` is passed as `{host}` and as
/// `PORTOLAN_NODE_HOST`.
fn facts(node: &NodeView) -> [(&'static str, String); 5] {
    [
        ("addr", node.addr.to_string()),
        ("host", node.addr.host().to_owned()),
        ("port", node.addr.port().to_string()),
        ("id", node.id.to_string()),
        ("site", node.site.clone().unwrap_or_default()),
    ]
}

/// Replaces the placeholders in a word. Other braces stay, and so does a shell's `${host}`.
fn expand(word: &str, node: &NodeView) -> Result<String, ClientError> {
    let (facts, mut parts) = (facts(node), word.split('{'));
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once('}').unwrap_or_default();
        let fact = facts.iter().find(|(it, _)| *it == name);
        match fact.filter(|_| !expanded.ends_with('$')) {
            Some((_, value)) if is_plain(value) => expanded.extend([value, rest]),
            Some((_, value)) => {
                return Err(ClientError::Usage(format!(
                    "the {name} of node {} is {value:?}, which cannot stand for {{{name}}} in a command",
                    node.addr
                )));
            }
            None => expanded.extend(["{", part]),
        }
    }
    Ok(expanded)
}

/// Whether `value` is safe to substitute: one word that is not an option and has no shell syntax. Other people may have
/// named the node, and `ssh` passes its arguments to a shell.
fn is_plain(value: &str) -> bool {
    let is_harmless = |it: char| it.is_alphanumeric() || "-_.:[]".contains(it);
    !value.is_empty() && !value.starts_with('-') && value.chars().all(is_harmless)
}

impl<'a> RestartCommand<'a> {
    pub(crate) fn new(words: &'a [String]) -> Self {
        Self { words, running: None }
    }

    /// The program and its arguments for a node.
    pub(crate) fn words_for(&self, node: &NodeView) -> Result<Vec<String>, ClientError> {
        self.words.iter().map(|it| expand(it, node)).collect()
    }

    /// Runs the restart command for a node. After an error, or if the future is dropped, the process may keep running
    /// until [`Self::end`].
    pub(crate) async fn run(
        &mut self,
        node: &NodeView,
        limit: Duration,
    ) -> Result<(), ClientError> {
        let words = self.words_for(node)?;
        let program = &words[0];
        let mut command = Command::new(program);
        // Send the command's stdout to stderr, because Portolan's stdout carries the progress, perhaps as JSON.
        command.args(&words[1..]).stdout(stderr());
        for (name, _) in env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("PORTOLAN_") && !INHERITED.contains(&&*text) {
                command.env_remove(&name);
            }
        }
        for (name, value) in facts(node) {
            command.env(format!("PORTOLAN_NODE_{}", name.to_uppercase()), value);
        }
        let ended = async { self.running.insert(command.spawn()?).wait().await };
        Err(ClientError::Failed(match timeout(limit, ended).await {
            Ok(Ok(status)) if status.success() => return Ok(()),
            Ok(Ok(status)) => format!("{program} has failed ({status})"),
            Ok(Err(error)) => format!("cannot run {program}: {error}"),
            Err(_) => format!("{program} has not ended within {}", format_duration(limit)),
        }))
    }

    /// Terminates the restart command if it still runs. Its children are left alone: the restarted server may be one of
    /// them.
    pub(crate) async fn end(self) {
        let Some(mut child) = self.running else {
            return;
        };
        let Some(id) = child.id() else { return };
        // Ignore errors: a process that has switched to another user, as under sudo, cannot be signalled.
        let _: nix::Result<()> = kill(Pid::from_raw(id.cast_signed()), Signal::SIGTERM);
        if timeout(GRACE, child.wait()).await.is_err() {
            let _: std::io::Result<()> = child.kill().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::maintenance::samples::node;

    #[test]
    fn only_placeholders_are_replaced_and_only_by_plain_words() {
        let mut node = node(1, "slave");
        node.addr = "[::1]:7001".parse().unwrap();
        let word = "{addr} {host}/{{port}} ${port} {} {other} {port";
        let expected = "[::1]:7001 ::1/{7001} ${port} {} {other} {port";
        assert_eq!(expand(word, &node).unwrap(), expected);
        for site in [None, Some("a b"), Some("-v"), Some("a;b")] {
            node.site = site.map(str::to_owned);
            assert!(expand("{site}", &node).is_err(), "{site:?}");
        }
    }
}
