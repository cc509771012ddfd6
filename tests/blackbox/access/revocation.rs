//! A token that is revoked, or whose role is reduced, changes nothing from that moment on.

use portolan_tests::{Client, Daemon, eventually, on_virtual_time};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::{REQUIRED, founded};

async fn set_role(admin: &Client, name: &str, keys: &[&str]) {
    let rule = json!({"scope": "keys", "verbs": ["read", "write"], "only": keys});
    set_rules(admin, name, json!([rule])).await;
}

async fn set_rules(admin: &Client, name: &str, rules: Value) {
    let path = format!("/api/v1/access/roles/{name}");
    let set = admin.put(&path, &json!({"rules": rules})).await;
    assert_eq!(set.status, 200, "{}", set.body);
}

async fn new_token(admin: &Client, name: &str, role: &str) -> String {
    let new = json!({"name": name, "role": role});
    let made = admin.post("/api/v1/access/tokens", &new).await;
    made.json()["token"].as_str().unwrap().to_owned()
}

async fn revoke(admin: &Client, name: &str) {
    let path = format!("/api/v1/access/tokens/{name}");
    assert_eq!(admin.send("DELETE", &path, &[], "").await.unwrap().status, 204);
}

/// Passes connections on to `to`, until it is dropped.
async fn relay(listener: TcpListener, to: String) {
    let mut calls = JoinSet::new();
    while let Ok((mut caller, _)) = listener.accept().await {
        if let Ok(mut member) = TcpStream::connect(&to).await {
            calls.spawn(async move { copy_bidirectional(&mut caller, &mut member).await });
        }
    }
}

