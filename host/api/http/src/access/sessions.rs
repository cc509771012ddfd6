//! Signing in through OpenID Connect, and signing out.

use axum::extract::{Request, State};
use axum::response::{NoContent, Response};
use portolan_access::{AuditEntry, SignIn, SignInError};
use portolan_api_types::access::IdentityProvider;

use crate::audited::Audited;
use crate::identity::Client;
use crate::json::{self, Json};
use crate::{ApiError, Shared};

const BODY_LIMIT: usize = 32 << 10;

/// `GET /api/v1/access/sign-in`
pub(crate) async fn provider(State(state): Shared) -> Result<Json<IdentityProvider>, ApiError> {
    Ok(Json(IdentityProvider { authorization_url: state.access.authorization_url().await? }))
}

/// `POST /api/v1/access/sign-in`. The route is public, so this handler itself audits the request and throttles failed
/// attempts.
pub(crate) async fn sign_in(
    State(state): Shared,
    client: Client,
    request: Request,
) -> Result<Response, ApiError> {
    let access = &state.access;
    let entry = Audited::new(&request, client.address, &client.identity).entry;
    let proof: SignIn = json::parse(&json::read(request, BODY_LIMIT).await?, "")?;
    let result = access.sign_in(&proof).await;
    if let Err(SignInError::Refused(reason)) = &result {
        if access.is_news(client.address) {
            access.record(AuditEntry {
                status: 401,
                note: Some(reason.to_string()),
                ..entry.clone()
            });
        }
        if let Some(address) = client.address {
            access.slow_down(address).await?;
        }
    }
    let (view, token) = result?;
    access.record(AuditEntry {
        who: view.name.clone(),
        role: view.role.clone(),
        note: Some(view.created_by.clone()),
        status: 201,
        ..entry
    });
    Ok(super::created(view, Some(token)))
}

/// `DELETE /api/v1/access/session`
pub(crate) async fn sign_out(State(state): Shared, client: Client) -> Result<NoContent, ApiError> {
    state.access.sign_out(&client.identity).await?;
    Ok(NoContent)
}
