//! The types of the store: spaces, keys, revisions, transactions.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
pub use portolan_types::{MemberId, Revision};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A keyspace. Equal keys in different spaces are independent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Space {
    /// The keys that users write through the key-value API, and nothing else.
    User,
    /// The key space for the data of managed database clusters.
    Shards,
    /// The key space for the data of DNS steering.
    Steering,
    /// Installed plugins and their grants.
    Plugins,
    /// The daemon's own documents.
    System,
}

impl Space {
    /// All key spaces of the store, in the order of their discriminants.
    pub const ALL: [Space; 5] =
        [Space::User, Space::Shards, Space::Steering, Space::Plugins, Space::System];
}

impl fmt::Display for Space {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Space::User => "user",
            Space::Shards => "shards",
            Space::Steering => "steering",
            Space::Plugins => "plugins",
            Space::System => "system",
        })
    }
}

/// A key: UTF-8, ordered by bytes, cheap to clone.
pub type Key = Arc<str>;

/// A value and its revisions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The value, exactly as it was written.
    pub value: Bytes,
    /// The revision at which the key was created (its first put, or the first one after a delete).
    pub created: Revision,
    /// The revision at which the value was last written. This is what a [`Guard`] compares.
    pub modified: Revision,
}

/// A key without its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyInfo {
    pub key: Key,
    /// The revision at which the value was last written.
    pub modified: Revision,
    /// The length of the value.
    pub value_bytes: usize,
}

/// A condition of a transaction: the key's `modified` revision still equals `expected`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    /// The key's space.
    pub space: Space,
    pub key: Key,
    /// The revision that the key must have; [`Revision::ZERO`] for "does not exist".
    pub expected: Revision,
}

/// One change of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Sets a key's value.
    Put {
        /// The key's space.
        space: Space,
        key: Key,
        /// The new value.
        value: Bytes,
    },
    /// Removes a key; does nothing if it does not exist.
    Delete {
        /// The key's space.
        space: Space,
        key: Key,
    },
}

impl Op {
    /// The key that this operation changes, if it is in the space `wanted`.
    pub fn key_in(&self, wanted: Space) -> Option<&Key> {
        let (Self::Put { space, key, .. } | Self::Delete { space, key }) = self;
        (*space == wanted).then_some(key)
    }
}

/// Changes that happen together, at one revision, if every guard holds; otherwise none happens.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn {
    /// The conditions, all of which must hold when the transaction is applied.
    pub guards: Vec<Guard>,
    /// The changes, applied in order. A later change of a key wins over an earlier one.
    pub ops: Vec<Op>,
}

impl Txn {
    /// An empty transaction, to build on.
    pub fn new() -> Self {
        Self {
            guards: Vec::new(),
            // Reserve room for exactly one change: most transactions have one, and the log keeps thousands of them in
            // memory.
            ops: Vec::with_capacity(1),
        }
    }

    /// Adds a guard that `key` still has the revision `expected`; [`Revision::ZERO`] means that it must not exist.
    #[must_use]
    pub fn guard(mut self, space: Space, key: impl Into<Key>, expected: Revision) -> Self {
        self.guards.push(Guard { space, key: key.into(), expected });
        self
    }

    /// Adds a put.
    #[must_use]
    pub fn put(mut self, space: Space, key: impl Into<Key>, value: impl Into<Bytes>) -> Self {
        self.ops.push(Op::Put { space, key: key.into(), value: value.into() });
        self
    }

    /// The approximate size of the transaction in bytes: its keys and values.
    pub fn bytes(&self) -> u64 {
        let ops = self.ops.iter().map(|op| match op {
            Op::Put { key, value, .. } => key.len() + value.len(),
            Op::Delete { key, .. } => key.len(),
        });
        let guards = self.guards.iter().map(|guard| guard.key.len());
        ops.chain(guards).sum::<usize>() as u64
    }

    /// Adds a delete.
    #[must_use]
    pub fn delete(mut self, space: Space, key: impl Into<Key>) -> Self {
        self.ops.push(Op::Delete { space, key: key.into() });
        self
    }
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// Sees every write that was acknowledged before the read began, on any member. Costs a quorum
    /// check, shared by all reads that wait at the time.
    #[default]
    Linearizable,
    /// Reads whatever this member has applied, which may be outdated. Works without a leader.
    Stale,
}

/// Which keys a scan returns, in key order.
#[derive(Debug, Clone, Default)]
pub struct Scan {
    /// Only keys that begin with this prefix are returned.
    pub prefix: String,
    /// Only keys after this one are returned. For paging, pass the last key of the previous page.
    pub after: Option<Key>,
    /// The most keys to return; `None` for no limit.
    pub limit: Option<usize>,
}

impl Scan {
    /// All keys that begin with `prefix`.
    pub fn prefix(prefix: impl Into<String>) -> Self {
        Self { prefix: prefix.into(), ..Self::default() }
    }
}

/// What a scan found.
#[derive(Debug, Clone, Default)]
pub struct Page {
    /// Keys and their records, in key order.
    pub items: Vec<(Key, Record)>,
    /// Whether keys were left out because of the limit.
    pub more: bool,
    /// The store revision as of which the page's keys were read.
    pub revision: Revision,
}

/// A change of one key, as a watch reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The revision at which the change happened.
    pub revision: Revision,
    /// The key's space.
    pub space: Space,
    pub key: Key,
    /// The new record; none when the key was deleted.
    pub record: Option<Record>,
}
