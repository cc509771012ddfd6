//! The users' keys, and their leases.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use portolan_consensus::Key;
use portolan_kv::{Change, Lease, LeaseId, MAX_STEPS};
use portolan_types::Revision;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::segment;

const KV: &str = "/api/v1/kv";
const LEASES: &str = "/api/v1/leases";

/// A key. It has no value in a list of keys only, and after its deletion.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Item {
    /// Its name.
    pub key: Key,
    /// The value, if it is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Any other value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The revision of its last change.
    pub revision: Revision,
    /// The lease with which it ends. Watches do not show it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease: Option<LeaseId>,
}

impl Item {
    /// A key of the store, with its value or without.
    pub fn new(item: portolan_kv::Item, has_value: bool) -> Self {
        let value = has_value.then_some(&item.value[..]);
        Self { lease: item.lease, ..Self::of(item.key, value, item.revision) }
    }

    /// The key after a change.
    pub fn changed(change: &Change) -> Self {
        let value = change.value.as_deref();
        Self::of(change.key.clone(), value, change.position.revision)
    }

    /// A key without a lease.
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
    /// With a `delimiter`: the beginnings that the other keys share, each up to the first delimiter after the prefix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub folders: Vec<String>,
    /// The `start` of the next page; null on the last one.
    pub next: Option<Key>,
}

/// If all comparisons hold, the steps of `then` happen, otherwise those of `else`: all at one revision.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Txn {
    /// What must hold.
    #[schemars(length(max = MAX_STEPS))]
    pub compare: Vec<TxnComparison>,
    /// What happens if it does.
    #[schemars(length(max = MAX_STEPS))]
    pub then: Vec<TxnStep>,
    /// What happens otherwise.
    #[serde(rename = "else")]
    #[schemars(length(max = MAX_STEPS))]
    pub otherwise: Vec<TxnStep>,
}

/// A key, and exactly one of the other fields.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TxnComparison {
    /// Its name.
    pub key: Key,
    /// The revision of its last put; 0 if it does not exist.
    pub revision: Option<Revision>,
    /// Whether it exists.
    pub exists: Option<bool>,
    /// Its value, if that is UTF-8.
    pub value: Option<String>,
    /// Any value.
    pub value_base64: Option<String>,
}

/// A key may not be used again after its change.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum TxnStep {
    /// Reads a key.
    Get {
        /// Its name.
        key: Key,
    },
    /// With either `value` or `value_base64`.
    Put {
        /// Its name.
        key: Key,
        /// The value, if it is UTF-8.
        value: Option<String>,
        /// Any value.
        value_base64: Option<String>,
        /// The lease with which the key ends.
        lease: Option<LeaseId>,
    },
    /// Deletes a key, if it exists.
    Delete {
        /// Its name.
        key: Key,
    },
}

impl TxnStep {
    /// Puts any bytes.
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
    /// The revision of the changes; without any, the revision that was read.
    pub revision: Revision,
    /// What each `get` has found, in order; null for a key that does not exist.
    pub items: Vec<Option<Item>>,
}

/// A lease to grant.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLease {
    /// How long it lasts without a keep-alive, in seconds.
    #[schemars(range(min = 1, max = Lease::MAX_TTL_S))]
    pub ttl_s: u32,
}

/// Reads the first page of the keys below a prefix, or the one that the `revision` and `next` of a page name.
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
        // As they are, these name other routes.
        "txn" => Some(format!("{KV}/%74xn")),
        "watch" => Some(format!("{KV}/%77atch")),
        _ => Some(format!("{KV}/{}", segment(key))),
    }
}

/// The path of the changes below a prefix, as a stream of events: those after a revision, or from now on.
pub fn watch_path(prefix: &str, from: Option<Revision>) -> String {
    let from = from.map(|from| format!("&from={from}")).unwrap_or_default();
    format!("{KV}/watch?prefix={}{from}", segment(prefix))
}
