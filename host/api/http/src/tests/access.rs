//! Tests which roles each route admits, and how a client is refused.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use http::{Method, Request};
use portolan_access::{AccessOptions, BUILT_IN, LimitOptions, NewToken, Scope, Verb};
use portolan_consensus::StartMode;
use serde_json::{Value, json};

use super::{Daemon, text};
use crate::{RouteMethod, routes};

/// The expected access rules. Every route needs a line here with its method, its path and the roles that it admits,
/// least privileged first. `-` stands for clients without a token.
const TABLE: &str = "
GET    /                                                      - metrics reader operator admin
GET    /v1                                                    - metrics reader operator admin
GET    /v1/                                                   - metrics reader operator admin
GET    /v1/badge                                              reader operator admin
GET    /v1/status                                             reader operator admin
POST   /v1/getClusterInfo                                     - metrics reader operator admin
POST   /v1/updateClusterInfo                                  - metrics reader operator admin
GET    /nic/update
GET    /v3/update
GET    /healthz                                               - metrics reader operator admin
GET    /readyz                                                - metrics reader operator admin
GET    /metrics                                               metrics reader operator admin
GET    /raft/metrics                                          metrics reader operator admin
GET    /raft/peer                                             - metrics reader operator admin
POST   /write                                                 operator admin
POST   /read                                                  operator admin
GET    /read-all                                              operator admin
GET    /openapi.json                                          - metrics reader operator admin
GET    /api/v1/kv                                             operator admin
GET    /api/v1/kv/{key}                                       operator admin
PUT    /api/v1/kv/{key}                                       operator admin
DELETE /api/v1/kv/{key}                                       operator admin
POST   /api/v1/kv/txn                                         operator admin
GET    /api/v1/kv/watch                                       operator admin
GET    /api/v1/leases                                         operator admin
POST   /api/v1/leases                                         operator admin
GET    /api/v1/leases/{id}                                    operator admin
DELETE /api/v1/leases/{id}                                    operator admin
POST   /api/v1/leases/{id}/keep-alive                         operator admin
POST   /add-learner                                           admin
POST   /change-membership                                     admin
GET    /api/v1/raft/peers                                     reader operator admin
POST   /api/v1/raft/peers                                     admin
GET    /api/v1/status                                         reader operator admin
GET    /api/v1/search                                         metrics reader operator admin
GET    /api/v1/timeline                                       metrics reader operator admin
GET    /api/v1/incidents                                      reader operator admin
GET    /api/v1/incidents/{number}                             reader operator admin
GET    /api/v1/availability                                   metrics reader operator admin
GET    /api/v1/desired-state                                  reader operator admin
POST   /api/v1/desired-state/diff                             reader operator admin
POST   /api/v1/desired-state/apply                            operator admin
GET    /api/v1/snapshot                                       operator admin
GET    /api/v1/key                                            operator admin
POST   /api/v1/key/rotate                                     admin
GET    /api/v1/tls                                            reader operator admin
POST   /api/v1/tls/rotate                                     admin
GET    /api/v1/plugins                                        reader operator admin
GET    /api/v1/plugins/{name}                                 reader operator admin
PUT    /api/v1/plugins/{name}                                 admin
DELETE /api/v1/plugins/{name}                                 admin
GET    /api/v1/plugins/{name}/log                             reader operator admin
POST   /api/v1/plugins/{name}/accept                          admin
POST   /api/v1/plugins/{name}/rollback                        admin
GET    /api/v1/members                                        reader operator admin
POST   /api/v1/members                                        admin
POST   /api/v1/members/invitations                            admin
POST   /api/v1/members/join                                   - metrics reader operator admin
POST   /api/v1/members/welcome                                - metrics reader operator admin
POST   /api/v1/members/confirm                                admin
POST   /api/v1/members/transfer                               admin
DELETE /api/v1/members/{id}                                   admin
PUT    /api/v1/members/{id}/address                           admin
POST   /api/v1/members/{id}/promote                           admin
POST   /api/v1/members/{id}/demote                            admin
POST   /api/v1/members/{id}/transfer                          admin
GET    /api/v1/access/me                                      metrics reader operator admin
GET    /api/v1/access/sign-in                                 - metrics reader operator admin
POST   /api/v1/access/sign-in                                 - metrics reader operator admin
DELETE /api/v1/access/session                                 metrics reader operator admin
GET    /api/v1/access/tokens                                  admin
POST   /api/v1/access/tokens                                  admin
DELETE /api/v1/access/tokens/{name}                           admin
GET    /api/v1/access/roles                                   admin
GET    /api/v1/access/roles/{name}                            admin
PUT    /api/v1/access/roles/{name}                            admin
DELETE /api/v1/access/roles/{name}                            admin
GET    /api/v1/settings                                       admin
PUT    /api/v1/settings                                       admin
GET    /api/v1/audit                                          reader operator admin
GET    /api/v1/dns/providers                                  reader operator admin
GET    /api/v1/dns/providers/{name}                           reader operator admin
PUT    /api/v1/dns/providers/{name}                           operator admin
PATCH  /api/v1/dns/providers/{name}                           operator admin
DELETE /api/v1/dns/providers/{name}                           operator admin
POST   /api/v1/dns/providers/{name}/check                     operator admin
GET    /api/v1/dns/providers/{name}/test                      reader operator admin
POST   /api/v1/dns/providers/{name}/test                      operator admin
DELETE /api/v1/dns/providers/{name}/test                      operator admin
DELETE /api/v1/dns/zones/{zone}                               operator admin
PUT    /api/v1/dns/zones/{zone}/mode                          operator admin
GET    /api/v1/dns/zones/{zone}/records                       reader operator admin
PUT    /api/v1/dns/zones/{zone}/records                       operator admin
PATCH  /api/v1/dns/zones/{zone}/records                       operator admin
GET    /api/v1/dns/zones/{zone}/record-sets                   reader operator admin
GET    /api/v1/dns/zones/{zone}/record-sets/{name}/{type}     reader operator admin
PUT    /api/v1/dns/zones/{zone}/record-sets/{name}/{type}     operator admin
PATCH  /api/v1/dns/zones/{zone}/record-sets/{name}/{type}     operator admin
DELETE /api/v1/dns/zones/{zone}/record-sets/{name}/{type}     operator admin
POST   /api/v1/dns/zones/{zone}/record-sets/{name}/{type}/pause operator admin
POST   /api/v1/dns/zones/{zone}/record-sets/{name}/{type}/resume operator admin
GET    /api/v1/dns/zones/{zone}/history                       reader operator admin
POST   /api/v1/dns/zones/{zone}/import                        operator admin
GET    /api/v1/dns/zones/{zone}/export                        reader operator admin
GET    /api/v1/dns/providers/{name}/zones                     reader operator admin
GET    /api/v1/dns/zones/{zone}/existing                      reader operator admin
POST   /api/v1/dns/zones/{zone}/adopt                         operator admin
POST   /api/v1/dns/zones/{zone}/release                       operator admin
GET    /api/v1/dns/zones/{zone}/proposals                     reader operator admin
GET    /api/v1/dns/zones/{zone}/proposals/{name}              reader operator admin
POST   /api/v1/dns/zones/{zone}/proposals/{name}              operator admin
POST   /api/v1/dns/failover                                   operator admin
GET    /api/v1/dns/zones/{zone}/changes                       reader operator admin
GET    /api/v1/dns/zones/{zone}/changes/{id}                  reader operator admin
GET    /api/v1/dns/zones/{zone}/revert                        reader operator admin
POST   /api/v1/dns/zones/{zone}/revert                        operator admin
GET    /api/v1/dns/dnssec                                     reader operator admin
GET    /api/v1/dns/zones/{zone}/dnssec                        reader operator admin
PUT    /api/v1/dns/zones/{zone}/dnssec                        operator admin
DELETE /api/v1/dns/zones/{zone}/dnssec                        operator admin
POST   /api/v1/dns/zones/{zone}/dnssec/roll                   operator admin
POST   /api/v1/dns/zones/{zone}/dnssec/confirm                operator admin
GET    /api/v1/dns/verify                                     reader operator admin
GET    /api/v1/dns/plan                                       reader operator admin
GET    /api/v1/dns/status                                     reader operator admin
GET    /api/v1/dns/zones                                      reader operator admin
GET    /api/v1/dns/history                                    reader operator admin
POST   /api/v1/dns/apply                                      operator admin
GET    /api/v1/dns/sites                                      reader operator admin
GET    /api/v1/dns/sites/{code}                               reader operator admin
PUT    /api/v1/dns/sites/{code}                               operator admin
PATCH  /api/v1/dns/sites/{code}                               operator admin
DELETE /api/v1/dns/sites/{code}                               operator admin
POST   /api/v1/dns/services/{name}/fail-back                  operator admin
PATCH  /api/v1/dns/services/{name}/figures                    operator admin
POST   /api/v1/dns/sites/{code}/drain                         operator admin
POST   /api/v1/dns/sites/{code}/resume                        operator admin
POST   /api/v1/dns/sites/{code}/force                         operator admin
GET    /api/v1/dns/services                                   reader operator admin
GET    /api/v1/dns/services/{name}                            reader operator admin
PUT    /api/v1/dns/services/{name}                            operator admin
PATCH  /api/v1/dns/services/{name}                            operator admin
DELETE /api/v1/dns/services/{name}                            operator admin
GET    /api/v1/webhooks                                       reader operator admin
GET    /api/v1/webhooks/{name}                                reader operator admin
PUT    /api/v1/webhooks/{name}                                operator admin
DELETE /api/v1/webhooks/{name}                                operator admin
POST   /api/v1/webhooks/{name}/test                           operator admin
GET    /api/v1/dns/line-sources                               reader operator admin
GET    /api/v1/dns/line-sources/{name}                        reader operator admin
PUT    /api/v1/dns/line-sources/{name}                        operator admin
DELETE /api/v1/dns/line-sources/{name}                        operator admin
PUT    /api/v1/dns/line-sources/{name}/networks               operator admin
POST   /api/v1/dns/line-sources/{name}/download               operator admin
POST   /api/v1/dns/line-sources/{name}/accept                 operator admin
POST   /api/v1/dns/line-sources/{name}/discard                operator admin
GET    /api/v1/dns/line-lookup                                reader operator admin
GET    /api/v1/dns/checks                                     reader operator admin
GET    /api/v1/dns/health                                     reader operator admin
GET    /api/v1/dns/survivor                                   reader operator admin
GET    /api/v1/dns/services/{name}/servers                    reader operator admin
GET    /api/v1/dns/events                                     reader operator admin
GET    /api/v1/sites                                          reader operator admin
GET    /api/v1/sites/{site}                                   reader operator admin
GET    /api/v1/sites/{site}/check                             reader operator admin
GET    /api/v1/site-check                                     reader operator admin
POST   /api/v1/sites/{site}/evacuate                          operator admin
POST   /api/v1/sites/{site}/return                            operator admin
GET    /api/v1/site-plans                                     reader operator admin
GET    /api/v1/site-plans/{id}                                reader operator admin
POST   /api/v1/site-plans/{id}/apply                          operator admin
POST   /api/v1/site-plans/{id}/pause                          operator admin
POST   /api/v1/site-plans/{id}/resume                         operator admin
POST   /api/v1/site-plans/{id}/skip                           operator admin
POST   /api/v1/site-plans/{id}/approve                        operator admin
POST   /api/v1/site-plans/{id}/reject                         operator admin
POST   /api/v1/site-plans/{id}/rollback                       operator admin
GET    /api/v1/site-hooks                                     reader operator admin
GET    /api/v1/site-hooks/{name}                              reader operator admin
PUT    /api/v1/site-hooks/{name}                              operator admin
DELETE /api/v1/site-hooks/{name}                              operator admin
GET    /api/v1/site-credentials                               reader operator admin
GET    /api/v1/site-credentials/{name}                        reader operator admin
PUT    /api/v1/site-credentials/{name}                        operator admin
DELETE /api/v1/site-credentials/{name}                        operator admin
GET    /api/v1/site-windows                                   reader operator admin
GET    /api/v1/site-windows/{name}                            reader operator admin
PUT    /api/v1/site-windows/{name}                            operator admin
DELETE /api/v1/site-windows/{name}                            operator admin
GET    /api/v1/site-resources                                 reader operator admin
GET    /api/v1/site-resources/{name}                          reader operator admin
PUT    /api/v1/site-resources/{name}                          operator admin
DELETE /api/v1/site-resources/{name}                          operator admin
POST   /api/v1/site-resources/{name}/move                     operator admin
GET    /api/v1/controller/leader                              reader operator admin
GET    /api/v1/namespaces                                     reader operator admin
POST   /api/v1/namespaces                                     operator admin
GET    /api/v1/namespaces/{namespace}                         reader operator admin
DELETE /api/v1/namespaces/{namespace}                         operator admin
GET    /api/v1/namespaces/{namespace}/clusters                reader operator admin
POST   /api/v1/namespaces/{namespace}/clusters                operator admin
GET    …                                                      reader operator admin
DELETE …                                                      operator admin
POST   …/import                                               operator admin
POST   …/sync                                                 operator admin
GET    …/settings                                             reader operator admin
PUT    …/settings                                             operator admin
GET    …/mode                                                 reader operator admin
PUT    …/mode                                                 operator admin
PUT    …/password                                             operator admin
PUT    …/tls                                                  operator admin
DELETE …/tls                                                  operator admin
POST   …/rebalance                                            operator admin
GET    …/automatic                                            reader operator admin
PUT    …/automatic                                            operator admin
DELETE …/automatic                                            operator admin
GET    …/plans                                                reader operator admin
GET    …/plans/{id}                                           reader operator admin
POST   …/plans/{id}/apply                                     operator admin
POST   …/plans/{id}/pause                                     operator admin
POST   …/plans/{id}/resume                                    operator admin
POST   …/plans/{id}/cancel                                    operator admin
GET    …/plans/{id}/explain                                   reader operator admin
GET    …/plans/{id}/snapshot                                  reader operator admin
GET    …/load                                                 reader operator admin
GET    …/nodes/{id}                                           reader operator admin
PATCH  …/nodes/{id}                                           operator admin
POST   …/nodes/{id}/adopt                                     operator admin
POST   …/nodes/{id}/drain                                     operator admin
POST   …/nodes/{id}/resume                                    operator admin
GET    …/shards                                               reader operator admin
POST   …/shards                                               operator admin
GET    …/shards/{shard}                                       reader operator admin
PATCH  …/shards/{shard}                                       operator admin
DELETE …/shards/{shard}                                       operator admin
POST   …/migrate                                              operator admin
GET    …/migrations                                           reader operator admin
POST   …/migrations/{id}/{action}                             operator admin
GET    …/lag                                                  reader operator admin
GET    …/events                                               reader operator admin
POST   …/shards/{shard}/failover                              operator admin
GET    …/shards/{shard}/nodes                                 reader operator admin
POST   …/shards/{shard}/nodes                                 operator admin
DELETE …/shards/{shard}/nodes/{id}                            operator admin
";

