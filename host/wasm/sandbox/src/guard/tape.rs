//! Records the HTTP exchanges of plugins, and replays them without a service.

use std::collections::VecDeque;
use std::fmt;

use http::StatusCode;
use parking_lot::Mutex;
use portolan_credentials::{Mask, Part};
use portolan_types::message;
use serde::{Deserialize, Serialize};

use super::message::{HttpError, Request, Response};

/// How many of the most recent signatures are masked in a recording.
const SIGNATURES: usize = 4;

/// A request without its headers, and its response. Credentials and signatures are masked in both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exchange {
    /// The method, URL and body, separated by spaces. In a replay, `…` matches any text.
    pub request: String,
    /// The status of the response.
    pub status: u16,
    pub headers: Vec<(String, String)>,
    /// The body of the response, as text.
    pub body: String,
}

/// A recording of HTTP exchanges, in order. It is either being recorded or being replayed.
#[derive(Default)]
pub struct Tape(Mutex<TapeState>);

impl fmt::Debug for Tape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tape").finish_non_exhaustive()
    }
}

#[derive(Default)]
struct TapeState {
    exchanges: Vec<Exchange>,
    /// The index of the next exchange to replay. `None` while recording.
    position: Option<usize>,
    signatures: VecDeque<Vec<u8>>,
    /// How many more bytes of requests and responses can be recorded, if there is a limit.
    room: Option<usize>,
}

impl Tape {
    /// A tape that answers requests from `exchanges` instead of the real service. `Tape::default()` records instead.
    pub fn replaying(exchanges: Vec<Exchange>) -> Self {
        Self(Mutex::new(TapeState { exchanges, position: Some(0), ..TapeState::default() }))
    }

    /// A tape that records up to `bytes` bytes.
    pub fn of_bytes(bytes: usize) -> Self {
        Self(Mutex::new(TapeState { room: Some(bytes), ..TapeState::default() }))
    }

    /// Whether this recording of a plugin's requests and responses has dropped one because it reached its size limit.
    pub fn is_full(&self) -> bool {
        self.0.lock().room == Some(0)
    }

    /// The exchanges recorded so far.
    pub fn exchanges(&self) -> Vec<Exchange> {
        self.0.lock().exchanges.clone()
    }

    pub(super) fn signed(&self, signature: &[u8]) {
        let signatures = &mut self.0.lock().signatures;
        signatures.push_front(signature.into());
        signatures.truncate(SIGNATURES);
    }

    pub(super) fn record(&self, request: &Request, response: &Response) {
        let mut state = self.0.lock();
        let (outline, headers) = (outline(request), response.headers.iter());
        let headers: usize = headers.map(|(name, value)| name.len() + value.len()).sum();
        let bytes = outline.len() + headers + response.body.len();
        state.room = state.room.map(|room| room.saturating_sub(bytes));
        if state.position.is_some() || state.room == Some(0) {
            return;
        }
        let mask = state.mask();
        let text = |bytes: &[u8]| mask.text(&String::from_utf8_lossy(bytes));
        let header = |(name, value): &(String, Vec<u8>)| match (
            name.as_str(),
            text(value).split_once('='),
        ) {
            // Mask the value of every cookie, because any of them may be a session token.
            ("set-cookie", Some((cookie, _))) => (name.clone(), format!("{cookie}=[masked]")),
            _ => (name.clone(), text(value)),
        };
        state.exchanges.push(Exchange {
            request: mask.text(&outline),
            status: response.status.as_u16(),
            headers: response.headers.iter().map(header).collect(),
            body: text(&response.body),
        });
    }

    /// The recorded response to a request. `None` if the tape is not replaying.
    ///
    /// A replay may skip recorded requests that repeat earlier ones, such as a second login. The plugin might not
    /// repeat them, because its tokens do not expire during a fast replay.
    pub(super) fn play(&self, request: &Request) -> Option<Result<Response, HttpError>> {
        let mut state = self.0.lock();
        let from = state.position?;
        let asked = state.mask().text(&outline(request));
        let (played, rest) = state.exchanges.split_at(from);
        let is_new = |next: &Exchange| played.iter().all(|it| it.request != next.request);
        let found = rest.iter().position(|next| fits(&next.request, &asked) || is_new(next));
        let Some(skipped) = found.filter(|at| fits(&rest[*at].request, &asked)) else {
            let recorded = rest.first().map_or("nothing more", |next| &next.request);
            return Some(Err(HttpError::Invalid(message!(
                "plugin-request-recording-record-again-write",
                "request {from} is `{asked}`, but the recording has `{recorded}`; record again, or write `…` there for \
                 what varies",
                from = from + 1
            ))));
        };
        let Exchange { status, headers, body, .. } = rest[skipped].clone();
        state.position = Some(from + skipped + 1);
        Some(Ok(Response {
            status: StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY),
            headers: headers.into_iter().map(|(name, value)| (name, value.into())).collect(),
            body: body.into(),
        }))
    }
}

impl TapeState {
    fn mask(&self) -> Mask {
        Mask::new(self.signatures.iter().map(Vec::as_slice))
    }
}

fn outline(request: &Request) -> String {
    let (url, body) = (Part::outline(&request.url), Part::outline(&request.body));
    format!("{} {url} {body}", request.method).trim_end().to_owned()
}

/// Whether a text matches a pattern in which `…` matches any text.
fn fits(pattern: &str, text: &str) -> bool {
    let mut pieces = pattern.split('…');
    let (Some(first), Some(last)) = (pieces.next(), pieces.next_back()) else {
        return pattern == text;
    };
    let middle = text.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    middle
        .and_then(|middle| pieces.try_fold(middle, |rest, piece| Some(rest.split_once(piece)?.1)))
        .is_some()
}
