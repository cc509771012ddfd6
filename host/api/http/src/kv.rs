//! The key-value API: `/api/v1/kv`. A single value is sent as the raw body, and several are sent as JSON.

pub(crate) mod leases;
pub(crate) mod txn;
pub(crate) mod watch;

use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http::{StatusCode, header};
use portolan_access::{Scope, Target, Verb};
use portolan_api_types::kv::{Item, Page};
use portolan_consensus::{Consistency, Error as StoreError, Key, Revision};
use portolan_kv::{Comparison, Expectation, KeyOperation, LeaseId, Listing, Transaction};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::identity::Client;
use crate::json::{self, Json};
use crate::memory::SHORT;
use crate::openapi::Operation;
use crate::params::{Freshness, Names, Params, set_etag};
use crate::preconditions::Preconditions;
use crate::replies::Document;
use crate::{ApiError, ApiState, Shared, sse};

const TEXT: &str = "text/plain; charset=utf-8";
const BINARY: &str = "application/octet-stream";
/// About how many bytes of memory it takes to encode one byte of a value as JSON.
pub(crate) const ENCODED: usize = 3;
const USUAL_PAGE: usize = 1_000;
const LARGEST_PAGE: usize = 10_000;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ListQuery {
    /// Lists only keys with this prefix.
    prefix: String,
    /// Lists only this key and later ones. Pass the `next` of the previous page.
    start: String,
    /// A separator such as `/`. Keys that contain it after the prefix are grouped into `folders`, each of which counts
    /// as one key.
    delimiter: String,
    /// The maximum number of keys; 1,000 by default. A page also ends after 4 MiB.
    #[schemars(range(min = 1, max = LARGEST_PAGE))]
    limit: Option<usize>,
    /// Lists the keys without their values.
    #[serde(deserialize_with = "sse::flag")]
    keys_only: bool,
    /// The `revision` of the first page, for consistent paging. The member that served a page keeps its revision for a
    /// minute.
    revision: Option<Revision>,
    /// `stale` reads this member's local copy, and works without a leader.
    consistency: Consistency,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PutQuery {
    /// Attaches the key to a lease. The key is deleted when the lease ends.
    lease: Option<LeaseId>,
}

/// The result of a write that a majority of members has stored on disk.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Written {
    revision: Revision,
}

/// `GET /api/v1/kv`
pub(crate) async fn list(
    State(state): Shared,
    client: Client,
    Params(query): Params<ListQuery>,
) -> Result<Json<Page>, ApiError> {
    client.may(Scope::Keys, Verb::Read, Target::Prefix(&query.prefix))?;
    let limit = query.limit.unwrap_or(USUAL_PAGE);
    if !(1..=LARGEST_PAGE).contains(&limit) {
        let text =
            message!("api-page-keys-not", "a page has from 1 to {LARGEST_PAGE} keys, not {limit}");
        return Err(ApiError::invalid(text).at("limit"));
    }
    let listing = Listing {
        prefix: &query.prefix,
        start: &query.start,
        delimiter: &query.delimiter,
        limit,
        keys_only: query.keys_only,
        revision: query.revision,
        consistency: query.consistency,
    };
    let page = state.kv.list(listing).await?;
    let sent =
        |it: &portolan_kv::Item| it.key.len() + if query.keys_only { 0 } else { it.value.len() };
    client.reserve(ENCODED * page.items.iter().map(sent).sum::<usize>()).await?;
    let items = page.items.into_iter();
    Ok(Json(Page {
        revision: page.revision,
        items: items.map(|it| Item::new(it, !query.keys_only)).collect(),
        folders: page.folders,
        next: page.next,
    }))
}

