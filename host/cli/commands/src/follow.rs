//! Prints the entries of the timeline or of the audit log: first the stored ones and then, if requested, new ones as
//! they happen.

use std::time::Duration;

use futures_util::TryStreamExt as _;
use portolan_api_types::client::{Reply, read};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::sleep;

use crate::terminal::{for_display, one_line};
use crate::{ClientError, Session, sse};

/// The pause before the next attempt to reconnect.
const AGAIN_AFTER: Duration = Duration::from_secs(1);
/// A connection without even a keep-alive for this long counts as lost.
const SILENCE: Duration = Duration::from_secs(60);

/// An item of an event stream, such as an entry of the timeline or of the audit log.
pub(crate) trait StreamItem: DeserializeOwned {
    /// The item's id, from which the stream resumes after a reconnect.
    fn id(&self) -> String;

    /// Whether this item is newer than `last`. The server may repeat items after a lost connection.
    fn is_after(&self, last: &Self) -> bool;

    /// The item as a line of text.
    fn line(&self) -> String;
}

/// Prints the items in `field` of `reply`. If `follow` is the API path of an event stream, then keeps printing the new
/// items from that stream.
pub(crate) async fn print<T: StreamItem, A>(
    session: &Session,
    reply: &Reply<A>,
    field: &str,
    follow: Option<&str>,
) -> Result<(), ClientError> {
    let stored = &reply.json()[field];
    let Some(path) = follow else {
        if session.json() {
            return session.show_json(reply.json());
        }
        let items: Vec<T> = read(&for_display(stored))?;
        return session.print_text(lines(&items).trim_end().into());
    };
    let mut follower =
        Follower::<T> { session, last: None, connected: false, loss_is_reported: false };
    for event in stored.as_array().into_iter().flatten() {
        follower.print(event.clone())?;
    }
    follower.follow(path).await
}

/// Formats each item on a line of its own.
fn lines<T: StreamItem>(items: &[T]) -> String {
    items.iter().map(T::line).collect::<Vec<_>>().join("\n")
}

/// Follows an event stream, reconnects as needed, and prints each event once.
struct Follower<'a, T> {
    session: &'a Session,
    /// The last event that was printed.
    last: Option<T>,
    /// Whether a connection has ever succeeded. Until then, an unreachable server is an error and is not retried.
    connected: bool,
    /// Whether the loss of the connection was already reported.
    loss_is_reported: bool,
}

impl<T: StreamItem> Follower<'_, T> {
    async fn follow(&mut self, path: &str) -> Result<(), ClientError> {
        loop {
            match self.listen(path).await {
                Err(error) if self.connected && error.is_transient() => {
                    if !self.loss_is_reported {
                        self.session.note(&format!("{error}; trying again"));
                        self.loss_is_reported = true;
                    }
                }
                // A member that shuts down ends the stream cleanly, so reconnect.
                Ok(()) => {}
                Err(error) => return Err(error),
            }
            sleep(AGAIN_AFTER).await;
        }
    }

    /// Prints events until the server ends the stream, or the connection breaks.
    async fn listen(&mut self, path: &str) -> Result<(), ClientError> {
        let api = &self.session.api;
        let last = self.last.as_ref().map(T::id);
        let mut events = sse::events(api.listen(path, last.as_deref()).await?, SILENCE);
        (self.connected, self.loss_is_reported) = (true, false);
        while let Some(event) = events.try_next().await? {
            if let Some(data) = event.data {
                self.print(read_event(&data)?)?;
            }
        }
        Ok(())
    }

    fn print(&mut self, event: Value) -> Result<(), ClientError> {
        let seen: T = read(&event)?;
        if self.last.as_ref().is_some_and(|last| !seen.is_after(last)) {
            return Ok(());
        }
        let line = match self.session.json() {
            true => event.to_string(),
            false => one_line(&seen.line()),
        };
        self.last = Some(seen);
        self.session.next_line(&line)
    }
}

fn read_event(data: &str) -> Result<Value, ClientError> {
    serde_json::from_str(data)
        .map_err(|error| ClientError::Failed(format!("the event {data:?} is not JSON: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_that_is_not_json_is_quoted_without_its_control_characters() {
        assert_eq!(read_event(r#"{"id":7}"#).unwrap()["id"], 7);
        let error = read_event("\x1b[2J").unwrap_err().to_string();
        assert!(error.starts_with(r#"the event "\u{1b}[2J" is not JSON"#), "{error}");
    }
}
