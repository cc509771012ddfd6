//! Portolan as a group of one with its default timing. No second voter corrects what that member believes.

use std::sync::Arc;

use portolan_tests::{Daemon, Network, PATIENCE, binary, compiled_plugins};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

/// The member's host. The two servers have the hosts 0 and 1, and all others have host 2.
pub(crate) const HOST: u8 = 3;

pub(crate) struct Member {
    pub(crate) daemon: Daemon,
    _home: TempDir,
}

impl Member {
    pub(crate) async fn start(network: &Arc<Network>) -> Self {
        compiled_plugins();
        let home = TempDir::new().unwrap();
        let mut daemon = Daemon::new(home.path(), 1)
            .config("[dns]\nlisten = \"0.0.0.0:53\"")
            .at(network, HOST)
            .with_sentinel();
        daemon.start_ready().await;
        Self { daemon, _home: home }
    }

    /// Runs a command that must succeed, and returns what it prints.
    pub(crate) async fn run(&self, line: &str) -> String {
        let mut command = Command::new(binary());
        command.env_clear().env("PORTOLAN_SERVER", format!("http://{}", self.daemon.address()));
        let output = command.args(line.split(' ')).output().await.unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success(), "{line}: {said}");
        said
    }

    /// The answer for a path below `/api/v1`.
    pub(crate) async fn get(&self, path: &str) -> String {
        self.daemon.client().get(&format!("/api/v1/{path}")).await.body
    }

    pub(crate) async fn put(&self, path: &str, body: &Value) {
        let client = self.daemon.client().waiting(PATIENCE);
        let reply = client.put(&format!("/api/v1/{path}"), body).await;
        assert!(reply.status < 300, "{path}: {}", reply.complaint());
    }
}
