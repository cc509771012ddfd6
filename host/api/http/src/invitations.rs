//! The routes through which a new member joins the group: either it presents an invitation, or it waits in standby mode
//! until the group contacts it.
//!
//! The two routes for new members need no token: the secret in the request authorizes them. They are served only over
//! TLS, because the exchange contains the group's keys.

use std::net::IpAddr;
use std::time::Duration;

use axum::extract::{Request, State};
use http::StatusCode;
use portolan_access::AuditEntry;
use portolan_api_types::group::{Invite, Invited};
use portolan_consensus::{Admission, Application, JOIN_PATH, TLS_REQUIRED, Welcoming};

use crate::connection::Connection;
use crate::json::{self, Json};
use crate::{ApiError, Shared};

/// The size limit of a request from or to a new member.
const BODY_LIMIT: usize = 64 << 10;
/// The maximum lifetime of an invitation, so that a forgotten one does not stay valid forever.
const LONGEST: Duration = Duration::from_secs(7 * 24 * 3_600);

/// `POST /api/v1/members/invitations`: creates an invitation for one new member.
pub(crate) async fn create(
    State(state): Shared,
    Json(invite): Json<Invite>,
) -> Result<Json<Invited>, ApiError> {
    let valid = Duration::from_millis(invite.valid_ms);
    if valid > LONGEST {
        return Err(ApiError::invalid("an invitation lasts 7 days at most").at("valid_ms"));
    }
    let invitations = state.member.invitations();
    let invitation = invitations.invite(invite.learner, valid).await?.to_string();
    Ok(Json(Invited { invitation }))
}

/// `POST /api/v1/members/join`: accepts a daemon that was invited.
pub(crate) async fn join(
    State(state): Shared,
    request: Request,
) -> Result<Json<Admission>, ApiError> {
    let remote = over_tls(&request)?;
    let body = json::read(request, BODY_LIMIT).await?;
    let application: Application = json::parse(&body, "")?;
    let invitations = state.member.invitations();
    let admission = invitations.accept(&application, remote).await?;
    // Write the audit entry here, because the guard does not audit public routes.
    state.access.record(AuditEntry {
        who: "invitation".to_owned(),
        address: Some(remote.to_canonical()),
        method: "POST".to_owned(),
        path: JOIN_PATH.to_owned(),
        note: Some(format!("member {}", admission.id())),
        status: 200,
        ..AuditEntry::default()
    });
    Ok(Json(admission))
}

/// `POST /api/v1/members/welcome`: a Raft group calls this on a daemon that waits in standby mode, to make that daemon
/// a member.
pub(crate) async fn welcome(State(state): Shared, request: Request) -> Result<Json<()>, ApiError> {
    let remote = over_tls(&request)?;
    let body = json::read(request, BODY_LIMIT).await?;
    let call: Welcoming = json::parse(&body, "")?;
    state.member.invitations().join_by_call(call, remote)?;
    Ok(Json(()))
}

/// Returns the client's address, or an error if the connection does not use TLS.
fn over_tls(request: &Request) -> Result<IpAddr, ApiError> {
    let reached = request.extensions().get::<Connection>();
    let reached = reached.filter(|reached| reached.is_tls);
    reached.map(|reached| reached.remote).ok_or_else(|| {
        ApiError::new(
            StatusCode::BAD_REQUEST,
            TLS_REQUIRED,
            "this request has a secret, and is only taken over TLS: use https://",
        )
    })
}
