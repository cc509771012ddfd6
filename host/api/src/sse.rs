//! Streams of events, as server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt as _};
use http::HeaderMap;
use portolan_consensus::{JournalEvent, Kind};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Proxies close connections that are idle for longer.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// `?watch=true`, or `?watch` alone, keeps the connection open and sends each event as it happens.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Follow {
    #[serde(deserialize_with = "flag")]
    pub(crate) watch: bool,
}

/// An option of the query that may stand without a value.
pub(crate) fn flag<'de, D: Deserializer<'de>>(value: D) -> Result<bool, D::Error> {
    match String::deserialize(value)?.as_str() {
        "" | "true" => Ok(true),
        "false" => Ok(false),
        other => Err(D::Error::custom(format!(
            "expected true or false, not {other:?}"
        ))),
    }
}

/// The number of the last event that the client has, by its `Last-Event-ID`.
pub(crate) fn last_event(headers: &HeaderMap) -> Option<u64> {
    headers.get("last-event-id")?.to_str().ok()?.parse().ok()
}

/// Sends events as they happen, until the client disconnects.
pub(crate) fn stream<K: Kind + ToString>(
    events: impl Stream<Item = JournalEvent<K>> + Send + 'static,
) -> Response {
    answer(events.map(|event| {
        let sent = Event::default()
            .id(event.number.to_string())
            .event(event.kind.to_string());
        sent.json_data(&event).unwrap_or_default()
    }))
}

/// The response that sends them.
pub(crate) fn answer(events: impl Stream<Item = Event> + Send + 'static) -> Response {
    let events = events.map(Ok::<_, Infallible>);
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE);
    Sse::new(events).keep_alive(keep_alive).into_response()
}
