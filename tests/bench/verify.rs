//! What the verification of many services costs: a member's processor time with it, and without it.
//!
//! The member serves the zone itself, so the time for answering the queries is included.

use std::fs;
use std::path::Path;
use std::time::Duration;

use portolan_tests::{Client, Daemon, eventually_within};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, progress};

const SERVICES: usize = 10_000;
const WRITERS: usize = 16;
const PROVIDER: &str = "/api/v1/dns/providers/here";
const QUERIES: &str = "portolan_nameserver_queries_total";
/// Several of the zone's regular rounds.
const WINDOW: Duration = Duration::from_secs(40);

pub(crate) async fn measure(directory: &Path) -> Verdict {
    progress("verifying many services");
    let home = TempDir::new_in(directory).expect("create the daemon's home");
    let lines = home.path().join("lines.txt");
    fs::write(&lines, "CT 203.0.113.0/24\n").expect("write the lines");
    let config = format!("[dns]\nlines = {lines:?}\n");
    let mut daemon = Daemon::new(home.path(), 1).config(&config).with_dns();
    daemon.start_ready().await;
    let client = daemon.client();
    let provider = |enabled: bool| json!({"plugin": "local", "zones": ["many.test"], "verify": {"enabled": enabled}});
    put(&client, PROVIDER, &provider(true)).await;
    create_services(&client).await;
    // Each new name is verified once at the faster pace, on both lines.
    eventually_within(Duration::from_secs(300), "all are verified", async || {
        let asked = daemon.sum(QUERIES, "").await;
        (asked >= 2.0 * SERVICES as f64).then_some(()).ok_or(asked)
    })
    .await;

    let (with, queries) = share(&daemon).await;
    assert!(queries > 0.0, "nothing was verified");
    let status = client.get("/api/v1/status").await.json();
    // Its sites have no checks.
    let mut troubles = status["troubles"].as_array().expect("a list").iter();
    assert_eq!(troubles.find(|it| it["kind"] != "site-at-risk"), None);
    put(&client, PROVIDER, &provider(false)).await;
    let (without, _) = share(&daemon).await;
    println!(
        "verify: {SERVICES} services, {queries:.0} queries/s; the member takes {with:.2} % of a core, and \
         {without:.2} % without verification"
    );
    let what = format!("verifying {SERVICES} services: % of a core");
    at_most(what, 2.0, with - without)
}

async fn create_services(client: &Client) {
    for (code, line, address) in [("sh", "CT", "192.0.2.1"), ("bj", "default", "192.0.2.2")] {
        let site = json!({"lines": [line], "addresses": {"ipv4": [address]}});
        put(client, &format!("/api/v1/dns/sites/{code}"), &site).await;
    }
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let client = client.clone();
        writers.spawn(async move {
            for number in (writer..SERVICES).step_by(WRITERS) {
                let name = format!("s{number}");
                let service = json!({"zone": "many.test", "record": name, "types": ["A"]});
                put(&client, &format!("/api/v1/dns/services/{name}"), &service).await;
            }
        });
    }
    writers.join_all().await;
}

/// The percentage of a core that the member takes, and the queries that it gets per second.
async fn share(daemon: &Daemon) -> (f64, f64) {
    sleep(SETTLE).await;
    let asked = daemon.sum(QUERIES, "").await;
    let before = daemon.running().cpu_seconds();
    sleep(WINDOW).await;
    let seconds = daemon.running().cpu_seconds() - before;
    let asked = daemon.sum(QUERIES, "").await - asked;
    let window = WINDOW.as_secs_f64();
    (100.0 * seconds / window, asked / window)
}

async fn put(client: &Client, path: &str, body: &Value) {
    let reply = client.put(path, body).await;
    assert_eq!(reply.status / 100, 2, "{path}: {}", reply.body);
}
