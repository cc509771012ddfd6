//! Real secondaries transfer a zone of the embedded server with TSIG keys.

use std::net::SocketAddr;
use std::process::Command;

use portolan_tests::{Client, Cluster, Port, Secondary, Setup, eventually};
use serde_json::{Value, json};

use crate::dns::{CONFIG, bind, in_sync, want_accepted};

const ZONE: &str = "example.com";
const PROVIDER: &str = "/api/v1/dns/providers/here";
const FIRST: [&str; 3] = ["first", "hmac-sha256", "dGhlIGZpcnN0IHNlY3JldCBvZiBhIHRlc3Q="];
const SECOND: [&str; 3] = ["second.example", "hmac-sha512", "YW5vdGhlciBzZWNyZXQgb2YgYSB0ZXN0"];

/// `www`, and enough text for a transfer of several messages.
fn records(www: &str) -> Value {
    let texts = (0..200).map(|number| {
        json!({"name": format!("t{number}"), "type": "TXT", "ttl": 60, "values": ["x".repeat(200)]})
    });
    let a = |name, address| json!({"name": name, "type": "A", "ttl": 60, "values": [address]});
    texts.chain([a("www", www), a("ns", "192.0.2.53")]).collect()
}

/// All that `dig` prints for a question about the zone.
fn dig(server: SocketAddr, key: Option<[&str; 3]>, rtype: &str) -> String {
    let mut dig = Command::new("dig");
    dig.args(key.map(|[name, algorithm, secret]| format!("-y{algorithm}:{name}:{secret}")));
    dig.args([format!("@{}", server.ip()), format!("-p{}", server.port())]);
    let output = dig.args([ZONE, rtype]).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

async fn answers(secondary: &Secondary, address: &str) {
    eventually(&format!("the secondary answers {address}"), async || {
        let has_it = secondary.answer("www.example.com", "A") == [address];
        has_it.then_some(()).ok_or_else(|| secondary.log())
    })
    .await;
}

async fn patch(client: &Client, body: &Value) -> u16 {
    let reply = client.send("PATCH", PROVIDER, &[], body.to_string()).await;
    reply.unwrap().status
}

#[tokio::test]
async fn secondaries_follow_a_zone_with_their_keys_and_nobody_else_gets_it() {
    let (bind_port, knot_port) = (Port::reserve(), Port::reserve());
    let notified = [&bind_port, &knot_port].map(|port| port.address().to_string());
    let cluster = Cluster::start_with(Setup {
        config: format!("{CONFIG}\n[dns]\ntransfer = [\"127.0.0.0/8\"]\nnotify = {notified:?}\n"),
        dns: true,
        members: Some(1),
        ..Setup::default()
    })
    .await;
    let (client, server) = (cluster.client(0), cluster.members[0].dns_address());
    let binding = json!({
        "plugin": "local", "zones": [ZONE],
        "settings": {"tsig": {"first": {}, "next": {"name": SECOND[0], "algorithm": SECOND[1]}}},
        "credentials": {"first": FIRST[2], "next": SECOND[2]},
    });
    bind(&client, "here", &binding).await;
    want_accepted(&client, ZONE, records("192.0.2.1")).await;
    in_sync(&client, ZONE).await;
    let named = Secondary::bind_with_key(bind_port, server, ZONE, FIRST).await;
    let knot = Secondary::knot_with_key(knot_port, server, ZONE, SECOND).await;
    answers(&named, "192.0.2.1").await;
    answers(&knot, "192.0.2.1").await;

    // Their next regular check is an hour away, so only a notification brings this change.
    want_accepted(&client, ZONE, records("192.0.2.2")).await;
    answers(&named, "192.0.2.2").await;
    answers(&knot, "192.0.2.2").await;

    let whole = dig(server, Some(FIRST), "AXFR");
    assert!(whole.matches("\tTSIG\t").count() > 2, "{whole}");
    for signed in [whole, dig(server, Some(SECOND), "SOA")] {
        assert!(signed.contains("hostmaster") && signed.contains("\tTSIG\t"), "{signed}");
        assert!(!signed.contains("verify") && !signed.contains("WARNING -- Some TSIG"), "{signed}");
    }
    for (key, rtype, words) in [
        (None, "AXFR", "Transfer failed"),
        (Some([FIRST[0], FIRST[1], SECOND[2]]), "AXFR", "BADSIG"),
        (Some(["third", FIRST[1], FIRST[2]]), "SOA", "BADKEY"),
    ] {
        let said = dig(server, key, rtype);
        assert!(said.contains(words) && !said.contains("hostmaster"), "{said}");
    }

    // A key goes together with its secret, and its secondary is then reported.
    let mut removal = json!({"settings": {"tsig": {"next": null}}});
    assert_eq!(patch(&client, &removal).await, 422);
    removal["credentials"] = json!({"next": null});
    assert_eq!(patch(&client, &removal).await, 200);
    eventually("the key is no longer accepted", async || {
        let said = dig(server, Some(SECOND), "AXFR");
        said.contains("BADKEY").then_some(()).ok_or(said)
    })
    .await;
    want_accepted(&client, ZONE, records("192.0.2.3")).await;
    answers(&named, "192.0.2.3").await;
    let log = eventually("the leader says that a secondary lacks the key", async || {
        let log = cluster.members[0].log();
        match log.contains("does not accept signed notifies") {
            true => Ok(log),
            false => Err(knot.log()),
        }
    })
    .await;
    let shown = client.get(PROVIDER).await.body + &log;
    assert!(!shown.contains(FIRST[2]) && !shown.contains(SECOND[2]));
}
