//! The documents of DNS steering.

use portolan_stub::{Answer, Stub};
use portolan_tests::{AliStub, Client, Cluster, Port, Setup, eventually};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::{done, shows};
use crate::dns::in_sync;

const SH: &str = "127.99.0.1";
const GZ: &str = "127.99.0.2";
pub(super) const NOBODY: &str = "http://127.0.0.1:1";

/// A push replaces all sites, so it comes first. Only a follower takes one.
pub(super) async fn push_over_the_contract(client: &Client) {
    let node = json!({
        "nodeName": "An old node", "nodeCode": "old", "nodeAddress": NOBODY, "cocoaSecret": "its-secret",
        "ISPs": [], "networkType": "ipv4", "cocoaManagedService": [],
    });
    let push =
        json!({"cocoaSecret": "cocoa-of-a-test", "cocoaBasic": {"otherCocoaSyncer": [node]}});
    let reply = client.post("/v1/updateClusterInfo", &push).await;
    assert_eq!(reply.json()["statusCode"], 200, "{}", reply.body);
}

/// A signed zone at the embedded server, with line data.
pub(super) async fn fill_a_zone(client: &Client) {
    let provider = json!({
        "plugin": "local", "zones": ["example.test"], "settings": {"lines": ["CT", "CU", "CMCC", "EDU"]},
    });
    done(client, "PUT", "dns/providers/here", provider).await;
    let records = json!({"records": [
        {"name": "www", "type": "A", "ttl": 600, "values": ["192.0.2.1"]},
        {"name": "www", "type": "A", "line": "CT", "ttl": 600, "values": ["192.0.2.2"]},
        {"name": "@", "type": "TXT", "ttl": 600, "values": ["\"a text\""]},
    ]});
    done(client, "PUT", "dns/zones/example.test/records", records).await;
    let signing = json!({"parent_servers": ["127.0.0.1:1"]});
    done(client, "PUT", "dns/zones/example.test/dnssec", signing).await;
    let source = json!({"priority": 100});
    done(client, "PUT", "dns/line-sources/telecom", source).await;
    let path = "/api/v1/dns/line-sources/telecom/networks?line=CT";
    let imported = client.send("PUT", path, &[], "203.0.113.0/24\n").await;
    assert_eq!(imported.map(|it| it.status), Ok(200));
    done(client, "POST", "dns/apply?zone=example.test", Value::Null).await;
}

/// The provider at Alibaba Cloud, with the addresses of its API and its name server.
async fn bind_ali(client: &Client, api: &str, server: &str) {
    let provider = json!({
        "plugin": "alidns", "zones": ["example.com"], "hosts": [api], "settings": {"endpoint": api},
        "credentials": {"access-key-id": "an-id", "access-key-secret": "a-secret"},
        "verify": {"servers": [server]},
    });
    done(client, "PUT", "dns/providers/ali", provider).await;
}