#[on_virtual_time]
async fn a_member_that_the_leader_cannot_reach_changes_nothing_for_a_revoked_token() {
    let home = TempDir::new().unwrap();
    let (leader, token) = founded(home.path()).await;
    let admin = leader.client().with_token(&token);
    let wanted = json!({"learner": true, "valid_ms": 600_000});
    let invited = admin.post("/api/v1/members/invitations", &wanted).await;
    let way_in = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut far = Daemon::new(home.path(), 2)
        .config(REQUIRED)
        .join(invited.json()["invitation"].as_str().unwrap())
        .argument("--advertise")
        .argument(&way_in.local_addr().unwrap().to_string());
    let way_in = tokio::spawn(relay(way_in, far.address()));
    far.start_ready().await;

    set_role(&admin, "shop", &["shop/*"]).await;
    let reduced = far.client().with_token(&new_token(&admin, "till", "shop").await);
    let revoked = far.client().with_token(&new_token(&admin, "gone", "admin").await);
    eventually("the far member knows both tokens", async || {
        reduced.write("shop/early", "v").await?;
        revoked.write("early", "v").await
    })
    .await;

    assert_eq!(revoked.read("early").await.unwrap(), "v");

    // The far member still reaches the leader.
    way_in.abort();
    way_in.await.unwrap_err();
    revoke(&admin, "gone").await;
    set_role(&admin, "shop", &["other/*"]).await;
    let origin = format!("http://{}", far.address());
    #[rustfmt::skip]
    let attempts = [
        (&revoked, "POST", "/write", r#"{"Put":{"key":"late","value":"v"}}"#),
        (&revoked, "DELETE", "/api/v1/kv/early", ""),
        (&revoked, "POST", "/api/v1/leases", r#"{"ttl_s":60}"#),
        (&revoked, "POST", "/api/v1/access/tokens", r#"{"name":"back","role":"admin"}"#),
        (&revoked, "POST", "/api/v1/members/invitations", r#"{"valid_ms":60000}"#),
        (&revoked, "PUT", "/api/v1/members/2/address", r#"{"address":"nowhere"}"#),
        (&revoked, "POST", "/change-membership", "[1]"),
        (&revoked, "POST", "/ui/plugins/install?name=any", "a component"),
        (&revoked, "GET", "/api/v1/snapshot", ""),
        (&reduced, "PUT", "/api/v1/kv/shop/late", "v"),
    ];
    let mut sent = JoinSet::new();
    for (client, method, path, body) in attempts {
        let (client, origin) = (client.clone(), origin.clone());
        sent.spawn(async move {
            let reply = client.send(method, path, &[("origin", &origin)], body).await;
            (path, reply.unwrap())
        });
    }
    for (path, reply) in sent.join_all().await {
        let is_refused = matches!(reply.status, 401 | 503);
        assert!(is_refused, "{path}: {} {}", reply.status, reply.complaint());
    }
    let keys = admin.read_all().await.unwrap();
    assert_eq!(Vec::from_iter(keys.keys()), ["early", "shop/early"]);
    let tokens = admin.get("/api/v1/access/tokens").await.body;
    assert!(!tokens.contains("back"), "{tokens}");

    let valid = far.client().with_token(&token);
    eventually("the far member stops trusting its copy", async || {
        match valid.write("valid", "v").await {
            Err(refusal) if refusal.contains("has heard no leader for more than 5 s") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    assert_eq!(valid.read_all_stale().await.unwrap()["early"], "v");
}

/// Sends the head of a request, and returns when the member has let it in and waits for the body.
async fn begin(
    member: &Daemon,
    token: &str,
    line: &str,
    body: &'static str,
) -> impl AsyncFnOnce() -> String + use<> {
    let mut stream = TcpStream::connect(member.address()).await.unwrap();
    let head = format!(
        "{line} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {token}\r\nconnection: close\r\n\
         expect: 100-continue\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut go_on = *b"HTTP/1.1 100 Continue\r\n\r\n";
    stream.read_exact(&mut go_on).await.unwrap();
    assert!(go_on.starts_with(b"HTTP/1.1 100"));
    async move || {
        stream.write_all(body.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }
}

#[on_virtual_time]
async fn a_request_that_was_let_in_is_judged_again_when_it_writes() {
    let home = TempDir::new().unwrap();
    let (member, token) = founded(home.path()).await;
    let admin = member.client().with_token(&token);
    let has = |answer: String, words: &str| assert!(answer.contains(words), "{answer}");

    let gone = new_token(&admin, "gone", "admin").await;
    let key = begin(&member, &gone, "PUT /api/v1/kv/late", "v").await;
    let site = begin(&member, &gone, "PUT /api/v1/dns/sites/sh", "{}").await;
    revoke(&admin, "gone").await;
    // The name alone is not the token.
    new_token(&admin, "gone", "admin").await;
    has(key().await, "bad_token");
    has(site().await, "bad_token");
    assert_eq!(admin.get("/api/v1/dns/sites/sh").await.status, 404);

    let shop = json!({"scope": "keys", "verbs": ["write"], "only": ["shop/*"]});
    let metrics = json!({"scope": "metrics", "verbs": ["read"]});
    set_rules(&admin, "shop", json!([shop])).await;
    let till = new_token(&admin, "till", "shop").await;
    let widened = begin(&member, &till, "PUT /api/v1/kv/shop/kept", "v").await;
    let narrowed = begin(&member, &till, "PUT /api/v1/kv/shop/a", "v").await;
    let emptied = begin(&member, &till, "PUT /api/v1/kv/shop/b", "v").await;
    set_rules(&admin, "shop", json!([shop, metrics])).await;
    has(widened().await, "200 OK");
    set_role(&admin, "shop", &["other/*"]).await;
    has(narrowed().await, "role_changed");
    set_rules(&admin, "shop", json!([metrics])).await;
    has(emptied().await, "403 Forbidden");
    let keys = admin.read_all().await.unwrap();
    assert_eq!(Vec::from_iter(keys.keys()), ["shop/kept"]);

    // A token can still end itself.
    revoke(&admin, "admin").await;
}
