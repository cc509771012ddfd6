//! The data routes of the KV compatibility API: `/write`, `/read` and `/read-all`. They only access users' keys
//! ([`Space::User`]).

use std::borrow::Cow;
use std::io::Write as _;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream;
use http::{HeaderName, StatusCode, Uri};
use portolan_access::{Identity, Scope, Target, Verb, decide};
use portolan_consensus::{Consistency, Key, Limits, Record, Space, State as Keys, Txn};
use portolan_types::message;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use crate::computed::encoded;
use crate::error::header_safe;
use crate::identity::Client;
use crate::kv::ENCODED;
use crate::openapi::Operation;
use crate::params::Freshness;
use crate::{ApiError, Shared, json};

/// The header with the reason for an `"Err"` of `/write`.
const REASON: HeaderName = HeaderName::from_static("portolan-error");

/// The most bytes that JSON needs for one byte of text: `\u0001`.
const ESCAPED: usize = 6;

/// The size of one chunk of the streamed response to `/read-all`, in bytes.
const CHUNK: usize = 64 << 10;
/// The maximum number of keys scanned for one chunk of `/read-all`. It bounds the work when the client may read none of
/// them.
const CHUNK_KEYS: usize = 4_096;

const WRITE_EXAMPLE: &str =
    r#"{"Put":{"key":"<text>","value":"<text>"}} or {"Del":{"key":"<text>"}}"#;
const READ_EXAMPLE: &str = r#"the key as a JSON string: "<text>""#;

