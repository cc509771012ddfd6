//! The timeline of one member: who may read it, what it survives, and how it reaches people.

mod clocks;
mod headlines;
mod mail;

use std::time::Duration;

use portolan_stub::{Answer, Stub};
use portolan_tests::{Client, Cluster, Daemon, Port, Setup, eventually};
use portolan_types::TroubleKind::WebhookFailing;
use portolan_types::now_ms;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::sleep;

use crate::plugin_trust::ask;
use crate::remedies::Remedy;

/// Longer than the change of a leader that the voters' checks bridge.
const LONG_STOP: Duration = Duration::from_secs(7);

/// The group may be electing a leader.
async fn put(client: &Client, path: &str, body: Value) {
    eventually(&format!("{path} is set"), async || {
        let reply = client.put(&format!("/api/v1/{path}"), &body).await;
        (reply.status == 200).then_some(()).ok_or(reply.body)
    })
    .await;
}

async fn until(client: &Client, path: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    eventually(path, async || {
        match client.send("GET", &format!("/api/v1/{path}"), &[], "").await? {
            reply if reply.status == 200 && is_met(&reply.json()) => Ok(reply.json()),
            reply => Err(reply.body),
        }
    })
    .await
}

/// A site that is up while something listens at a port.
async fn add_site(client: &Client, code: &str, port: u16) {
    let check = json!({"type": "tcp", "port": port, "interval_ms": 200, "timeout_ms": 200, "down_after": 1, "up_after": 1, "stable_ms": 0});
    let site = json!({"lines": ["default"], "addresses": {"ipv4": ["127.0.0.1"]}, "check": check});
    put(client, &format!("dns/sites/{code}"), site).await;
}

/// A member with the site `sh`, which is down.
async fn with_incident(home: &TempDir, closed: &Port) -> Daemon {
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    add_site(&member.client(), "sh", closed.number()).await;
    until(&member.client(), "incidents/1", |_| true).await;
    member
}

fn kinds(page: &Value) -> String {
    let mut kinds = Vec::from_iter(
        page["entries"].as_array().unwrap().iter().map(|it| it["kind"].as_str().unwrap()),
    );
    kinds.sort_unstable();
    kinds.dedup();
    kinds.join(" ")
}

#[tokio::test]
async fn each_role_reads_its_part_and_a_wrong_filter_is_named() {
    let (home, closed) = (TempDir::new().unwrap(), Port::reserve());
    let member = with_incident(&home, &closed).await;
    let client = member.client();
    until(&client, "timeline", |it| {
        ["change", "incident", "member", "site"].iter().all(|kind| kinds(it).contains(kind))
    })
    .await;
    for (number, (rule, expected, subjects)) in [
        (json!({"scope": "dns", "verbs": ["read"]}), "site", true),
        (json!({"scope": "dns", "verbs": ["read"], "only": ["example.com"]}), "", false),
        (json!({"scope": "audit", "verbs": ["read"]}), "change", false),
        (json!({"scope": "status", "verbs": ["read"]}), "incident", true),
        (json!({"scope": "keys", "verbs": ["read"]}), "", false),
    ]
    .into_iter()
    .enumerate()
    {
        let name = format!("part-{number}");
        put(&client, &format!("access/roles/{name}"), json!({"rules": [rule]})).await;
        let token =
            client.post("/api/v1/access/tokens", &json!({"name": name, "role": name})).await.json();
        let holder = client.clone().with_token(token["token"].as_str().unwrap());
        let page = holder.get("/api/v1/timeline?kind=change,incident,member,site").await.json();
        assert_eq!(kinds(&page), expected, "{rule}");
        assert_eq!(
            holder.get("/api/v1/availability").await.json()["total"] != 0,
            subjects,
            "{rule}"
        );
        assert_eq!(
            holder.get("/api/v1/incidents/1").await.status == 200,
            expected == "incident",
            "{rule}"
        );
    }

    assert_eq!(kinds(&client.get("/api/v1/timeline?until=1h+ago").await.json()), "");
    assert_eq!(
        kinds(&client.get("/api/v1/timeline?since=1h+ago&subject=SH&kind=site").await.json()),
        "site"
    );
    let long = format!("subject={}", "x".repeat(301));
    for query in ["since=soon", "kind=sites", "limit=0", "before=../x", &long] {
        let reply = client.get(&format!("/api/v1/timeline?{query}")).await;
        assert_eq!(
            (reply.status, reply.json()["error"]["at"].as_str()),
            (422, query.split('=').next()),
            "{}",
            reply.body
        );
    }
    let troubles = client.get("/api/v1/status").await.json()["troubles"].take();
    assert!(troubles.as_array().unwrap().iter().all(|it| it["since_ms"].is_u64()), "{troubles}");
}

#[tokio::test]
async fn a_backup_has_the_timeline() {
    let (home, closed) = (TempDir::new().unwrap(), Port::reserve());
    let mut member = with_incident(&home, &closed).await;
    let began = until(&member.client(), "timeline?kind=incident", |_| true).await;
    let (file, elsewhere) = (home.path().join("all.backup"), TempDir::new().unwrap());
    ask(&member, &format!("backup {}", file.display())).await.done();
    let mut new = Daemon::new(elsewhere.path(), 1);
    let restore = format!(
        "restore {} --data {} --advertise {}",
        file.display(),
        new.data().display(),
        new.address()
    );
    ask(&member, &restore).await.done();
    member.kill9();
    new.start_ready().await;
    assert_eq!(until(&new.client(), "timeline?kind=incident", |_| true).await, began);
    assert!(ask(&new, "incident show 1").await.done().contains("the site sh is down"));
    let listed = ask(&new, "incident list").await.done();
    // The headline takes the place of the cause once the incident is announced.
    assert!(
        ["the site sh is down", "sh refuses connections"].iter().any(|it| listed.contains(it)),
        "{listed}"
    );
}

