//! What clients get from the embedded DNS server while addresses die, and sites and services come and go.

use std::time::Duration;

use portolan_tests::{Client, Cluster, Port, Setup, dig_from, eventually, on_virtual_time};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::dns::bind;

const DNS: &str = "/api/v1/dns";
const NAME: &str = "www.answers.test";
/// A client of the line CT, and one without a line.
const CT: &str = "203.0.113.0/24";
const OTHER: &str = "192.0.2.0/24";
const ONE: &str = "127.0.0.11";
const TWO: &str = "127.0.0.12";
const THREE: &str = "127.0.0.13";

struct Stage {
    cluster: Cluster,
    client: Client,
    port: Port,
    _home: TempDir,
}

impl Stage {
    async fn new() -> Self {
        let home = TempDir::new().unwrap();
        let lines = home.path().join("lines.txt");
        std::fs::write(&lines, format!("CT {CT}\n")).unwrap();
        let cluster = Cluster::start_with(Setup {
            config: format!("[dns]\nlines = \"{}\"\n", lines.display()),
            dns: true,
            members: Some(1),
            ..Setup::default()
        })
        .await;
        let client = cluster.client(0);
        let local = json!({"plugin": "local", "zones": ["answers.test"]});
        bind(&client, "here", &local).await;
        Self { cluster, client, port: Port::reserve(), _home: home }
    }

    /// Starts a web server that takes so long for each answer.
    async fn serve(&self, address: &str, delay_ms: u64) -> JoinHandle<()> {
        let listener = TcpListener::bind((address, self.port.number()));
        let listener = listener.await.unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let _ = stream.read(&mut [0; 1024]).await;
                tokio::time::sleep(Duration::from_millis(delay_ms)).await;
                let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await;
            }
        })
    }

    fn check(&self) -> Value {
        json!({"type": "http", "port": self.port.number(), "interval_ms": 200, "timeout_ms": 10_000,
               "down_after": 2, "up_after": 1, "stable_ms": 0})
    }

    async fn put(&self, path: &str, body: Value) {
        let reply = self.client.put(&format!("{DNS}/{path}"), &body).await;
        assert_eq!(reply.status, 200, "{path}: {}", reply.body);
    }

    async fn site(&self, code: &str, lines: &[&str], ipv4: &[&str]) {
        let site = json!({"lines": lines, "addresses": {"ipv4": ipv4}});
        self.put(&format!("sites/{code}"), site).await;
    }

    async fn service(&self, check: Value) {
        let service = json!({"zone": "answers.test", "record": "www", "check": check});
        self.put("services/www", service).await;
    }

    async fn change(&self, method: &str, path: &str, body: Value) {
        let path = format!("{DNS}/{path}");
        let reply = self.client.send_json(method, &path, &body).await;
        assert!(reply.status < 300, "{path}: {}", reply.body);
    }

    fn answer(&self, subnet: &str, rtype: &str) -> Vec<String> {
        let server = self.cluster.members[0].dns_address();
        let mut answer = dig_from(server, subnet, NAME, rtype);
        answer.sort();
        answer
    }

    async fn gets(&self, subnet: &str, rtype: &str, expected: &[&str]) {
        eventually(&format!("{subnet} gets {expected:?}"), async || {
            let answer = self.answer(subnet, rtype);
            (answer == expected).then_some(()).ok_or(answer.join(" "))
        })
        .await;
    }

    async fn shows(&self, path: &str, words: &str) {
        eventually(&format!("{path} says `{words}`"), async || {
            let body = self.client.get(path).await.body;
            body.contains(words).then_some(()).ok_or(body)
        })
        .await;
    }

    async fn reports(&self, words: &str) {
        self.shows("/api/v1/status", words).await;
    }
}

#[on_virtual_time]
async fn a_dead_address_leaves_the_answer_and_its_site_stays() {
    let stage = Stage::new().await;
    let (one, three) = (stage.serve(ONE, 0).await, stage.serve(THREE, 0).await);
    stage.site("sh", &["default"], &[ONE, TWO]).await;
    stage.site("bj", &[], &[THREE]).await;
    stage.service(stage.check()).await;
    stage.gets(OTHER, "A", &[ONE]).await;
    stage.reports(&format!("/ at {TWO})")).await;
    stage.shows("/ui/dns", &format!("down: {TWO}")).await;

    let two = stage.serve(TWO, 0).await;
    stage.gets(OTHER, "A", &[ONE, TWO]).await;
    one.abort();
    stage.gets(OTHER, "A", &[TWO]).await;

    let two_needed = json!({"min_healthy": 2});
    stage.change("PATCH", "sites/sh", two_needed).await;
    stage.gets(OTHER, "A", &[THREE]).await;
    // Too few addresses are still better than none.
    three.abort();
    stage.gets(OTHER, "A", &[TWO]).await;
    two.abort();
    stage.reports("get the A record of sh, which is down").await;
    assert_eq!(stage.answer(OTHER, "A"), [TWO]);
}