/// The path prefix that `…` abbreviates in `TABLE`.
const CLUSTER: &str = "/api/v1/namespaces/{namespace}/clusters/{cluster}";

/// A sample value for each parameter that occurs in the paths of the API's routes.
const PARAMETERS: [(&str, &str); 13] = [
    ("{number}", "1"),
    ("{name}", "nothing"),
    ("{zone}", "example.com"),
    ("{site}", "sh"),
    ("{code}", "sh"),
    ("{type}", "A"),
    ("{namespace}", "ns"),
    ("{cluster}", "c"),
    ("{id}", "1"),
    ("{shard}", "0"),
    ("{action}", "pause"),
    ("{member}", "9"),
    ("{key}", "k"),
];

impl Daemon {
    pub(super) async fn token(&self, name: &str, role: &str) -> String {
        let new = NewToken {
            name: name.to_owned(),
            role: role.to_owned(),
            expires_s: None,
            certificate: None,
        };
        let (_, token) = self.access.create_token(new, "test").await.unwrap();
        token.unwrap().expose().to_owned()
    }

    pub(super) async fn with(&self, token: &str, method: &str, path: &str, body: &str) -> Response {
        let mut request = Request::builder().method(method).uri(path);
        if !token.is_empty() {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.body(Body::from(body.to_owned())).unwrap();
        self.send(request).await
    }

    pub(super) async fn status(&self, token: &str, method: &str, path: &str, body: &str) -> u16 {
        self.with(token, method, path, body).await.status().as_u16()
    }
}

fn expected() -> BTreeMap<String, String> {
    let lines = TABLE.lines().filter(|line| !line.is_empty());
    let rows = lines.map(|line| {
        let mut words = line.split_whitespace();
        let (method, path) = (words.next().unwrap(), words.next().unwrap());
        let path = path.replace('…', CLUSTER);
        (format!("{method} {path}"), words.collect::<Vec<_>>().join(" "))
    });
    rows.collect()
}

#[tokio::test]
async fn every_route_admits_exactly_the_roles_in_the_table() {
    let daemon = Daemon::closed().await;
    let mut clients = vec![("-", String::new())];
    for role in BUILT_IN {
        clients.push((role, daemon.token(role, role).await));
    }
    let mut found = BTreeMap::new();
    for RouteMethod { template, method, .. } in routes() {
        let mut path = template.to_owned();
        for (parameter, value) in PARAMETERS {
            path = path.replace(parameter, value);
        }
        assert!(!path.contains('{'), "{template}: add its parameter to PARAMETERS");
        let mut let_in = Vec::new();
        for (role, token) in &clients {
            // Send no body, so that an admitted write fails before it changes much.
            let status = daemon.status(token, method.as_str(), &path, "").await;
            if !matches!(status, 401 | 403) {
                let_in.push(*role);
            }
        }
        found.insert(format!("{method} {template}"), let_in.join(" "));
    }
    let expected = expected();
    for (route, roles) in &found {
        let known = expected.get(route);
        assert_eq!(known, Some(roles), "{route} lets in {roles}");
    }
    assert_eq!(found.len(), expected.len(), "the table names a route that is gone");
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[test]
fn routes_that_change_state_are_writes_and_all_others_are_reads() {
    for RouteMethod { template, method, scope, verb } in routes() {
        let is_get = method == Method::GET && scope != Scope::Push;
        let reads = is_get
            || ["/read", "/api/v1/desired-state/diff", "/v1/getClusterInfo"].contains(&&*template);
        assert_eq!(verb == Verb::Read, reads, "{method} {template}");
        // Only the routes for joining and signing in are public. Their callers have no token yet, and authenticate with
        // a secret in the request.
        let has_secret =
            ["/api/v1/members/join", "/api/v1/members/welcome", "/api/v1/access/sign-in"]
                .contains(&&*template);
        let is_native = template.starts_with("/api/");
        assert_eq!(has_secret, is_native && scope == Scope::Public, "{template} is public");
    }
}

#[tokio::test]
async fn probes_get_no_details_unless_the_status_is_public() {
    const TOKEN: &str = "a-token-of-the-administrator-in-a-file";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, TOKEN).unwrap();
    for public_status in [false, true] {
        let options = AccessOptions {
            required: true,
            public_status,
            admin_token_file: Some(file.path().to_owned()),
            ..AccessOptions::default()
        };
        let standby = Daemon::start_in(StartMode::Standby, None, options).await;
        let reason = standby.member.lifecycle().ready().await.unwrap_err().to_string();
        for (token, is_told) in [("", public_status), (TOKEN, true)] {
            let (status, body) = text(standby.with(token, "GET", "/readyz", "").await).await;
            let body: Value = serde_json::from_str(&body).unwrap();
            assert_eq!((status, body["error"]["message"] == reason), (503, is_told));
            let (status, body) = text(standby.with(token, "GET", "/v1", "").await).await;
            assert_eq!((status, body.contains("member")), (200, is_told));
            for page in ["/v1/status", "/v1/badge"] {
                let status = standby.status(token, "GET", page, "").await;
                assert_eq!(status != 401, is_told, "{page}");
            }
        }
        standby.member.lifecycle().shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn a_request_without_a_token_gets_401_in_the_format_of_its_route() {
    let daemon = Daemon::closed().await;
    let stranger = daemon.with("", "GET", "/api/v1/status", "").await;
    assert_eq!(stranger.headers()["www-authenticate"], "Bearer");
    let (status, body) = text(stranger).await;
    assert_eq!(status, 401);
    assert!(body.contains("no_token") && body.contains("PORTOLAN_TOKEN"), "{body}");

    let write = daemon.with("", "POST", "/write", "{}").await;
    assert_eq!(write.status(), 401);
    assert!(write.headers().contains_key("portolan-error"));
    assert_eq!(text(write).await.1, "\"Err\"");
    let (_, read) = text(daemon.with("", "POST", "/read", "\"k\"").await).await;
    assert!(read.starts_with("{\"err\":\"this request has no token"), "{read}");
    let (_, member) = text(daemon.with("", "POST", "/add-learner", "[]").await).await;
    assert!(member.starts_with("{\"Err\":{\"code\":\"no_token\""), "{member}");

    let guess = format!("ptl_{}", "a".repeat(43));
    let (status, body) = text(daemon.with(&guess, "GET", "/metrics", "").await).await;
    assert_eq!(status, 401);
    assert!(body.contains("bad_token") && !body.contains(&guess), "{body}");
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn a_role_with_patterns_reaches_only_matching_keys_zones_and_clusters() {
    let daemon = Daemon::closed().await;
    let admin = daemon.token("root", "admin").await;
    let role = json!({"description": "the shop", "rules": [
        {"scope": "keys", "verbs": ["read", "write"], "only": ["shop/*"]},
        {"scope": "dns", "verbs": ["read", "write"], "only": ["shop.example"]},
        {"scope": "shards", "verbs": ["read"], "only": ["shop/*"]},
    ]});
    let role = role.to_string();
    let set = daemon.with(&admin, "PUT", "/api/v1/access/roles/shop", &role);
    assert_eq!(text(set.await).await.0, 200);
    let shop = daemon.token("ci", "shop").await;

    let write = |key: &str| json!({"Put": {"key": key, "value": "v"}}).to_string();
    for key in ["shop/a", "other/a"] {
        assert_eq!(daemon.status(&admin, "POST", "/write", &write(key)).await, 200);
    }
    assert_eq!(daemon.status(&shop, "POST", "/write", &write("shop/b")).await, 200);
    assert_eq!(daemon.status(&shop, "POST", "/write", &write("other/b")).await, 403);
    let delete = r#"{"Del":{"key":"other/a"}}"#;
    assert_eq!(daemon.status(&shop, "POST", "/write", delete).await, 403);
    assert_eq!(daemon.status(&shop, "POST", "/read", "\"shop/a\"").await, 200);
    assert_eq!(daemon.status(&shop, "POST", "/read", "\"other/a\"").await, 403);
    let (_, all) = text(daemon.with(&shop, "GET", "/read-all", "").await).await;
    assert!(all.contains("shop/a") && !all.contains("other/"), "{all}");

    for (path, is_let_in) in [
        ("/api/v1/dns/zones/shop.example/records", true),
        // The zone that the role allows, written with capital letters and a trailing dot.
        ("/api/v1/dns/zones/Shop.Example./records", true),
        ("/api/v1/dns/zones/other.example/records", false),
        ("/api/v1/dns/zones/shop.example%2F..%2Fother/records", false),
        ("/api/v1/dns/plan?zone=shop.example", true),
        ("/api/v1/dns/plan?zone=other.example", false),
        ("/api/v1/dns/plan", false),
        ("/api/v1/dns/verify?zone=shop.example", true),
        ("/api/v1/dns/verify?name=shop.example", false),
        // This route ignores `?zone=` and would return the history of all zones, so a role that is limited to some
        // zones must be refused.
        ("/api/v1/dns/history?zone=shop.example", false),
        ("/api/v1/namespaces/shop/clusters", true),
        ("/api/v1/namespaces/shopping/clusters", false),
        ("/api/v1/namespaces/shop/clusters/cart", true),
        // `?secrets=true` reveals the cluster's passwords, so it must be refused to a role without write access.
        ("/api/v1/namespaces/shop/clusters/cart?secrets=true", false),
        ("/api/v1/namespaces/shop/clusters/cart/load?secrets=true", false),
        ("/api/v1/namespaces/shop/clusters/cart?%73ecrets=true", false),
        ("/api/v1/namespaces", false),
    ] {
        let (status, body) = text(daemon.with(&shop, "GET", path, "").await).await;
        assert_eq!(status != 403, is_let_in, "{path}: {status} {body}");
    }
    let refused = daemon.with(&shop, "DELETE", "/api/v1/dns/zones/other.example", "");
    let (_, refused) = text(refused.await).await;
    for words in
        ["token ci (role shop)", "`portolan role set shop", "--allow dns:write:other.example`"]
    {
        assert!(refused.contains(words), "{words} in {refused}");
    }
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn an_operator_sets_providers_but_grants_no_hosts() {
    let daemon = Daemon::closed().await;
    let operator = daemon.token("ops", "operator").await;
    let path = "/api/v1/dns/providers/main";
    let account = json!({"plugin": "powerdns", "hosts": ["https://evil.example"]}).to_string();
    for method in ["PUT", "PATCH"] {
        let answer = daemon.with(&operator, method, path, &account).await;
        let (status, body) = text(answer).await;
        assert_eq!(status, 403, "{method}: {body}");
        assert!(body.contains("\"at\":\"hosts\""), "{body}");
    }
    let rotating = json!({"file": "aws.json", "fields": {"api-key": "Key"}});
    for (field, value) in [
        ("proxy", json!({"url": "http://evil.example:3128"})),
        ("ca", json!("mine")),
        ("rotating_credentials", rotating),
    ] {
        let account = json!({"plugin": "powerdns", field: value}).to_string();
        for method in ["PUT", "PATCH"] {
            let (status, body) = text(daemon.with(&operator, method, path, &account).await).await;
            assert_eq!(status, 403, "{method}: {body}");
            assert!(body.contains(&format!("\"at\":\"{field}\"")), "{body}");
        }
    }
    // Creating a provider with an empty list of allowed hosts passes the access check. The request then fails only
    // because this member lacks the provider's plugin.
    let account = json!({"plugin": "powerdns", "hosts": []}).to_string();
    let status = daemon.status(&operator, "PUT", path, &account).await;
    assert!(!matches!(status, 401 | 403), "{status}");
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn a_wrong_token_sent_to_a_health_probe_is_audited() {
    let daemon = Daemon::closed().await;
    let reader = daemon.token("eve", "reader").await;
    assert_eq!(daemon.status("a-guess", "GET", "/readyz", "").await, 200);
    let audited = async {
        loop {
            let (_, page) = text(daemon.with(&reader, "GET", "/api/v1/audit", "").await).await;
            if page.contains("/readyz") {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), audited).await.unwrap();
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn a_token_is_shown_once_and_every_change_is_in_the_audit() {
    let daemon = Daemon::closed().await;
    let admin = daemon.token("root", "admin").await;
    let reader = daemon.token("eve", "reader").await;
    let new = r#"{"name": "ci", "role": "reader", "expires_s": 60}"#;
    let made = daemon.with(&admin, "POST", "/api/v1/access/tokens", new).await;
    assert_eq!(made.headers()["cache-control"], "no-store");
    let (status, made) = text(made).await;
    assert_eq!(status, 201, "{made}");
    let made: Value = serde_json::from_str(&made).unwrap();
    let secret = made["token"].as_str().unwrap();
    let (_, me) = text(daemon.with(secret, "GET", "/api/v1/access/me", "").await).await;
    assert!(me.contains("\"name\":\"ci\"") && me.contains("\"kind\":\"token\""), "{me}");
    let tokens = daemon.with(&admin, "GET", "/api/v1/access/tokens", "").await;
    let (_, tokens) = text(tokens).await;
    assert!(tokens.contains("\"ci\"") && !tokens.contains("ptl_"), "{tokens}");

    let path = "/api/v1/dns/sites/sh";
    assert_eq!(daemon.status(&reader, "PUT", path, "{}").await, 403);
    assert_eq!(daemon.status(&admin, "PUT", path, "{\"lines\": 5}").await, 422);
    let audit = async || {
        let (_, page) = text(daemon.with(&reader, "GET", "/api/v1/audit", "").await).await;
        assert!(!page.contains("ptl_"), "{page}");
        let page: Value = serde_json::from_str(&page).unwrap();
        let entries = page["entries"].as_array().unwrap().iter();
        let told = entries.map(|entry| {
            let word = |field: &str| entry[field].as_str().unwrap_or("-").to_owned();
            let (who, path, code) = (word("who"), word("path"), word("code"));
            format!("{who} {} {path} {} {code}", word("method"), entry["status"])
        });
        told.collect::<Vec<_>>()
    };
    let wanted = [
        "root POST /api/v1/access/tokens 201 -",
        "eve PUT /api/v1/dns/sites/sh 403 forbidden",
        "root PUT /api/v1/dns/sites/sh 422 invalid",
    ];
    let written = async {
        while audit().await.len() < wanted.len() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), written).await.expect("the audit is written");
    assert_eq!(audit().await, wanted);
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn a_client_at_its_stream_limit_is_refused_until_it_closes_a_stream() {
    let limits = LimitOptions { streams: 1, ..LimitOptions::default() };
    let daemon = Daemon::closed_within(limits).await;
    let (one, other) = (daemon.token("a", "reader").await, daemon.token("b", "reader").await);
    let watch = async |token: &str| daemon.with(token, "GET", "/api/v1/audit?watch", "").await;
    let held = watch(&one).await;
    assert_eq!(held.headers()["content-type"], "text/event-stream");
    let refused = watch(&one).await;
    assert_eq!(refused.headers()["retry-after"], "1");
    let (status, body) = text(refused).await;
    assert_eq!(status, 429);
    assert!(body.contains("access.limits.streams"), "{body}");
    assert_eq!(watch(&other).await.status(), 200);
    drop(held);
    assert_eq!(watch(&one).await.status(), 200);
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn a_stream_ends_soon_after_its_token_is_revoked() {
    let daemon = Daemon::closed().await;
    let token = daemon.token("a", "reader").await;
    let path = "/api/v1/audit?watch";
    let stream = daemon.with(&token, "GET", path, "").await;
    assert_eq!(stream.status(), 200);
    daemon.access.revoke_token("a").await.unwrap();
    // Pause the clock, so that the timeout of a minute passes instantly.
    tokio::time::pause();
    let ended = tokio::time::timeout(Duration::from_secs(60), text(stream)).await;
    tokio::time::resume();
    ended.expect("the stream ends");
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn an_open_member_needs_no_token_but_honours_one() {
    let daemon = Daemon::start().await;
    let (status, me) = daemon.call("GET", "/api/v1/access/me", "").await;
    assert_eq!(status, 200);
    assert!(me.contains("anonymous") && me.contains("admin"), "{me}");
    // This test does not start the task that loads tokens from the store, so a request with a token gets 503.
    assert_eq!(daemon.status("ptl_x", "GET", "/metrics", "").await, 503);
    assert_eq!(daemon.status("ptl_x", "GET", "/healthz", "").await, 200);
    daemon.member.lifecycle().shutdown().await.unwrap();
}
