//! Answers a request for a page.

use axum::response::Response;
use serde_json::json;
use tokio::sync::Semaphore;

use crate::api::Api;
use crate::assemble::assemble;
use crate::pages::Page;
use crate::session::refuse;
use crate::visitor::Visitor;

/// Public pages are rendered one at a time for visitors without a token, so that such visitors cannot occupy all CPUs.
static STRANGERS: Semaphore = Semaphore::const_new(1);

pub(crate) async fn show(api: &Api, page: &Page, visitor: &Visitor) -> Response {
    match api.identify(visitor).await {
        Ok(me) => assemble(api, page, visitor, json!({"me": me})).await,
        Err(_) if page.is_public => {
            let _turn = STRANGERS.acquire().await;
            assemble(api, page, visitor, json!({})).await
        }
        Err(failure) => refuse(visitor, &failure, &visitor.here()).await,
    }
}
