//! The table of routes: each route's path, scope and handlers, and the OpenAPI details that the handlers' types do not
//! show.
//!
//! This crate is optimized for speed, but only the KV routes need that. So the functions that list all other routes are
//! `#[inline]`. Their handlers are then compiled in the binary's crate, which is optimized for size.

mod clusters;
mod dns;
mod group;
mod keys;
mod sites;
mod webhooks;

use std::sync::OnceLock;

use axum::response::Response;
use bytes::Bytes;
use http::StatusCode;
use portolan_access::Scope;
use serde_json::{Map, Value};

use crate::answer::raw;
use crate::openapi::document::document;
use crate::route::{Route, route};

/// All routes, grouped by their OpenAPI tag.
#[inline]
pub(crate) fn table() -> [(&'static str, Vec<Route>); 14] {
    let described = route("/openapi.json", Scope::Public)
        .get(description, "Describe the API")
        .also(|it| it.answers::<Map<String, Value>>(200));
    [
        ("Keys", keys::native()),
        ("DNS", dns::native()),
        ("Clusters", clusters::all()),
        ("Sites", sites::all()),
        ("Plugins", group::plugins()),
        ("Members", group::members()),
        ("Access", group::access()),
        ("Operations", group::operations()),
        ("Timeline", crate::timeline::routes()),
        ("Webhooks", webhooks::all()),
        ("Desired state", crate::desired::routes()),
        ("KV contract", keys::contract()),
        ("DNS node contract", dns::contract()),
        ("Description", vec![described]),
    ]
}

/// The routes in the `keys` scope, from both the native API and the KV compatibility API.
pub(crate) fn of_keys() -> impl Iterator<Item = Route> {
    let routes = keys::native().into_iter().chain(keys::contract());
    routes.filter(|route| route.scope == Scope::Keys)
}

/// `GET /openapi.json`
async fn description() -> Response {
    static TEXT: OnceLock<Bytes> = OnceLock::new();
    let text = TEXT.get_or_init(|| format!("{:#}\n", document(&table())).into());
    raw(StatusCode::OK, text.clone())
}
