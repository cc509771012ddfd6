//! A zone moves to the embedded server from another primary, keeps its secondary, and moves away again.

use portolan_tests::{Client, Cluster, Port, Reply, Secondary, Setup, dig, eventually};
use portolan_types::TroubleKind::ZoneAbandoned;
use serde_json::{Value, json};

use crate::access::ran;
use crate::dns::{bind, in_sync, want_accepted};
use crate::remedies::Remedy;

const ZONE: &str = "example.com";
const NAME: &str = "www.example.com";
/// The first change of a day, in the date format that many operators use for serials.
const SERIAL: u32 = 2_026_120_101;

fn local(settings: &Value) -> Value {
    json!({"plugin": "local", "zones": [ZONE], "settings": settings})
}

async fn delete(client: &Client, path: &str) -> Reply {
    let reply = client.send("DELETE", path, &[], "").await;
    reply.unwrap_or_else(|error| panic!("{error}"))
}

/// Serves the zone with a record, and notifies a secondary.
async fn served(secondary: &Port) -> (Cluster, Client) {
    let address = secondary.address();
    let setup = Setup {
        config: format!("[dns]\ntransfer = [\"127.0.0.0/8\"]\nnotify = [\"{address}\"]\n"),
        dns: true,
        members: Some(1),
        ..Setup::default()
    };
    let cluster = Cluster::start_with(setup).await;
    let client = cluster.client(0);
    bind(&client, "here", &local(&json!({"ns": ["ns1"]}))).await;
    let www = json!([{"name": "www", "type": "A", "ttl": 60, "values": ["192.0.2.1"]}]);
    want_accepted(&client, ZONE, www).await;
    in_sync(&client, ZONE).await;
    (cluster, client)
}

#[tokio::test]
async fn a_secondary_takes_the_new_primary_over_once_its_serial_is_ahead() {
    let port = Port::reserve();
    let (cluster, client) = served(&port).await;
    let server = cluster.members[0].dns_address();
    let secondary = Secondary::start(port, server, ZONE, SERIAL).await;
    let changed = json!([{"name": "www", "type": "A", "ttl": 60, "values": ["192.0.2.2"]}]);
    want_accepted(&client, ZONE, changed).await;
    eventually("somebody says that the secondary is ahead", async || {
        let log = cluster.members[0].log();
        let told = log.contains("later serial") && log.contains("settings.serial");
        told.then_some(()).ok_or_else(|| secondary.log())
    })
    .await;
    assert_eq!(secondary.serial(), SERIAL, "{}", secondary.log());
    assert!(secondary.answer(NAME, "A").is_empty());

    let serial = json!({"ns": ["ns1"], "serial": SERIAL + 100});
    bind(&client, "here", &local(&serial)).await;
    eventually("the secondary has the record", async || {
        match secondary.answer(NAME, "A") == ["192.0.2.2"] {
            true => Ok(()),
            false => Err(secondary.log()),
        }
    })
    .await;
    assert!(secondary.serial() >= SERIAL + 100);
}

#[tokio::test]
async fn a_zone_without_a_provider_is_served_and_reported_until_it_is_removed() {
    let (cluster, client) = served(&Port::reserve()).await;
    let server = cluster.members[0].dns_address();
    let zone = format!("/api/v1/dns/zones/{ZONE}");
    let early = delete(&client, &zone).await;
    assert_eq!(early.status, 409, "a provider has it: {}", early.body);

    let gone = delete(&client, "/api/v1/dns/providers/here?force=true").await;
    assert!((200..300).contains(&gone.status), "{}", gone.body);
    let remedy = Remedy::of(ZoneAbandoned, &cluster.members[0], "dns zone delete").await;
    assert_eq!(dig(server, NAME, "A"), ["192.0.2.1"]);
    let address = cluster.members[0].address();
    let note = ran("export", &[("PORTOLAN_SERVER", &address)]).await.stderr;
    assert!(note.contains("no provider serves them: the records of example.com"), "{note}");

    remedy.works().await;
    eventually("the server answers for it no more", async || {
        let output = std::process::Command::new("dig")
            .args(["+norecurse", "+tries=1", "-p", &server.port().to_string()])
            .args([&format!("@{}", server.ip()), NAME, "A"])
            .output()
            .unwrap();
        let answer = String::from_utf8_lossy(&output.stdout).into_owned();
        let refused = answer.contains("status: REFUSED") && !answer.contains(" aa");
        refused.then_some(()).ok_or(answer)
    })
    .await;
    let status = client.get("/api/v1/status").await.body;
    assert!(!status.contains("zone-abandoned"), "{status}");
    let again = delete(&client, &zone).await;
    assert_eq!(again.status, 404, "{}", again.body);
}