#[tokio::test]
async fn time_without_a_running_member_counts_as_neither_up_nor_down() {
    let (home, server) = (TempDir::new().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let (client, added_ms) = (member.client(), now_ms());
    add_site(&client, "sh", server.local_addr().unwrap().port()).await;
    let is_up = |it: &Value| it["subjects"][0]["state"] == "up";
    until(&client, "availability?kind=site", is_up).await;
    member.kill9();
    let killed_ms = now_ms();
    sleep(LONG_STOP).await;
    let started_ms = now_ms();
    member.start_ready().await;
    let day = until(&client, "availability?kind=site", is_up).await["subjects"][0]["day"].take();
    let ran_ms = killed_ms - added_ms + now_ms() - started_ms;
    assert!(
        day["up_ms"].as_u64().unwrap() <= ran_ms && day["down_ms"] == 0,
        "it ran for {ran_ms} ms: {day}"
    );
}

#[tokio::test]
async fn a_heartbeat_stops_with_the_quorum() {
    let mut group = Cluster::start_with(Setup { members: Some(2), ..Setup::default() }).await;
    let (watchdog, leader) = (Stub::new([Answer::ok("")]).await, group.leader().await);
    let webhook = json!({"url": watchdog.url(), "format": "heartbeat", "interval_ms": 5_000, "allow_private": true});
    put(&group.client(leader), "webhooks/watchdog", webhook).await;
    let is_called = async |times: usize| {
        eventually("a call", async || watchdog.asked().get(times - 1).map(drop).ok_or("none")).await
    };
    is_called(2).await;
    group.members[1 - leader].kill9();
    let calls = watchdog.asked().len();
    sleep(LONG_STOP).await;
    assert_eq!(watchdog.asked().len(), calls);
    group.members[1 - leader].start_ready().await;
    is_called(calls + 1).await;
}

#[tokio::test]
async fn a_webhook_that_fails_is_a_trouble_until_a_message_arrives() {
    let (home, closed) = (TempDir::new().unwrap(), Port::reserve());
    let member = with_incident(&home, &closed).await;
    let (client, gone, chat) = (
        member.client(),
        Stub::new([Answer::status(404)]).await,
        Stub::new([Answer::ok("")]).await,
    );
    let is_failing = |it: &Value| it["troubles"].to_string().contains("webhook-failing");
    put(&client, "webhooks/ops", json!({"url": gone.url(), "allow_private": true})).await;
    assert!(until(&client, "status", is_failing).await.to_string().contains("404"));
    let remedy = Remedy::of(WebhookFailing, &member, "test").await;
    put(&client, "webhooks/ops", json!({"url": chat.url(), "allow_private": true})).await;
    remedy.works().await;
}

#[tokio::test]
async fn a_request_that_changes_nothing_is_only_in_the_audit() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let client = member.client();
    let record = json!({"name": "a", "type": "A", "ttl": 60, "values": ["192.0.2.1"]});
    let requests = [
        ("PUT", "dns/providers/here", json!({"plugin": "local", "zones": ["example.test"]})),
        (
            "PUT",
            "dns/sites/sh",
            json!({"lines": ["default"], "addresses": {"ipv4": ["127.0.0.1"]}}),
        ),
        ("PUT", "dns/services/www", json!({"zone": "example.test", "record": "www"})),
        ("PUT", "dns/zones/example.test/records", json!({"records": [record]})),
        (
            "PUT",
            "dns/zones/example.test/record-sets/b/A",
            json!({"ttl": 60, "values": ["192.0.2.2"]}),
        ),
        ("POST", "dns/sites/sh/drain", Value::Null),
        ("POST", "desired-state/apply", json!({"state": {"sites": {"bj": {}}}})),
    ];
    until(&client, "timeline", |it| it["entries"][0].is_object()).await;
    for (method, path, body) in requests.iter().flat_map(|it| [it; 3]) {
        let reply = client.send_json(method, &format!("/api/v1/{path}"), body).await;
        assert_eq!(reply.status, 200, "{path}: {}", reply.body);
    }
    put(&client, "dns/sites/last", json!({})).await;
    let changes =
        until(&client, "timeline?kind=change", |it| it.to_string().contains("set the site last"))
            .await;
    assert_eq!(changes["entries"].as_array().unwrap().len(), requests.len() + 1, "{changes:#}");
    assert_eq!(
        until(&client, "audit", |_| true).await["entries"].as_array().unwrap().len(),
        3 * requests.len() + 1
    );
}

#[tokio::test]
async fn a_secret_that_a_service_quotes_where_its_answer_is_cut_is_masked() {
    const SECRET: &str = "q7w8e9r0t1y2u3i4o5p6a7s8d9f0";
    let (home, chat) = (
        TempDir::new().unwrap(),
        Stub::new([Answer::ok(&format!("{} {SECRET}", "x".repeat(180)))]).await,
    );
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    put(&member.client(), "webhooks/ops", json!({"url": format!("{}/{SECRET}", chat.url()), "format": "slack", "allow_private": true})).await;
    let said = ask(&member, "webhook test ops").await.stderr + &member.log();
    assert!(said.contains("x [masked]") && !said.contains(&SECRET[..8]), "{said}");
}
