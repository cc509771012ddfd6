//! Taking over an account at the stand-in for Alibaba, through a follower.

use portolan_tests::{AliRecord, AliStub, Client, built_plugins, eventually};
use serde_json::{Value, json};

use super::{bind, cluster_with_plugins, in_sync, planned};

const ZONE: &str = "example.com";
const AT: &str = "/api/v1/dns/zones/example.com";

async fn account() -> AliStub {
    let server = AliStub::start("id", "secret", &[ZONE, "example.net"]).await;
    let long = "k".repeat(400);
    for (rr, rtype, value, line, weight, enabled) in [
        ("www", "A", "192.0.2.1", "default", 5, true),
        ("www", "A", "192.0.2.2", "default", 3, true),
        ("www", "A", "192.0.2.2", "telecom", 1, true),
        ("www", "A", "192.0.2.9", "telecom", 1, false),
        ("www", "A", "192.0.2.1", "cn_telecom_guangdong", 1, true),
        ("old", "A", "192.0.2.7", "default", 1, false),
        ("key", "TXT", long.as_str(), "default", 1, true),
        ("商店", "CNAME", "shop.example.net", "default", 1, true),
        ("idle", "A", "192.0.2.8", "default", 0, true),
        ("_acme-challenge", "TXT", "token", "default", 1, true),
    ] {
        server.insert(AliRecord {
            line: line.to_owned(),
            weight,
            enabled,
            // The stand-in, like the free plan, takes no TTL this short in a write.
            ttl: 60,
            ..AliRecord::new(rr, rtype, value)
        });
    }
    server
}

#[tokio::test]
async fn weights_that_were_set_at_the_vendor_stay_and_are_named() {
    let server = AliStub::start("id", "secret", &[ZONE]).await;
    let group = cluster_with_plugins(&built_plugins()).await;
    let client = group.client(group.leader().await);
    let binding = json!({
        "plugin": "alidns", "settings": {"endpoint": server.url()}, "hosts": [server.url()], "zones": [ZONE],
        "credentials": {"access-key-id": "id", "access-key-secret": "secret"},
    });
    bind(&client, "ali", &binding).await;
    let www = json!({"name": "www", "type": "A", "ttl": 600, "values": ["192.0.2.1", "192.0.2.2"]});
    super::want_accepted(&client, ZONE, json!([www])).await;
    in_sync(&client, ZONE).await;
    server.edit(&server.records()[0].id, |record| record.weight = 80);
    let plan = get(&client, &format!("/api/v1/dns/plan?zone={ZONE}")).await;
    assert!(plan["zones"][0]["warnings"].to_string().contains("weight 80"), "{plan}");
    assert_eq!(super::planned(&client, ZONE).await, [""; 0]);
}

async fn get(client: &Client, path: &str) -> Value {
    let reply = client.get(path).await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    reply.json()
}

async fn post(client: &Client, below: &str, body: Value, status: u16) -> Value {
    let reply = client.post(&format!("{AT}{below}"), &body).await;
    assert_eq!(reply.status, status, "{below}: {}", reply.body);
    reply.json()
}

fn counts(report: &Value) -> Value {
    json!([report["adopted"], report["already_managed"], report["unmanaged"]])
}

