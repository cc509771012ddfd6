//! The table of routes: path, scope, handlers, and what their types do not say.

mod clusters;
mod dns;
mod group;
mod keys;
mod sites;
mod webhooks;

use std::sync::LazyLock;

use axum::response::Response;
use bytes::Bytes;
use http::StatusCode;
use portolan_access::Scope;
use serde_json::{Map, Value};

use crate::answer::raw;
use crate::openapi::document::document;
use crate::route::{Route, route};

/// All routes, under the tags of the description.
pub(crate) fn table() -> [(&'static str, Vec<Route>); 13] {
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
        ("Webhooks", webhooks::all()),
        ("Desired state", crate::desired::routes()),
        ("KV contract", keys::contract()),
        ("DNS node contract", dns::contract()),
        ("Description", vec![described]),
    ]
}

/// `GET /openapi.json`
async fn description() -> Response {
    static TEXT: LazyLock<Bytes> = LazyLock::new(|| format!("{:#}\n", document(&table())).into());
    raw(StatusCode::OK, TEXT.clone())
}
