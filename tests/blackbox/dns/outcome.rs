//! Status is judged by what name servers answer.

mod random;

use std::net::SocketAddr;

use portolan_stub::{Answer, Stub};
use portolan_tests::{
    Client, Cluster, NameServer, Network, Port, PowerDns, PowerDnsOptions, Setup, built_plugins,
    dig, eventually,
};
use portolan_types::TroubleKind::NotVerified;
use portolan_vendors::{Binding, Vendor as _};
use serde_json::{Value, json};

use super::{CONFIG, bind};
use crate::command_line::portolan;
use crate::remedies::Remedy;

const ZONE: &str = "example.com";
const CT: &str = "203.0.113.0/24";
const VERIFY: &str = "\n[verify]\ninterval_ms = 500\ngrace_ms = 500\npropagation_ms = 500\n";

/// A group of one with the plugins. `more` continues the section `[verify]`.
async fn member(more: &str, dns: bool) -> Cluster {
    let mut cluster = Cluster::start_with(Setup {
        config: format!("{CONFIG}{VERIFY}{more}"),
        plugins: Some(built_plugins()),
        members: Some(1),
        dns,
        ..Setup::default()
    })
    .await;
    cluster.all_ready().await;
    cluster
}

async fn put(client: &Client, path: &str, body: Value) {
    let reply = client.put(&format!("/api/v1/dns/{path}"), &body).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.body);
}

async fn patch(client: &Client, path: &str, body: Value) {
    let path = format!("/api/v1/dns/{path}");
    let reply = client.send_json("PATCH", &path, &body).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.body);
}

/// The service `shop`, with CT at sh and `default` at bj.
async fn shop(client: &Client, zone: &str, record: &str) {
    for (code, line, address) in [("sh", "CT", "192.0.2.1"), ("bj", "default", "192.0.2.2")] {
        let site = json!({"lines": [line], "addresses": {"ipv4": [address]}});
        put(client, &format!("sites/{code}"), site).await;
    }
    let service = json!({"zone": zone, "record": record, "types": ["A"]});
    put(client, "services/shop", service).await;
}

fn at_powerdns(server: &PowerDns, zone: &str, asked: &[SocketAddr]) -> Value {
    let url = format!("http://{}", server.api_address());
    json!({
        "plugin": "powerdns", "settings": {"url": url, "lines": {"CT": [CT]}}, "hosts": [url],
        "credentials": {"api-key": server.key()}, "zones": [zone], "verify": {"servers": asked},
    })
}

fn at_bind(server: &NameServer) -> Value {
    let Binding { plugin, settings, credentials, hosts } = server.binding();
    json!({
        "plugin": plugin, "settings": settings, "credentials": credentials, "hosts": hosts, "zones": [ZONE],
        "verify": {"servers": [server.itself()]},
    })
}

/// Waits for a trouble whose message has all of these words. Returns whether the status is `ok` with it.
async fn trouble(client: &Client, kind: &str, words: &[&str]) -> bool {
    eventually(&format!("{kind}: {words:?}"), async || {
        let status = client.get("/api/v1/status").await.json();
        let mut troubles = status["troubles"].as_array().unwrap().iter();
        let has = |it: &Value, word| it["message"].as_str().unwrap().contains(word);
        match troubles.any(|it| it["kind"] == kind && words.iter().all(|word| has(it, *word))) {
            true => Ok(status["ok"] == true),
            false => Err(status["troubles"].clone()),
        }
    })
    .await
}

/// Sites without checks or spares are at risk, which does not count here.
pub(super) async fn no_trouble(client: &Client) {
    eventually("no trouble", async || {
        let troubles = client.get("/api/v1/status").await.json()["troubles"].take();
        let mut all = troubles.as_array().unwrap().iter();
        let is_calm = all.all(|it| it["kind"] == "site-at-risk");
        is_calm.then_some(()).ok_or(troubles)
    })
    .await;
}

