//! Implements the plugin interfaces `http` and `wasi:http` by delegating to the `Guard`, which checks and sends all
//! network requests.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method};
use http_body_util::{BodyExt, Full, Limited};
use portolan_types::{Message, ToMessage as _, message};
use wasmtime_wasi_http::{Error as WasiHttpError, RequestOptions, WasiBody, WasiHttpHooks};

use super::{Outgoing, State, credentials::parts};
use crate::guard::{Budget, HttpError, Request, Response};
use crate::log::quoted;
use crate::wit::portolan::plugin::http as wit_http;

/// The chunk size for reading a plugin's `wasi:http` request body.
const BODY_CHUNK: usize = 64 << 10;

impl Outgoing {
    async fn send(&self, request: Request) -> Result<wit_http::Response, wit_http::Error> {
        let response = self.binding.guard.send(&self.budget, request).await?;
        let text = |(name, value)| Some((name, String::from_utf8(value).ok()?));
        Ok(wit_http::Response {
            status: response.status.as_u16(),
            headers: response.headers.into_iter().filter_map(text).collect(),
            body: response.body,
        })
    }
}

impl wit_http::Host for State {
    async fn send(
        &mut self,
        request: wit_http::Request,
    ) -> Result<wit_http::Response, wit_http::Error> {
        let headers = request.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let request = Request::plain(method(request.method), request.url, headers, request.body)?;
        self.hooks.send(request).await
    }

    async fn send_parts(
        &mut self,
        request: wit_http::PartsRequest,
    ) -> Result<wit_http::Response, wit_http::Error> {
        let headers = request.headers.into_iter();
        let request = Request {
            method: method(request.method),
            url: parts(request.url),
            headers: headers.map(|(name, value)| (name, parts(value))).collect(),
            body: parts(request.body),
        };
        self.hooks.send(request).await
    }
}

fn method(method: wit_http::Method) -> Method {
    match method {
        wit_http::Method::Get => Method::GET,
        wit_http::Method::Head => Method::HEAD,
        wit_http::Method::Post => Method::POST,
        wit_http::Method::Put => Method::PUT,
        wit_http::Method::Patch => Method::PATCH,
        wit_http::Method::Delete => Method::DELETE,
    }
}

impl From<HttpError> for wit_http::Error {
    fn from(error: HttpError) -> Self {
        match error {
            HttpError::Denied(text) => Self::Denied(text.as_str().into()),
            HttpError::Invalid(text) => Self::Invalid(text.as_str().into()),
            HttpError::Limit(text) => Self::Limit(text.as_str().into()),
            HttpError::NotSent(text) => Self::NotSent(text.as_str().into()),
            HttpError::Interrupted(text) => Self::Interrupted(text.as_str().into()),
        }
    }
}

/// A future that resolves when the transfer of a body has finished.
type Done = Box<dyn Future<Output = Result<(), WasiHttpError>> + Send>;
type Sent = Result<(http::Response<WasiBody>, Done), WasiHttpError>;

impl WasiHttpHooks for Outgoing {
    fn set_host_header(&mut self) -> bool {
        false
    }

    fn p2_outgoing_body_chunk_size(&mut self) -> usize {
        BODY_CHUNK
    }

    fn send_request(
        &mut self,
        request: http::Request<WasiBody>,
        _options: Option<RequestOptions>,
        _processed: Done,
    ) -> Box<dyn Future<Output = Sent> + Send> {
        let (binding, budget) = (self.binding.clone(), self.budget.clone());
        Box::new(async move {
            let (parts, body) = request.into_parts();
            // Read the whole request body before sending. Streaming it while the plugin is still writing makes plugins
            // fail at times with a reset connection.
            let body = Limited::new(body, budget.sendable())
                .collect()
                .await
                .map_err(|error| {
                    refused(&budget, message!("plugin-request-body", "the request's body: {error}"))
                })?
                .to_bytes();
            let headers = parts
                .headers
                .iter()
                .filter(|(name, _)| **name != http::header::CONTENT_LENGTH)
                .map(|(name, value)| (name.as_str(), value.as_bytes()));
            let request = Request::plain(parts.method, parts.uri.to_string(), headers, body.into());
            let request = request.map_err(|error| refused(&budget, error.to_message()))?;
            let sent = binding.guard.send(&budget, request).await;
            let response = sent.map_err(|error| match error {
                HttpError::NotSent(_) => WasiHttpError::DestinationUnavailable,
                HttpError::Interrupted(_) => WasiHttpError::ConnectionTerminated,
                // Use `InternalError`, because it is the only `wasi:http` error that carries a text, and the operator
                // needs that text.
                HttpError::Denied(text) => WasiHttpError::InternalError(Some(text.as_str().into())),
                HttpError::Invalid(text) | HttpError::Limit(text) => refused(&budget, text),
            })?;
            let nothing_left: Done = Box::new(async { Ok(()) });
            Ok((whole(response), nothing_left))
        })
    }
}

/// Builds the `wasi:http` error for a plugin's request that is invalid or exceeds a limit. To the plugin, this error
/// looks the same as the one for a forbidden host. So the sandbox also records the request as denied.
fn refused(budget: &Budget, text: Message) -> WasiHttpError {
    budget.deny(&Message::verbatim(quoted(&text)));
    WasiHttpError::InternalError(Some(text.as_str().into()))
}

fn whole(response: Response) -> http::Response<WasiBody> {
    let body = Full::new(Bytes::from(response.body)).map_err(|never| match never {}).boxed_unsync();
    let mut whole = http::Response::new(body);
    *whole.status_mut() = response.status;
    let header =
        |(name, value)| HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
    *whole.headers_mut() = response.headers.into_iter().filter_map(header).collect();
    whole
}