/// `GET /api/v1/kv/{key}`: returns the raw value.
pub(crate) async fn get(
    State(state): Shared,
    client: Client,
    Names(key): Names<Key>,
    Params(Freshness { consistency }): Params<Freshness>,
    conditions: Preconditions,
) -> Result<Response, ApiError> {
    client.may(Scope::Keys, Verb::Read, Target::One(&key))?;
    let mut item = state.kv.get(&key, consistency).await?;
    if let Some(length) = item.take_if(|it| it.value.len() > SHORT).map(|it| it.value.len()) {
        // Do not hold a large value while waiting for the memory reservation. It has been dropped, and is read again
        // afterwards.
        client.reserve(length).await?;
        item = state.kv.get(&key, Consistency::Stale).await?;
    }
    let Some(item) = item else {
        // Check the key's length only if it was not found: an existing key may predate the current limit.
        check_length(&state, &key)?;
        return Err(ApiError::not_found(message!(
            "api-there-is-no-key",
            "there is no key {key:?}"
        )));
    };
    let media_type = str::from_utf8(&item.value).map_or(BINARY, |_| TEXT);
    // Use a harmless content type and `nosniff`: a browser must never run a stored value as a page or a script of the
    // console's origin.
    let headers = [(header::CONTENT_TYPE, media_type), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
    let mut response = match conditions.is_cached(item.revision)? {
        true => StatusCode::NOT_MODIFIED.into_response(),
        false => (headers, item.value).into_response(),
    };
    set_etag(response.headers_mut(), item.revision);
    Ok(response)
}

pub(crate) fn describe_get(operation: &mut Operation<'_>) {
    operation.answers_with("text/plain");
    operation.answers_with(BINARY);
    operation.tags_its_answer();
    operation.response(304);
}

/// `PUT /api/v1/kv/{key}`: the body is the value, whatever its type.
pub(crate) async fn put(
    State(state): Shared,
    client: Client,
    Names(key): Names<Key>,
    Params(PutQuery { lease }): Params<PutQuery>,
    conditions: Preconditions,
    request: Request,
) -> Result<Document<Written>, ApiError> {
    client.may(Scope::Keys, Verb::Write, Target::One(&key))?;
    let body = json::read_exactly(request, state.limits.max_value_bytes).await?;
    // Copy the value out of the request body. Storing a slice of the body would keep the connection's whole read buffer
    // in memory.
    let step = KeyOperation::Put(key.clone(), Bytes::copy_from_slice(&body), lease);
    let revision = change(&state, &key, conditions, step).await?;
    Ok(Document(Written { revision }, revision))
}

/// `DELETE /api/v1/kv/{key}`: also succeeds if there is no such key.
pub(crate) async fn delete(
    State(state): Shared,
    client: Client,
    Names(key): Names<Key>,
    conditions: Preconditions,
) -> Result<Json<Written>, ApiError> {
    client.may(Scope::Keys, Verb::Write, Target::One(&key))?;
    let revision = change(&state, &key, conditions, KeyOperation::Delete(key.clone())).await?;
    Ok(Json(Written { revision }))
}

fn check_length(state: &ApiState, key: &str) -> Result<(), StoreError> {
    let limit = state.limits.max_key_bytes;
    if key.len() <= limit {
        return Ok(());
    }
    Err(StoreError::TooLarge {
        what: Message::word("key"),
        bytes: key.len() as u64,
        limit: limit as u64,
    })
}

async fn change(
    state: &ApiState,
    key: &Key,
    conditions: Preconditions,
    step: KeyOperation,
) -> Result<Revision, ApiError> {
    check_length(state, key)?;
    let current = || async {
        let item = state.kv.get(key, Consistency::Linearizable).await?;
        Ok(item.map(|item| item.revision))
    };
    let change = |expected| change_at(state, key, expected, step.clone());
    conditions.even_if_absent().apply(current, change).await
}

async fn change_at(
    state: &ApiState,
    key: &Key,
    expected: Option<Revision>,
    step: KeyOperation,
) -> Result<Revision, ApiError> {
    let compare = expected.map(|it| Comparison(key.clone(), Expectation::Revision(it)));
    let transaction = Transaction {
        compare: compare.into_iter().collect(),
        then: vec![step],
        otherwise: vec![KeyOperation::Get(key.clone())],
    };
    let outcome = state.kv.transact(&transaction).await?;
    let found = match &outcome.items[..] {
        _ if outcome.succeeded => return Ok(outcome.revision),
        [Some(item)] => message!(
            "api-key-exists-with-revision",
            "exists, with revision {revision}",
            revision = item.revision
        ),
        _ => message!("api-key-does-not-exist", "does not exist"),
    };
    let text = message!("api-key-nothing-changed", "the key {key:?} {found}; nothing was changed");
    Err(ApiError::new(StatusCode::PRECONDITION_FAILED, "changed_meanwhile", text))
}
