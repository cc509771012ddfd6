//! A member that has something to show on every page, and much on those of DNS.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use axum::Router;
use portolan_tests::{
    CLUSTER, Client, Daemon, Flavour, Port, RedisOptions, RedisServer, built_plugins, dig,
    eventually_within,
};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

pub(super) const LARGE: &str = "large.test";
pub(super) const SMALL: &str = "small.test";
pub(super) const SMALL_SETS: u32 = 100;

/// Code, address and lines. The last one dies.
const SITES: [(&str, &str, &[&str]); 3] = [
    ("bj", "127.72.0.1", &["CU"]),
    ("gz", "127.72.0.2", &["CMCC"]),
    ("sh", "127.72.0.3", &["default", "CT"]),
];
/// Every service has a check. One in so many has a check of its own, and the others share one.
const OWN_CHECK_EVERY: usize = 20;
const WRITERS: usize = 16;
const GIVES_UP: Duration = Duration::from_secs(300);

pub(super) struct Installation {
    pub(super) daemon: Daemon,
    services: usize,
    web_servers: Vec<AbortOnDropHandle<()>>,
    _web_port: Port,
    _nodes: Vec<RedisServer>,
}

impl Installation {
    /// Returns when DNS clients get all of it.
    pub(super) async fn load(home: &Path, sets: u32, services: usize) -> Self {
        let mut daemon =
            Daemon::new(home, 1).config("[dns.rate]\nanswers_per_second = 0\n").with_dns();
        daemon.start_ready().await;
        let (client, port) = (daemon.client().waiting(GIVES_UP), Port::reserve());
        let nodes = RedisServer::start_many(2, &RedisOptions::new(Flavour::Redis7)).await;
        furnish(&client, &nodes).await;
        let provider = json!({"plugin": "local", "zones": [LARGE, SMALL]});
        put(&client, "/api/v1/dns/providers/here", &provider).await;
        put_records(&client, LARGE, sets).await;
        put_records(&client, SMALL, SMALL_SETS).await;
        let mut web_servers = Vec::new();
        for (code, address, lines) in SITES {
            let listener = TcpListener::bind((address, port.number())).await.unwrap();
            let serving =
                async { axum::serve(listener, Router::new().fallback("up")).await.unwrap() };
            web_servers.push(AbortOnDropHandle::new(tokio::spawn(serving)));
            let check = check(port.number(), "/");
            let site = json!({"lines": lines, "addresses": {"ipv4": [address]}, "check": check});
            put(&client, &format!("/api/v1/dns/sites/{code}"), &site).await;
        }
        put_services(&client, services, port.number()).await;
        let installation = Self { daemon, services, web_servers, _web_port: port, _nodes: nodes };
        installation.settled(|address| address == SITES[2].1).await;
        installation
    }

    /// Starts the member again, and returns when it has nothing left to do.
    pub(super) async fn restart(&mut self) {
        self.daemon.start_ready().await;
        self.settled(|address| address == SITES[2].1).await;
    }

    /// Returns when the services have left it.
    pub(super) async fn lose_a_site(&mut self) {
        self.web_servers.pop();
        self.settled(|address| address != SITES[2].1).await;
    }

    /// Waits until the last service has such an address, and no zone has changes left.
    async fn settled(&self, is_expected: fn(&str) -> bool) {
        let (client, last) = (self.daemon.client(), self.services - 1);
        eventually_within(GIVES_UP, "the zones are in sync", async || {
            let answer = dig(self.daemon.dns_address(), &format!("shop-{last}.{LARGE}"), "A");
            let status = client.get("/api/v1/dns/status").await.json();
            let is_in_sync = (0..2).all(|at| status["zones"][at]["state"] == "in-sync");
            let is_there = matches!(&answer[..], [address] if is_expected(address));
            (is_in_sync && is_there).then_some(()).ok_or(status)
        })
        .await;
    }
}

/// A cluster with a plan, a plugin, and keys.
async fn furnish(client: &Client, nodes: &[RedisServer]) {
    let plugin = fs::read(built_plugins().join("even-slots.wasm")).expect("read the plugin");
    let installed = client.send("PUT", "/api/v1/plugins/even-slots", &[], plugin);
    assert_eq!(installed.await.unwrap().status / 100, 2);
    let addresses: Vec<String> = nodes.iter().map(RedisServer::addr).collect();
    let keys = ["flags/search", "flags/checkout", "motto"];
    let steps = keys.map(|key| json!({"put": {"key": key, "value": "on"}}));
    let cluster = json!({"name": "c", "nodes": addresses, "replicas": 2});
    for (path, body) in [
        ("/api/v1/kv/txn", json!({"then": steps})),
        ("/api/v1/namespaces", json!({"namespace": "ns"})),
        ("/api/v1/namespaces/ns/clusters", cluster),
    ] {
        let reply = client.post(path, &body).await;
        assert_eq!(reply.status / 100, 2, "{path}: {}", reply.body);
    }
    let (path, dry_run) = (format!("{CLUSTER}/rebalance"), json!({"dry_run": true}));
    eventually_within(GIVES_UP, "a plan", async || {
        let reply = client.post(&path, &dry_run).await;
        (reply.status / 100 == 2).then_some(()).ok_or(reply.body)
    })
    .await;
}

async fn put_records(client: &Client, zone: &str, sets: u32) {
    let first = Ipv4Addr::new(10, 0, 0, 0).to_bits();
    let set = |number: u32| {
        let address = Ipv4Addr::from(first + number);
        json!({"name": format!("host-{number}"), "type": "A", "ttl": 300, "values": [address]})
    };
    let records: Vec<Value> = (0..sets).map(set).collect();
    let path = format!("/api/v1/dns/zones/{zone}/records");
    put(client, &path, &json!({"records": records})).await;
}

async fn put_services(client: &Client, count: usize, port: u16) {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let client = client.clone();
        writers.spawn(async move {
            for number in (writer..count).step_by(WRITERS) {
                let name = format!("shop-{number}");
                let has_own = number.is_multiple_of(OWN_CHECK_EVERY);
                let check =
                    check(port, &format!("/{}", if has_own { name.as_str() } else { "shop" }));
                let service =
                    json!({"zone": LARGE, "record": name, "types": ["A"], "check": check});
                put(&client, &format!("/api/v1/dns/services/{name}"), &service).await;
            }
        });
    }
    writers.join_all().await;
}

/// Without a `host`, each service would ask for its own name, and none would share a check.
fn check(port: u16, path: &str) -> Value {
    json!({"type": "http", "port": port, "host": LARGE, "path": path, "interval_ms": 2_000, "stable_ms": 0, "up_after": 1})
}

pub(super) async fn put(client: &Client, path: &str, body: &Value) {
    let reply = client.put(path, body).await;
    assert_eq!(reply.status / 100, 2, "{path}: {}", reply.body);
}
