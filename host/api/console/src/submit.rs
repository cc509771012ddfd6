//! Handles the submitted forms of a page.
//!
//! A form is sent to its own page. Besides the fields of [`crate::form`], it can have:
//!
//! - `confirm`: a question that the visitor must answer first. The confirmation page fetches the API path in each
//!   `source:NAME` field into `details`, and uses the responses to say what the request would delete;
//! - `warns`: shows the warnings of the response on a page of their own, because no other page shows them;
//! - `preview`: a request that is sent in place of `request`, and whose response the page shows;
//! - `next`: the page after a success, where `{/a/b}` stands for a part of the API's response;
//! - `show`: `result` shows the response body on the page instead; `exchange` also shows its status and headers, even
//!   for an error;
//! - `status:409`: the field at which an error with this status is shown, if the error names no field;
//! - `add-row`, `remove-row`: the page shows the form again with a row added or removed, and no request is sent.

use axum::body::Body;
use axum::response::{IntoResponse as _, Redirect, Response};
use http::StatusCode;
use serde_json::{Value, json};

use crate::api::{self, Answer, Api};
use crate::assemble::{assemble, fetch};
use crate::failure::Failure;
use crate::form::{Draft, Form, Places};
use crate::pages::Page;
use crate::render::render;
use crate::session::refuse;
use crate::url;
use crate::visitor::Visitor;

/// The maximum number of API requests that a confirmation page is built from.
const MOST_SOURCES: usize = 4;

pub(crate) async fn submit(api: &Api, page: &Page, visitor: &Visitor, body: Body) -> Response {
    let admitted = async {
        visitor.require_origin()?;
        let me = api.identify(visitor).await?;
        Ok((me, Form::receive(visitor, body).await?))
    };
    let (me, form) = match admitted.await {
        Ok(admitted) => admitted,
        Err(failure) => return refuse(visitor, &failure, &visitor.here()).await,
    };
    let mut context = json!({"me": me});
    let mut draft = Draft::new(&form, visitor.token.as_deref());
    if draft.change_rows() {
        draft.add_to(&mut context);
        return assemble(api, page, visitor, context).await;
    }
    let is_preview = form.get("preview").is_some();
    if form.get("confirm").is_some() && !is_preview {
        draft.add_to(&mut context);
        return confirm(api, page, visitor, &form, context).await;
    }
    let mut places = Places::default();
    let mut refused = None;
    match act(api, visitor, &form, &mut places, &mut draft).await {
        Ok(None) => {}
        Ok(Some(Answer { body, etag })) => {
            if !is_preview && form.get("show").is_none() && !is_partial(&body) {
                let next = next(visitor, &form, &body);
                let warnings = &body["pushed"]["warnings"];
                if form.get("warns").is_none() || warnings[0].is_null() {
                    return Redirect::to(&next).into_response();
                }
                (context["warnings"], context["next"]) = (warnings.clone(), next.into());
                return render(visitor, StatusCode::OK, "warnings.html", context).await;
            }
            draft.keeps_file = is_preview;
            context["is_preview"] = is_preview.into();
            context["result"] = body;
            context["result_etag"] = etag.into();
        }
        Err(failure) => {
            context["failure"] = failure.view(visitor);
            context["failure"]["field"] = places.field_of(&form, &failure).into();
            refused = Some(failure.status());
        }
    }
    draft.add_to(&mut context);
    let mut response = assemble(api, page, visitor, context).await;
    *response.status_mut() = refused.unwrap_or(response.status());
    response
}

async fn confirm(
    api: &Api,
    page: &Page,
    visitor: &Visitor,
    form: &Form,
    mut context: Value,
) -> Response {
    let sources = form.filled("source").into_iter().take(MOST_SOURCES);
    let sources: Vec<_> = sources.map(|(name, path)| (name.to_owned(), path.to_owned())).collect();
    for (name, answer) in fetch(api, page.patience, visitor, sources).await {
        match answer {
            Ok(answer) => context["details"][&name] = answer.body,
            Err(failure) => context["errors"][&name] = failure.view(visitor),
        }
    }
    render(visitor, StatusCode::OK, "confirm.html", context).await
}

/// Sends the form's API request. Returns `None` and sends nothing if new hosts were just proposed for a plugin's
/// allowlist. The visitor must review those first.
async fn act(
    api: &Api,
    visitor: &Visitor,
    form: &Form,
    places: &mut Places,
    draft: &mut Draft<'_>,
) -> Result<Option<Answer>, Failure> {
    let plain = |body| Some(Answer { body, etag: None });
    let document = form.document(places)?;
    if form.changes_nothing(&document) {
        return Ok(plain(document));
    }
    let hosts = form.hosts_to_offer(&document);
    if !hosts.is_empty() {
        draft.offer(hosts);
        return Ok(None);
    }
    let request = form.request(visitor, &document)?;
    let response = api.send(request).await;
    if form.get("show") == Some("exchange") {
        return Ok(plain(api::sample(response).await));
    }
    if response.status() == StatusCode::PRECONDITION_FAILED && form.get("header:if-match").is_some()
    {
        draft.keep_only_changes(&document);
    }
    api::read(response, &visitor.heard).await.map(Some)
}

/// Whether a change of a cluster has not reached all of its nodes.
fn is_partial(result: &Value) -> bool {
    result.pointer("/pushed/failed/0").is_some()
}

fn next(visitor: &Visitor, form: &Form, result: &Value) -> String {
    let value_of = |name: &str| match result.pointer(name) {
        Some(Value::String(text)) => text.clone(),
        Some(part) => part.to_string(),
        None => form.placeholder(visitor, name),
    };
    let next = form.get("next").map(|next| url::fill(next, value_of));
    let next = next.unwrap_or_else(|| visitor.here());
    url::with(url::local(&next), "done", "1")
}
