//! The routes of the whole desired state: `/api/v1/desired-state`. Its sections need different rights, so any
//! authenticated client may call these routes, and each entry is authorized separately.

use axum::extract::{Request, State};
use portolan_access::{Scope, Target, Verb};
use portolan_api_types::Via;
use portolan_api_types::desired::{PATH, StateDiff, StateExport, StateRequest};
use portolan_desired::DesiredState;
use serde_json::{Value, json};

use crate::identity::Client;
use crate::json::{self, Json};
use crate::openapi::Operation;
use crate::route::{Download, Route, route};
use crate::{ApiError, Shared};

/// The size limit of a desired-state request: the command line's limit for its files, plus room for expanded aliases
/// and secrets.
const LIMIT: usize = 96 << 20;

/// The maximum number of changes that the audit entry of an apply lists by name.
const NAMED: usize = 20;

#[inline]
pub(crate) fn routes() -> Vec<Route> {
    let at = |path: &str| route(format!("{PATH}{path}"), Scope::Own);
    vec![
        at("").get(export, "Export the desired state").that_downloads(Download::Export),
        at("/diff")
            .post(diff, "Compare a desired state")
            .that_reads()
            .also(describe)
            .example(example()),
        at("/apply").post(apply, "Apply a desired state").also(describe).example(example()),
    ]
}

fn example() -> Value {
    json!({"state": {"roles": {"dns-reader": {"rules": [{"scope": "dns", "verbs": ["read"]}]}}}})
}

fn describe(operation: &mut Operation<'_>) {
    operation.takes::<StateRequest>();
    operation.fails(&[409, 412, 413, 422]);
}

/// Refuses a client that has the right `verb` (read or write) in no section of the desired state. Runs before the body
/// is read.
fn check_any(client: &Client, verb: Verb) -> Result<(), ApiError> {
    match DesiredState::scopes().any(|scope| client.may(scope, verb, Target::Unread).is_ok()) {
        true => Ok(()),
        false => client.may(Scope::Dns, verb, Target::All),
    }
}

async fn read(client: &Client, verb: Verb, request: Request) -> Result<StateRequest, ApiError> {
    check_any(client, verb)?;
    let collections = &[&["state", "*"] as &[_], &["state", "zones", "*", "records"]];
    json::parse(&json::read_collections(request, LIMIT, collections).await?, "")
}

async fn export(State(state): Shared, client: Client) -> Result<Json<StateExport>, ApiError> {
    check_any(&client, Verb::Read)?;
    Ok(Json(state.desired().export(&client.identity).await?))
}

async fn diff(
    State(state): Shared,
    client: Client,
    request: Request,
) -> Result<Json<StateDiff>, ApiError> {
    let request = read(&client, Verb::Read, request).await?;
    Ok(Json(state.desired().diff(&client.identity, request).await?))
}

async fn apply(
    State(state): Shared,
    client: Client,
    request: Request,
) -> Result<Json<StateDiff>, ApiError> {
    let request = read(&client, Verb::Write, request).await?;
    client.came_via(Via::Apply);
    let applied = state.desired().apply(&client.identity, request).await?;
    for change in applied.changes.iter().filter(|it| DesiredState::is_reported(it)) {
        client.changed(&format!("{}/{}", change.kind, change.name), &change.before, &change.after);
    }
    // Also list the changes by name, because the audit's summary has room for the fields of only a few entries.
    let first = applied.changes.iter().take(NAMED);
    let first = Vec::from_iter(first.map(|it| format!("{} {}", it.kind, it.name))).join(", ");
    let note = format!("changes: {}, first {first}", applied.changes.len());
    if !first.is_empty() {
        client.note(note);
    }
    Ok(Json(applied))
}
