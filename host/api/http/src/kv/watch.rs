//! `GET /api/v1/kv/watch`: streams changes as server-sent events. Each event is encoded once for all watchers of a
//! prefix.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::HeaderMap;
use portolan_access::{Scope, Target, Verb};
use portolan_api_types::kv::Item;
use portolan_consensus::Revision;
use portolan_kv::{Deflated, GzipStream, KeyChange, Position, WatchUpdate, Watcher};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::computed::encoded;
use crate::identity::Client;
use crate::openapi::Operation;
use crate::params::Params;
use crate::sse::flag;
use crate::{ApiError, Shared};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct WatchQuery {
    /// Watches only keys with this prefix.
    prefix: String,
    /// Streams the changes after this revision, usually that of a list. By default the watch starts now.
    /// `Last-Event-ID` takes precedence.
    from: Option<Revision>,
    /// Compresses the stream with gzip.
    #[serde(deserialize_with = "flag")]
    gzip: bool,
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
enum WatchEvent {
    /// The events `put` and `delete`.
    Change(Item),
    /// The event `progress`: the watched keys have no further changes up to this event's id.
    Progress { revision: Revision },
    /// The event `error`, after which the stream ends.
    End { error: ApiError },
}

impl WatchEvent {
    fn text(&self, name: &str, id: Option<Position>) -> String {
        let id = id.map(|id| format!("id: {id}\n")).unwrap_or_default();
        // Plain data: serde_json cannot fail on it, and writes no line break.
        let data = serde_json::to_string(self).unwrap_or_default();
        format!("{id}event: {name}\ndata: {data}\n\n")
    }
}

pub(crate) async fn watch(
    State(state): Shared,
    client: Client,
    Params(WatchQuery { prefix, from, gzip }): Params<WatchQuery>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    client.may(Scope::Keys, Verb::Read, Target::Prefix(&prefix))?;
    let after = last_event(&headers)?.or(from.map(Position::after));
    let events = EventStream {
        watcher: state.kv.watch(prefix, after).await?,
        gzip: gzip.then(GzipStream::default),
    };
    let pieces = stream::unfold(Some(events), async |events| Some(events?.next().await));
    let header = stream::iter(gzip.then_some(GzipStream::HEADER.into()));
    let body = Body::from_stream(header.chain(pieces).map(Ok::<_, Infallible>));
    let encoding = gzip.then_some([("content-encoding", "gzip")]);
    let headers = [
        ("content-type", "text/event-stream"),
        ("cache-control", "no-cache"),
        // Keep nginx from buffering the event stream.
        ("x-accel-buffering", "no"),
    ];
    Ok((headers, encoding, body).into_response())
}

pub(crate) fn describe(operation: &mut Operation<'_>) {
    operation.streams::<WatchEvent>();
    operation.fails(&[409]);
}

/// Parses `Last-Event-ID`. An invalid value is an error, because resuming at another position would lose changes.
fn last_event(headers: &HeaderMap) -> Result<Option<Position>, ApiError> {
    let Some(id) = headers.get("last-event-id").filter(|id| !id.is_empty()) else {
        return Ok(None);
    };
    let position = id.to_str().ok().and_then(|id| id.parse().ok());
    position.map(Some).ok_or_else(|| {
        let text = "expected the id of an event of a watch, such as 12 or 12.3";
        ApiError::bad_request(text).at("last-event-id")
    })
}

/// The response body of one watch: a stream of server-sent events.
struct EventStream {
    watcher: Watcher,
    gzip: Option<GzipStream>,
}

impl EventStream {
    /// Returns the next encoded events, and the stream itself unless it has ended.
    async fn next(mut self) -> (Bytes, Option<Self>) {
        let piece = match self.update().await {
            Ok(WatchUpdate::Changes(changes)) => match &mut self.gzip {
                Some(gzip) => gzip.add(changes.deflated(encode).await),
                None => changes.encoded(encode),
            },
            Ok(WatchUpdate::Progress(at)) => {
                let event = WatchEvent::Progress { revision: at.complete() };
                self.own(event.text("progress", Some(at))).await
            }
            Err(error) => {
                let event = WatchEvent::End { error };
                let last = self.own(event.text("error", None)).await;
                let end = self.gzip.map(GzipStream::finish).unwrap_or_default();
                return ([last, end].concat().into(), None);
            }
        };
        (piece, Some(self))
    }

    /// Waits for the next update, and encodes its changes in advance, on another thread if they are large.
    async fn update(&mut self) -> Result<WatchUpdate, ApiError> {
        let update = self.watcher.next().await?;
        if let WatchUpdate::Changes(changes) = &update {
            let changes = Arc::clone(changes);
            encoded(changes.bytes_to_encode(), move || changes.encoded(encode)).await?;
        }
        Ok(update)
    }

    /// Encodes an event that is not shared with other watchers, compressing it if the stream uses gzip.
    async fn own(&mut self, text: String) -> Bytes {
        match &mut self.gzip {
            Some(gzip) => gzip.add(&Deflated::of(text.into()).await),
            None => text.into(),
        }
    }
}

fn encode(changes: &[KeyChange]) -> Bytes {
    let events = changes.iter().map(|change| {
        let name = change.value.as_ref().map_or("delete", |_| "put");
        WatchEvent::Change(Item::changed(change)).text(name, Some(change.position))
    });
    events.collect::<String>().into()
}
