//! Key-value transactions: `POST /api/v1/kv/txn`.

use axum::extract::{Request, State};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use portolan_access::{Scope, Target, Verb};
use portolan_api_types::kv::{Item, Txn, TxnComparison, TxnOutcome, TxnStep};
use portolan_kv::{Comparison, Expectation, KeyOperation, Transaction};
use portolan_types::message;

use super::ENCODED;
use crate::computed::encoded;
use crate::identity::Client;
use crate::json::{self, Encoded};
use crate::{ApiError, Shared};

/// The size limit of a transaction's body. The store accepts 8 MiB per transaction, which takes more as JSON.
const BODY_LIMIT: usize = 16 << 20;

/// Runs a transaction. The client's role must allow the operations of both branches, whichever is taken.
pub(crate) async fn run(
    State(state): Shared,
    client: Client,
    request: Request,
) -> Result<Encoded<TxnOutcome>, ApiError> {
    let body = json::read(request, BODY_LIMIT).await?;
    let txn: Txn = json::parse(&body, "")?;
    let transaction = Transaction {
        compare: each("compare", txn.compare, |it| comparison(it, &client))?,
        then: each("then", txn.then, |it| step(it, &client))?,
        otherwise: each("else", txn.otherwise, |it| step(it, &client))?,
    };
    drop(body);
    client.reserve(ENCODED * state.kv.bytes_to_read(&transaction)).await?;
    let outcome = state.kv.transact(&transaction).await?;
    let bytes = outcome.items.iter().flatten().map(|it| it.value.len()).sum();
    let encode = move || {
        let items = outcome.items.into_iter();
        Encoded::of(&TxnOutcome {
            succeeded: outcome.succeeded,
            revision: outcome.revision,
            items: items.map(|item| Some(Item::new(item?, true))).collect(),
        })
    };
    encoded(bytes, encode).await
}

/// Converts each item of a list. An error names the item's position, such as `then[2]`.
fn each<T, U>(
    field: &str,
    list: Vec<T>,
    convert: impl Fn(T) -> Result<U, ApiError>,
) -> Result<Vec<U>, ApiError> {
    let placed = |(index, it)| convert(it).map_err(|error| error.at(format!("{field}[{index}]")));
    list.into_iter().enumerate().map(placed).collect()
}

fn comparison(given: TxnComparison, client: &Client) -> Result<Comparison, ApiError> {
    client.may(Scope::Keys, Verb::Read, Target::One(&given.key))?;
    let value = bytes(given.value, given.value_base64)?;
    let expectation = match (given.revision, given.exists, value) {
        (Some(revision), None, None) => Expectation::Revision(revision),
        (None, Some(exists), None) => Expectation::Exists(exists),
        (None, None, Some(value)) => Expectation::Value(value),
        _ => {
            return Err(ApiError::invalid(
                "compare exactly one of revision, exists, value and value_base64",
            ));
        }
    };
    Ok(Comparison(given.key, expectation))
}

fn step(given: TxnStep, client: &Client) -> Result<KeyOperation, ApiError> {
    let (verb, key) = match &given {
        TxnStep::Get { key } => (Verb::Read, key),
        TxnStep::Put { key, .. } | TxnStep::Delete { key } => (Verb::Write, key),
    };
    client.may(Scope::Keys, verb, Target::One(key))?;
    Ok(match given {
        TxnStep::Get { key } => KeyOperation::Get(key),
        TxnStep::Delete { key } => KeyOperation::Delete(key),
        TxnStep::Put { key, value, value_base64, lease } => {
            let missing = || ApiError::invalid("a put needs value or value_base64");
            KeyOperation::Put(key, bytes(value, value_base64)?.ok_or_else(missing)?, lease)
        }
    })
}

fn bytes(text: Option<String>, base64: Option<String>) -> Result<Option<Bytes>, ApiError> {
    match (text, base64) {
        (text, None) => Ok(text.map(Bytes::from)),
        (Some(_), Some(_)) => Err(ApiError::invalid("give value or value_base64, not both")),
        (None, Some(base64)) => match STANDARD.decode(base64) {
            Ok(value) => Ok(Some(value.into())),
            Err(error) => Err(ApiError::invalid(message!(
                "api-value-base64-not-base64",
                "value_base64 is not base64: {error}"
            ))),
        },
    }
}