#[tokio::test]
async fn a_local_zone_is_trouble_until_some_member_serves_it() {
    let cluster = member("", false).await;
    let client = cluster.client(0);
    let local = json!({"plugin": "local", "zones": [ZONE, "plain.test"]});
    bind(&client, "here", &local).await;
    shop(&client, ZONE, "www").await;
    let mail = json!([{"name": "mail", "type": "A", "ttl": 60, "values": ["192.0.2.25"]}]);
    super::want_accepted(&client, "plain.test", mail).await;
    for name in ["www.example.com", "plain.test"] {
        assert!(!trouble(&client, "wrong-answer", &[name, "dns.listen"]).await);
    }

    let leader = cluster.members[0].address();
    let mut second = cluster.new_member(2).with_dns().join(&leader);
    second.start_ready().await;
    no_trouble(&client).await;
    let report = client.get("/api/v1/dns/verify?name=shop").await.json();
    let lines = &report["zones"][0]["names"][0]["lines"];
    assert_eq!(lines[1]["line"], "default", "{report}");
    assert_eq!(lines[1]["answered"][0]["server"], "member 2");
    assert_eq!(lines[1]["answered"][0]["addresses"], json!(["192.0.2.2"]));
    let unknown = client.get("/api/v1/dns/verify?name=shpo").await;
    assert_eq!(unknown.status, 404);
}

#[tokio::test]
async fn powerdns_without_lua_records_is_trouble_and_an_alarm_until_verification_is_switched_off() {
    let server = PowerDns::configured(ZONE, "enable-lua-records=no\n").await;
    let (cluster, chat) = (member("", false).await, Stub::new([Answer::ok("")]).await);
    let client = cluster.client(0);
    let webhook = json!({"url": chat.url(), "allow_private": true});
    let reply = client.put("/api/v1/webhooks/ops", &webhook).await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    bind(&client, "own", &at_powerdns(&server, ZONE, &[])).await;
    shop(&client, ZONE, "www").await;
    assert!(trouble(&client, "not-verified", &["verify.servers"]).await);

    let line = format!("dns provider set own --verify-server {}", server.dns_address());
    assert_eq!(portolan(&cluster, &line).await.1, Some(0));
    let words = ["line CT get no address instead of 192.0.2.1", "enable-lua-records"];
    assert!(!trouble(&client, "wrong-answer", &words).await);
    eventually("the alarm", async || {
        let mut messages = chat.asked().into_iter().map(|it| it.json().to_string());
        let is_raised = messages.any(|it| it.contains("wrong-answer"));
        is_raised.then_some(()).ok_or("none")
    })
    .await;
    let (shown, code) = portolan(&cluster, "dns verify www.example.com").await;
    let row = "www.example.com A CT 192.0.2.1 192.0.2.1 none wrong";
    let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(shown.lines().any(|line| words(line) == row), "{shown}");
    assert_eq!(code, Some(1));

    portolan(&cluster, "dns provider set own --verify false").await;
    no_trouble(&client).await;
}

#[tokio::test]
async fn a_server_that_cannot_be_asked_is_only_a_notice() {
    let server = PowerDns::configured(ZONE, "edns-subnet-processing=no\n").await;
    let (cluster, closed) = (member("", false).await, Port::reserve());
    let client = cluster.client(0);
    bind(&client, "own", &at_powerdns(&server, ZONE, &[server.dns_address()])).await;
    shop(&client, ZONE, "www").await;
    trouble(&client, "not-verified", &["ignores client subnets"]).await;
    for (server, why) in
        [(closed.address(), "cannot be asked"), ("ns.example.com".to_owned(), "reserved")]
    {
        patch(&client, "providers/own", json!({"verify": {"servers": [server]}})).await;
        assert!(trouble(&client, "not-verified", &[&server, why]).await);
    }
}

#[tokio::test]
async fn verification_of_name_servers_obeys_checks_private_networks() {
    let server = PowerDns::start(ZONE).await;
    let cluster = member("[checks]\nprivate_networks = []\n", false).await;
    let client = cluster.client(0);
    bind(&client, "own", &at_powerdns(&server, ZONE, &[server.dns_address()])).await;
    shop(&client, ZONE, "www").await;
    trouble(&client, "not-verified", &["checks.private_networks"]).await;
    Remedy::of(NotVerified, &cluster.members[0], "--allow-network").await.works().await;
}

/// The old provider's server is the resolver, too, so the name reaches no other.
#[tokio::test]
async fn a_zone_that_is_delegated_to_another_provider_is_trouble() {
    const PUBLIC: &str = "delegated-elsewhere.cn";
    let (network, api) = (Network::new(0), Port::reserve());
    let old = PowerDns::start_with(PowerDnsOptions {
        api: api.address().parse().unwrap(),
        dns: network.caller_at(53),
        key: "old-key".to_owned(),
        zone: PUBLIC.to_owned(),
    })
    .await;
    let (ns, www) = (format!("ns1.{PUBLIC}"), format!("www.{PUBLIC}"));
    old.replace(&ns, "A", 60, &[&network.caller().to_string()]).await;
    old.replace(&www, "A", 60, &["192.0.2.99"]).await;
    let new = PowerDns::start(PUBLIC).await;
    let cluster = member(&format!("resolvers = [\"{}\"]\n", old.dns_address()), false).await;
    let client = cluster.client(0);
    bind(&client, "new", &at_powerdns(&new, PUBLIC, &[])).await;
    shop(&client, PUBLIC, "www").await;
    trouble(&client, "not-verified", &["verify.allow_private"]).await;

    patch(&client, "providers/new", json!({"verify": {"allow_private": true}})).await;
    trouble(&client, "wrong-answer", &["get 192.0.2.99", &ns, "registrar"]).await;
    let reply = client.send("DELETE", "/api/v1/dns/services/shop", &[], "").await.unwrap();
    assert_eq!(reply.status / 100, 2);
    no_trouble(&client).await;
}

