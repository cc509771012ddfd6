//! The `/v1` routes, which serve the API of CocoaSyncer, an earlier DNS failover tool. Monitors and other DNS nodes use
//! them to read this member's state and to push their own.
//!
//! `getClusterInfo` and `updateClusterInfo` require this member's secret, always answer HTTP 200, and report the result
//! in `statusCode`. The badge and the status page can be made public, so they show nothing secret.

mod badge;
mod escape;
mod page;
mod secret;

use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::{Html, IntoResponse, Response};
use http::{StatusCode, header};
use portolan_access::AuditEntry;
use portolan_cocoa::DeploymentRole;
use portolan_cocoa::wire::{NodeAnswer, NodeCall};
use portolan_consensus::Consistency;
use portolan_types::Joined as _;
use tokio::time::timeout;

pub use self::secret::ContractSecret;
use crate::audited::Audited;
use crate::identity::Client;
use crate::openapi::Operation;
use crate::supervisor::Supervisor;
use crate::{ApiError, ApiState, Shared, json};

/// The size limit of a request body. It fits any list of nodes and services.
const BODY_LIMIT: usize = 4 << 20;
/// How long `getClusterInfo` waits for the group's latest writes. Callers also use it to check that the member is
/// alive, so it then answers with what the member has.
const CATCH_UP: Duration = Duration::from_secs(1);
const EXPECTED: &str = r#"{"cocoaSecret":"<secret>","cocoaBasic":{...}}"#;

/// Builds an error response of the `/v1` API, which imitates the earlier DNS failover tool CocoaSyncer. It is used for
/// errors that have no code in that API. `statusCode` is the error's HTTP status, and `statusString` is Portolan's
/// message.
pub(crate) fn failed(error: ApiError) -> Response {
    respond(NodeAnswer {
        status_string: error.sentence().into_owned(),
        ..NodeAnswer::new(error.status.as_u16())
    })
}

fn respond(answer: NodeAnswer) -> Response {
    json::exact(StatusCode::OK, &answer)
}

pub(crate) fn describe(operation: &mut Operation<'_>) {
    operation.takes::<NodeCall>();
    operation.answers::<NodeAnswer>(200);
}

/// `POST /v1/getClusterInfo`: this member's view of the DNS nodes and services. The format is that of CocoaSyncer, an
/// earlier DNS failover tool whose API Portolan also serves.
pub(crate) async fn get_cluster_info(State(state): Shared, request: Request) -> Response {
    let answer = answer_info(&state, request).await;
    answer.map_or_else(failed, respond)
}

async fn answer_info(state: &ApiState, request: Request) -> Result<NodeAnswer, ApiError> {
    let Some(call) = admitted(state, request).await? else {
        return Ok(NodeAnswer::new(NodeAnswer::WRONG_SECRET));
    };
    // A caller that has just pushed a configuration must find it here.
    let has_leader = state.member.leadership().borrow().leader.is_some();
    if has_leader {
        let _ = timeout(CATCH_UP, state.member.state(Consistency::Linearizable)).await;
    }
    let mut cocoa_basic = portolan_cocoa::cluster_info(&state.steering).await?;
    let mut code = NodeAnswer::DONE;
    if portolan_cocoa::role(&state.steering).await? == DeploymentRole::Waiting {
        cocoa_basic.echo_secret(&call.cocoa_secret);
        code = NodeAnswer::WAITING;
    }
    Ok(NodeAnswer { cocoa_basic, ..NodeAnswer::new(code) })
}

/// `POST /v1/updateClusterInfo`, from the API of CocoaSyncer (an earlier DNS failover tool). Stores the nodes, services
/// and DNS platforms that another node sends. A [`DeploymentRole::Leader`] refuses the request, as a CocoaSyncer leader
/// does.
pub(crate) async fn update_cluster_info(State(state): Shared, request: Request) -> Response {
    let answer = apply_push(&state, request).await;
    answer.map_or_else(failed, respond)
}

