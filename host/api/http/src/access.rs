//! Tokens, roles, and who the client is: `/api/v1/access/…`.

pub(crate) mod audit;
pub(crate) mod sessions;

use axum::extract::State;
use axum::response::{NoContent, Response};
use http::{HeaderValue, StatusCode, header};
use portolan_access::{NewToken, Role, RoleView, SITE_ROLE, Token, TokenView};
use portolan_api_types::access::{CreatedToken, Me, Roles, Tokens};

use crate::guard::Note;
use crate::identity::Client;
use crate::json::{self, Json};
use crate::params::Names;
use crate::preconditions::{Preconditions, revision};
use crate::replies::{Document, Found};
use crate::{ApiError, Shared};

/// `GET /api/v1/access/me`: who the client is, and what it may do.
pub(crate) async fn me(client: Client) -> Json<Me> {
    let identity = &client.identity;
    let role = RoleView::new(identity.role_name(), identity.role());
    Json(Me {
        name: identity.name().to_string(),
        kind: identity.kind(),
        role: role.name,
        description: role.description,
        rules: role.rules,
    })
}

/// `GET /api/v1/access/tokens`
pub(crate) async fn tokens(State(state): Shared) -> Result<Json<Tokens>, ApiError> {
    let tokens = state.access.tokens().await?;
    Ok(Json(Tokens { tokens }))
}

/// `POST /api/v1/access/tokens`
pub(crate) async fn create_token(
    State(state): Shared,
    client: Client,
    Json(new): Json<NewToken>,
) -> Result<Response, ApiError> {
    if let Some(code) = new.role.strip_prefix(SITE_ROLE) {
        // Check that the site exists: otherwise a mistyped site code would be noticed only when a router uses the
        // token.
        let site = state.steering.catalogue.sites.get(code).await;
        site.map_err(|error| ApiError::from(error).at("role"))?;
    }
    let by = client.identity.name();
    let (view, token) = state.access.create_token(new, by).await?;
    let note = Note(format!("token {} with the role {}", view.name, view.role));
    let mut response = created(view, token);
    response.extensions_mut().insert(note);
    Ok(response)
}

fn created(view: TokenView, token: Option<Token>) -> Response {
    let created = CreatedToken { view, token: token.map(|token| token.expose().to_owned().into()) };
    let mut response = json::answer(StatusCode::CREATED, &created);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// `DELETE /api/v1/access/tokens/{name}`
pub(crate) async fn revoke_token(
    State(state): Shared,
    Names(name): Names,
) -> Result<NoContent, ApiError> {
    state.access.revoke_token(&name).await?;
    Ok(NoContent)
}

/// `GET /api/v1/access/roles`
pub(crate) async fn roles(State(state): Shared) -> Result<Json<Roles>, ApiError> {
    let roles = state.access.roles().await?;
    Ok(Json(Roles { roles }))
}

/// `GET /api/v1/access/roles/{name}`
pub(crate) async fn role(State(state): Shared, Names(name): Names) -> Found<RoleView> {
    let (role, revision) = state.access.get_role(&name).await?;
    Ok(Document(role, revision))
}

/// `PUT /api/v1/access/roles/{name}`
pub(crate) async fn set_role(
    State(state): Shared,
    Names(name): Names,
    conditions: Preconditions,
    Json(role): Json<Role>,
) -> Found<RoleView> {
    let current = || revision(state.access.get_role(&name), |found| found.1);
    let change = |expected| state.access.set_role_if(&name, role.clone(), expected);
    let (view, revision) = conditions.apply(current, change).await?;
    Ok(Document(view, revision))
}

/// `DELETE /api/v1/access/roles/{name}`
pub(crate) async fn delete_role(
    State(state): Shared,
    Names(name): Names,
) -> Result<NoContent, ApiError> {
    state.access.delete_role(&name).await?;
    Ok(NoContent)
}
