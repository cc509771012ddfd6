//! Makes the data directory that a release leaves behind, with documents of all kinds.

use std::path::Path;
use std::process::Command;

use portolan_tests::{Client, Cluster, RedisServer, Setup, built_plugins, eventually};
use serde_json::{Value, json};

use crate::backup::rotated;
use crate::dns::in_sync;
use crate::stage::{CLUSTER, kvrocks};

/// What people and programs keep outside of the store.
pub(super) struct Kept {
    /// The token of the client `ci`.
    pub(super) token: String,
    pub(super) invitation: String,
}

/// What operators set, as `PUT` requests. Nobody answers at these addresses.
#[rustfmt::skip]
fn documents() -> [(&'static str, Value); 10] {
    [
        ("dns/providers/here", json!({"plugin": "local", "zones": ["example.test"]})),
        ("dns/providers/ali", json!({
            "plugin": "alidns", "zones": ["example.com"], "hosts": ["http://127.0.0.1:1"],
            "settings": {"endpoint": "http://127.0.0.1:1"},
            "credentials": {"access-key-id": "an-id", "access-key-secret": "a-secret"},
        })),
        ("dns/zones/example.test/records", json!({"records": [
            {"name": "www", "type": "A", "ttl": 600, "values": ["192.0.2.1"]},
            {"name": "www", "type": "A", "line": "CT", "ttl": 600, "values": ["192.0.2.2"]},
            {"name": "@", "type": "TXT", "ttl": 600, "values": ["\"a text\""]},
        ]})),
        ("dns/sites/sh", json!({
            "name": "Shanghai", "member": 1, "lines": ["default", {"line": "CT", "priority": 10}],
            "addresses": {"ipv4": ["192.0.2.7"]},
        })),
        ("dns/sites/bj", json!({
            "lines": ["CU"], "addresses": {"ipv4": ["127.0.0.2"]}, "check": {"type": "tcp", "port": 9},
        })),
        ("dns/services/shop", json!({"zone": "example.test", "record": "shop", "types": ["A"]})),
        ("dns/services/db", json!({
            "zone": "example.test", "record": "db", "types": ["A"],
            "target": {"namespace": "ns", "cluster": "c", "role": "master"},
        })),
        ("dns/webhooks/ops", json!({
            "url": "https://chat.example/hook", "format": "slack", "kinds": ["backup-failed"],
        })),
        ("dns/webhooks/robot", json!({
            "plugin": "wecom", "hosts": ["http://127.0.0.1:1"], "kinds": ["backup-failed"],
            "settings": {"endpoint": "http://127.0.0.1:1"}, "credentials": {"key": "a-key"},
        })),
        ("access/roles/shop", json!({
            "description": "for the shop",
            "rules": [{"scope": "dns", "verbs": ["read", "write"], "only": ["example.test"]}],
        })),
    ]
}

/// Archives the data directory of a member. Its log goes on after its checkpoint.
pub(super) async fn leave(archive: &Path) -> Kept {
    let mut group = Cluster::start_with(Setup {
        // So the checkpoint is only written when a member stops.
        config: "[raft]\ncheckpoint_ms = 3600000\n[key]\nkeep_old_ms = 100\n".into(),
        plugins: Some(built_plugins()),
        members: Some(2),
        dns: true,
        ..Setup::default()
    })
    .await;
    let client = group.client(0);
    make_cluster(&client).await;
    for (path, document) in documents() {
        done(&client, "PUT", path, document).await;
    }
    let token = json!({"name": "ci", "role": "shop"});
    let token = done(&client, "POST", "access/tokens", token).await;
    let certificate = json!({"name": "ops", "role": "reader", "certificate": "ops"});
    done(&client, "POST", "access/tokens", certificate).await;
    let a_century = json!({"valid_ms": 3_155_760_000_000_u64});
    let invited = done(&client, "POST", "members/invitations", a_century).await;
    eventually("the check has found a site down", async || {
        let site = client.send("GET", "/api/v1/dns/sites/bj", &[], "").await?;
        let is_down = site.json()["state"] == "down";
        is_down.then_some(()).ok_or(site.body)
    })
    .await;
    in_sync(&client, "example.test").await;
    done(&client, "POST", "key/rotate", json!({})).await;
    rotated(&client).await;
    done(&client, "DELETE", "members/2", Value::Null).await;
    group.members[1].stop().await;

    for key in ["greeting", "gone"] {
        client.write(key, "hello").await.unwrap();
    }
    let member = &mut group.members[0];
    member.stop().await;
    member.start_ready().await;
    client.write("greeting", "hello again").await.unwrap();
    let delete = json!({"Del": {"key": "gone"}});
    let deleted = client.post("/write", &delete).await;
    assert_eq!(deleted.status, 200, "{}", deleted.complaint());
    done(&client, "POST", "dns/sites/sh/drain", Value::Null).await;
    member.kill9();
    let mut tar = Command::new("tar");
    // The components of plugins would be most of it, and are no documents.
    tar.args([
        "--create",
        "--gzip",
        "--exclude=LOCK",
        "--exclude=plugins",
        "--file",
    ]);
    tar.arg(archive).arg("--directory").arg(member.data());
    assert!(tar.arg(".").status().expect("run tar").success());
    let text = |answer: &Value, field: &str| answer[field].as_str().unwrap().to_owned();
    Kept {
        token: text(&token, "token"),
        invitation: text(&invited, "invitation"),
    }
}

/// Makes a cluster whose nodes have a password, with a migration and a plan.
async fn make_cluster(client: &Client) {
    let nodes = RedisServer::start_many(2, &kvrocks().with_password("a-password")).await;
    let addresses: Vec<String> = nodes.iter().map(RedisServer::addr).collect();
    done(client, "POST", "namespaces", json!({"namespace": "ns"})).await;
    let cluster = json!({"name": "c", "nodes": addresses, "password": "a-password"});
    done(client, "POST", "namespaces/ns/clusters", cluster).await;
    let of_cluster = |part: &str| format!("namespaces/ns/clusters/c/{part}");
    let shard = json!({"zone": "a", "labels": {"rack": "1"}});
    done(client, "PATCH", &of_cluster("shards/0"), shard).await;
    let migration = json!({"target": 1, "slot": 0});
    done(client, "POST", &of_cluster("migrate"), migration).await;
    eventually("the slot has moved", async || {
        let path = format!("{CLUSTER}/migrations");
        let jobs = client.send("GET", &path, &[], "").await?.json();
        let is_done = jobs["data"]["migrations"][0]["state"] == "done";
        is_done.then_some(()).ok_or(jobs.to_string())
    })
    .await;
    done(client, "POST", &of_cluster("rebalance"), json!({})).await;
    // Whoever reads the fixtures must not look for the nodes, which are gone.
    let settings = json!({"probe_interval_ms": 3_600_000, "automatic_failover": false});
    done(client, "PUT", &of_cluster("settings"), settings).await;
}

/// Sends a request below `/api/v1`, which must succeed, and returns the answer.
async fn done(client: &Client, method: &str, path: &str, body: Value) -> Value {
    let path = format!("/api/v1/{path}");
    let reply = client.send_json(method, &path, &body).await;
    assert!(
        (200..300).contains(&reply.status),
        "{method} {path}: {} {}",
        reply.status,
        reply.complaint()
    );
    serde_json::from_str(&reply.body).unwrap_or_default()
}
