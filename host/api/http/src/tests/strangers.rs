//! Tests that requests from foreign web pages in an operator's browser are refused.

use axum::body::Body;
use http::Request;

use super::{Daemon, text};

/// One route of each scope.
const GUARDED: [(&str, &str); 9] = [
    ("POST", "/write"),
    ("POST", "/read"),
    ("POST", "/change-membership"),
    ("GET", "/metrics"),
    ("GET", "/raft/peer"),
    ("GET", "/api/v1/plugins"),
    ("PUT", "/api/v1/dns/sites/sh"),
    ("GET", "/api/v1/dns/status"),
    ("POST", "/api/v1/namespaces"),
];

async fn asked(
    daemon: &Daemon,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
) -> (u16, String) {
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    text(daemon.send(request.body(Body::empty()).unwrap()).await).await
}

#[tokio::test]
async fn a_dns_rebinding_page_reaches_only_public_routes() {
    let daemon = Daemon::start().await;
    let rebound = [("host", "evil.example:8420"), ("origin", "http://evil.example:8420")];
    for (method, path) in GUARDED {
        let (status, body) = asked(&daemon, method, path, &rebound).await;
        assert_eq!(status, 421, "{method} {path}: {body}");
    }
    for path in ["/", "/v1/badge", "/v1/status", "/healthz", "/readyz"] {
        assert_eq!(asked(&daemon, "GET", path, &rebound).await.0, 200, "{path}");
    }
    let (_, body) = asked(&daemon, "GET", "/api/v1/plugins", &rebound).await;
    assert!(body.contains("evil.example:8420") && body.contains("PORTOLAN_HOSTS"), "{body}");
    daemon.member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test]
async fn an_origin_is_accepted_if_it_matches_the_host_or_a_configured_name() {
    let daemon = Daemon::start().await;
    let enters = async |headers: &[(&str, &str)]| {
        asked(&daemon, "GET", "/api/v1/plugins", headers).await.0 == 200
    };
    for ours in [
        &[("host", "localhost:8420"), ("origin", "http://localhost:8420")][..],
        &[("host", "LOCALHOST.")],
        &[("host", "[::1]:9"), ("origin", "http://[::1]:9")],
        // These requests come through a TLS proxy, which either passes on the original `Host` or rewrites it.
        &[("host", "portolan.example"), ("origin", "https://portolan.example")],
        &[("host", "127.0.0.1:8420"), ("origin", "https://portolan.example")],
        &[("host", "127.0.0.1:21001"), ("sec-fetch-site", "same-origin")],
        &[("host", "127.0.0.1:21001"), ("sec-fetch-site", "none")],
    ] {
        assert!(enters(ours).await, "{ours:?}");
    }
    for foreign in [
        &[("origin", "null")][..],
        &[("origin", "")],
        &[("origin", "http://evil.example")],
        &[("host", "localhost:8420"), ("origin", "http://localhost:3000")],
        &[("host", "localhost"), ("origin", "https://localhost:80")],
        &[("origin", "http://127.0.0.1:21001"), ("origin", "http://evil.example")],
        &[("origin", "http://127.0.0.1:21001.evil.example")],
        &[("origin", "https://portolan.example:444")],
        &[("sec-fetch-site", "cross-site")],
        &[("sec-fetch-site", "same-site")],
    ] {
        assert!(!enters(foreign).await, "{foreign:?}");
    }
    daemon.member.lifecycle().shutdown().await.unwrap();
}
