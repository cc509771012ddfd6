//! Signing in and out, and the choice of language and theme. The browser stores the token and both choices in cookies.

pub(crate) mod provider;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Redirect, Response};
use http::{HeaderValue, StatusCode, header};
use serde_json::json;

use crate::api::Api;
use crate::failure::Failure;
use crate::form::{self, Form};
use crate::render::render;
use crate::url;
use crate::visitor::Visitor;

const FOR_A_YEAR: &str = "; Max-Age=31536000";
const FOR_THE_SESSION: &str = "";
const NO_LONGER: &str = "; Max-Age=0";

const PREFERENCES: [(&str, &[&str]); 2] =
    [("language", &["en", "zh"]), ("theme", &["auto", "light", "dark"])];

/// `GET /ui/session`: shows the sign-in page.
pub(crate) async fn show(visitor: Visitor) -> Response {
    let context = json!({"next": url::local(&visitor.parameter("next"))});
    render(&visitor, StatusCode::OK, "sign-in.html", context).await
}

/// `POST /ui/session`: signs in (`token` or `provider`), signs out (`sign-out`) or sets `language` or `theme`, then
/// redirects to `next`.
pub(crate) async fn change(
    State(api): State<Arc<Api>>,
    mut visitor: Visitor,
    body: Body,
) -> Response {
    let reading = async {
        visitor.require_origin()?;
        Form::read(body, form::SMALL).await
    };
    let form = match reading.await {
        Ok(form) => form,
        Err(failure) => return refuse(&visitor, &failure, "").await,
    };
    let next = url::local(form.get("next").unwrap_or_default());
    let mut response = Redirect::to(next).into_response();
    let cookie = visitor.token_cookie();
    if let Some(token) = form.get("token").map(str::trim) {
        visitor.token = Some(token.to_owned());
        if let Err(failure) = api.identify(&visitor).await {
            return refuse(&visitor, &failure, next).await;
        }
        set(&mut response, visitor.origin(), &cookie, token, FOR_THE_SESSION);
    } else if form.get("provider").is_some() {
        return match provider::begin(&api, &visitor, next).await {
            Ok(response) => response,
            Err(failure) => ask_to_sign_in(&visitor, &failure, next).await,
        };
    } else if form.get("sign-out").is_some() {
        // The browser forgets the token even if the group cannot revoke it now.
        if let Err(failure) = api.sign_out(&visitor).await
            && failure.status().is_server_error()
        {
            response = ask_to_sign_in(&visitor, &Failure::NotRevoked(failure.reason()), next).await;
        }
        set(&mut response, visitor.origin(), &cookie, "", NO_LONGER);
    }
    for (name, choices) in PREFERENCES {
        if let Some(choice) = form.get(name).filter(|choice| choices.contains(choice)) {
            let cookie = format!("portolan-{name}");
            set(&mut response, visitor.origin(), &cookie, choice, FOR_A_YEAR);
        }
    }
    response
}

/// Renders the refusal for a visitor who cannot open the page `next`: the sign-in page for a 401, an error page
/// otherwise.
pub(crate) async fn refuse(visitor: &Visitor, failure: &Failure, next: &str) -> Response {
    let status = failure.status();
    if status != StatusCode::UNAUTHORIZED {
        return explain("refused.html", visitor, failure, next).await;
    }
    let mut response = ask_to_sign_in(visitor, failure, next).await;
    let scheme = HeaderValue::from_static("Bearer");
    response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
    if visitor.token.is_some() {
        // Delete the cookie: each further use of the invalid token would count as a failed sign-in attempt.
        let cookie = visitor.token_cookie();
        set(&mut response, visitor.origin(), &cookie, "", NO_LONGER);
    }
    response
}

async fn ask_to_sign_in(visitor: &Visitor, failure: &Failure, next: &str) -> Response {
    explain("sign-in.html", visitor, failure, next).await
}

async fn explain(
    template: &'static str,
    visitor: &Visitor,
    failure: &Failure,
    next: &str,
) -> Response {
    let context = json!({"refusal": failure.view(visitor), "next": url::local(next)});
    render(visitor, failure.status(), template, context).await
}

fn secure(origin: &str) -> &'static str {
    if origin.starts_with("https:") { "; Secure" } else { "" }
}

fn set(response: &mut Response, origin: &str, name: &str, value: &str, lifetime: &str) {
    let secure = secure(origin);
    let value = url::encode(value);
    // Limit the cookie to the console's paths. With the path `/`, the browser would also send the token to other
    // programs on this host.
    for path in ["/ui", "/docs"] {
        let cookie =
            format!("{name}={value}; Path={path}; HttpOnly; SameSite=Strict{secure}{lifetime}");
        if let Ok(cookie) = HeaderValue::try_from(cookie) {
            response.headers_mut().append(header::SET_COOKIE, cookie);
        }
    }
}
