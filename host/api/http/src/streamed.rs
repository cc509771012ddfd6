//! Streams a long JSON list while its items are produced, so that it is never in memory as a whole.

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt as _, stream};
use http::StatusCode;
use portolan_types::messages::json::{Written, for_clients};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

use crate::answer::raw;
use crate::openapi::{Operation, Reply};

/// A streamed 200 response with the JSON of a `T`, which is an object whose only field is a list.
pub(crate) struct Streamed<T>(Body, Written, PhantomData<T>);

impl<T> Streamed<T> {
    /// Streams `items` as the list in `field`. They are produced and encoded on the caller's runtime, as fast as the
    /// client reads. A failure breaks the connection, so that a client cannot mistake a partial list for the whole.
    pub(crate) fn list(
        field: &str,
        items: impl Stream<Item: Serialize> + Send + Unpin + 'static,
    ) -> Self {
        let runtime = Handle::current();
        let head = format!("{{\"{field}\":[").into_bytes();
        let written = Written::default();
        let adding = Arc::new(written.clone());
        let pieces = stream::try_unfold(Some((items, "")), move |rest| {
            let piece =
                AbortOnDropHandle::new(runtime.spawn(next_piece(rest, Arc::clone(&adding))));
            async { piece.await? }
        });
        let body = Body::from_stream(stream::iter([Ok(head)]).chain(pieces));
        Self(body, written, PhantomData)
    }
}

/// The state of a JSON array that is being streamed in a response: the items not yet sent, and the separator to write
/// before the next item. `None` once the array is closed.
type Rest<S> = Option<(S, &'static str)>;

async fn next_piece<S>(
    rest: Rest<S>,
    written: Arc<Written>,
) -> io::Result<Option<(Vec<u8>, Rest<S>)>>
where
    S: Stream<Item: Serialize> + Unpin,
{
    let Some((mut items, separator)) = rest else {
        return Ok(None);
    };
    let Some(item) = items.next().await else {
        return Ok(Some((b"]}\n".to_vec(), None)));
    };
    let mut piece = separator.as_bytes().to_vec();
    let (encoded, messages) = for_clients(|| serde_json::to_writer(&mut piece, &item));
    encoded?;
    written.add(messages);
    Ok(Some((piece, Some((items, ",")))))
}

impl<T> IntoResponse for Streamed<T> {
    fn into_response(self) -> Response {
        let mut response = raw(StatusCode::OK, self.0);
        response.extensions_mut().insert(self.1);
        response
    }
}

impl<T: JsonSchema> Reply for Streamed<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.answers::<T>(200);
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    fn body(items: impl Iterator<Item = u32> + Send + 'static) -> Body {
        Streamed::<()>::list("all", stream::iter(items)).0
    }

    #[tokio::test]
    async fn a_list_of_any_length_is_json() {
        for (count, json) in [(0, "[]"), (1, "[0]"), (3, "[0,1,2]")] {
            let bytes = body(0..count).collect().await.unwrap().to_bytes();
            assert_eq!(bytes, format!("{{\"all\":{json}}}\n"));
        }
    }

    #[tokio::test]
    async fn items_are_produced_lazily_and_a_failure_aborts_the_body() {
        let mut body = body((0..3).inspect(|item| assert!(*item < 1, "on purpose")));
        for piece in ["{\"all\":[", "0"] {
            let frame = body.frame().await.unwrap().unwrap();
            assert_eq!(frame.into_data().unwrap(), piece);
        }
        assert!(body.frame().await.unwrap().is_err());
    }
}
