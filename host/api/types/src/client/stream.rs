//! A stream of server-sent events from one member.

use std::sync::Arc;

use bytes::Bytes;
use reqwest::Response;

use crate::client::error::CallError;
use crate::client::members::Members;

/// The body of a stream of server-sent events, read in chunks.
#[derive(Debug)]
pub struct EventStream {
    pub(crate) members: Arc<Members>,
    /// The index of the member that sends the stream.
    pub(crate) member: usize,
    pub(crate) response: Response,
}

impl EventStream {
    /// The next chunk of the event stream, or `None` at its end. Fails as soon as the connected member is not ready and
    /// another member is. That is needed because a member that hangs or has lost its leader sends no events.
    pub async fn next_piece(&mut self) -> Result<Option<Bytes>, CallError> {
        let link = self.members.link(self.member);
        tokio::select! {
            biased;
            piece = self.response.chunk() => piece.map_err(|error| link.unreachable(&error)),
            () = self.members.until_replaced(self.member) => {
                Err(link.unreachable_because("it is not ready any more".to_owned()))
            }
        }
    }
}
