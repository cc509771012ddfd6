//! The audit says what was done.

use portolan_tests::{Client, Daemon, eventually, on_virtual_time};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::{ask, founded};

const RECORDS: &str = "/api/v1/dns/zones/example.test/records";

/// The audit, once an entry has these words.
async fn entries(client: &Client, words: &str) -> Vec<Value> {
    eventually(&format!("the audit has {words}"), async || {
        let page = client.get("/api/v1/audit").await;
        match page.body.contains(words) {
            true => Ok(page.json()["entries"].as_array().unwrap().clone()),
            false => Err(page.body),
        }
    })
    .await
}

#[on_virtual_time]
async fn the_audit_says_what_was_changed_and_has_no_secret() {
    let home = TempDir::new().unwrap();
    let (member, token) = founded(home.path()).await;
    let client = member.client().with_token(&token);
    let role = |verbs: Value| json!({"rules": [{"scope": "access", "verbs": verbs}]});
    let record = |number| json!({"name": format!("r{number}"), "type": "A", "ttl": 60, "values": ["192.0.2.7"]});
    let records = |count: u32| json!({"records": Vec::from_iter((0..count).map(record))});
    let url = format!("http://{}/hunter2", member.address());
    let site = json!({"name": "see https://wiki.test/?key=hunter2", "weight": 80});
    let hook =
        json!({"url": url, "secret": "hunter2", "format": "dingtalk", "allow_private": true});
    let emptied = format!("{RECORDS}?allow_empty=true");
    #[rustfmt::skip]
    let changes: [(&str, &str, Value, &[&str]); 12] = [
        ("PUT", "/api/v1/dns/sites/sh", site, &["site/sh weight: none -> 80"]),
        ("POST", "/api/v1/dns/sites/sh/force?to=up", Value::Null, &["force?to=up", r#"intent: none -> "forced-up""#]),
        ("POST", "/api/v1/dns/sites/sh/force?to=down", Value::Null, &[r#""forced-up" -> "forced-down""#]),
        ("PUT", "/api/v1/access/roles/own", role(json!(["read"])), &[r#"none -> {"scope":"access","verbs":["read"]}"#]),
        ("PUT", "/api/v1/access/roles/own", role(json!(["write"])), &[r#"["read"]} -> {"scope":"access","verbs":["write"]}"#]),
        ("PUT", "/api/v1/dns/providers/main", json!({"plugin": "local", "zones": ["example.test"]}), &[r#"zones: none -> "example.test""#]),
        ("PUT", RECORDS, records(1), &["count: none -> 1", "r0.example.test", "192.0.2.7"]),
        ("PUT", RECORDS, records(300), &["count: 1 -> 300", "; and at least"]),
        ("PUT", &emptied, records(0), &["?allow_empty=true", "count: 300 -> 0"]),
        ("POST", "/api/v1/namespaces?password=hunter2", json!({"namespace": "shop"}), &["?***", "namespace/shop"]),
        ("PUT", "/api/v1/webhooks/ops", hook, &["dingtalk"]),
        ("DELETE", "/api/v1/dns/sites/sh", Value::Null, &[r#"intent: "forced-down" -> none"#]),
    ];
    for (method, path, body, _) in &changes {
        let reply = client.send_json(method, path, body).await;
        assert!(reply.status < 300, "{path}: {}", reply.complaint());
    }
    let stored = entries(&client, "DELETE").await;
    assert!(stored.iter().all(|it| it.to_string().len() < 4_096));
    let printed = ask(&member, &token, "audit").await.done();
    assert_eq!(printed.lines().count(), changes.len(), "{printed}");
    for (line, (.., words)) in printed.lines().zip(&changes) {
        assert!(words.iter().all(|it| line.contains(it)), "{words:?} in {line}");
    }
    let page = client.get("/ui/audit?find=forced-down").await.body;
    assert!(page.contains("site&#x2f;sh intent") && !page.contains("roles&#x2f;own"), "{page}");
    assert!(member.log().contains("count: 300 -> 0"));
    for place in [json!(stored).to_string(), member.log()] {
        assert!(!place.contains("hunter2"), "{place}");
    }
}

#[on_virtual_time]
async fn downloads_are_in_the_audit_and_values_are_not() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let client = member.client();
    let provider = json!({"plugin": "local", "zones": ["example.test"]});
    client.put("/api/v1/dns/providers/main", &provider).await;
    client.write("shop/a", "hunter2").await.unwrap();
    for path in [
        "/api/v1/kv/shop/a",
        "/api/v1/kv?keys_only=true",
        "/api/v1/snapshot",
        "/ui/backups/download",
        "/read-all?keys_only=true",
        "/api/v1/kv?prefix=shop/",
        "/api/v1/kv?prefix=shop/&start=shop/a",
        RECORDS,
    ] {
        assert_eq!(client.get(path).await.status, 200, "{path}");
    }
    let stored = entries(&client, RECORDS).await;
    let told = stored[1..].iter().map(|it| json!([it["path"], it["query"]]));
    let wanted = json!([
        ["/api/v1/snapshot", null],
        ["/api/v1/snapshot", null],
        ["/read-all", "keys_only=true"],
        ["/api/v1/kv", "prefix=shop/"],
        [RECORDS, null],
    ]);
    assert_eq!(Value::from_iter(told), wanted);
    assert!(!json!(stored).to_string().contains("hunter2"));
}

#[on_virtual_time]
async fn a_client_that_hangs_up_is_in_the_audit() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    // The request waits for a standby that never answers.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let body = json!([2, address]).to_string();
    let request = format!(
        "POST /add-learner HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(member.address()).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let (mut called, _) = silent.accept().await.unwrap();
    called.read_u8().await.unwrap();
    drop(stream);
    let stored = entries(&member.client(), "/add-learner").await;
    assert!(stored[0]["changes"].to_string().contains(&address), "{stored:?}");
}
