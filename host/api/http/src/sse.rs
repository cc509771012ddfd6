//! Streams of events, as server-sent events.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt as _};
use http::HeaderMap;
use portolan_consensus::{JournalEvent, Kind};
use portolan_types::messages::json::for_clients;
use schemars::JsonSchema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use crate::json::Json;
use crate::openapi::{Operation, Reply};

/// The interval of keep-alive messages on an event stream, so that proxies do not close it as idle.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// `?watch=true`, or `?watch` alone, keeps the connection open and sends each event as it happens.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Follow {
    #[serde(deserialize_with = "flag")]
    pub(crate) watch: bool,
}

/// Deserializes a boolean query parameter that is also true when it has no value, as in `?watch`.
pub(crate) fn flag<'de, D: Deserializer<'de>>(value: D) -> Result<bool, D::Error> {
    match String::deserialize(value)?.as_str() {
        "" | "true" => Ok(true),
        "false" => Ok(false),
        other => Err(D::Error::custom(format!("expected true or false, not {other:?}"))),
    }
}

/// The event number in the `Last-Event-ID` header, if there is a valid one.
pub(crate) fn last_event(headers: &HeaderMap) -> Option<u64> {
    headers.get("last-event-id")?.to_str().ok()?.parse().ok()
}

/// The response for an event log: either a list `L` of the entries so far, or a stream of entries `E` as they happen.
pub(crate) struct Journal<L, E>(Response, PhantomData<fn() -> (L, E)>);

impl<L: Serialize, E: Serialize + 'static> Journal<L, E> {
    pub(crate) fn list(list: L) -> Self {
        Self(Json(list).into_response(), PhantomData)
    }

    /// Streams entries as server-sent events until the client disconnects. `head` sets each event's id and type.
    pub(crate) fn stream(
        entries: impl Stream<Item = E> + Send + 'static,
        head: fn(&E) -> Event,
    ) -> Self {
        let events = entries
            .map(move |entry| for_clients(|| head(&entry).json_data(&entry)).0.unwrap_or_default());
        let events = Sse::new(events.map(Ok::<_, Infallible>));
        let keep_alive = KeepAlive::new().interval(KEEP_ALIVE);
        Self(events.keep_alive(keep_alive).into_response(), PhantomData)
    }
}

/// Starts a server-sent event with the id and type of a cluster's or site's event.
pub(crate) fn head<K: Kind + ToString>(event: &JournalEvent<K>) -> Event {
    Event::default().id(event.number.to_string()).event(event.kind.to_string())
}

impl<L, E> IntoResponse for Journal<L, E> {
    fn into_response(self) -> Response {
        self.0
    }
}

impl<L: JsonSchema, E: JsonSchema> Reply for Journal<L, E> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<L>(200);
        operation.streams::<E>();
    }
}
