//! Sends calls of the API as HTTP requests, and reads their responses.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::BoxFuture;
use reqwest::header::HeaderMap;
use reqwest::{Method, Response, Url};

use crate::client::error::{CallError, SetupError};
use crate::client::link::{Link, Outgoing};
use crate::client::login::Login;
use crate::client::members::Members;
use crate::client::reply::Reply;
use crate::client::stream::EventStream;
use crate::resource::segment;
use crate::{Call, Precondition, SUBJECT_HEADER, Via};

/// The header with a file's signature, in base64.
const SIGNATURE: &str = "portolan-signature";
/// The maximum number of server addresses. It exceeds the size of any group.
const MAX_SERVERS: usize = 32;
/// The maximum length in bytes of the key or zone name that is sent in the header `portolan-subject`. A longer name is
/// not sent, so that it cannot make the headers too large.
const MAX_SUBJECT: usize = 256;

/// The number of retries, and the pause between them, while a member is still preparing something.
const REPEATS: (u32, Duration) = (600, Duration::from_millis(500));

/// A client of a group's HTTP API.
#[derive(Debug, Clone)]
pub struct Client {
    members: Arc<Members>,
    on_wait: Option<fn(&str)>,
}

impl Client {
    /// A client of the members at these URLs, which it tries in turn.
    pub fn new(servers: &[Url], login: &Login) -> Result<Self, SetupError> {
        if !(1..=MAX_SERVERS).contains(&servers.len()) {
            let reason = format!("name 1 to {MAX_SERVERS} addresses, not {}", servers.len());
            return Err(SetupError::Usage(reason));
        }
        let links = servers.iter().map(|server| Link::new(server, login));
        let members = Arc::new(Members::new(links.collect::<Result<_, _>>()?));
        Ok(Self { members, on_wait: None })
    }

    /// Makes the client wait and retry while a plugin is being compiled. `notify` gets the reason once per request.
    #[must_use]
    pub fn waiting(self, notify: fn(&str)) -> Self {
        Self { on_wait: Some(notify), ..self }
    }

    /// Sends a request, and waits for its whole answer.
    pub async fn call<A>(&self, call: Call<A>) -> Result<Reply<A>, CallError> {
        self.reply(outgoing(call.untyped())).await.map(Reply::cast)
    }

    /// Sends a file as the body of a request, with the text of its signature file in a header.
    pub async fn upload<A>(
        &self,
        call: Call<A>,
        file: Vec<u8>,
        signature: Option<&str>,
    ) -> Result<Reply<A>, CallError> {
        let mut request = outgoing(call.untyped());
        request.body = Some(file.into());
        let signature = signature.map(|text| (SIGNATURE, STANDARD.encode(text)));
        request.headers.extend(signature);
        self.reply(request).await.map(Reply::cast)
    }

    /// Sends a `GET` and returns the raw headers and body, for responses that are not JSON.
    pub async fn bytes(&self, path: &str) -> Result<(HeaderMap, Vec<u8>), CallError> {
        self.exchange(get(path, false)).await
    }

    /// Starts a download, without a time limit.
    pub async fn download(&self, path: &str) -> Result<Response, CallError> {
        Ok(self.members.send(&get(path, true)).await?.1)
    }

    /// Opens a stream of server-sent events that starts after the event `last`.
    pub async fn listen(&self, path: &str, last: Option<&str>) -> Result<EventStream, CallError> {
        let mut request = get(path, true);
        let headers = &mut request.headers;
        headers.push(("accept", "text/event-stream".to_owned()));
        headers.extend(last.map(|last| ("last-event-id", last.to_owned())));
        let (member, response, _) = self.members.send(&request).await?;
        Ok(EventStream { members: Arc::clone(&self.members), member, response })
    }

    /// Converts an error during a download into a `CallError` that names the member.
    pub fn unreachable(&self, error: &reqwest::Error) -> CallError {
        self.members.link(self.members.current()).unreachable(error)
    }

    /// Sends a request and parses its reply. The future is boxed, because each of hundreds of callers would otherwise
    /// embed all of it.
    fn reply(&self, request: Outgoing) -> BoxFuture<'_, Result<Reply<()>, CallError>> {
        Box::pin(async move {
            let (headers, body) = self.exchange(request).await?;
            Reply::parse(&headers, &body)
        })
    }

    async fn exchange(&self, request: Outgoing) -> Result<(HeaderMap, Vec<u8>), CallError> {
        let mut sent = self.members.send(&request).await;
        for repeat in 0..REPEATS.0 {
            let preparation = sent.as_ref().err().and_then(CallError::preparation);
            let Some((reason, notify)) = preparation.zip(self.on_wait) else { break };
            if repeat == 0 {
                notify(reason);
            }
            tokio::time::sleep(REPEATS.1).await;
            sent = self.members.send(&request).await;
        }
        let (_, response, body) = sent?;
        Ok((response.headers().clone(), body))
    }
}

fn get(path: &str, is_stream: bool) -> Outgoing {
    Outgoing { is_stream, ..outgoing(Call::<()>::new(Method::GET, path)) }
}

fn outgoing(call: Call<()>) -> Outgoing {
    let json = call.body.as_ref();
    let json = json.map(|_| ("content-type", "application/json".to_owned()));
    let precondition = call.precondition.map(|it| match it {
        Precondition::Absent => ("if-none-match", "*".to_owned()),
        Precondition::Unchanged(tag) => ("if-match", tag),
    });
    let subject = call.subject.filter(|name| name.len() <= MAX_SUBJECT);
    let subject = subject.map(|name| (SUBJECT_HEADER, segment(&name)));
    let via = call.via.map(|it| (Via::HEADER, it.as_str().to_owned()));
    Outgoing {
        method: call.method,
        path: call.path,
        headers: Vec::from_iter([json, precondition, subject, via].into_iter().flatten()),
        body: call.body.map(|body| body.to_string().into()),
        is_stream: false,
    }
}
