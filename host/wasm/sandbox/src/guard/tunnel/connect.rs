//! A tunnel through an HTTP proxy (RFC 9110, 9.3.6).

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::header::{HOST, PROXY_AUTHORIZATION, USER_AGENT};
use http::{HeaderValue, Request, StatusCode};
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use portolan_types::{Message, message};
use secrecy::ExposeSecret as _;
use tokio_util::task::AbortOnDropHandle;
use url::Host;
use zeroize::Zeroizing;

use super::{Refusal, Stream};
use crate::access::Login;
use crate::guard::client;

/// The maximum size of the proxy's response to CONNECT, in bytes.
const LONGEST_HEAD: usize = 64 << 10;

pub(super) async fn open(
    stream: Stream,
    host: &Host,
    port: u16,
    login: Option<&Login>,
) -> Result<Stream, Refusal> {
    let target = format!("{host}:{port}");
    let mut request =
        Request::connect(&target).header(HOST, &target).header(USER_AGENT, client::USER_AGENT);
    if let Some(login) = login {
        request = request.header(PROXY_AUTHORIZATION, basic(login)?);
    }
    let request = request.body(Empty::<Bytes>::new()).map_err(garbled)?;
    let handshake = http1::Builder::new()
        .title_case_headers(true)
        .max_buf_size(LONGEST_HEAD)
        .handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(garbled)?;
    let _driving = AbortOnDropHandle::new(tokio::spawn(connection.with_upgrades()));
    let response = sender.send_request(request).await.map_err(garbled)?;
    match response.status() {
        // Tinyproxy answers a wrong password with 401.
        StatusCode::PROXY_AUTHENTICATION_REQUIRED | StatusCode::UNAUTHORIZED => {
            return Err(Refusal::of_login(login));
        }
        status if !status.is_success() => {
            let reason = message!(
                "check-it-answers-status",
                "it answers {status}",
                status = Message::verbatim(status)
            );
            return Err(Refusal::Target { target, reason });
        }
        _ => {}
    }
    let upgraded = hyper::upgrade::on(response).await.map_err(garbled)?;
    let parts = upgraded.downcast::<TokioIo<Stream>>().map_err(garbled)?;
    // In TLS, HTTP and DNS the client speaks first, so any bytes after the proxy's response are an error.
    match parts.read_buf.is_empty() {
        true => Ok(parts.io.into_inner()),
        false => Err(garbled(())),
    }
}

fn basic(login: &Login) -> Result<HeaderValue, Refusal> {
    let pair = [login.user.expose_secret(), login.password.expose_secret()].join(":");
    let text = Zeroizing::new(format!("Basic {}", STANDARD.encode(Zeroizing::new(pair))));
    let mut value = HeaderValue::from_str(&text).map_err(garbled)?;
    value.set_sensitive(true);
    Ok(value)
}

fn garbled<E>(_: E) -> Refusal {
    Refusal::Garbled("HTTP")
}
