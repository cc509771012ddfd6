//! The users' keys, and their leases.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use portolan_consensus::Key;
use portolan_kv::{KeyChange, Lease, LeaseId, MAX_STEPS};
use portolan_types::Revision;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::segment;

const KV: &str = "/api/v1/kv";
const LEASES: &str = "/api/v1/leases";

/// A key with its value. The value is absent in a `keys_only` list, and in the event for a deletion.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Item {
    /// The key.
    pub key: Key,
    /// The value, if it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value in base64, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The revision of the key's last change.
    pub revision: Revision,
    /// The lease that the key is attached to. Watch events do not include it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease: Option<LeaseId>,
}

impl Item {
    /// Converts a stored key, with or without its value.
    pub fn new(item: portolan_kv::Item, has_value: bool) -> Self {
        let value = has_value.then_some(&item.value[..]);
        Self { lease: item.lease, ..Self::of(item.key, value, item.revision) }
    }

    /// The item for a watch event: the key as it is after the change.
    pub fn changed(change: &KeyChange) -> Self {
        let value = change.value.as_deref();
        Self::of(change.key.clone(), value, change.position.revision)
    }

    /// Builds an item without a lease. A value that is not UTF-8 is encoded in base64.
    pub fn of(key: Key, value: Option<&[u8]>, revision: Revision) -> Self {
        let text = value.and_then(|value| str::from_utf8(value).ok());
        let binary = value.filter(|_| text.is_none());
        Self {
            key,
            value: text.map(str::to_owned),
            value_base64: binary.map(|value| STANDARD.encode(value)),
            revision,
            lease: None,
        }
    }
}

/// Keys in order, as of one revision.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Page {
    /// The revision that all pages of the list show.
    pub revision: Revision,
    /// The keys.
    pub items: Vec<Item>,
    /// With a `delimiter`, the common prefixes of the grouped keys, each up to the first delimiter after `prefix`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub folders: Vec<String>,
    /// The `start` of the next page; null on the last one.
    pub next: Option<Key>,
}

/// An atomic transaction. If all comparisons hold, the steps of `then` run; otherwise those of `else` do.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Txn {
    /// The conditions that decide which branch runs.
    #[schemars(length(max = MAX_STEPS))]
    pub compare: Vec<TxnComparison>,
    /// The steps that run if all comparisons hold.
    #[schemars(length(max = MAX_STEPS))]
    pub then: Vec<TxnStep>,
    /// The steps that run if any comparison fails.
    #[serde(rename = "else")]
    #[schemars(length(max = MAX_STEPS))]
    pub otherwise: Vec<TxnStep>,
}

/// A condition on one key. Set exactly one of `revision`, `exists`, `value` and `value_base64`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TxnComparison {
    /// The key to compare.
    pub key: Key,
    /// The expected revision of the key's last put; 0 means that the key must not exist.
    pub revision: Option<Revision>,
    /// Whether the key is expected to exist.
    pub exists: Option<bool>,
    /// The expected value, as UTF-8 text.
    pub value: Option<String>,
    /// The expected value, in base64.
    pub value_base64: Option<String>,
}

/// One step of a transaction. After a step has changed a key, no later step may use that key.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum TxnStep {
    /// Reads a key.
    Get {
        /// The key to read.
        key: Key,
    },
    /// Writes a key, with either `value` or `value_base64`.
    Put {
        /// The key to write.
        key: Key,
        /// The value, if it is UTF-8.
        value: Option<String>,
        /// The value in base64, for arbitrary bytes.
        value_base64: Option<String>,
        /// Attaches the key to a lease. The key is deleted when the lease ends.
        lease: Option<LeaseId>,
    },
    /// Deletes a key, if it exists.
    Delete {
        /// The key to delete.
        key: Key,
    },
}

impl TxnStep {
    /// Builds a `Put` step for arbitrary bytes, using base64 if they are not UTF-8.
    pub fn put(key: Key, value: &[u8], lease: Option<LeaseId>) -> Self {
        let item = Item::of(key, Some(value), Revision::ZERO);
        Self::Put { key: item.key, value: item.value, value_base64: item.value_base64, lease }
    }
}

/// What a transaction has done.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TxnOutcome {
    /// Whether all comparisons held.
    pub succeeded: bool,
    /// The revision of the transaction's changes, or the revision that it read if it changed nothing.
    pub revision: Revision,
    /// What each `get` has found, in order; null for a key that does not exist.
    pub items: Vec<Option<Item>>,
}

/// A lease to grant.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLease {
    /// How long the lease lasts without a keep-alive, in seconds.
    #[schemars(range(min = 1, max = Lease::MAX_TTL_S))]
    pub ttl_s: u32,
}

/// Reads a page of the keys with a prefix: the first page, or the one after the page whose `revision` and `next` are in
/// `last`.
pub fn list(prefix: &str, keys_only: bool, last: Option<(Revision, &str)>) -> Call<Page> {
    let rest = last.map(|(revision, next)| format!("&revision={revision}&start={}", segment(next)));
    let (prefix, rest) = (segment(prefix), rest.unwrap_or_default());
    let path = format!("{KV}?prefix={prefix}&keys_only={keys_only}{rest}");
    Call::new(Method::GET, path)
}

/// Runs a [`Txn`], or JSON that is meant to be one.
pub fn transact(txn: &impl Serialize) -> Call<TxnOutcome> {
    Call::new(Method::POST, format!("{KV}/txn")).with(txn)
}

/// Grants a lease.
pub fn grant(ttl_s: u32) -> Call<Lease> {
    Call::new(Method::POST, LEASES).with(&NewLease { ttl_s })
}

/// Renews a lease.
pub fn keep_alive(id: LeaseId) -> Call<Lease> {
    Call::new(Method::POST, format!("{LEASES}/{id}/keep-alive"))
}

/// Ends a lease, and deletes its keys.
pub fn revoke(id: LeaseId) -> Call<()> {
    Call::new(Method::DELETE, format!("{LEASES}/{id}"))
}

/// The path of a key's value; none for `.` and `..`, which no URL can name.
pub fn value_path(key: &str) -> Option<String> {
    match key {
        "." | ".." => None,
        // Percent-encode the first letter of `txn` and `watch`: unencoded, they would match other routes.
        "txn" => Some(format!("{KV}/%74xn")),
        "watch" => Some(format!("{KV}/%77atch")),
        _ => Some(format!("{KV}/{}", segment(key))),
    }
}

/// The path of the event stream for keys with a prefix. It starts after the revision `from`, or else now.
pub fn watch_path(prefix: &str, from: Option<Revision>) -> String {
    let from = from.map(|from| format!("&from={from}")).unwrap_or_default();
    format!("{KV}/watch?prefix={}{from}", segment(prefix))
}
