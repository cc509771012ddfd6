//! The routes of the console, and the headers of all its answers.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::middleware::map_response;
use axum::response::{Redirect, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use http::{HeaderValue, header};

use crate::api::Api;
use crate::failure::Failure;
use crate::session::provider::{self, HasProvider};
use crate::visitor::Visitor;
use crate::{files, pages, relay, session, submit, visit};

const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    // Do not use `no-referrer`: it makes browsers send forms with `Origin: null`, which fails the origin check.
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// Assets can be cached forever, because an asset's URL changes with its content.
const FOR_EVER: &str = "max-age=31536000, immutable";

/// Builds the router for `/ui`, everything below it, and `/docs`. The pages get their data by calling the router `api`.
/// The result has no fallback route, so it can be merged with `api`.
pub fn router(api: Router, has_identity_provider: bool) -> Router {
    let no_page = async |visitor: Visitor| session::refuse(&visitor, &Failure::NoPage, "").await;
    let mut router = Router::new()
        .route("/ui", get(async || Redirect::permanent("/ui/")))
        .route("/ui/session", get(session::show).post(session::change))
        .route(provider::CALLBACK, get(provider::callback))
        .route("/ui/backups/download", get(relay::backup))
        .route("/ui/dns/export", get(relay::zone))
        .route("/ui/kv/download", get(relay::value))
        .route("/ui/kv/watch", get(relay::watch))
        .route("/ui/plugins/install", post(relay::install))
        .route("/ui/{*rest}", get(no_page));
    for page in pages::all() {
        let show = move |State(api): State<Arc<Api>>, visitor: Visitor| async move {
            visit::show(&api, page, &visitor).await
        };
        let submit = move |State(api): State<Arc<Api>>, visitor: Visitor, body: Body| async move {
            submit::submit(&api, page, &visitor, body).await
        };
        router = router.route(page.path, get(show).post(submit));
    }
    for &(name, kind, content) in files::ASSETS.iter() {
        let headers = [(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, FOR_EVER)];
        router = router.route(&format!("/ui/assets/{name}"), get((headers, content)));
    }
    router
        .route_layer(map_response(protect))
        .route_layer(Extension(HasProvider(has_identity_provider)))
        .with_state(Arc::new(Api(api)))
}

async fn protect(mut response: Response) -> Response {
    for (name, value) in HEADERS {
        let entry = response.headers_mut().entry(name);
        entry.or_insert(HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::Json;
    use axum::extract::{Path, Request};
    use http::HeaderMap;
    use serde_json::json;
    use tower::ServiceExt as _;

    use super::*;

    /// A stand-in for the connection details that the server puts into a request's extensions.
    #[derive(Clone)]
    struct Remote(&'static str);

    async fn echo(
        Path(key): Path<String>,
        remote: Extension<Remote>,
        headers: HeaderMap,
    ) -> String {
        let [host, token] = ["host", "authorization"].map(|name| headers[name].to_str().unwrap());
        format!("{key} from {} at {host} with {token}", remote.0.0)
    }

    async fn send(request: http::request::Builder, form: &'static str) -> Response {
        let api = Router::new()
            .route("/api/v1/access/me", get(Json(json!({"rules": []}))))
            .route("/api/v1/kv/{*key}", get(echo))
            .fallback("nothing");
        let request = request.extension(Remote("afar")).body(Body::from(form));
        router(api.clone(), false).merge(api).oneshot(request.unwrap()).await.unwrap()
    }

    #[tokio::test]
    async fn the_api_sees_the_connection_the_host_and_the_token_of_the_visitor() {
        // Build the request as HTTP/2 does: the host is in the URI, and each cookie has its own header.
        let request = Request::get("https://member:1/ui/kv/key?key=greeting")
            .header("cookie", "portolan-token-2=other")
            .header("cookie", "portolan-token-1=own%3B");
        let page =
            crate::api::read(send(request, "").await, &Default::default()).await.unwrap().body;
        let expected = "greeting from afar at member:1 with Bearer own;";
        assert!(page.as_str().unwrap().contains(expected), "{page}");
    }

    #[tokio::test]
    async fn the_token_cookie_is_secure_after_a_sign_in_over_tls() {
        let request = Request::post("/ui/session").header("origin", "https://member");
        let response = send(request, "token=a;b").await;
        let expected = "portolan-token=a%3Bb; Path=/ui; HttpOnly; SameSite=Strict; Secure";
        assert_eq!(response.headers()["set-cookie"], expected);
    }
}
