//! Real validators accept every line's answers, through all that can happen to a signed zone.
//!
//! The group also serves the parent zone, whose key is the validators' trust anchor. The test is the registrar.

use std::fs;
use std::net::Ipv4Addr;

use portolan_tests::{Client, Cluster, Port, Setup, Validators, dig, eventually, on_virtual_time};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::command_line::portolan;
use crate::dns::{bind, in_sync, want_accepted};

const PARENT: &str = "signed.test";
const ZONE: &str = "shop.signed.test";
const WWW: &str = "www.shop.signed.test";
const PROVIDER: &str = "/api/v1/dns/providers/here";
/// The addresses of the two sites.
const SH: &str = "127.0.0.12";
const BJ: &str = "127.0.0.13";

fn record(name: &str, rtype: &str, line: &str, values: Value) -> Value {
    json!({"name": name, "type": rtype, "line": line, "ttl": 1, "values": values})
}

fn path(zone: &str) -> String {
    format!("/api/v1/dns/zones/{zone}/dnssec")
}

async fn site(
    client: &Client,
    code: &str,
    lines: Value,
    address: &str,
    port: u16,
) -> JoinHandle<()> {
    let listener = TcpListener::bind((address, port)).await.unwrap();
    let site = json!({"lines": lines, "addresses": {"ipv4": [address]}});
    let reply = client.put(&format!("/api/v1/dns/sites/{code}"), &site).await;
    assert_eq!(reply.status / 100, 2, "{}", reply.body);
    tokio::spawn(async move { while listener.accept().await.is_ok() {} })
}

/// Has the parent publish this DS for the zone, or none.
async fn register(client: &Client, ds: Option<&Value>) {
    let mut records = vec![record("shop", "NS", "default", json!(["ns.signed.test"]))];
    records.extend(ds.map(|ds| record("shop", "DS", "default", json!([ds]))));
    want_accepted(client, PARENT, records.into()).await;
}

/// Waits for a field of a zone's signing to have a value. Meanwhile, the validators must accept the service's name.
async fn until(
    client: &Client,
    zone: &str,
    (field, value): (&str, Value),
    lines: &[Validators],
) -> Value {
    eventually(&format!("{field} of {zone} is {value}"), async || {
        for line in lines {
            line.unbound(WWW, "A");
        }
        let view = client.send("GET", &path(zone), &[], "").await?.json();
        (view[field] == value).then(|| view.clone()).ok_or(view.to_string())
    })
    .await
}

fn phase(name: &str) -> (&str, Value) {
    ("phase", name.into())
}

/// Waits until both validators of each line have this answer for the service's name. They must reject none.
async fn resolved(lines: &[Validators; 3], security: &str, addresses: [&str; 3]) {
    for (line, address) in lines.iter().zip(addresses) {
        let wanted = format!("{security} {address}");
        for validate in [Validators::unbound, Validators::delv] {
            eventually(&format!("a line gets {wanted}"), async || {
                let found = validate(line, WWW, "A");
                (found == wanted).then_some(()).ok_or(found)
            })
            .await;
        }
    }
}

/// The lines are `default`, CT and CU.
fn all_kinds_of_answers_validate(lines: &[Validators; 3]) {
    let alias = format!("192.0.2.1 192.0.2.2 several.{ZONE}.");
    let cases = [
        ("several", "A", ["192.0.2.1 192.0.2.2"; 3]),
        ("several", "AAAA", ["", "2001:db8::1", ""]),
        ("mixed", "A", ["", &alias, "192.0.2.3"]),
        ("a.b.any", "A", ["192.0.2.4", "192.0.2.4", "192.0.2.5"]),
        ("a.any", "MX", [""; 3]),
        ("any", "A", [""; 3]),
        ("gone", "A", [""; 3]),
        ("_sip._tcp", "SRV", ["1 2 3 sip.example.com."; 3]),
        ("open", "DS", [""; 3]),
    ];
    for (name, rtype, wanted) in cases {
        let name = format!("{name}.{ZONE}");
        for (line, wanted) in lines.iter().zip(wanted) {
            let found = [line.unbound(&name, rtype), line.delv(&name, rtype)];
            assert_eq!(found, [format!("secure {wanted}").trim_end(); 2], "{name} {rtype}");
        }
    }
    // 255 octets, so that no name below it can be the next one.
    let longest = format!("{0}.{0}.{0}.{1}.{ZONE}", "x".repeat(63), "x".repeat(44));
    for (name, rtype, wanted) in [
        (&*longest, "A", "secure"),
        (&format!("weighted.{ZONE}"), "A", "secure 192.0.2."),
        (&format!("dangling.{ZONE}"), "A", "secure gone."),
        (ZONE, "CDS", "secure "),
        (ZONE, "TXT", "secure"),
    ] {
        for found in [lines[0].unbound(name, rtype), lines[0].delv(name, rtype)] {
            assert!(found.starts_with(wanted), "{name} {rtype}: {found}");
        }
    }
}

