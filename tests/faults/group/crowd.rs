//! Users who ask the leader for much at the same moment. That is no fault, so no election may follow.

use std::fs;
use std::process::Command;

use futures_util::future::join_all;
use portolan_tests::{Client, KeyWatch};
use serde_json::{Value, json};

const TXN: &str = "/api/v1/kv/txn";
/// Transactions of so many puts fill the history of changes.
const STEPS: usize = 128;
const TRANSACTIONS: usize = 125;
const WATCHERS: usize = 250;

/// `make test` runs tests at a low priority, at which other tests can keep a leader from its processor. That would be a
/// fault. So these processes have the usual priority until this is dropped, if the user may give it to them.
pub(crate) struct UsualPriority(Vec<u32>);

impl UsualPriority {
    pub(crate) fn of(processes: impl Iterator<Item = u32>) -> Self {
        let this = Self(processes.collect());
        this.set("0");
        this
    }

    /// Each thread has a priority of its own.
    fn set(&self, priority: &str) {
        let tasks = self.0.iter().flat_map(|it| fs::read_dir(format!("/proc/{it}/task")));
        let threads = tasks.flatten().flatten().map(|it| it.file_name());
        let _ = Command::new("renice").args([priority, "-p"]).args(threads).output();
    }
}

impl Drop for UsualPriority {
    fn drop(&mut self) {
        if let Ok(own) = Command::new("nice").output() {
            self.set(String::from_utf8_lossy(&own.stdout).trim());
        }
    }
}

fn key(number: usize) -> String {
    format!("crowd/{number}/")
}

async fn transact(client: &Client, steps: impl Iterator<Item = Value>) -> Value {
    let reply = client.post(TXN, &json!({"then": Vec::from_iter(steps)})).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
    reply.json()
}

/// Watchers resume over a full history, beside large lists, large values and large transactions.
pub(crate) async fn press(client: &Client) {
    let put = |number| json!({"put": {"key": key(number), "value": "v"}});
    let from = transact(client, [put(0)].into_iter()).await["revision"].to_string();
    for round in 0..TRANSACTIONS {
        transact(client, (0..STEPS).map(|it| put(round % 2 * STEPS + it))).await;
    }
    let large = "\u{1}".repeat(500_000);
    let large = json!({"put": {"key": key(2 * STEPS), "value": large}});
    transact(client, [large].into_iter()).await;

    let watch = async |number| {
        let mut watch = KeyWatch::open(client.address(), &key(number), &from).await.unwrap();
        // Other clients may have pushed the beginning out of the history.
        if watch.status == 200 {
            watch.next().await.unwrap();
        }
    };
    let get = json!({"get": {"key": key(2 * STEPS)}});
    let requests = [
        ("GET", "/api/v1/kv?prefix=crowd/", String::new(), 10),
        ("GET", "/read-all", String::new(), 4),
        ("GET", &format!("/api/v1/kv/{}", key(2 * STEPS)), String::new(), 100),
        ("POST", "/read", json!(key(2 * STEPS)).to_string(), 10),
        ("POST", TXN, json!({"then": vec![get; 8]}).to_string(), 2),
        (
            "POST",
            TXN,
            format!(r#"{{"compare":[{{"key":"a","value":"{}"}}]}}"#, r"\u0001".repeat(2_500_000)),
            2,
        ),
    ];
    let send = async |(method, path, body, _): &(&str, &str, String, usize)| {
        let reply = client.send(method, path, &[], body.clone()).await.unwrap();
        assert_eq!(reply.status, 200, "{method} {path}: {}", reply.complaint());
    };
    let sent = requests.iter().flat_map(|it| (0..it.3).map(|_| send(it)));
    tokio::join!(join_all((0..WATCHERS).map(watch)), join_all(sent));

    for first in (0..=2 * STEPS).step_by(STEPS) {
        transact(client, (first..first + STEPS).map(|it| json!({"delete": {"key": key(it)}})))
            .await;
    }
}
