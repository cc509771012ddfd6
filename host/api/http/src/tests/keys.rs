//! `/api/v1/kv` and `/api/v1/leases`: shapes, conditions, errors and rights.

use axum::body::{Body, to_bytes};
use axum::response::Response;
use http::Request;
use serde_json::{Value, json};

use super::{Daemon, text};

async fn body(response: Response) -> Value {
    serde_json::from_str(&text(response).await.1).unwrap()
}

#[tokio::test]
async fn a_value_may_be_any_bytes_and_changes_only_if_its_precondition_holds() {
    const KEY: &str = "/api/v1/kv/a/b%20c";
    let daemon = Daemon::start().await;
    let change = async |method, condition, tag: &str, value: &'static [u8]| {
        let request = Request::builder().method(method).uri(KEY).header(condition, tag);
        daemon.send(request.body(Body::from(value)).unwrap()).await
    };
    let first = change("PUT", "if-none-match", "*", b"\xff\0").await;
    let tag = first.headers()["etag"].to_str().unwrap().to_owned();
    assert_eq!(change("PUT", "if-none-match", "*", b"").await.status(), 412);

    let read = daemon.with("", "GET", KEY, "").await;
    assert_eq!(read.headers()["etag"], tag);
    assert_eq!(read.headers()["content-type"], "application/octet-stream");
    assert_eq!(to_bytes(read.into_body(), 9).await.unwrap()[..], *b"\xff\0");
    let revision = &body(first).await["revision"];
    let list = body(daemon.with("", "GET", "/api/v1/kv", "").await).await;
    assert_eq!(
        list["items"],
        json!([{"key": "a/b c", "value_base64": "/wA=", "revision": revision}])
    );

    assert_eq!(change("PUT", "if-match", &tag, b"<p>").await.status(), 200);
    assert_eq!(change("DELETE", "if-match", &tag, b"").await.status(), 412);
    let read = daemon.with("", "GET", KEY, "").await;
    assert_eq!(read.headers()["content-type"], "text/plain; charset=utf-8");
    assert_eq!(daemon.call("POST", "/read", r#""a/b c""#).await.1, r#"{"OK":"<p>"}"#);
    assert_eq!(daemon.status("", "DELETE", KEY, "").await, 200);
    assert_eq!(daemon.status("", "GET", KEY, "").await, 404);
}

#[tokio::test]
async fn wrong_requests_get_their_code_and_place_and_change_nothing() {
    let daemon = Daemon::start().await;
    let large = "v".repeat(1025);
    #[rustfmt::skip]
    let cases = [
        ("PUT", "kv/k", &*large, "too_large", None),
        ("PUT", &format!("kv/{large}"), "", "too_large", None),
        ("PUT", "kv/%ff", "", "bad_request", Some("path")),
        ("PUT", "kv/k?lease=7", "", "bad_request", Some("query")),
        ("PUT", "kv/k?lease=0000000000000007", "", "no_lease", None),
        ("GET", "kv?limit=0", "", "invalid", Some("limit")),
        ("GET", "kv?revision=999", "", "future_revision", None),
        ("GET", "kv/watch?from=999", "", "future_revision", None),
        ("POST", "leases", r#"{"ttl_s":0}"#, "invalid", Some("ttl_s")),
        ("POST", "kv/txn", r#"{"compare":[{"key":"k"}]}"#, "invalid", Some("compare[0]")),
        ("POST", "kv/txn", r#"{"else":[{"put":{"key":"k","value_base64":"!"}}]}"#, "invalid", Some("else[0]")),
        ("POST", "kv/txn", r#"{"then":[{"put":{"key":"k","value":""}},{"delete":{"key":""}}]}"#, "empty_key", None),
    ];
    for (method, path, sent, code, at) in cases {
        let answer = body(daemon.with("", method, &format!("/api/v1/{path}"), sent).await).await;
        let error = &answer["error"];
        assert_eq!((error["code"].as_str(), error["at"].as_str()), (Some(code), at), "{path}");
    }
    assert_eq!(daemon.call("GET", "/read-all", "").await.1, r#"{"OK":[]}"#);
}

#[tokio::test]
async fn a_role_for_some_keys_reaches_no_others_by_lists_watches_transactions_or_leases() {
    let daemon = Daemon::closed().await;
    let rule = json!({"scope": "keys", "verbs": ["read", "write"], "only": ["shop/*", "one"]});
    let role = serde_json::from_value(json!({"rules": [rule]})).unwrap();
    daemon.access.set_role("shop", role).await.unwrap();
    let (shop, other) = (daemon.token("a", "shop").await, daemon.token("b", "shop").await);
    let lease = body(daemon.with(&other, "POST", "/api/v1/leases", r#"{"ttl_s":60}"#).await).await;
    let lease = format!("leases/{}", lease["id"].as_str().unwrap());
    #[rustfmt::skip]
    let cases = [
        ("PUT", "kv/shop/a", "", 200),
        ("PUT", "kv/one", "", 200),
        ("GET", "kv?prefix=shop/", "", 200),
        ("GET", "kv/watch?prefix=shop/a", "", 200),
        ("PUT", "kv/bank", "", 403),
        ("GET", "kv/bank", "", 403),
        ("DELETE", "kv/bank", "", 403),
        ("GET", "kv?prefix=shop", "", 403),
        ("GET", "kv?prefix=one", "", 403),
        ("GET", "kv/watch", "", 403),
        ("POST", "kv/txn", r#"{"compare":[{"key":"bank","value":"guess"}]}"#, 403),
        ("POST", "kv/txn", r#"{"else":[{"get":{"key":"bank"}}]}"#, 403),
        ("POST", "kv/txn", r#"{"then":[{"delete":{"key":"bank"}}]}"#, 403),
        ("GET", &lease, "", 403),
        ("POST", &format!("{lease}/keep-alive"), "", 403),
        ("DELETE", &lease, "", 403),
    ];
    for (method, path, sent, expected) in cases {
        let status = daemon.status(&shop, method, &format!("/api/v1/{path}"), sent).await;
        assert_eq!(status, expected, "{method} {path} {sent}");
    }
    let listed = body(daemon.with(&shop, "GET", "/api/v1/leases", "").await).await;
    assert_eq!(listed, json!({"leases": []}));
    assert_eq!(daemon.status(&other, "DELETE", &format!("/api/v1/{lease}"), "").await, 204);
}