#[tokio::test]
async fn a_rejected_change_is_trouble_with_the_providers_words() {
    let server = NameServer::bind().await;
    let cluster = member("", false).await;
    let client = cluster.client(0);
    bind(&client, "bind", &at_bind(&server)).await;
    shop(&client, ZONE, server.locked()).await;
    assert!(!trouble(&client, "change-failed", &[server.locked(), "refuses this one"]).await);
    trouble(&client, "wrong-answer", &["get no address", "portolan dns preview"]).await;
    let (plan, _) = portolan(&cluster, "dns preview").await;
    assert!(plan.contains("refuses this one"), "{plan}");
    let (said, code) = portolan(&cluster, "dns sync --wait").await;
    assert_eq!(code, Some(1), "{said}");
    assert!(said.lines().last().unwrap().contains("refuses this one"), "{said}");

    patch(&client, "services/shop", json!({"record": "www"})).await;
    no_trouble(&client).await;
    assert_eq!(portolan(&cluster, "dns verify").await.1, Some(0));
}

#[tokio::test]
async fn a_wrong_answer_has_the_provider_read_again_and_a_zone_that_cannot_be_read_is_verified() {
    let server = PowerDns::start(ZONE).await;
    let mut cluster = Cluster::start_with(Setup {
        // As rarely as a quota may allow.
        config: format!("[steering]\ninterval_ms = 3600000\n{VERIFY}"),
        plugins: Some(built_plugins()),
        members: Some(1),
        ..Setup::default()
    })
    .await;
    cluster.all_ready().await;
    let client = cluster.client(0);
    let mut binding = at_powerdns(&server, ZONE, &[server.dns_address()]);
    binding["settings"]["lines"] = json!({});
    bind(&client, "own", &binding).await;
    shop(&client, ZONE, "www").await;
    let is_served = async || {
        let answer = dig(server.dns_address(), "www.example.com", "A");
        (answer == ["192.0.2.2"]).then_some(()).ok_or(answer.join(" "))
    };
    eventually("the record", is_served).await;
    server.delete("www.example.com", "A").await;
    eventually("the repair", is_served).await;

    patch(&client, "providers/own", json!({"credentials": {"api-key": "revoked"}})).await;
    cluster.members[0].stop().await;
    server.delete("www.example.com", "A").await;
    cluster.members[0].start_ready().await;
    let words = ["get no address", "the provider cannot be asked"];
    trouble(&cluster.client(0), "wrong-answer", &words).await;
}

#[tokio::test]
async fn a_service_none_of_whose_lines_the_provider_has_is_trouble() {
    let (server, cluster) = (PowerDns::start(ZONE).await, member("", false).await);
    let client = cluster.client(0);
    let mut binding = at_powerdns(&server, ZONE, &[server.dns_address()]);
    binding["settings"]["lines"] = json!({});
    bind(&client, "own", &binding).await;
    server.replace("old.example.com", "A", 60, &["192.0.2.99"]).await;
    let paused = json!({
        "name": "paused.example.com.", "type": "A", "ttl": 60, "changetype": "REPLACE",
        "records": [{"content": "192.0.2.99", "disabled": true}],
    });
    server.patch(&paused).await;
    let site = json!({"lines": ["CT"], "addresses": {"ipv4": ["192.0.2.1"]}});
    put(&client, "sites/sh", site).await;
    for (name, lines, words) in [
        ("only", json!(["CT"]), "leaves `default` out"),
        ("old", json!(null), "all clients get this unmanaged record"),
        ("paused", json!(null), "which is paused"),
    ] {
        let service = json!({"zone": ZONE, "record": name, "lines": lines, "adopt": true});
        put(&client, &format!("services/{name}"), service).await;
        trouble(&client, "record-refused", &[&format!("{name}.{ZONE}"), words]).await;
    }
}