async fn furnish(client: &Client, port: u16) {
    let local =
        json!({"plugin": "local", "zones": [PARENT, ZONE], "settings": {"ttl": 1, "minimum": 1}});
    bind(client, "here", &local).await;
    register(client, None).await;
    let weighted = ["192.0.2.6", "192.0.2.7"].map(|it| json!({"content": it, "weight": 1}));
    let records = json!([
        record("several", "A", "default", json!(["192.0.2.2", "192.0.2.1"])),
        record("several", "AAAA", "CT", json!(["2001:db8::1"])),
        record("mixed", "CNAME", "CT", json!([format!("several.{ZONE}")])),
        record("mixed", "A", "CU", json!(["192.0.2.3"])),
        record("*.any", "A", "default", json!(["192.0.2.4"])),
        record("*.any", "A", "CU", json!(["192.0.2.5"])),
        record("weighted", "A", "default", json!(weighted)),
        record("dangling", "CNAME", "default", json!([format!("gone.{ZONE}")])),
        record("_sip._tcp", "SRV", "default", json!(["1 2 3 SIP.Example.com"])),
        record("open", "NS", "default", json!(["ns.signed.test"])),
    ]);
    want_accepted(client, ZONE, records).await;
    let check = json!({"type": "tcp", "port": port, "interval_ms": 500});
    let service = json!({"zone": ZONE, "record": "www", "types": ["A"], "ttl": 1, "check": check});
    let reply = client.put("/api/v1/dns/services/www", &service).await;
    assert_eq!(reply.status / 100, 2, "{}", reply.body);
    for zone in [PARENT, ZONE] {
        in_sync(client, zone).await;
    }
}

async fn ordered(group: &Cluster, order: &str) -> String {
    let (said, code) = portolan(group, &format!("dns dnssec {order}")).await;
    assert_eq!(code, Some(0), "{order}: {said}");
    said
}

async fn is_in_trouble(client: &Client, words: &str) {
    eventually(&format!("a trouble says {words}"), async || {
        let troubles = client.get("/api/v1/status").await.json()["troubles"].take();
        let says =
            |it: &Value| it["kind"] == "dnssec-broken" && it["message"].to_string().contains(words);
        troubles.as_array().unwrap().iter().any(says).then_some(()).ok_or(troubles.to_string())
    })
    .await;
}

