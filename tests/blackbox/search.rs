//! The search, and the lists that come in parts, as a follower answers them.

use portolan_tests::{
    CLUSTER, Client, Flavour, ManagedCluster, RedisOptions, RedisServer, Setup, eventually,
    lacks_kvrocks,
};
use serde_json::{Value, json};

use crate::stage::{RealStage, put};

const ZONE: &str = "xn--fsqu00a.test";

async fn get(client: &Client, path: &str) -> Value {
    let reply = client.get(&format!("/api/v1/{path}")).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.body);
    reply.json()
}

async fn send(client: &Client, method: &str, path: &str, body: Value) -> Value {
    let path = format!("/api/v1/{path}");
    let reply = client.send_json(method, &path, &body).await;
    assert_eq!(reply.status / 100, 2, "{path}: {}", reply.body);
    reply.json()
}

fn each(list: &Value, member: &str) -> Vec<Value> {
    let items = list.as_array().unwrap().iter();
    items.map(|it| it[member].clone()).collect()
}

/// Waits until a search has exactly these hits, each as `kind name`.
async fn finds(client: &Client, text: &str, expected: &[&str]) {
    eventually(&format!("the hits of {text}"), async || {
        let reply = client.get(&format!("/api/v1/search?find={text}")).await;
        let mut hits = Vec::new();
        for group in reply.json()["groups"].as_array().into_iter().flatten() {
            for name in each(&group["hits"], "name") {
                hits.push(format!("{} {name}", group["kind"]).replace('"', ""));
            }
        }
        let is_right = reply.status == 200 && hits == expected;
        is_right.then_some(()).ok_or(reply.body)
    })
    .await;
}

async fn furnish(client: &Client) {
    let record = json!({"records": [{"name": "mail", "type": "TXT", "ttl": 60, "values": ["Shop of 192.0.2.1"]}]});
    let service = |zone, record| json!({"zone": zone, "record": record});
    let rules = json!({"rules": [
        {"scope": "dns", "verbs": ["read"], "only": [ZONE]},
        {"scope": "keys", "verbs": ["read"], "only": ["team/*"]},
    ]});
    for (path, body) in [
        ("dns/providers/own", json!({"plugin": "local", "zones": [ZONE, "shop.test"]})),
        ("dns/sites/sh", json!({"lines": ["default"], "addresses": {"ipv4": ["192.0.2.1"]}})),
        ("dns/zones/xn--fsqu00a.test/records", record.clone()),
        ("dns/zones/shop.test/records", record),
        ("dns/services/a-shop", service(ZONE, "a")),
        ("dns/services/b-shop", service("shop.test", "b")),
        ("dns/services/shop", service("shop.test", "c")),
        ("access/roles/shop-team", rules),
    ] {
        send(client, "PUT", path, body).await;
    }
    let keys = ["a/1", "a/2/x", "a/2/y", "a/3", "shop", "team/shop"];
    let steps = keys.map(|key| json!({"put": {"key": key, "value": "192.0.2.1"}}));
    send(client, "POST", "kv/txn", json!({"then": steps})).await;
}

#[tokio::test]
async fn search_finds_only_readable_items_and_lists_are_paginated() {
    let nodes = RedisServer::start_many(1, &RedisOptions::new(Flavour::Redis7)).await;
    let setup = Setup { members: Some(2), ..Setup::default() };
    let managed = ManagedCluster::create(setup, &nodes, 1).await;
    let group = &managed.group;
    let admin = group.client(1 - group.leader().await);
    furnish(&admin).await;
    let token = json!({"name": "shopper", "role": "shop-team"});
    let token = send(&admin, "POST", "access/tokens", token).await;
    let team = admin.clone().with_token(token["token"].as_str().unwrap());

    let mail = "record mail.xn--fsqu00a.test";
    let all = [
        "zone shop.test",
        "service shop",
        "service a-shop",
        "service b-shop",
        "record mail.shop.test",
        mail,
        "key shop",
        "key team/shop",
        "token shopper",
        "role shop-team",
    ];
    finds(&admin, "shop", &all).await;
    finds(&team, "SHOP", &["service a-shop", mail, "key team/shop"]).await;
    finds(&team, "192.0.2.1", &[mail, "site sh"]).await;
    let node = nodes[0].addr();
    finds(&admin, &node, &[&format!("node {node}")]).await;
    finds(&team, &node, &[]).await;
    // 例, the first character of the zone.
    let chinese = get(&admin, "search?find=%E4%BE%8B").await;
    assert_eq!(chinese["groups"][0]["hits"][0]["name"], ZONE);
    let few = get(&admin, "search?find=-shop&limit=1").await;
    let services = &few["groups"][0];
    assert_eq!(services["total"], 2);
    assert_eq!(each(&services["hits"], "name"), ["a-shop"]);
    for wrong in ["find=+", "find=a&limit=0", "find=a&limit=101"] {
        let reply = admin.get(&format!("/api/v1/search?{wrong}")).await;
        assert_eq!(reply.status, 422, "{wrong}");
    }

    let page = get(&admin, "dns/services?zone=shop.test&offset=1&limit=5").await;
    assert_eq!(each(&page["services"], "name"), ["shop"]);
    assert_eq!(page["total"], 2);
    assert_eq!(get(&team, "dns/services?limit=0").await["total"], 1);
    assert!(get(&admin, "dns/services").await.get("total").is_none());

    let page = get(&admin, "kv?prefix=a/&delimiter=/&limit=2").await;
    assert_eq!(each(&page["items"], "key"), ["a/1"]);
    assert_eq!(page["folders"], json!(["a/2/"]));
    assert_eq!(page["next"], "a/3");
    assert!(get(&admin, "kv?prefix=a/").await.get("folders").is_none());
}

#[tokio::test]
async fn a_node_of_kvrocks_shows_its_figures_and_one_that_is_down_says_why_not() {
    if lacks_kvrocks() {
        return;
    }
    let mut stage = RealStage::real(Flavour::Kvrocks, 1, 1).await;
    let (client, address) = (stage.client(), stage.nodes[0].addr());
    let details = async || {
        let reply = client.get(&format!("{CLUSTER}/nodes/{address}")).await;
        reply.json()["data"]["node"].take()
    };
    put(&stage.nodes[0], "greeting", "hello").await;
    let figures = details().await["figures"].take();
    assert_eq!(figures["keys"], 1, "{figures}");
    for name in ["memory_bytes", "clients", "operations"] {
        assert!(figures[name].as_u64() > Some(0), "{figures}");
    }

    stage.nodes[0].kill();
    stage.event("node-down").await;
    let down = details().await;
    assert_eq!(down["node"]["status"]["state"], "down");
    assert!(down["figures_error"].is_string(), "{down}");
    assert!(each(&down["events"], "kind").contains(&json!("node-down")));
}
