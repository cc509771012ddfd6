//! Users fill the store, and the daemon still does its own work.

use portolan_tests::{Client, Daemon, Reply, dig, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::dns::bind;

const LIMIT: u64 = 200_000;

/// Whether the status is fine, and the kinds of its troubles with the store.
async fn verdict(client: &Client) -> Value {
    let status = client.get("/api/v1/status").await.json();
    let troubles = status["troubles"].as_array().unwrap().iter();
    let kinds = troubles.filter(|it| it["subject"] == "store");
    json!([status["ok"], Vec::from_iter(kinds.map(|it| &it["kind"]))])
}

async fn grant(client: &Client) -> Reply {
    client.post("/api/v1/leases", &json!({"ttl_s": 600})).await
}

/// Steers `www` to the first of two sites, and returns what their checks connect to.
async fn two_sites(client: &Client) -> Vec<TcpListener> {
    let local = json!({"plugin": "local", "zones": ["example.com"]});
    bind(client, "here", &local).await;
    let mut listeners = Vec::new();
    for site in 1..=2 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let body = json!({
            "check": {"type": "tcp", "port": port, "down_after": 2, "up_after": 1},
            "check_address": "127.0.0.1",
            "lines": [{"line": "default", "priority": site}],
            "addresses": {"ipv4": [format!("192.0.2.{site}")]},
        });
        let reply = client.put(&format!("/api/v1/dns/sites/s{site}"), &body).await;
        assert!(reply.status < 300, "{}", reply.complaint());
        listeners.push(listener);
    }
    let service = json!({"zone": "example.com", "record": "www", "types": ["A"], "ttl": 60});
    let reply = client.put("/api/v1/dns/services/web", &service).await;
    assert!(reply.status < 300, "{}", reply.complaint());
    listeners
}

async fn resolves_to(member: &Daemon, address: &str) {
    eventually(&format!("www is at {address}"), async || {
        let answer = dig(member.dns_address(), "www.example.com", "A");
        (answer == [address]).then_some(()).ok_or(format!("{answer:?}"))
    })
    .await;
}

#[tokio::test]
async fn a_store_that_users_have_filled_is_trouble_and_stops_neither_failovers_nor_the_audit() {
    let home = TempDir::new().unwrap();
    let config = format!("[limits]\nmax_live_bytes = {LIMIT}\n");
    let mut member = Daemon::new(home.path(), 1).config(&config).with_dns();
    member.start_ready().await;
    let client = member.client();
    let mut sites = two_sites(&client).await;
    resolves_to(&member, "192.0.2.1").await;
    let lease = grant(&client).await.json()["id"].take();
    let verdict_is = async |expected: Value| {
        eventually(&format!("the status is {expected}"), async || {
            let found = verdict(&client).await;
            (found == expected).then_some(()).ok_or(found)
        })
        .await;
    };
    verdict_is(json!([true, []])).await;

    client.write("large", &"v".repeat(160_000)).await.unwrap();
    verdict_is(json!([true, ["store-nearly-full"]])).await;
    // Leases fill it as keys do.
    let mut granted = 0;
    while grant(&client).await.status != 507 {
        granted += 1;
        assert!(granted < LIMIT / 1_000, "leases take the reserve");
    }
    client.write("new", "key").await.unwrap_err();
    let renew = format!("/api/v1/leases/{}/keep-alive", lease.as_str().unwrap());
    let renewed = client.send("POST", &renew, &[], "").await.unwrap();
    assert_eq!(renewed.status, 200, "{}", renewed.complaint());
    verdict_is(json!([false, ["store-full"]])).await;
    assert_eq!(member.sum("portolan_store_limit_bytes", "").await, LIMIT as f64);

    drop(sites.remove(0));
    resolves_to(&member, "192.0.2.2").await;
    let forced = client.send("POST", "/api/v1/dns/sites/s1/force?to=down", &[], "");
    assert_eq!(forced.await.unwrap().status, 200);
    eventually("the audit has the change", async || {
        let audit = client.get("/api/v1/audit?limit=1000").await.body;
        audit.contains("/force").then_some(()).ok_or(audit)
    })
    .await;

    let deleted = client.send("DELETE", "/api/v1/kv/large", &[], "").await;
    assert!(deleted.unwrap().status < 300);
    client.write("new", "key").await.unwrap();
    assert_eq!(verdict(&client).await[1], json!([]));
}