#[tokio::test]
async fn an_account_is_listed_adopted_steered_and_released_without_a_write() {
    let server = account().await;
    let group = cluster_with_plugins(&built_plugins()).await;
    let client = group.client(group.follower().await);
    let binding = json!({
        "plugin": "alidns", "settings": {"endpoint": server.url()}, "hosts": [server.url()],
        "credentials": {"access-key-id": "id", "access-key-secret": "secret"},
    });
    bind(&client, "ali", &binding).await;
    let role = json!({"rules": [{"scope": "dns", "verbs": ["read", "write"], "only": [ZONE]}]});
    client.put("/api/v1/access/roles/shop", &role).await;
    let token =
        client.post("/api/v1/access/tokens", &json!({"name": "shop", "role": "shop"})).await;
    let limited = client.clone().with_token(token.json()["token"].as_str().unwrap());

    // The pages of a list cost one read together.
    assert_eq!(get(&client, "/api/v1/dns/providers/ali/zones").await["total"], 2);
    let existing = async |query: &str| get(&client, &format!("{AT}/existing?{query}")).await;
    let first = existing("find=www&line=default").await;
    assert!(first["sets"][0]["values"].to_string().contains("\"weight\":5"), "{first}");
    let requests = server.requests().len();
    assert_eq!(existing("state=paused").await["total"], 2);
    assert_eq!(existing("line=CT-gd").await["sets"][0]["line"], "CT-gd");
    assert_eq!(existing("find=%E5%95%86").await["read_ms"], first["read_ms"]);
    assert_eq!(server.requests().len(), requests);
    existing("refresh=true").await;
    assert!(server.requests().len() > requests);

    post(&limited, "/adopt", json!({}), 403).await;
    post(&client, "/adopt", json!({"names": ["www", "typo"]}), 422).await;
    let preview = post(&client, "/adopt?dry_run=true", json!({}), 200).await;
    assert_eq!(get(&client, "/api/v1/dns/providers/ali").await["zones"], json!([]));
    assert_eq!(post(&client, "/adopt", json!({}), 200).await, preview);
    assert_eq!(counts(&preview), json!([7, 0, 1]), "{preview}");
    assert_eq!(counts(&post(&limited, "/adopt", json!({}), 200).await), json!([0, 7, 1]));
    in_sync(&client, ZONE).await;
    assert_eq!(existing("state=managed").await["total"], 7);

    // What was adopted can be sent back, and given up.
    let records = get(&client, &format!("{AT}/records")).await;
    assert_eq!(client.put(&format!("{AT}/records"), &records).await.status, 200);
    assert_eq!(post(&limited, "/release", json!({"names": ["www"]}), 200).await["released"], 3);
    assert_eq!(existing("state=managed").await["total"], 4);
    assert!(planned(&client, ZONE).await.is_empty());

    let (www, plain) = ("/proposals/www", json!({"no_default_check": true}));
    post(&limited, www, plain.clone(), 403).await;
    post(&client, www, json!({"no_default_check": true, "ttl": 900}), 409).await;
    let service = post(&client, www, plain.clone(), 200).await;
    assert_eq!((&service["changes"], service["sites"].as_array().unwrap().len()), (&json!([]), 2));
    post(&client, www, plain, 409).await;
    assert!(planned(&client, ZONE).await.is_empty());

    // With its sites in place a limited role may do the same, but not have members run commands.
    let command = json!({"check": {"type": "command", "command": "any"}});
    let kept = "/api/v1/dns/services/www.example.com?keep_records=true";
    assert_eq!(client.send("DELETE", kept, &[], "").await.unwrap().status, 204);
    post(&limited, www, command, 403).await;
    post(&limited, www, json!({"no_default_check": true}), 200).await;
    post(&limited, "/release", json!({"names": ["www"]}), 422).await;

    // A second provider that lacks a set would get it, so that set is left.
    bind(&client, "own", &json!({"plugin": "local", "zones": [ZONE]})).await;
    let report = post(&client, "/adopt", json!({"names": ["_acme-challenge"]}), 200).await;
    assert_eq!(report["left"][0]["reason"], "own does not have it, and would get it");

    let writes = || server.requests().into_iter().filter(|it| !it.starts_with("Describe")).count();
    assert_eq!(writes(), 0);
    let drained = client.post("/api/v1/dns/sites/ip-192-0-2-2/drain", &json!({})).await;
    assert_eq!(drained.status, 200, "{}", drained.body);
    eventually("the service moves a line", async || (writes() > 0).then_some(()).ok_or("no write"))
        .await;
}
