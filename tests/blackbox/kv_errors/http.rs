//! What HTTP promises: conditions, errors at any length, and answers that are made while they are sent.

use portolan_tests::{Client, Daemon, on_virtual_time};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

async fn start(home: &TempDir) -> (Daemon, Client) {
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let client = member.client();
    (member, client)
}

#[on_virtual_time]
async fn if_match_takes_a_star_and_lists_for_every_document() {
    let home = TempDir::new().unwrap();
    let (_member, client) = start(&home).await;
    let provider = json!({"plugin": "local", "zones": ["example.test"]});
    client.put("/api/v1/dns/providers/main", &provider).await;
    client.put("/api/v1/dns/sites/first", &json!({})).await;
    let hook =
        json!({"url": format!("http://{}/a", client.address()), "allow_private": true}).to_string();
    #[rustfmt::skip]
    let documents = [
        ("kv/key", "value", 412),
        ("dns/sites/sh", "{}", 404),
        ("dns/providers/other", r#"{"plugin": "local"}"#, 404),
        ("dns/services/www", r#"{"zone": "example.test", "record": "www"}"#, 404),
        ("webhooks/ops", hook.as_str(), 404),
    ];
    for (path, body, deleted_again) in documents {
        let path = format!("/api/v1/{path}");
        let send = async |method, header, tags: &str, status| {
            let reply =
                client.send(method, &path, &[(header, tags)], body.to_owned()).await.unwrap();
            assert_eq!(reply.status, status, "{method} {path} {header}: {tags}: {}", reply.body);
            reply.header("etag").to_owned()
        };
        send("PUT", "if-match", "*", 412).await;
        assert_eq!(client.get(&path).await.status, 404);
        send("PUT", "if-none-match", "*", 200).await;
        let tag = send("PUT", "if-match", "*", 200).await;
        send("PUT", "if-match", &format!("W/{tag}"), 412).await;
        send("PUT", "if-none-match", &format!("W/{tag}"), 412).await;
        send("PUT", "if-match", r#""a", "1", "2""#, 412).await;
        send("PUT", "if-match", "12", 400).await;
        send("PUT", "if-match", &format!("\"1\", {tag}"), 200).await;
        let deleted = client.send("DELETE", &path, &[("if-match", "*")], "").await;
        assert!(deleted.unwrap().status < 300, "{path}");
        send("DELETE", "if-match", "*", deleted_again).await;
    }

    // `*` holds whoever else writes.
    const KEY: &str = "/api/v1/kv/shared";
    client.write("shared", "v").await.unwrap();
    let mut writers = JoinSet::new();
    for client in std::iter::repeat_n(client.clone(), 4) {
        writers.spawn(async move { client.send("PUT", KEY, &[("if-match", "*")], "w").await });
    }
    for reply in writers.join_all().await {
        assert_eq!(reply.unwrap().status, 200);
    }
    let read = client.get(KEY).await;
    for (header, tags, status) in [
        ("if-match", "*", 200),
        ("if-match", "\"1\"", 412),
        ("if-none-match", read.header("etag"), 304),
    ] {
        let reply = client.send("GET", KEY, &[(header, tags)], "").await.unwrap();
        assert_eq!(reply.status, status, "{header}: {tags}");
    }
}

#[on_virtual_time]
async fn a_key_in_a_url_is_too_large_at_any_length() {
    let home = TempDir::new().unwrap();
    let (member, client) = start(&home).await;
    // A value is never taken for such an answer.
    let lookalike = "HTTP/1.1 414 URI Too Long\r\ncontent-length: 0\r\n\r\n";
    client.write("odd", lookalike).await.unwrap();
    for length in [5_000, 70_000, 3_000_000] {
        for method in ["GET", "PUT", "DELETE"] {
            let mut stream = TcpStream::connect(member.address()).await.unwrap();
            let first = "GET /api/v1/kv/odd HTTP/1.1\r\nhost: localhost\r\n\r\n";
            stream.write_all(first.as_bytes()).await.unwrap();
            let mut answer = Vec::new();
            while !answer.ends_with(lookalike.as_bytes()) {
                assert!(stream.read_buf(&mut answer).await.unwrap() > 0);
            }
            let key = "k".repeat(length);
            let request = format!(
                "{method} /api/v1/kv/{key} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n"
            );
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.unwrap();
            let (head, body) = answer.split_once("\r\n\r\n").unwrap();
            assert!(head.starts_with("HTTP/1.1 413"), "{method} {length}: {head}");
            let body: Value = serde_json::from_str(body).unwrap();
            assert_eq!(body["error"]["code"], "too_large");
        }
    }
}

#[tokio::test]
async fn read_all_needs_no_memory_for_each_key() {
    const KEYS: usize = 51_200;
    const READERS: u64 = 16;
    let home = TempDir::new().unwrap();
    let (member, client) = start(&home).await;
    let value = "v".repeat(100);
    for first in (0..KEYS).step_by(128) {
        let put = |key| json!({"put": {"key": format!("{key:08}"), "value": value}});
        let txn = json!({"then": Vec::from_iter((first..first + 128).map(put))});
        assert_eq!(client.post("/api/v1/kv/txn", &txn).await.status, 200);
    }
    let before = member.running().resident_bytes();
    let mut readers = Vec::new();
    for _ in 0..READERS {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4_096).unwrap();
        let mut reader = socket.connect(member.address().parse().unwrap()).await.unwrap();
        let request = b"GET /read-all HTTP/1.1\r\nhost: localhost\r\n\r\n";
        reader.write_all(request).await.unwrap();
        reader.read_u8().await.unwrap();
        readers.push(reader);
    }
    let each = member.running().resident_bytes().saturating_sub(before) / READERS;
    assert!(each < 2 << 20, "{each} bytes for each reader");
    assert_eq!(client.read_all().await.unwrap().len(), KEYS);
}

#[on_virtual_time]
async fn credentials_for_a_proxy_are_no_token() {
    let home = TempDir::new().unwrap();
    let (_member, client) = start(&home).await;
    let made = json!({"name": "eve", "role": "metrics"});
    let made = client.post("/api/v1/access/tokens", &made).await.json();
    let bearer = format!("Bearer {}", made["token"].as_str().unwrap());
    for (values, status) in [
        (&["Basic dXNlcjpwYXNz"][..], 200),
        (&["Negotiate"], 200),
        (&[r#"Digest username="a", realm="b""#], 200),
        (&["Basic dXNlcjpwYXNz", &bearer], 403),
        (&["Bearer ptl_wrong"], 401),
    ] {
        let headers = Vec::from_iter(values.iter().map(|it| ("authorization", *it)));
        for path in ["/read-all", "/api/v1/status"] {
            let reply = client.send("GET", path, &headers, "").await.unwrap();
            assert_eq!(reply.status, status, "{path} {values:?}: {}", reply.body);
        }
    }
}