#[derive(Deserialize, JsonSchema)]
enum Write<'a> {
    #[serde(borrow)]
    Put(Put<'a>),
    #[serde(borrow)]
    Del(Del<'a>),
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Put<'a> {
    #[serde(borrow)]
    key: Cow<'a, str>,
    #[serde(borrow)]
    value: Cow<'a, str>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Del<'a> {
    #[serde(borrow)]
    key: Cow<'a, str>,
}

/// A JSON string, borrowed from the body unless it is escaped (a plain `Cow` is always owned).
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// `POST /write`
pub(crate) async fn write(State(state): Shared, request: Request) -> Result<Response, WriteError> {
    let client = Client::of(request.extensions())?;
    let body = json::read(request, largest_write(&state.limits)).await?;
    let write: Write<'_> = json::parse(&body, WRITE_EXAMPLE)?;
    let (Write::Put(Put { key, .. }) | Write::Del(Del { key })) = &write;
    client.may(Scope::Keys, Verb::Write, Target::One(key))?;
    let txn = match write {
        // The value is copied: a slice of the body would keep the connection's whole read buffer
        // alive for as long as the store holds the value.
        Write::Put(Put { key, value }) => {
            Txn::new().put(Space::User, &*key, Bytes::copy_from_slice(value.as_bytes()))
        }
        Write::Del(Del { key }) => Txn::new().delete(Space::User, &*key),
    };
    state.member.txn(txn).await?;
    Ok(json::raw(StatusCode::OK, r#""OK""#))
}

/// `POST /read`
pub(crate) async fn read(State(state): Shared, request: Request) -> Result<Response, ReadError> {
    let consistency = consistency(request.uri())?;
    let client = Client::of(request.extensions())?;
    let body = json::read(request, largest_key(&state.limits)).await?;
    let Text(key) = json::parse(&body, READ_EXAMPLE)?;
    client.may(Scope::Keys, Verb::Read, Target::One(&key))?;
    let record = state.member.get(Space::User, &key, consistency).await?;
    let length = record.as_ref().map_or(0, |it| it.value.len());
    client.reserve(ENCODED * length).await?;
    let encode = move || {
        let mut answer = Vec::with_capacity(length + 16);
        answer.extend_from_slice(br#"{"OK":"#);
        write_text(&mut answer, &record.as_ref().map_or_else(Cow::default, text));
        answer.push(b'}');
        answer
    };
    Ok(json::raw(StatusCode::OK, encoded(length, encode).await?))
}

/// `GET /read-all`: all keys that the client may read, in order and at one revision.
///
/// The response is streamed from a snapshot that shares its data with the store, so its memory use does not depend on
/// the number of keys.
pub(crate) async fn read_all(
    State(state): Shared,
    client: Client,
    uri: Uri,
) -> Result<Response, ReadError> {
    let consistency = consistency(&uri)?;
    let pieces = JsonChunks::new(state.member.state(consistency).await?, client.identity);
    // Always encode on a blocking thread, because a chunk of the response can contain a KV value of any length.
    let pieces = stream::try_unfold(pieces, async |mut pieces| {
        let next = encoded(usize::MAX, move || pieces.next().map(|piece| (piece, pieces))).await;
        next.map_err(|error| std::io::Error::other(error.message))
    });
    let body = Body::from_stream(pieces);
    Ok(json::raw(StatusCode::OK, body))
}

pub(crate) fn describe_write(operation: &mut Operation<'_>) {
    operation.takes::<Write<'_>>();
    answers(operation, json!({"type": "string", "const": "OK"}));
}

pub(crate) fn describe_read(operation: &mut Operation<'_>) {
    operation.takes::<String>();
    let value = json!({"type": "string", "description": "Empty if the key does not exist."});
    reads(operation, value);
}

pub(crate) fn describe_read_all(operation: &mut Operation<'_>) {
    let fields = json!({"k": {"type": "string"}, "v": {"type": "string"}});
    let pair = json!({"type": "object", "required": ["k", "v"], "properties": fields});
    reads(operation, json!({"type": "array", "items": pair}));
}

fn reads(operation: &mut Operation<'_>, found: serde_json::Value) {
    operation.query::<Freshness>();
    let schema = json!({"type": "object", "required": ["OK"], "properties": {"OK": found}});
    answers(operation, schema);
}

/// Describes a 200 response with a hand-written schema, because the responses of the KV compatibility API have no serde
/// type.
fn answers(operation: &mut Operation<'_>, schema: serde_json::Value) {
    operation.response(200)["content"]["application/json"]["schema"] = schema;
}

/// The JSON of `/read-all`, in pieces of about [`CHUNK`].
struct JsonChunks {
    keys: Keys,
    reader: Identity,
    at: Cursor,
    /// The separator before the next key-value pair: empty at first, then a comma.
    separator: &'static str,
}

enum Cursor {
    Start,
    Before(Key),
    End,
}

impl JsonChunks {
    fn new(keys: Keys, reader: Identity) -> Self {
        Self { keys, reader, at: Cursor::Start, separator: "" }
    }
}

impl Iterator for JsonChunks {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let (mut piece, start) = match std::mem::replace(&mut self.at, Cursor::End) {
            Cursor::Start => (br#"{"OK":["#.to_vec(), Key::default()),
            Cursor::Before(key) => (Vec::with_capacity(CHUNK), key),
            Cursor::End => return None,
        };
        let role = self.reader.role();
        for (seen, (key, record)) in self.keys.range(Space::User, "", &start).enumerate() {
            if piece.len() >= CHUNK || seen == CHUNK_KEYS {
                self.at = Cursor::Before(key);
                return Some(piece.into());
            }
            if decide(role, Scope::Keys, Verb::Read, Target::One(&key)).is_err() {
                continue;
            }
            piece.extend_from_slice(self.separator.as_bytes());
            self.separator = ",";
            piece.extend_from_slice(br#"{"k":"#);
            write_text(&mut piece, &key);
            piece.extend_from_slice(br#","v":"#);
            write_text(&mut piece, &text(&record));
            piece.push(b'}');
        }
        piece.extend_from_slice(b"]}");
        Some(piece.into())
    }
}

/// The value of a KV entry, as text. Bytes that are not UTF-8, which only the native API writes, become U+FFFD.
fn text(record: &Record) -> Cow<'_, str> {
    // Try `from_utf8` first: for valid text it is faster than the lossy conversion.
    match str::from_utf8(&record.value) {
        Ok(text) => text.into(),
        Err(_) => String::from_utf8_lossy(&record.value),
    }
}

/// Appends a JSON string.
fn write_text(out: &mut Vec<u8>, text: &str) {
    // serde_json looks at one byte at a time. This test has no early exit, so it compiles to vector instructions.
    let is_special = |byte: u8| (byte < b' ') | (byte == b'"') | (byte == b'\\');
    if !text.bytes().fold(false, |found, byte| found | is_special(byte)) {
        out.push(b'"');
        out.extend_from_slice(text.as_bytes());
        out.push(b'"');
    } else if serde_json::to_writer(&mut *out, text).is_err() {
        // Writing into memory does not fail. If it ever did, the answer would still be JSON.
        let _ = out.write_all(br#""""#);
    }
}

fn largest_write(limits: &Limits) -> usize {
    ESCAPED * (limits.max_key_bytes + limits.max_value_bytes) + 1024
}

fn largest_key(limits: &Limits) -> usize {
    ESCAPED * limits.max_key_bytes + 1024
}

/// The consistency that the query asks for: `?consistency=stale`, otherwise linearizable.
fn consistency(uri: &Uri) -> Result<Consistency, ApiError> {
    let mut pairs = uri.query().unwrap_or_default().split('&');
    let asked = pairs.find_map(|pair| pair.strip_prefix("consistency="));
    match asked {
        None | Some("linearizable") => Ok(Consistency::Linearizable),
        Some("stale") => Ok(Consistency::Stale),
        Some(other) => Err(ApiError::new(
            StatusCode::BAD_REQUEST,
            "unknown_consistency",
            message!(
                "api-consistency-linearizable-stale-not",
                "consistency is \"linearizable\" or \"stale\", not {other:?}"
            ),
        )
        .at("query")),
    }
}

/// A failed `/write`: the JSON string `"Err"`, with the reason in a header.
pub(crate) struct WriteError(ApiError);

impl<E: Into<ApiError>> From<E> for WriteError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for WriteError {
    fn into_response(self) -> Response {
        let reason = header_safe(&self.0.sentence());
        ([(REASON, reason)], self.0.respond_with("Err")).into_response()
    }
}

/// A failed `/read` or `/read-all`: `{"err":"<reason>"}`.
pub(crate) struct ReadError(ApiError);

impl<E: Into<ApiError>> From<E> for ReadError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for ReadError {
    fn into_response(self) -> Response {
        self.0.respond_with(&json!({"err": self.0.sentence()}))
    }
}

#[cfg(test)]
mod tests {
    use portolan_consensus::Revision;

    use super::*;

    fn pieces(items: Vec<(Key, Record)>) -> Vec<Bytes> {
        let mut keys = Keys::default();
        for (key, record) in items {
            keys.set(Space::User, key, Some(record));
        }
        JsonChunks::new(keys, Identity::anonymous()).collect()
    }

    fn item(key: &str, value: &str) -> (Key, Record) {
        let revision = Revision(1);
        let value = Bytes::copy_from_slice(value.as_bytes());
        (key.into(), Record { value, created: revision, modified: revision })
    }

    #[test]
    fn each_character_is_written_as_serde_json_writes_it() {
        for text in ('\0'..='é').map(|it| format!("{0}{it}{0}", "v".repeat(40))) {
            let mut written = Vec::new();
            write_text(&mut written, &text);
            assert_eq!(written, serde_json::to_vec(&text).unwrap());
        }
    }

    #[test]
    fn read_all_is_one_document_however_many_pieces() {
        assert_eq!(pieces(vec![]).concat(), br#"{"OK":[]}"#);
        assert_eq!(
            pieces(vec![item("a", "1"), item("b\"", "é\n")]).concat(),
            r#"{"OK":[{"k":"a","v":"1"},{"k":"b\"","v":"é\n"}]}"#.as_bytes()
        );

        let many: Vec<_> = (0..5000).map(|n| item(&format!("{n:04}"), &"v".repeat(100))).collect();
        let pieces = pieces(many);
        assert!(pieces.len() > 5, "{} pieces", pieces.len());
        assert!(pieces.iter().all(|piece| piece.len() < CHUNK + 1024));
        let document: serde_json::Value = serde_json::from_slice(&pieces.concat()).unwrap();
        let read = document["OK"].as_array().unwrap();
        assert_eq!(read.len(), 5000);
        assert_eq!(read[4999]["k"], "4999");
    }

    #[test]
    fn a_last_item_that_fills_its_piece_still_closes_the_document() {
        let pieces = pieces(vec![item("a", &"v".repeat(CHUNK))]);
        assert!(serde_json::from_slice::<serde_json::Value>(&pieces.concat()).is_ok());
    }

    #[test]
    fn plain_text_is_borrowed_from_the_body() {
        let body = br#"{"Put":{"key":"k","value":"plain"}}"#;
        let Ok(Write::Put(put)) = json::parse(body, WRITE_EXAMPLE) else { panic!("not a put") };
        assert!(matches!(put.value, Cow::Borrowed("plain")));
        let Ok(Text(key)) = json::parse(br#""k""#, READ_EXAMPLE) else { panic!("not a text") };
        assert!(matches!(key, Cow::Borrowed("k")));
        let Ok(Text(key)) = json::parse(br#""\u006b""#, READ_EXAMPLE) else { panic!("not a text") };
        assert_eq!(key, "k");
    }

    #[test]
    fn consistency_must_be_linearizable_or_stale() {
        let of = |query: &str| consistency(&format!("/read{query}").parse().unwrap());
        assert_eq!(of("").unwrap(), Consistency::Linearizable);
        assert_eq!(of("?consistency=linearizable").unwrap(), Consistency::Linearizable);
        assert_eq!(of("?a=b&consistency=stale").unwrap(), Consistency::Stale);
        assert_eq!(of("?consistency=eventual").unwrap_err().status, StatusCode::BAD_REQUEST);
    }
}
