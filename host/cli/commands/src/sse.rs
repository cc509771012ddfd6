//! The server-sent events of one connection.

use std::time::Duration;

use futures_util::stream::{BoxStream, try_unfold};
use futures_util::{StreamExt as _, TryStreamExt as _};
use portolan_api_types::client::{CallError, EventStream};
use sse_stream::{Error, Sse, SseByteStream};
use tokio::time::timeout;

use crate::ClientError;

/// Events that end with their connection.
pub(crate) type Events = BoxStream<'static, Result<Sse, ClientError>>;

/// Parses a stream. It ends once not even a keep-alive has arrived for `silence`.
pub(crate) fn events(stream: EventStream, silence: Duration) -> Events {
    let pieces = try_unfold(stream, move |mut stream| async move {
        let piece = timeout(silence, stream.next_piece()).await.unwrap_or(Ok(None))?;
        Ok::<_, CallError>(piece.map(|piece| (piece, stream)))
    });
    SseByteStream::new(pieces).map_err(of_stream).boxed()
}

fn of_stream(error: Error) -> ClientError {
    let cause = match error {
        Error::Body(cause) => cause,
        other => other.into(),
    };
    match cause.downcast::<CallError>() {
        Ok(error) => ClientError::Call(*error),
        Err(error) => ClientError::Failed(format!("cannot read the server's events: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream::iter;

    use super::*;

    async fn read(pieces: Vec<Result<&'static [u8], CallError>>) -> Result<Vec<Sse>, ClientError> {
        SseByteStream::new(iter(pieces)).map_err(of_stream).try_collect().await
    }

    #[tokio::test]
    async fn a_lost_connection_is_worth_another_try_and_a_garbled_stream_is_not() {
        let lost = CallError::Unreachable {
            server: "here".into(),
            reason: "reset".into(),
            is_port_closed: false,
        };
        assert!(read(vec![Ok(b"data: 1\n"), Err(lost)]).await.unwrap_err().is_transient());

        let garbled = read(vec![Ok(b"data: \xff\n\n")]).await.unwrap_err();
        assert!(!garbled.is_transient());
        assert!(garbled.to_string().starts_with("cannot read the server's events"), "{garbled}");
    }
}
