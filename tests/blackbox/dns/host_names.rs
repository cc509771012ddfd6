//! A CDN as the spare. Its host name is in a second zone of the member, whose DNS server is its own resolver.

use std::net::SocketAddr;

use portolan_tests::{Client, Cluster, Port, Setup, dig_from, eventually, on_virtual_time};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::{CONFIG, bind, want, want_accepted};
use crate::command_line::portolan;

const CT: &str = "203.0.113.0/24";
const CU: &str = "198.51.100.0/24";
const OTHERS: &str = "192.0.2.0/24";
const WWW: &str = "www.shop.test";
const EDGE: &str = "edge.cdn.test.";
const ORIGIN: &str = "127.0.0.2";
const FIXED: &str = "192.0.2.7";

/// A web server that serves only requests with these words.
async fn web_server(address: &str, port: u16, words: &'static str) -> JoinHandle<()> {
    let listener = TcpListener::bind((address, port)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = [0; 1024];
            let length = stream.read(&mut head).await.unwrap_or(0);
            let is_known = String::from_utf8_lossy(&head[..length]).contains(words);
            let status = if is_known { 200 } else { 421 };
            let response = format!("HTTP/1.1 {status} \r\ncontent-length: 0\r\n\r\n");
            drop(stream.write_all(response.as_bytes()).await);
        }
    })
}

async fn put(client: &Client, path: &str, body: Value) -> (u16, String) {
    let reply = client.put(&format!("/api/v1/dns/{path}"), &body).await;
    (reply.status, reply.body)
}

async fn gets(server: SocketAddr, subnet: &str, name: &str, expected: &str) {
    eventually(&format!("{subnet} gets {expected} for {name}"), async || {
        let answer = dig_from(server, subnet, name, "A");
        (answer == [expected]).then_some(()).ok_or(answer.join(" "))
    })
    .await;
}

async fn says(client: &Client, path: &str, words: &str) {
    eventually(&format!("{path} says {words}"), async || {
        let body = client.get(path).await.body;
        body.contains(words).then_some(()).ok_or(body)
    })
    .await;
}

#[on_virtual_time]
async fn a_cdn_takes_over_by_cname_and_at_the_apex_by_its_addresses() {
    let directory = tempfile::tempdir().unwrap();
    let lines = directory.path().join("lines.txt");
    std::fs::write(&lines, format!("CT {CT}\nCU {CU}\n")).unwrap();
    let (dns, web) = (Port::reserve(), Port::reserve());
    let server = SocketAddr::from(([127, 0, 0, 1], dns.number()));
    let cluster = Cluster::start_with(Setup {
        config: format!(
            "{CONFIG}\n[dns]\nlisten = \"{server}\"\nlines = {lines:?}\n[verify]\nresolvers = [\"{server}\"]\n"
        ),
        members: Some(1),
        ..Setup::default()
    })
    .await;
    let client = cluster.client(0);
    let local = json!({"plugin": "local", "zones": ["shop.test", "cdn.test"]});
    bind(&client, "here", &local).await;
    let edge_is = async |name: &str, address: &str| {
        let record = json!({"name": name, "type": "A", "ttl": 1, "values": [address]});
        want_accepted(&client, "cdn.test", json!([record])).await;
        gets(server, OTHERS, &format!("{name}.cdn.test"), address).await;
    };
    edge_is("edge", "127.0.0.3").await;
    let origin = web_server(ORIGIN, web.number(), "GET").await;
    for address in ["127.0.0.3", "127.0.0.4"] {
        web_server(address, web.number(), "shop.test\r\n").await;
    }
    let run = async |line: &str| {
        let (said, code) = portolan(&cluster, line).await;
        assert_eq!(code, Some(0), "{said}");
    };
    run("site set sh --line CT --line default --ipv4 127.0.0.2").await;
    run("site set cdn --host edge.cdn.test --fallback 200").await;
    says(&client, "/api/v1/status", "host.allow_private").await;
    run("site set cdn --host-allow-private true").await;
    let check = json!({
        "type": "http", "port": web.number(), "interval_ms": 200, "up_after": 1, "stable_ms": 0,
    });
    for (name, record) in [("www", "www"), ("apex", "@")] {
        let service = json!({"zone": "shop.test", "record": record, "check": check});
        let (status, body) = put(&client, &format!("services/{name}"), service).await;
        assert_eq!(status, 200, "{body}");
    }
    let (status, body) = put(&client, "sites/loop", json!({"host": {"name": WWW}})).await;
    assert!(status == 422 && body.contains("point to itself"), "{body}");
    let fixed =
        |line| json!([{"name": "www", "type": "A", "ttl": 60, "line": line, "values": [FIXED]}]);
    assert_eq!(want(&client, "shop.test", fixed("CT")).await.status, 422);
    want_accepted(&client, "shop.test", fixed("CU")).await;
    gets(server, CU, WWW, FIXED).await;
    gets(server, CT, WWW, ORIGIN).await;

    origin.abort();
    eventually("CT is at the CDN", async || {
        let answer = dig_from(server, CT, WWW, "A");
        assert!(answer == [ORIGIN] || answer == [EDGE], "{answer:?}");
        (answer == [EDGE]).then_some(()).ok_or("not yet")
    })
    .await;
    gets(server, OTHERS, WWW, EDGE).await;
    gets(server, CU, WWW, FIXED).await;
    gets(server, CT, "shop.test", "127.0.0.3").await;
    says(&client, "/api/v1/dns/plan", "own name cannot have one").await;
    run("dns verify").await;

    // The CDN has another server, and then its name is gone.
    edge_is("edge", "127.0.0.4").await;
    gets(server, CT, "shop.test", "127.0.0.4").await;
    edge_is("other", "127.0.0.4").await;
    says(&client, "/api/v1/status", "the name does not exist").await;
    gets(server, CT, WWW, "127.0.0.4").await;

    run("site set cdn --host other.cdn.test").await;
    gets(server, CT, WWW, "other.cdn.test.").await;
    web_server(ORIGIN, web.number(), "GET").await;
    gets(server, CT, WWW, ORIGIN).await;
    super::outcome::no_trouble(&client).await;
}
