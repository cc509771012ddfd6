//! Makes the data directory that a release leaves behind, with documents of all kinds.
//!
//! Whoever reads it later runs a daemon on it. So every address in it is one of loopback at which nobody listens.

mod clusters;
mod dns;
mod plugins;
mod sites;

use std::path::Path;
use std::process::Command;

use portolan_tests::{Client, Cluster, Setup, built_plugins, eventually};
use serde_json::{Value, json};

use crate::backup::rotated;

/// How the key of each kind of document begins. Four kinds are left out: `system/voter-change` exists only during a
/// change of the voters, `system/runs/` and `system/tls/members/` change at each start, and the mark of the first token
/// is only written after `portolan init`.
pub(super) const KINDS: &str = "
    user/
    plugins/trusted/
    shards/address/ shards/cluster/ns/c shards/cluster/ns/set shards/events/ shards/migrations/ shards/namespace/
    shards/node/ shards/plans/ shards/reached/
    steering/alarms/ steering/apply/ steering/change/ steering/change-part/ steering/change-start/ steering/contract
    steering/delay/ steering/evacuation steering/events steering/figures/ steering/findings/ steering/history/
    steering/line-chunk/ steering/line-history/ steering/line-source/ steering/line-verdicts/ steering/local-keys/
    steering/local-set/ steering/local-zone/ steering/masters/ steering/ours/ steering/owners/ steering/policy/
    steering/presence/ steering/provider/ steering/serves/ steering/service/ steering/services-at/ steering/site/
    steering/status/ steering/survivor/ steering/verdict/ steering/wanted/ steering/webhook/
    steering/webhook-failure/ steering/zone/ steering/zone-services/
    system/access/roles/ system/access/tokens/ system/access/uses/ system/audit/ system/cluster-key system/features
    system/founded system/leases/granted/ system/leases/keys/ system/leases/of/ system/leases/renewed/
    system/members/ system/settings system/sites/credentials/ system/sites/events/ system/sites/forecasts/
    system/sites/hooks/ system/sites/losses/ system/sites/plans/ system/sites/readiness system/sites/resource-states/
    system/sites/resources/ system/sites/runner system/sites/state system/sites/windows/
    system/timeline/availability/ system/timeline/copied/ system/timeline/entry/ system/timeline/gaps system/timeline/head
    system/timeline/incident/ system/timeline/open/ system/tls/authority system/tls/invitations/";

/// The checkpoint is only written when a member stops.
const CONFIG: &str = r#"
    [raft]
    checkpoint_ms = 3600000
    [key]
    keep_old_ms = 100
    [contract]
    secret = "cocoa-of-a-test"
    [steering]
    line = "CT"
    [verify]
    grace_ms = 1000
    resolvers = ["127.0.0.1:1"]
"#;

/// What people and programs keep outside of the store.
pub(super) struct IssuedSecrets {
    /// The token of the client `ci`.
    pub(super) token: String,
    pub(super) invitation: String,
}

/// Archives the data directory of a member. Its log goes on after its checkpoint.
pub(super) async fn leave(archive: &Path) -> IssuedSecrets {
    let mut group = Cluster::start_with(Setup {
        config: CONFIG.into(),
        plugins: Some(built_plugins()),
        members: Some(2),
        dns: true,
        ..Setup::default()
    })
    .await;
    let client = group.client(0);
    dns::push_over_the_contract(&group.client(group.follower().await)).await;
    dns::fill_a_zone(&client).await;
    clusters::make_sharded_cluster(&client).await;
    sites::evacuate(&client).await;
    dns::steer(&mut group).await;
    sites::add_a_resource_and_a_loss(&client).await;
    dns::fail_a_delivery(&client).await;
    let components = plugins::install(&client).await;
    let settings = json!({"private_networks": ["127.99.0.0/24"], "backup": {"every_ms": 86_400_000, "keep": 2}});
    done(&client, "PUT", "settings", settings).await;
    let kept = grant_access(&client).await;
    lease_a_key(&client).await;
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
    plugins::keep_only(member.data(), &components);
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--exclude=LOCK", "--exclude=plugin-cache", "--file"]);
    tar.arg(archive).arg("--directory").arg(member.data());
    assert!(tar.arg(".").status().expect("run tar").success());
    kept
}

async fn grant_access(client: &Client) -> IssuedSecrets {
    let role = json!({
        "description": "for the shop",
        "rules": [{"scope": "dns", "verbs": ["read", "write"], "only": ["example.test"]}],
    });
    done(client, "PUT", "access/roles/shop", role).await;
    let token = json!({"name": "ci", "role": "shop"});
    let token = done(client, "POST", "access/tokens", token).await;
    let certificate = json!({"name": "ops", "role": "reader", "certificate": "ops"});
    done(client, "POST", "access/tokens", certificate).await;
    let a_week = json!({"valid_ms": 604_800_000});
    let invited = done(client, "POST", "members/invitations", a_week).await;
    let text = |answer: &Value, field: &str| answer[field].as_str().unwrap().to_owned();
    let token = text(&token, "token");
    let holder = client.clone().with_token(&token);
    done(&holder, "GET", "access/me", Value::Null).await;
    IssuedSecrets { token, invitation: text(&invited, "invitation") }
}

async fn lease_a_key(client: &Client) {
    let lease = done(client, "POST", "leases", json!({"ttl_s": 31_536_000})).await;
    let id = lease["id"].as_str().unwrap();
    done(client, "PUT", &format!("kv/leased?lease={id}"), json!(1)).await;
    let keep_alive = format!("leases/{id}/keep-alive");
    done(client, "POST", &keep_alive, Value::Null).await;
}

/// Waits until the answer at a path below `/api/v1` has this text.
async fn shows(client: &Client, path: &str, text: &str) {
    let path = format!("/api/v1/{path}");
    eventually(&format!("{path} shows {text}"), async || {
        let body = client.send("GET", &path, &[], "").await?.body;
        body.contains(text).then_some(()).ok_or(body)
    })
    .await;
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
