//! The audit log, as a list or as a stream of events.

use axum::extract::State;
use axum::response::sse::Event;
use http::HeaderMap;
use portolan_access::{AuditEntry, AuditPage};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::params::Params;
use crate::sse::{self, Journal};
use crate::{ApiError, Shared};

/// The default number of audit entries in a response.
const USUAL: usize = 100;
/// The maximum number of audit entries in a response.
const MOST: usize = 1_000;

/// The query of the audit log: `?after=<id>&limit=100`, or `?watch`.
#[derive(Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AuditQuery {
    /// Lists only entries after the one with this id.
    after: Option<String>,
    /// Lists only entries that contain every word of this text, ignoring case. Cannot be combined with `after` or
    /// `watch`.
    find: Option<String>,
    /// Lists only entries before the one with this id. Cannot be combined with `after` or `watch`.
    before: Option<String>,
    /// The maximum number of entries, up to 1,000.
    limit: usize,
    /// Whether to stream new entries as server-sent events.
    #[serde(deserialize_with = "sse::flag")]
    watch: bool,
}

impl Default for AuditQuery {
    fn default() -> Self {
        Self { after: None, find: None, before: None, limit: USUAL, watch: false }
    }
}

/// `GET /api/v1/audit`: the latest entries, or the first ones after `after`, oldest first. With `?watch`, streams
/// entries as server-sent events, starting after `Last-Event-ID` or with the oldest entry kept.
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
