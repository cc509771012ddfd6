//! A lease, and its records in the space `system`.
//!
//! | Key | Value | Written |
//! |---|---|---|
//! | `leases/granted/{id}` | the [`Lease`] | once, so guards on it fail only when the lease has ended |
//! | `leases/renewed/{id}` | empty | by each keep-alive; it is deleted last, after the lease's keys |
//! | `leases/keys/{id}/{key}` | empty | together with the key |
//! | `leases/of/{key}` | the id | together with the key |
//!
//! The records `leases/keys/…` and `leases/of/…` attach a user's key to a lease. They are valid only while their
//! revision equals that key's revision. So any later write to the key detaches it from the lease, without having to
//! know about leases.

use std::fmt;
use std::str::FromStr;

use portolan_consensus::documents::Document;
use portolan_consensus::{Record, Space, State, Txn};
use portolan_types::{InvalidValue, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) const GRANTED: &str = "leases/granted/";
pub(crate) const RENEWED: &str = "leases/renewed/";

/// A lease. Its keys exist for as long as it is renewed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lease {
    /// The id of the lease.
    pub id: LeaseId,
    /// The time to live in seconds. The lease lasts at least this long after the last acknowledged keep-alive was sent.
    pub ttl_s: u32,
    /// The name of the token that has requested the lease.
    pub holder: String,
}

impl Lease {
    /// The longest time to live: a year, in seconds.
    pub const MAX_TTL_S: u32 = 365 * 24 * 3_600;
}

impl Document for Lease {}

/// The id of a lease: 16 hexadecimal digits.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
#[schemars(extend("pattern" = "^[0-9a-f]{16}$"))]
pub struct LeaseId(pub(crate) u64);

impl LeaseId {
    pub(crate) fn granted(self) -> String {
        format!("{GRANTED}{self}")
    }

    pub(crate) fn renewed(self) -> String {
        format!("{RENEWED}{self}")
    }

    /// The key prefix of the store's internal records that list the keys attached to this lease.
    pub(crate) fn keys(self) -> String {
        format!("leases/keys/{self}/")
    }

    /// The lease that a user's key is attached to, if any, given the key's current record in the store.
    pub(crate) fn of(state: &State, key: &str, record: &Record) -> Option<Self> {
        let mark = state.get(Space::System, &lease_of(key));
        let mark = mark.filter(|mark| mark.modified == record.modified)?;
        str::from_utf8(&mark.value).ok()?.parse().ok()
    }

    /// Adds to a transaction the internal records that attach `key` to this lease. The same transaction must put the
    /// key.
    pub(crate) fn attach(self, txn: Txn, key: &str) -> Txn {
        txn.put(Space::System, self.keys() + key, "").put(
            Space::System,
            lease_of(key),
            self.to_string(),
        )
    }
}

/// The store key of the internal record that says which lease a user's key is attached to.
pub(crate) fn lease_of(key: &str) -> String {
    format!("leases/of/{key}")
}

impl fmt::Display for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for LeaseId {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let id = u64::from_str_radix(text, 16).ok().map(Self);
        id.filter(|id| id.to_string() == text).ok_or_else(|| {
            InvalidValue(message!(
                "kv-not-id-lease-hexadecimal-digits",
                "{text:?} is not the id of a lease, which has 16 hexadecimal digits"
            ))
        })
    }
}

impl TryFrom<String> for LeaseId {
    type Error = InvalidValue;

    fn try_from(text: String) -> Result<Self, InvalidValue> {
        text.parse()
    }
}

impl From<LeaseId> for String {
    fn from(id: LeaseId) -> Self {
        id.to_string()
    }
}