#[on_virtual_time]
async fn a_sites_own_check_goes_to_every_address_of_both_families() {
    let stage = Stage::new().await;
    // Loopback has only one IPv6 address of its own.
    let (dead, alive) = (format!("::ffff:{ONE}"), "::1");
    let _servers = (stage.serve(TWO, 0).await, stage.serve(alive, 0).await);
    let addresses = json!({"ipv4": [ONE, TWO], "ipv6": [dead, alive]});
    let site = json!({"lines": ["default"], "addresses": addresses, "check": stage.check()});
    stage.put("sites/sh", site).await;
    stage.service(Value::Null).await;
    stage.gets(OTHER, "A", &[TWO]).await;
    stage.gets(OTHER, "AAAA", &[alive]).await;
    let words = format!("the address {dead} of the site sh is down");
    stage.reports(&words).await;
}

#[on_virtual_time]
async fn clients_without_a_line_get_a_fallback_site_or_are_reported() {
    let stage = Stage::new().await;
    stage.site("bj", &["CT"], &[ONE]).await;
    stage.service(Value::Null).await;
    stage.gets(OTHER, "A", &[ONE]).await;

    stage.site("sh", &["default"], &[TWO]).await;
    stage.gets(OTHER, "A", &[TWO]).await;
    stage.change("DELETE", "sites/sh", json!({})).await;
    stage.gets(OTHER, "A", &[ONE]).await;

    let ipv6 = json!({"lines": ["CT"], "fallback": null, "addresses": {"ipv6": ["2001:db8::1"]}});
    stage.put("sites/gz", ipv6).await;
    stage.gets(CT, "AAAA", &["2001:db8::1"]).await;
    stage.reports("clients of default get no AAAA record").await;

    let only = json!({"lines": ["CT"]});
    stage.change("PATCH", "services/www", only).await;
    stage.gets(OTHER, "A", &[]).await;
    stage.reports("leaves `default` out of its `lines`").await;
}

#[on_virtual_time]
async fn a_new_service_starts_at_its_slower_primary() {
    let stage = Stage::new().await;
    let _servers = (stage.serve(ONE, 1_500).await, stage.serve(TWO, 0).await);
    stage.site("sh", &["default"], &[ONE]).await;
    stage.site("bj", &[], &[TWO]).await;
    stage.service(stage.check()).await;
    stage.gets(OTHER, "A", &[ONE]).await;
    let events = stage.client.get(&format!("{DNS}/events")).await.body;
    assert!(!events.contains("is served by bj"), "{events}");
}

#[on_virtual_time]
async fn a_service_that_nobody_can_check_is_reported_when_the_wait_ends() {
    let stage = Stage::new().await;
    stage.site("sh", &["default"], &[ONE]).await;
    let check = json!({"type": "command", "command": "not-configured", "down_after": 1,
                       "interval_ms": 200, "timeout_ms": 50});
    stage.service(check.clone()).await;
    let words = "get no A record: the voters cannot check sh";
    stage.reports(words).await;

    // The same for a name that resolves already.
    stage.service(Value::Null).await;
    stage.gets(OTHER, "A", &[ONE]).await;
    stage.service(check).await;
    stage.reports("the A record of sh, which may be down").await;
    assert_eq!(stage.answer(OTHER, "A"), [ONE]);
}

#[on_virtual_time]
async fn a_deleted_service_can_leave_its_records() {
    let stage = Stage::new().await;
    stage.site("sh", &["default"], &[ONE]).await;
    stage.service(Value::Null).await;
    stage.gets(OTHER, "A", &[ONE]).await;
    let keeping = "services/www?keep_records=true";
    stage.change("DELETE", keeping, json!({})).await;
    let plan = stage.client.get(&format!("{DNS}/plan")).await.body;
    assert!(!plan.contains(NAME), "{plan}");
    assert_eq!(stage.answer(OTHER, "A"), [ONE]);

    // They are unmanaged now, so a new service has to adopt them.
    stage.service(Value::Null).await;
    stage.reports("exists and is unmanaged").await;
}

#[on_virtual_time]
async fn an_address_that_a_site_gains_is_not_answered_before_its_first_verdict() {
    let stage = Stage::new().await;
    let _one = stage.serve(ONE, 0).await;
    stage.site("sh", &["default"], &[ONE]).await;
    stage.service(stage.check()).await;
    stage.gets(OTHER, "A", &[ONE]).await;

    stage.site("sh", &["default"], &[ONE, TWO]).await;
    stage.reports(&format!("/ at {TWO})")).await;
    let history = format!("{DNS}/zones/answers.test/history");
    stage.shows(&history, ONE).await;
    let history = stage.client.get(&history).await.body;
    assert!(history.contains(ONE) && !history.contains(TWO), "{history}");

    let _two = stage.serve(TWO, 0).await;
    stage.gets(OTHER, "A", &[ONE, TWO]).await;
}
