//! Sends one HTTPS request to a daemon that is identified by a certificate fingerprint.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, header};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;
use portolan_tls::{ANY_MEMBER, Fingerprint, pinned};
use portolan_types::{Message, ToMessage};
use rustls::pki_types::ServerName;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::certificates::clocks;
use crate::transport::dial;

/// The timeout of a request. It is longer than a member waits for a leader, so that the member's answer arrives.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The size limit for an answer, well above that of any valid answer.
const LONGEST_ANSWER: usize = 1 << 20;

/// Why an HTTPS request to another daemon failed.
#[derive(Debug, thiserror::Error, ToMessage)]
pub(super) enum PostError {
    /// The daemon did not answer. The request may or may not have arrived.
    #[error("{0}")]
    Unreachable(String),
    /// The daemon presented a different TLS certificate than expected, so the request was not sent.
    #[error("it presents another certificate: {0}")]
    Untrusted(String),
    /// The daemon's certificate is not valid by this machine's clock. Nothing was sent.
    #[error("{0}")]
    Clocks(Message),
    /// The daemon answered with an error.
    #[error("{message}")]
    Refused { status: u16, message: String },
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Sends a request to the daemon at `addr`, if it presents the certificate `expected` or one issued by that
/// certificate.
pub(super) async fn post<T: Serialize, R: DeserializeOwned>(
    addr: &str,
    expected: Fingerprint,
    path: &str,
    body: &T,
) -> Result<R, PostError> {
    let unreachable = |error: Failure| PostError::Unreachable(error.to_string());
    let body = serde_json::to_vec(body).map_err(|error| unreachable(error.into()))?;
    let exchange = exchange(addr, expected, path, body.into());
    let (status, answer) = match tokio::time::timeout(TIMEOUT, exchange).await {
        Ok(answered) => answered?,
        Err(_) => return Err(unreachable("it does not answer in time".into())),
    };
    if !(200..300).contains(&status) {
        let answer: serde_json::Value = serde_json::from_slice(&answer).unwrap_or_default();
        let message = answer["error"]["message"].as_str();
        return Err(PostError::Refused {
            status,
            message: match message {
                Some(message) => message.to_owned(),
                None => format!("it answers with the HTTP status {status}"),
            },
        });
    }
    serde_json::from_slice(&answer).map_err(|error| unreachable(error.into()))
}

async fn exchange(
    addr: &str,
    expected: Fingerprint,
    path: &str,
    body: Bytes,
) -> Result<(u16, Bytes), PostError> {
    let unreachable = |error: Failure| PostError::Unreachable(error.to_string());
    let config = pinned(expected).map_err(|error| unreachable(error.into()))?;
    let name = ServerName::try_from(ANY_MEMBER).map_err(|error| unreachable(error.into()))?;
    let stream = dial::secure(addr, name, &Arc::new(config)).await;
    let stream = stream.map_err(|error| match clocks::explain(&error) {
        Some(reason) => PostError::Clocks(reason),
        None if dial::is_untrusted(&error) => PostError::Untrusted(error.to_string()),
        None => unreachable(error.into()),
    })?;
    let answered = async {
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let request = Request::post(path)
            .header(header::HOST, addr)
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::CONNECTION, "close")
            .body(Full::new(body))?;
        let response = sender.send_request(request).await?;
        let status = response.status().as_u16();
        let answer = Limited::new(response.into_body(), LONGEST_ANSWER);
        Ok::<_, Failure>((status, answer.collect().await?.to_bytes()))
    };
    answered.await.map_err(unreachable)
}
