//! Who changed what, as a list or as a stream.

use axum::extract::State;
use axum::response::sse::Event;
use http::HeaderMap;
use portolan_access::{AuditEntry, AuditPage};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::params::Params;
use crate::sse::{self, Journal};
use crate::{ApiError, Shared};

/// How many entries an answer has, unless the client asks for another number.
const USUAL: usize = 100;
/// The most entries of one answer.
const MOST: usize = 1_000;

/// `?after=<id>&limit=100`, or `?watch`.
#[derive(Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AuditQuery {
    /// The id of the last entry that the client has.
    after: Option<String>,
    /// Only entries that have each word of this, in any case. Not with `after` or `watch`.
    find: Option<String>,
    /// Only entries before the one with this id. Not with `after` or `watch`.
    before: Option<String>,
    /// The most entries, up to 1,000.
    limit: usize,
    /// Whether to send each entry as it happens.
    #[serde(deserialize_with = "sse::flag")]
    watch: bool,
}

impl Default for AuditQuery {
    fn default() -> Self {
        Self { after: None, find: None, before: None, limit: USUAL, watch: false }
    }
}

/// `GET /api/v1/audit`: the last entries, or the first ones after `after`, oldest first. With `?watch` as
/// server-sent events, starting after the one that `Last-Event-ID` names, or with the oldest that is kept.
pub(crate) async fn list(
    State(state): Shared,
    Params(query): Params<AuditQuery>,
    headers: HeaderMap,
) -> Result<Journal<AuditPage, AuditEntry>, ApiError> {
    let after = query.after.as_deref();
    let limit = query.limit.clamp(1, MOST);
    if query.find.is_some() || query.before.is_some() {
        if after.is_some() || query.watch {
            let text = "`find` and `before` read the audit backwards, so they do not go with `after` or `watch`";
            return Err(ApiError::invalid(text).at("query"));
        }
        let (find, before) = (query.find.unwrap_or_default(), query.before.as_deref());
        let page = state.access.search_audit(&find, before, limit);
        return Ok(Journal::list(page.await?));
    }
    if !query.watch {
        return Ok(Journal::list(state.access.audit(after, limit).await?));
    }
    let last = headers.get("last-event-id");
    let last = last.and_then(|id| id.to_str().ok());
    let entries = state.access.follow_audit(last.or(after)).await?;
    Ok(Journal::stream(entries, |entry| Event::default().id(&entry.id).event("request")))
}
