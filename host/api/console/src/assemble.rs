//! Fetches the API responses that a page is built from, and renders the page.

use std::time::Duration;

use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use http::StatusCode;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use crate::api::{Answer, Api};
use crate::failure::Failure;
use crate::pages::Page;
use crate::render::render;
use crate::url;
use crate::visitor::Visitor;

/// How many requests of one page run at once.
const AT_ONCE: usize = 8;
/// The timeout for a page's follow-up requests (`details`). It is short because the page is useful without them.
const DETAILS_WITHIN: Duration = Duration::from_secs(3);

/// Sends the API requests that a page is built from (its `sources`), and renders the page. The template gets each
/// response under the name of its request, and the maps `etags` and `errors` keyed by the same names.
pub(crate) async fn assemble(
    api: &Api,
    page: &Page,
    visitor: &Visitor,
    mut context: Value,
) -> Response {
    context["query"] = json!(visitor.query);
    let requested = page.on_request.iter();
    let requested = requested.filter(|(name, _)| !visitor.parameter(name).is_empty());
    let sources = page.sources.iter().chain(requested).map(|(name, path)| {
        let path = url::fill(path, |name| visitor.parameter(name));
        ((*name).to_owned(), path)
    });
    let answers = fetch(api, page.patience, visitor, sources.collect()).await;
    let mut status = StatusCode::OK;
    for (index, (name, answer)) in answers.into_iter().enumerate() {
        match answer {
            Ok(Answer { body, etag }) => {
                context["etags"][&name] = etag.into();
                context[&name] = body;
            }
            Err(failure) if index == 0 => {
                status = failure.status();
                context["missing"] = failure.view(visitor);
            }
            Err(failure) => context["errors"][&name] = failure.view(visitor),
        }
    }
    for (name, answer) in fetch(api, DETAILS_WITHIN, visitor, (page.details)(&context)).await {
        match answer {
            Ok(answer) => context["details"][&name] = answer.body,
            Err(failure) => context["errors"][&name] = failure.view(visitor),
        }
    }
    render(visitor, status, page.template, context).await
}

pub(crate) async fn fetch(
    api: &Api,
    patience: Duration,
    visitor: &Visitor,
    sources: Vec<(String, String)>,
) -> Vec<(String, Result<Answer, Failure>)> {
    let deadline = Instant::now() + patience;
    let answers = stream::iter(sources).map(|(name, path)| async move {
        let late = Failure::NoAnswer(patience.as_secs());
        let answer = timeout_at(deadline, api.get(visitor, &path)).await;
        (name, answer.unwrap_or(Err(late)))
    });
    answers.buffered(AT_ONCE).collect().await
}