async fn apply_push(state: &ApiState, request: Request) -> Result<NodeAnswer, ApiError> {
    if state.contract.is_set()
        && is_leader(state)
        && portolan_cocoa::role(&state.steering).await? == DeploymentRole::Leader
    {
        return Ok(NodeAnswer::new(NodeAnswer::LEADER));
    }
    let client = Client::of(request.extensions())?;
    match admitted(state, request).await? {
        None => Ok(NodeAnswer::new(NodeAnswer::WRONG_SECRET)),
        Some(call) => {
            let info = &call.cocoa_basic;
            let record = Audited {
                entry: entry(&client, "/v1/updateClusterInfo"),
                is_export: false,
                has_effect: true,
                via: None,
            };
            let supervisor = Supervisor::new(&state.access, None, None, Some(record));
            let steering = state.steering.through(&supervisor.handle(&state.member));
            let push = portolan_cocoa::apply_push(&steering, info);
            let applied = supervisor.run(push).await;
            let record = supervisor.finish();
            let applied = applied??;
            if let Some(record) = record.filter(|_| applied.changed) {
                record.close(&state.access, StatusCode::OK, None);
            }
            let mut answer = NodeAnswer::new(NodeAnswer::DONE);
            if !applied.left_out.is_empty() {
                let rest = applied.left_out.joined("; ");
                answer.status_string.push_str(&format!(" Left out: {rest}"));
            }
            Ok(answer)
        }
    }
}

/// Builds the audit entry for a call to the CocoaSyncer-compatible `/v1` API. Its handlers do this themselves, because
/// the access-check middleware does not audit public routes.
fn entry(client: &Client, path: &str) -> AuditEntry {
    AuditEntry {
        who: "contract".to_owned(),
        address: client.address,
        method: "POST".to_owned(),
        path: path.to_owned(),
        status: 200,
        ..AuditEntry::default()
    }
}

/// Returns the request's body if it has the right secret. Without a configured secret, every request is refused. Wrong
/// secrets are answered with a growing delay, and audited once a minute per address.
async fn admitted(state: &ApiState, request: Request) -> Result<Option<NodeCall>, ApiError> {
    if !state.contract.is_set() {
        return Ok(None);
    }
    let client = Client::of(request.extensions())?;
    let path = request.uri().path().to_owned();
    let body = json::read(request, BODY_LIMIT).await?;
    let call: NodeCall = json::parse(&body, EXPECTED)?;
    if state.contract.admits(call.cocoa_secret.expose()) {
        return Ok(Some(call));
    }
    if state.access.is_news(client.address) {
        state.access.record(AuditEntry {
            who: "nobody".to_owned(),
            code: Some("wrong_secret".to_owned()),
            ..entry(&client, &path)
        });
    }
    if let Some(address) = client.address {
        state.access.slow_down(address).await?;
    }
    Ok(None)
}

fn is_leader(state: &ApiState) -> bool {
    state.member.leadership().borrow().is_self
}

/// `GET /v1/badge`: an image with this member's name and the number of live sites.
pub(crate) async fn badge(State(state): Shared) -> Result<Response, ApiError> {
    let overview = portolan_cocoa::overview(&state.steering).await?;
    let image = badge::draw(&overview.name, overview.live(), overview.sites.len());
    let headers = [
        (header::CONTENT_TYPE, "image/svg+xml;charset=utf-8"),
        // Disable caching, so that pages never show an outdated badge.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    Ok((headers, image).into_response())
}

/// `GET /v1/status`: the state of sites and services, as a page for people.
pub(crate) async fn status(State(state): Shared) -> Result<Html<String>, ApiError> {
    let overview = portolan_cocoa::overview(&state.steering).await?;
    let part = if is_leader(&state) { "leader" } else { "follower" };
    Ok(Html(page::write(&overview, part)))
}
