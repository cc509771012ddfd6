//! Changes are undone, judged by what the embedded DNS server answers.

use portolan_tests::{Client, Cluster, Setup, dig, eventually};
use serde_json::{Value, json};

use super::ran::{Ran, command, ran};
use crate::dns::{bind, want_accepted};

const ZONE: &str = "example.test";
const API: &str = "/api/v1/dns/zones/example.test";

struct Scene {
    group: Cluster,
    client: Client,
}

impl Scene {
    async fn new() -> Self {
        let setup = Setup { dns: true, members: Some(1), ..Setup::default() };
        let group = Cluster::start_with(setup).await;
        let client = group.client(0);
        eventually("the group keeps a history", async || {
            let status = client.get("/api/v1/members").await.json();
            let is_raised = status["features"].as_u64() >= Some(2);
            is_raised.then_some(()).ok_or(status)
        })
        .await;
        bind(&client, "here", &json!({"plugin": "local", "zones": [ZONE]})).await;
        Self { group, client }
    }

    /// `dns VERBS ZONE REST`
    async fn dns(&self, verbs: &str, rest: &str) -> Ran {
        ran(&mut command(&self.group, &format!("dns {verbs} {ZONE} {rest}"))).await
    }

    /// Replaces all records by addresses, each with its name and line, and returns the entry.
    async fn want(&self, sets: &[[&str; 3]]) -> Value {
        let record = |[name, line, address]: &[&str; 3]| json!({"name": name, "type": "A", "line": line, "ttl": 60, "values": [address]});
        want_accepted(&self.client, ZONE, sets.iter().map(record).collect()).await;
        self.newest().await
    }

    async fn newest(&self) -> Value {
        self.client.get(&format!("{API}/changes?limit=1")).await.json()["entries"][0].take()
    }

    async fn undo(&self) -> String {
        self.dns("zone revert", "--last --yes").await.done()
    }

    /// Waits until the provider has nothing left to do, and checks its answer.
    async fn answers(&self, name: &str, expected: &[&str]) {
        eventually("the plan is empty", async || {
            let plan = self.client.get("/api/v1/dns/plan").await.json();
            let mut actions = plan["zones"][0]["actions"].as_array().into_iter().flatten();
            let is_empty = actions.all(|it| it["action"] == "none");
            is_empty.then_some(()).ok_or(plan.to_string())
        })
        .await;
        let server = self.group.members[0].dns_address();
        eventually(&format!("{name} is {expected:?}"), async || {
            let found = dig(server, &format!("{name}.{ZONE}"), "A");
            (found == expected).then_some(()).ok_or(format!("{found:?}"))
        })
        .await;
    }
}

#[tokio::test]
async fn an_entry_is_reverted_after_a_preview_and_a_zone_goes_back_to_a_time() {
    let scene = Scene::new().await;
    let first = scene.want(&[["www", "default", "192.0.2.1"]]).await;
    let mail = ["mail", "default", "192.0.2.25"];
    let second = scene.want(&[["www", "default", "192.0.2.2"], mail]).await["id"].take();
    scene.want(&[["www", "default", "192.0.2.3"], mail]).await;
    let me = scene.client.get("/api/v1/access/me").await.json();
    assert_eq!(first["author"], me["name"]);
    let listed = scene.dns("zone history", "--name mail --json").await.json();
    assert_eq!(listed["entries"].as_array().unwrap().len(), 1);
    let shown = scene.dns("zone history", &second.to_string()).await.done();
    assert!(shown.contains("~ www.example.test A: 60s 192.0.2.1 -> 60s 192.0.2.2"), "{shown}");

    let unasked = scene.dns("zone revert", "--last --json").await;
    assert!(unasked.code == Some(1) && unasked.stderr.contains("--yes"), "{}", unasked.stderr);
    let conflict = scene.dns("zone revert", &format!("{second} --yes")).await;
    assert_eq!(conflict.code, Some(4), "{}", conflict.stderr);
    assert!(conflict.stderr.contains("www.example.test A"), "{}", conflict.stderr);
    let preview = scene.client.get(&format!("{API}/revert?entry={second}")).await.json();
    scene.want(&[["www", "default", "192.0.2.4"], mail]).await;
    let outdated = json!({"entry": second, "preview": preview["preview"], "force": true});
    assert_eq!(scene.client.post(&format!("{API}/revert"), &outdated).await.status, 412);
    scene.answers("mail", &["192.0.2.25"]).await;

    scene.dns("zone revert", &format!("{second} --yes --force")).await.done();
    assert_eq!(scene.newest().await["reverts"], second);
    scene.answers("www", &["192.0.2.1"]).await;
    scene.answers("mail", &[]).await;
    scene.undo().await;
    scene.answers("www", &["192.0.2.4"]).await;

    let early = scene.dns("zone revert", "--as-of 2020-01-01 --yes").await.failed(1);
    let (_, rest) = early.split_once("the earliest possible time is ").unwrap();
    let earliest = rest.split_whitespace().next().unwrap();
    scene.dns("zone revert", &format!("--as-of {earliest} --yes")).await.done();
    scene.answers("www", &[]).await;
}

#[tokio::test]
async fn an_adoption_and_a_service_are_undone_without_losing_records() {
    let scene = Scene::new().await;
    scene.want(&[["www", "default", "192.0.2.1"], ["www", "CT", "192.0.2.2"]]).await;
    scene.answers("www", &["192.0.2.1"]).await;
    let sent = async || scene.client.get(&format!("{API}/history")).await.json()["changes"].take();
    let before = eventually("both sets are in the history", async || {
        let sent = sent().await;
        sent.get(1).map(|_| sent.clone()).ok_or("not yet")
    })
    .await;
    let desired =
        async || scene.client.get(&format!("{API}/records")).await.json()["records"].take();

    scene.dns("release", "www").await.done();
    scene.dns("adopt", "www").await.done();
    assert_eq!(scene.newest().await["kind"], "adoption");
    assert!(scene.undo().await.contains("2 left at the provider"));
    assert_eq!(desired().await, json!([]));
    scene.answers("www", &["192.0.2.1"]).await;
    scene.undo().await;
    let adopted = desired().await;
    scene.answers("www", &["192.0.2.1"]).await;
    assert_eq!(sent().await, before, "the provider has seen no write");

    scene.dns("propose", "www --accept --no-check").await.done();
    assert_eq!(
        (scene.newest().await["kind"].take(), desired().await),
        (json!("service"), json!([]))
    );
    scene.undo().await;
    assert_eq!(desired().await, adopted);
    let services = scene.client.get("/api/v1/dns/services").await.json();
    assert_eq!(services["services"], json!([]));
    scene.answers("www", &["192.0.2.1"]).await;
    scene.undo().await;
    scene.answers("www", &["192.0.2.1"]).await;
    let sent = sent().await;
    assert!(sent.as_array().unwrap().iter().all(|it| it["action"] != "delete"), "{sent}");
}
