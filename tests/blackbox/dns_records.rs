//! One record set at a time, as `dig` sees it; and what a role that is limited to a zone may do.

use std::net::SocketAddr;

use portolan_tests::{
    Client, Cluster, PowerDns, Reply, Setup, built_plugins, dig_from, eventually, on_virtual_time,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::dns::{CONFIG, bind, in_sync, want_accepted};

const ZONE: &str = "example.test";
const SETS: &str = "/api/v1/dns/zones/example.test/record-sets";
const TELECOM: &str = "198.51.100.0/24";

/// Sends a request, with a condition unless that is empty, and checks its status.
async fn ask(
    client: &Client,
    request: &str,
    condition: (&str, &str),
    body: Value,
    status: u16,
) -> Reply {
    let (method, path) = request.split_once(' ').unwrap();
    let path = path.replace('…', SETS);
    let headers = Vec::from_iter((!condition.0.is_empty()).then_some(condition));
    let body = match body {
        Value::Null => String::new(),
        body => body.to_string(),
    };
    let reply = client.send(method, &path, &headers, body).await.unwrap();
    assert_eq!(reply.status, status, "{request}: {}", reply.body);
    reply
}

async fn send(client: &Client, request: &str, body: Value, status: u16) -> Value {
    let reply = ask(client, request, ("", ""), body, status).await;
    serde_json::from_str(&reply.body).unwrap_or_default()
}

fn set(values: &[&str]) -> Value {
    json!({"ttl": 60, "values": values})
}

/// Waits until a client of China Telecom gets these addresses.
async fn gets(server: SocketAddr, name: &str, wanted: &[&str]) {
    eventually(&format!("{name} is {wanted:?}"), async || {
        let found = dig_from(server, TELECOM, &format!("{name}.{ZONE}"), "A");
        (found == wanted).then_some(()).ok_or(format!("{found:?}"))
    })
    .await;
}

#[on_virtual_time]
async fn sets_change_one_by_one_through_all_members() {
    let setup = Setup { config: CONFIG.into(), dns: true, ..Setup::default() };
    let cluster = Cluster::start_with(setup).await;
    let follower = cluster.follower().await;
    let (client, server) = (&cluster.client(follower), cluster.members[follower].dns_address());
    bind(client, "own", &json!({"plugin": "local", "zones": [ZONE]})).await;

    let new = ("if-none-match", "*");
    let made = ask(client, "PUT …/www/A", new, set(&["192.0.2.1"]), 200).await;
    ask(client, "PUT …/www/A", new, set(&["192.0.2.1"]), 412).await;
    let whole = format!("/api/v1/dns/zones/{ZONE}/records");
    let zone = client.get(&whole).await;
    send(client, "PUT …/www/TXT", set(&["hello"]), 200).await;
    let first = ("if-match", made.header("etag"));
    ask(client, "PATCH …/www/A", first, json!({"add": ["192.0.2.2"]}), 200).await;
    ask(client, "DELETE …/www/A", first, Value::Null, 412).await;
    ask(client, &format!("PUT {whole}"), ("if-match", zone.header("etag")), zone.json(), 412).await;
    gets(server, "www", &["192.0.2.1", "192.0.2.2"]).await;

    for (request, body, field) in [
        ("PUT …/www/CNAME", set(&["a.example.net"]), "type"),
        ("PUT …/www/A?line=nowhere", set(&["192.0.2.1"]), "line"),
        ("PUT …/www/ALIAS", set(&["a.example.net"]), "type"),
        ("PUT …/*/DNAME", set(&["a.example.net"]), "values"),
        ("PUT …/www.example.org./A", set(&["192.0.2.1"]), "name"),
    ] {
        assert_eq!(send(client, request, body, 422).await["error"]["at"], field, "{request}");
    }

    send(client, "POST …/www/A/pause?value=192.0.2.1", Value::Null, 200).await;
    gets(server, "www", &["192.0.2.2"]).await;
    let paused = send(client, "POST …/www/A/pause?value=192.0.2.2", Value::Null, 200).await;
    assert!(paused["note"].as_str().unwrap().contains("get no A record"), "{paused}");
    gets(server, "www", &[]).await;
    send(client, &format!("PUT {whole}"), client.get(&whole).await.json(), 200).await;
    send(client, "POST …/www/A/resume", Value::Null, 200).await;
    gets(server, "www", &["192.0.2.1", "192.0.2.2"]).await;

    let changes = (0..24).map(|index| {
        let client = cluster.client(index % 3);
        async move {
            let address = format!("192.0.2.{index}");
            send(&client, &format!("PUT …/host{index}/A"), set(&[&address]), 200).await;
            send(&client, "PATCH …/pool/A", json!({"add": [address]}), 200).await;
        }
    });
    JoinSet::from_iter(changes).join_all().await;
    let pool = send(client, "GET …/pool/A", Value::Null, 200).await;
    assert_eq!(pool["values"].as_array().unwrap().len(), 24);
    let zones = send(client, "GET /api/v1/dns/zones", Value::Null, 200).await;
    assert_eq!(zones["zones"][0]["records"], 27);

    let alias = json!({"name": "pool", "type": "CNAME", "ttl": 60, "values": ["host7"]});
    let swap = |etag: &Value| json!({"edits": [{"put": alias}, {"delete": {"name": "pool", "type": "A"}, "etag": etag}]});
    send(client, &format!("PATCH {whole}"), swap(&json!("1")), 412).await;
    send(client, &format!("PATCH {whole}"), swap(&pool["etag"]), 200).await;
    gets(server, "pool", &["192.0.2.7", "host7.example.test."]).await;
    assert_eq!(send(client, "GET …?find=host7", Value::Null, 200).await["total"], 2);
}

#[tokio::test]
async fn a_large_zone_at_powerdns_keeps_what_is_paused_and_what_is_unmanaged() {
    let powerdns = PowerDns::start(ZONE).await;
    powerdns.replace("by-hand.example.test", "A", 60, &["192.0.2.99"]).await;
    let setup = Setup { plugins: Some(built_plugins()), members: Some(1), ..Setup::default() };
    let mut cluster = Cluster::start_with(setup).await;
    cluster.all_ready().await;
    let (client, server) = (&cluster.client(0), powerdns.dns_address());
    let url = format!("http://{}", powerdns.api_address());
    let binding = json!({
        "plugin": "powerdns", "settings": {"url": url, "lines": {"CT": [TELECOM]}}, "hosts": [url], "zones": [ZONE],
        "credentials": {"api-key": powerdns.key()}, "calls_per_second": 1_000, "verify": {"enabled": false},
    });
    bind(client, "home", &binding).await;
    let host = |index| json!({"name": format!("host{index}"), "type": "A", "ttl": 60, "values": ["192.0.2.1"]});
    want_accepted(client, ZONE, (0..1_000).map(host).collect()).await;
    in_sync(client, ZONE).await;
    // From this read on, the plugin knows that the zone is large.
    send(client, &format!("GET /api/v1/dns/plan?zone={ZONE}"), Value::Null, 200).await;

    let refusal = send(client, "PUT …/by-hand/A", set(&["192.0.2.3"]), 409).await;
    assert!(refusal.to_string().contains("192.0.2.99"), "{refusal}");
    send(client, "PATCH …/by-hand/A", json!({"values": ["192.0.2.3"], "adopt": true}), 200).await;
    gets(server, "by-hand", &["192.0.2.3"]).await;

    send(client, "POST …/host1/A/pause", Value::Null, 200).await;
    gets(server, "host1", &[]).await;
    send(client, "PATCH …/host1/A", json!({"add": ["192.0.2.2"]}), 200).await;
    gets(server, "host1", &["192.0.2.2"]).await;
    send(client, "PUT …/host1/A?line=CT", set(&["192.0.2.4"]), 200).await;
    gets(server, "host1", &["192.0.2.4"]).await;
    let paused = send(client, "POST …/host1/A/pause?line=CT", Value::Null, 200).await;
    assert!(paused["note"].as_str().unwrap().ends_with("on the line default"), "{paused}");
    gets(server, "host1", &["192.0.2.2"]).await;
    let status = &send(client, "GET …?limit=1", Value::Null, 200).await["status"];
    assert_eq!((&status["drift_repaired"], &status["refused"]), (&json!(0), &json!(0)));
}

#[on_virtual_time]
async fn a_role_with_one_zone_manages_its_services_and_gains_nothing_else() {
    let setup = Setup { members: Some(1), dns: true, ..Setup::default() };
    let cluster = Cluster::start_with(setup).await;
    let admin = &cluster.client(0);
    let binding =
        json!({"plugin": "local", "zones": [ZONE, "other.test"], "verify": {"enabled": false}});
    bind(admin, "own", &binding).await;
    // The site follows its member, so nothing is probed.
    let site = json!({"addresses": {"ipv4": ["127.0.0.1"]}, "member": 1});
    send(admin, "PUT /api/v1/dns/sites/sh", site, 200).await;
    send(
        admin,
        "PUT /api/v1/dns/services/theirs",
        json!({"zone": "other.test", "record": "www"}),
        200,
    )
    .await;
    let role = json!({"rules": [{"scope": "dns", "verbs": ["read", "write"], "only": [ZONE]}]});
    send(admin, "PUT /api/v1/access/roles/shop", role, 200).await;
    let token =
        admin.post("/api/v1/access/tokens", &json!({"name": "shop", "role": "shop"})).await.json();
    let shop = &cluster.client(0).with_token(token["token"].as_str().unwrap());

    let own = json!({"zone": ZONE, "record": "www"});
    let null = Value::Null;
    for (request, body, status) in [
        ("PUT services/ours", &own, 200),
        ("PATCH services/ours", &json!({"ttl": 30}), 200),
        ("POST services/ours/fail-back", &null, 200),
        ("PATCH services/ours", &json!({"zone": "other.test", "record": "shop"}), 403),
        ("PATCH services/ours", &json!({"check": {"type": "command", "command": "lag"}}), 403),
        (
            "PATCH services/ours",
            &json!({"target": {"sites": null, "namespace": "a", "cluster": "b"}}),
            403,
        ),
        ("PATCH services/ours", &json!({"survivor": {}}), 403),
        ("PUT services/theirs", &json!({"zone": ZONE, "record": "taken"}), 403),
        ("PATCH services/theirs", &json!({"zone": ZONE}), 404),
        ("GET services/theirs", &null, 404),
        ("DELETE services/theirs", &null, 404),
        ("POST services/theirs/fail-back", &null, 404),
        ("PATCH sites/sh", &json!({"weight": 1}), 403),
        ("POST sites/sh/drain", &null, 403),
        ("GET zones/other.test/record-sets", &null, 403),
    ] {
        send(shop, &request.replacen(' ', " /api/v1/dns/", 1), body.clone(), status).await;
    }
    for target in [
        json!({"sites": null, "namespace": "a", "cluster": "b"}),
        json!({"sites": "all", "namespace": null, "cluster": null, "role": null}),
    ] {
        let patch = json!({"target": target});
        send(admin, "PATCH /api/v1/dns/services/ours", patch, 200).await;
    }
    let zone = format!("/api/v1/dns/zones/{ZONE}");
    let entry = &shop.get(&format!("{zone}/changes")).await.json()["entries"][0]["id"];
    let preview = shop.get(&format!("{zone}/revert?entry={entry}")).await.json();
    let revert = json!({"entry": entry, "preview": preview["preview"]});
    send(shop, &format!("POST {zone}/revert"), revert, 403).await;

    for list in ["services", "zones", "status"] {
        let seen = shop.get(&format!("/api/v1/dns/{list}")).await.body;
        assert!(seen.contains(ZONE) && !seen.contains("other.test"), "{seen}");
    }
    let site = &shop.get("/api/v1/dns/sites").await.json()["sites"][0];
    assert_eq!((&site["known_addresses"], &site["member"]), (&json!(["127.0.0.1"]), &null));

    eventually("the service's set is listed", async || {
        let reply = shop.get(&format!("{SETS}/www/A")).await;
        (reply.json()["service"] == "ours").then_some(()).ok_or(reply.body)
    })
    .await;
    send(shop, "POST …/www/A/pause", Value::Null, 409).await;
    send(shop, "PUT …/www/CNAME", set(&["a.example.net"]), 422).await;
    send(shop, "DELETE /api/v1/dns/services/ours", Value::Null, 204).await;
}
