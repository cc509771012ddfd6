//! Signing in and out, and the choice of language and theme. The browser keeps all of it, in cookies.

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

/// `GET /ui/session`
pub(crate) async fn show(visitor: Visitor) -> Response {
    let context = json!({"next": url::local(&visitor.parameter("next"))});
    render(&visitor, StatusCode::OK, "sign-in.html", context).await
}

/// `POST /ui/session` with `token`, `sign-out`, `language` or `theme`, and the `next` page.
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
        set(&mut response, &visitor, &cookie, token, FOR_THE_SESSION);
    } else if form.get("sign-out").is_some() {
        set(&mut response, &visitor, &cookie, "", NO_LONGER);
    }
    for (name, choices) in PREFERENCES {
        if let Some(choice) = form.get(name).filter(|choice| choices.contains(choice)) {
            let cookie = format!("portolan-{name}");
            set(&mut response, &visitor, &cookie, choice, FOR_A_YEAR);
        }
    }
    response
}

/// The page for a visitor who does not get to `next`.
pub(crate) async fn refuse(visitor: &Visitor, failure: &Failure, next: &str) -> Response {
    let status = failure.status();
    let context = json!({"refusal": failure.view(visitor), "next": url::local(next)});
    if status != StatusCode::UNAUTHORIZED {
        return render(visitor, status, "refused.html", context).await;
    }
    let mut response = render(visitor, status, "sign-in.html", context).await;
    let scheme = HeaderValue::from_static("Bearer");
    response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
    if visitor.token.is_some() {
        // Each further use of the token would count as a guess.
        let cookie = visitor.token_cookie();
        set(&mut response, visitor, &cookie, "", NO_LONGER);
    }
    response
}

fn set(response: &mut Response, visitor: &Visitor, name: &str, value: &str, lifetime: &str) {
    // The origin is right also where a proxy ends TLS.
    let origin = visitor.header("origin").unwrap_or_default();
    let secure = if origin.starts_with("https:") { "; Secure" } else { "" };
    let value = url::encode(value);
    // With the path `/`, each request to another program on this host would carry the token.
    for path in ["/ui", "/docs"] {
        let cookie =
            format!("{name}={value}; Path={path}; HttpOnly; SameSite=Strict{secure}{lifetime}");
        if let Ok(cookie) = HeaderValue::try_from(cookie) {
            response.headers_mut().append(header::SET_COOKIE, cookie);
        }
    }
}
