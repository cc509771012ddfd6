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

/// Proxies close connections that are idle for longer.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// `?watch=true`, or `?watch` alone, keeps the connection open and sends each event as it happens.
#[derive(Default, Deserialize, JsonSchema)]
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
        other => Err(D::Error::custom(format!("expected true or false, not {other:?}"))),
    }
}

/// The number of the last event that the client has, by its `Last-Event-ID`.
pub(crate) fn last_event(headers: &HeaderMap) -> Option<u64> {
    headers.get("last-event-id")?.to_str().ok()?.parse().ok()
}

/// The answer of a journal: a list `L` of the entries so far, or each entry `E` as it happens.
pub(crate) struct Journal<L, E>(Response, PhantomData<fn() -> (L, E)>);

impl<L: Serialize, E: Serialize + 'static> Journal<L, E> {
    pub(crate) fn list(list: L) -> Self {
        Self(Json(list).into_response(), PhantomData)
    }

    /// Sends entries until the client disconnects. `head` gives each its id and its type.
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

/// The id and the type of an event of clusters or sites.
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
