//! A proxy in front of a member's web console. It adds buttons that kill and start the demo's sites, so that the daemon
//! itself needs no such routes.

use std::sync::Arc;

use axum::body::to_bytes;
use axum::extract::{Path, Request, State};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::uri::Authority;
use http::{StatusCode, header};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::mpsc::Sender;

use crate::demo::clients::Clients;
use crate::demo::layout::{Location, Port, SITES, WITNESS};
use crate::demo::servers::Servers;
use crate::demo::web;

/// The HTML tags that load the demo's toolbar into a console page. They use same-origin files, which the console's
/// content security policy allows.
const END_OF_HEAD: &str = r#"<link rel="stylesheet" href="/demo/bar.css"><script type="module" src="/demo/bar.js"></script></head>"#;
/// The size limit for a buffered page, in bytes. Console pages are far smaller.
const MAX_PAGE: usize = 64 << 20;

pub(crate) struct Proxy {
    pub(crate) servers: Arc<Servers>,
    pub(crate) clients: Arc<Clients>,
    /// Passes the buttons of the demo's web page on as typed commands. `None` if the demo plays by itself (`--play`).
    pub(crate) commands: Option<Sender<String>>,
}

type Shared = State<Arc<Proxy>>;

impl Proxy {
    pub(crate) async fn serve(self, listener: TcpListener) {
        let asset =
            |kind: &'static str, text: &'static str| get(([(header::CONTENT_TYPE, kind)], text));
        let router = Router::new()
            .route("/demo/bar.js", asset("text/javascript", include_str!("assets/bar.js")))
            .route("/demo/bar.css", asset("text/css", include_str!("assets/bar.css")))
            .route("/demo/state", get(state))
            .route("/demo/{verb}/{site}", post(press))
            .route_layer(from_fn(refuse_other_pages))
            .route("/", get(Redirect::temporary("/ui/sites")))
            .fallback(forward)
            .with_state(Arc::new(self));
        // `serve` never returns, because it retries a failed `accept`.
        let _ = axum::serve(listener, router).await;
    }
}

/// Refuses requests from other web pages, since any page in the user's browser can reach loopback. A foreign page shows
/// in `Origin` of a POST, or in `Host` after DNS rebinding. Any port is accepted, so that tunnels work.
async fn refuse_other_pages(request: Request, next: Next) -> Response {
    let [host, origin] =
        [header::HOST, header::ORIGIN].map(|name| request.headers().get(name)?.to_str().ok());
    let authority = host.and_then(|it| it.parse::<Authority>().ok());
    let is_local =
        authority.is_some_and(|it| matches!(it.host(), "127.0.0.1" | "localhost" | "[::1]"));
    let is_own_page = match origin {
        Some(origin) => origin.strip_prefix("http://") == host,
        None => request.method().is_safe(),
    };
    if is_local && is_own_page {
        return next.run(request).await;
    }
    (StatusCode::FORBIDDEN, "only the demo's own pages may ask for this").into_response()
}

async fn state(State(proxy): Shared) -> Json<Value> {
    let sites =
        SITES.map(|it| json!({"name": it.name, "is_running": proxy.servers.is_running(it)}));
    let routes = proxy.clients.routes().into_iter();
    let routes = routes.map(|it| json!({"line": it.line, "site": it.site.map(|site| site.name)}));
    Json(json!({
        "is_playing": proxy.commands.is_none(),
        "sites": sites,
        "routes": Vec::from_iter(routes),
        "counts": proxy.clients.counts(),
    }))
}

async fn press(
    State(proxy): Shared,
    Path((verb, site)): Path<(String, String)>,
) -> (StatusCode, &'static str) {
    let ("kill" | "start", Some(site)) = (verb.as_str(), Location::site(&site)) else {
        return (StatusCode::NOT_FOUND, "the demo can kill and start east and west");
    };
    let Some(commands) = &proxy.commands else {
        return (StatusCode::CONFLICT, "the demo plays by itself; start it without --play");
    };
    match commands.try_send(format!("{verb} {site}")) {
        Ok(()) => (StatusCode::ACCEPTED, ""),
        Err(_) => (StatusCode::TOO_MANY_REQUESTS, "earlier commands are still waiting"),
    }
}

/// Forwards a request to the member that the demo never kills. All headers pass unchanged, so the member's own checks
/// of `Host` and `Origin` apply.
async fn forward(State(proxy): Shared, request: Request) -> Response {
    let witness = proxy.servers.ports.at(WITNESS, Port::Api);
    let response = async { add_bar(web::send(witness, request).await?).await };
    response.await.unwrap_or_else(|error| {
        (StatusCode::BAD_GATEWAY, format!("the witness does not answer: {error:#}")).into_response()
    })
}

/// Adds the demo's toolbar to an HTML response. Other responses, such as downloads and event streams, pass through
/// unbuffered.
async fn add_bar(response: Response) -> anyhow::Result<Response> {
    let kind = response.headers().get(header::CONTENT_TYPE);
    if !kind.is_some_and(|it| it.as_bytes().starts_with(b"text/html")) {
        return Ok(response);
    }
    let (mut head, body) = response.into_parts();
    let page = to_bytes(body, MAX_PAGE).await?;
    let page = str::from_utf8(&page)?.replacen("</head>", END_OF_HEAD, 1);
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers.remove(header::TRANSFER_ENCODING);
    Ok(Response::from_parts(head, page.into()))
}
