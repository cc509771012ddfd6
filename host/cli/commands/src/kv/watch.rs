//! Watches the keys below a prefix, reconnects as needed, and delivers each change once.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use portolan_api_types::ErrorReply;
use portolan_api_types::client::EventStream;
use portolan_api_types::kv::{self, Item};
use portolan_types::Revision;
use sse_stream::Sse;
use tokio::time::sleep;

use crate::sse::{self, Events};
use crate::{ClientError, Session};

/// The pause before the next attempt to connect.
const AGAIN_AFTER: Duration = Duration::from_millis(500);
/// A watch connection that receives nothing for this long counts as lost. The server sends progress messages far more
/// often, even when no key changes.
const SILENCE: Duration = Duration::from_secs(30);

pub(super) struct Changes<'a> {
    session: &'a Session,
    path: String,
    /// The id of the last event received from the watch; none until the first connection.
    last: Option<String>,
    connection: Option<Events>,
}

impl<'a> Changes<'a> {
    pub(super) fn new(session: &'a Session, prefix: &str, from: Option<Revision>) -> Self {
        Self { session, path: kv::watch_path(prefix, from), last: None, connection: None }
    }

    /// Waits for the next change. Returns an error rather than skip a change.
    pub(super) async fn next(&mut self) -> Result<Item, ClientError> {
        loop {
            let Some(Sse { id, event: Some(event), data: Some(data), .. }) = self.receive().await?
            else {
                continue;
            };
            self.last = id.or(self.last.take());
            let unreadable =
                |error| ClientError::Failed(format!("cannot read the event {data:?}: {error}"));
            match event.as_str() {
                "put" | "delete" => return serde_json::from_str(&data).map_err(unreadable),
                "error" => {
                    let end: ErrorReply = serde_json::from_str(&data).map_err(unreadable)?;
                    self.session.note(&end.error.message);
                }
                _ => {}
            }
        }
    }

    /// The next event, or none if the connection has ended.
    async fn receive(&mut self) -> Result<Option<Sse>, ClientError> {
        let events = match self.connection.take() {
            Some(events) => events,
            None => sse::events(self.connect().await?, SILENCE),
        };
        let event = self.connection.insert(events).try_next().await.ok().flatten();
        if event.is_none() {
            self.connection = None;
            self.session.note("the connection has ended; trying again");
            sleep(AGAIN_AFTER).await;
        }
        Ok(event)
    }

    async fn connect(&self) -> Result<EventStream, ClientError> {
        let api = &self.session.api;
        loop {
            match api.listen(&self.path, self.last.as_deref()).await {
                Err(error) if error.is_transient() && self.last.is_some() => {
                    sleep(AGAIN_AFTER).await
                }
                connected => return Ok(connected?),
            }
        }
    }
}
