//! Outages that no error shows, judged by what clients get.

mod health;
mod names;
mod signers;

use std::net::SocketAddr;
use std::process::Command;

use portolan_tests::{Client, Daemon, Port, dig, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::dns::bind;

const ZONE: &str = "shop.test";

/// One member that serves zones, and is its own resolver.
struct Served {
    member: Daemon,
    server: SocketAddr,
    home: TempDir,
    _port: Port,
}

impl Served {
    async fn start(zones: &[&str]) -> Self {
        let (home, port) = (TempDir::new().unwrap(), Port::reserve());
        let server = port.address();
        let config = format!(
            "[dns]\nlisten = \"{server}\"\ntransfer = [\"127.0.0.1/32\"]\nrate.answers_per_second = 0\n\
             [verify]\nresolvers = [\"{server}\"]\ngrace_ms = 500\ninterval_ms = 1000\n"
        );
        Self::with(Daemon::new(home.path(), 1).config(&config), home, port, zones).await
    }

    async fn with(mut member: Daemon, home: TempDir, port: Port, zones: &[&str]) -> Self {
        member.start_ready().await;
        let local =
            json!({"plugin": "local", "zones": zones, "settings": {"ttl": 1, "minimum": 1}});
        bind(&member.client(), "here", &local).await;
        let server = port.address().parse().unwrap();
        Self { member, server, home, _port: port }
    }

    fn client(&self) -> Client {
        self.member.client()
    }

    async fn put(&self, path: &str, body: Value) -> Value {
        let reply = self.client().put(&format!("/api/v1/dns/{path}"), &body).await;
        assert_eq!(reply.status / 100, 2, "{}", reply.body);
        reply.json()
    }

    async fn answers(&self, name: &str, rtype: &str, expected: &[&str]) {
        eventually(&format!("{name} {rtype} is {expected:?}"), async || {
            let found = dig(self.server, name, rtype);
            (found == expected).then_some(()).ok_or(found.join(" "))
        })
        .await;
    }

    async fn says(&self, path: &str, words: &str, is_expected: bool) {
        eventually(&format!("{path} says {words}: {is_expected}"), async || {
            let body = self.client().get(path).await.body;
            (body.contains(words) == is_expected).then_some(()).ok_or(body)
        })
        .await;
    }

    /// What a command prints that has to succeed.
    fn run(&self, arguments: &[&str]) -> String {
        let mut command = Command::new(portolan_tests::binary());
        command
            .env("PORTOLAN_SERVER", format!("http://{}", self.member.address()))
            .env("HOME", self.home.path());
        printed(command.args(arguments))
    }
}

fn printed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{said}");
    said
}

/// All that `dig` prints.
fn dig_at(server: SocketAddr, arguments: &[&str]) -> String {
    let (at, port) = (format!("@{}", server.ip()), server.port().to_string());
    printed(Command::new("dig").args([&at, "-p", &port, "+tries=1", "+time=10"]).args(arguments))
}

fn record(name: &str, rtype: &str, values: &[&str]) -> Value {
    json!({"name": name, "type": rtype, "ttl": 1, "values": values})
}
