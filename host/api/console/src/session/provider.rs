//! Signing in at the company's identity provider.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use http::{HeaderValue, Method, StatusCode, header};
use percent_encoding::percent_decode_str;
use portolan_access::SignInAttempt;
use serde::Deserialize as _;
use serde_json::json;

use super::{FOR_THE_SESSION, NO_LONGER, ask_to_sign_in, secure, set};
use crate::api::{Api, read};
use crate::failure::Failure;
use crate::render::render;
use crate::url;
use crate::visitor::Visitor;

pub(crate) const CALLBACK: &str = "/ui/session/callback";
const SIGN_IN: &str = "/api/v1/access/sign-in";
const FOR_AN_ATTEMPT: &str = "; Max-Age=900";

/// A request extension that says whether this member has an identity provider configured.
#[derive(Clone, Copy)]
pub(crate) struct HasProvider(pub(crate) bool);

/// Sends the visitor to the identity provider. The sign-in attempt is stored in a cookie, so any member can finish it.
pub(super) async fn begin(api: &Api, visitor: &Visitor, next: &str) -> Result<Response, Failure> {
    let provider = api.get(visitor, SIGN_IN).await?.body;
    let target =
        ::url::Url::deserialize(&provider["authorization_url"]).map_err(axum::Error::new)?;
    let attempt = SignInAttempt::new(format!("{}{CALLBACK}", visitor.origin()));
    let mut response = forward(visitor, attempt.url(target).as_str()).await;
    set_attempt(&mut response, visitor, &json!([attempt, next]).to_string(), FOR_AN_ATTEMPT);
    Ok(response)
}

/// `GET /ui/session/callback`: finishes the sign-in when the identity provider sends the visitor back.
pub(crate) async fn callback(State(api): State<Arc<Api>>, visitor: Visitor) -> Response {
    match finish(&api, &visitor).await {
        Ok(response) => response,
        Err(failure) => ask_to_sign_in(&visitor, &failure, "").await,
    }
}

async fn finish(api: &Api, visitor: &Visitor) -> Result<Response, Failure> {
    let kept = percent_decode_str(visitor.cookie(&attempt_cookie(visitor)).unwrap_or_default());
    let (attempt, next): (SignInAttempt, String) =
        serde_json::from_str(&kept.decode_utf8_lossy()).map_err(|_| Failure::NoAttempt)?;
    let proof =
        attempt.finish(&visitor.query).ok_or(Failure::NoAttempt)?.map_err(Failure::Denied)?;
    let mut request = visitor.request(Method::POST, SIGN_IN)?;
    request
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    *request.body_mut() = json!(proof).to_string().into();
    let session = read(api.send(request).await, &visitor.heard).await?.body;
    let mut response = forward(visitor, url::local(&next)).await;
    let token = session["token"].as_str().unwrap_or_default();
    set(&mut response, &attempt.redirect_uri, &visitor.token_cookie(), token, FOR_THE_SESSION);
    set_attempt(&mut response, visitor, "", NO_LONGER);
    Ok(response)
}

/// Renders a page that forwards to `target` with a `Refresh` header, instead of an HTTP redirect. A redirect to the
/// identity provider would violate the CSP rule `form-action`. A redirect back from the provider would count as a
/// cross-site request.
async fn forward(visitor: &Visitor, target: &str) -> Response {
    let mut response = render(
        visitor,
        StatusCode::OK,
        "forward.html",
        json!({"target": target, "next": url::local("")}),
    )
    .await;
    if let Ok(refresh) = HeaderValue::try_from(format!("0; url={target}")) {
        response.headers_mut().insert(header::REFRESH, refresh);
    }
    response
}

fn attempt_cookie(visitor: &Visitor) -> String {
    format!("{}-attempt", visitor.token_cookie())
}

/// Stores the sign-in attempt in a cookie. The cookie is `SameSite=Lax`, so that the browser sends it with the identity
/// provider's redirect.
fn set_attempt(response: &mut Response, visitor: &Visitor, value: &str, lifetime: &str) {
    let (name, value, secure) =
        (attempt_cookie(visitor), url::encode(value), secure(visitor.origin()));
    let cookie =
        format!("{name}={value}; Path={CALLBACK}; HttpOnly; SameSite=Lax{secure}{lifetime}");
    if let Ok(cookie) = HeaderValue::try_from(cookie) {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
}