#[tokio::test]
async fn every_line_validates_through_a_failover_a_rollover_and_the_end_of_signing() {
    let home = TempDir::new().unwrap();
    let file = home.path().join("lines.txt");
    fs::write(&file, "CT 127.0.0.2/32\nCU 127.0.0.3/32\n").unwrap();
    let config = format!(
        "[dns]\nlines = {file:?}\n[dns.rate]\nanswers_per_second = 0\n\
         [verify]\ninterval_ms = 300\n[key]\nkeep_old_ms = 0\n"
    );
    let setup = Setup { config, dns: true, ..Setup::default() };
    let mut group = Cluster::start_with(setup).await;
    let (leader, follower) = (group.leader().await, group.follower().await);
    let (client, server) = (&group.client(follower), group.members[follower].dns_address());
    let port = Port::reserve();
    let sh = site(client, "sh", json!(["CT"]), SH, port.number()).await;
    let _bj = site(client, "bj", json!(["CU", "default"]), BJ, port.number()).await;
    furnish(client, port.number()).await;

    // The parent has no parent, so its operator vouches for the trust anchor.
    ordered(&group, &format!("enable {PARENT}")).await;
    let said = ordered(&group, &format!("enable {ZONE} --parent-server {server}")).await;
    assert!(!said.contains("IN DS"), "it is too early: {said}");
    let anchor = until(client, PARENT, phase("awaiting-ds"), &[]).await["ds"].take();
    ordered(&group, &format!("confirm {PARENT}")).await;
    until(client, PARENT, phase("secure"), &[]).await;
    let start = |host| {
        Validators::start(
            server,
            Ipv4Addr::new(127, 0, 0, host),
            &[PARENT, ZONE],
            anchor.as_str().unwrap(),
        )
    };
    let lines = &[start(1).await, start(2).await, start(3).await];
    let old = until(client, ZONE, phase("awaiting-ds"), &[]).await["ds"].take();
    let said = ordered(&group, &format!("show {ZONE}")).await;
    assert!(said.contains(&format!("{ZONE}. IN DS {}", old.as_str().unwrap())), "{said}");
    register(client, Some(&old)).await;
    until(client, ZONE, phase("secure"), &[]).await;
    eventually("the service has records", async || dig(server, WWW, "A").pop().ok_or("none")).await;
    resolved(lines, "secure", [BJ, SH, BJ]).await;
    all_kinds_of_answers_validate(lines);

    sh.abort();
    resolved(lines, "secure", [BJ; 3]).await;

    // The rollover begins under one leader, and waits for it when it dies. The cluster key is replaced meanwhile.
    ordered(&group, &format!("roll {ZONE}")).await;
    let new = until(client, ZONE, phase("awaiting-new-ds"), lines).await["ds"].take();
    assert_ne!(new, old);
    group.members[leader].kill9();
    group.leader().await;
    resolved(lines, "secure", [BJ; 3]).await;
    until(client, ZONE, phase("awaiting-new-ds"), lines).await;
    register(client, Some(&new)).await;
    until(client, ZONE, ("silent_members", json!([leader + 1])), lines).await;
    group.members[leader].start_ready().await;
    let rotated = client.post("/api/v1/key/rotate", &json!({})).await;
    assert_eq!(rotated.status / 100, 2, "{}", rotated.body);
    until(client, ZONE, phase("secure"), lines).await;
    eventually("the old cluster key is gone", async || {
        let key = client.get("/api/v1/key").await.json();
        (key["rotated_ms"].is_u64() && key["locked"] == json!([])).then_some(()).ok_or(key)
    })
    .await;
    assert_eq!(dig(server, ZONE, "DNSKEY").len(), 1);
    resolved(lines, "secure", [BJ; 3]).await;

    // Nobody else may answer for the zone.
    let vendor = json!({"plugin": "powerdns", "zones": [ZONE]});
    let refused = client.put("/api/v1/dns/providers/vendor", &vendor).await;
    assert!(refused.status == 422 && refused.body.contains("is signed"), "{}", refused.body);

    ordered(&group, &format!("disable {ZONE}")).await;
    eventually("the zone asks for its DS to go", async || {
        let cds = dig(server, ZONE, "CDS");
        (cds == ["0 0 0 00"]).then_some(()).ok_or(cds.join(" "))
    })
    .await;
    resolved(lines, "secure", [BJ; 3]).await;
    register(client, None).await;
    until(client, ZONE, ("phase", Value::Null), lines).await;
    assert_eq!(client.get(&path(ZONE)).await.status, 404);
    resolved(lines, "insecure", [BJ; 3]).await;

    // The DS of a key that is long gone.
    register(client, Some(&old)).await;
    ordered(&group, &format!("enable {ZONE} --parent-server {server}")).await;
    is_in_trouble(client, "matches no key").await;
}

#[on_virtual_time]
async fn secondaries_and_signing_exclude_each_other_in_both_orders() {
    let setup = Setup {
        config: "[verify]\ninterval_ms = 300\n".to_owned(),
        members: Some(1),
        dns: true,
        ..Setup::default()
    };
    let mut group = Cluster::start_with(setup).await;
    let client = &group.client(0);
    bind(client, "here", &json!({"plugin": "local", "zones": [PARENT, ZONE]})).await;
    for zone in [PARENT, ZONE] {
        want_accepted(client, zone, json!([record("www", "A", "default", json!([BJ]))])).await;
        in_sync(client, zone).await;
    }
    let wrong = client.put(&path(ZONE), &json!({"parent_servers": ["a b"]})).await;
    assert!(wrong.status == 422 && wrong.body.contains("parent_servers[0]"), "{}", wrong.body);
    assert_eq!(client.put(&path("other.test"), &json!({})).await.status, 404);
    ordered(&group, &format!("enable {ZONE}")).await;
    let tsig = json!({"settings": {"tsig": {"secondary": {}}}});
    let refused = client.send_json("PATCH", PROVIDER, &tsig).await;
    assert!(refused.status == 422 && refused.body.contains("secondaries"), "{}", refused.body);

    let mut member =
        group.members.remove(0).variable("PORTOLAN_DNS_TRANSFER", "[\"127.0.0.1/32\"]");
    member.stop().await;
    member.start_ready().await;
    is_in_trouble(client, "member 1 has secondaries").await;
    let refused = client.put(&path(PARENT), &json!({})).await;
    assert!(refused.status == 409 && refused.body.contains("dns.transfer"), "{}", refused.body);
    let is_transferred = |zone| dig(member.dns_address(), zone, "AXFR").contains(&BJ.to_owned());
    assert_eq!([PARENT, ZONE].map(is_transferred), [true, false]);

    client.send_json("DELETE", &format!("{PROVIDER}?force=true"), &Value::Null).await;
    let kept = client.send_json("DELETE", &format!("/api/v1/dns/zones/{ZONE}"), &Value::Null).await;
    assert!(kept.status == 409 && kept.body.contains("is signed"), "{}", kept.body);
}