#[rustfmt::skip]
fn webhooks(chat: &str) -> [(&'static str, Value); 2] {
    [
        ("webhooks/ops", json!({"url": chat, "allow_private": true, "format": "slack", "kinds": ["site-down"]})),
        ("webhooks/robot", json!({
            "plugin": "wecom", "hosts": [NOBODY], "kinds": ["backup-failed"],
            "settings": {"endpoint": NOBODY}, "credentials": {"key": "a-key"},
        })),
    ]
}

#[rustfmt::skip]
fn sites_and_services(port: u16) -> [(&'static str, Value); 7] {
    let check = json!({"type": "tcp", "port": port, "up_after": 1, "stable_ms": 0});
    [
        ("dns/sites/sh", json!({
            "name": "Shanghai", "member": 1, "lines": ["default", {"line": "CT", "priority": 10}],
            "addresses": {"ipv4": [SH]},
        })),
        ("dns/sites/gz", json!({"member": 2, "lines": ["CMCC"], "addresses": {"ipv4": [GZ]}})),
        ("dns/sites/bj", json!({
            "lines": ["CU"], "addresses": {"ipv4": ["127.0.0.2"]}, "check": {"type": "tcp", "port": 9},
        })),
        ("dns/sites/home", json!({
            "fallback": null, "addresses": {"ipv4": {"detect": [{"method": "push", "allow_private": true}]}},
        })),
        ("dns/services/shop", json!({
            "zone": "example.test", "record": "shop", "types": ["A"], "check": check,
            "policy": {"plugin": "shed-load", "capacity": {"sh": 1000}},
        })),
        ("dns/services/db", json!({
            "zone": "example.test", "record": "db", "types": ["A"],
            "target": {"namespace": "ns", "cluster": "c", "role": "master"},
        })),
        ("dns/services/lined", json!({
            "zone": "example.com", "record": "www", "types": ["A"], "ttl": 600, "check": check,
            "lines": ["default", "CT", "CMCC"], "survivor": {"interval_ms": 2000},
        })),
    ]
}

/// Steers two zones. The site `gz` dies with its member, and `sh` takes its line without a quorum.
pub(super) async fn steer(group: &mut Cluster) {
    let client = group.client(0);
    let ali = AliStub::start("an-id", "a-secret", &["example.com"]).await;
    let wrong = wrong_name_server().await;
    let server = wrong.members[0].dns_address().to_string();
    let chat = Stub::at("127.99.0.6:0", Answer::ok("ok")).await;
    let port = Port::reserve();
    let listen = async |host| {
        let listener = TcpListener::bind((host, port.number())).await.unwrap();
        JoinSet::from_iter([async move { while listener.accept().await.is_ok() {} }])
    };
    let (_sh, gz) = (listen(SH).await, listen(GZ).await);
    bind_ali(&client, &ali.url(), &server).await;
    let documents = webhooks(&chat.url());
    for (path, document) in documents.into_iter().chain(sites_and_services(port.number())) {
        done(&client, "PUT", path, document).await;
    }
    push_an_address(&client).await;
    let figures = json!({"load": {"sh": 700}, "valid_ms": 300_000});
    done(&client, "PATCH", "dns/services/shop/figures", figures).await;
    let mobile_gets = async |address: &str| {
        eventually(&format!("China Mobile gets {address}"), async || {
            let records = ali.records();
            let mut found = records.iter().filter(|it| it.line == "mobile");
            let is_there = found.any(|it| it.value == address);
            is_there.then_some(()).ok_or(format!("{records:?}"))
        })
        .await;
    };
    mobile_gets(GZ).await;
    in_sync(&client, "example.com").await;
    shows(&client, "dns/sites/bj", r#""state":"down""#).await;
    shows(&client, "dns/services/shop", "no line has a demand").await;

    drop(gz);
    group.members[1].kill9();
    mobile_gets(SH).await;
    group.members[1].start_ready().await;
    shows(&client, "dns/zones/example.com/history", "survivor mode").await;
    shows(&client, "status", "wrong-answer").await;

    let without_member = json!({"member": null});
    done(&client, "PATCH", "dns/sites/gz", without_member).await;
    bind_ali(&client, NOBODY, "127.0.0.1:1").await;
    in_sync(&client, "example.test").await;
}

/// Nobody listens at the address of the webhook `robot`.
pub(super) async fn fail_a_delivery(client: &Client) {
    client.send_json("POST", "/api/v1/webhooks/robot/test", &Value::Null).await;
    shows(client, "status", "webhook-failing").await;
}

/// As the router of the site `home` does.
async fn push_an_address(client: &Client) {
    let token = json!({"name": "router", "role": "site:home"});
    let token = done(client, "POST", "access/tokens", token).await;
    let router = client.clone().with_token(token["token"].as_str().unwrap());
    let reply = router.get("/nic/update?hostname=home.example.test&myip=127.99.0.5").await;
    assert!(reply.body.starts_with("good"), "{}", reply.body);
}

/// Answers for `www.example.com` with an address that no site has.
async fn wrong_name_server() -> Cluster {
    let group =
        Cluster::start_with(Setup { members: Some(1), dns: true, ..Setup::default() }).await;
    let provider = json!({"plugin": "local", "zones": ["example.com"]});
    done(&group.client(0), "PUT", "dns/providers/here", provider).await;
    let records =
        json!({"records": [{"name": "www", "type": "A", "ttl": 600, "values": ["192.0.2.9"]}]});
    done(&group.client(0), "PUT", "dns/zones/example.com/records", records).await;
    group
}
