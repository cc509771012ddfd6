//! A key and its value, as a read of the key-value store returns them.

use bytes::Bytes;
use portolan_consensus::{Key, Record, Revision, Space, State};

use crate::lease::LeaseId;

/// A key with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    pub key: Key,
    /// The key's value, exactly as it was written.
    pub value: Bytes,
    /// The revision at which the value was written.
    pub revision: Revision,
    /// The lease whose end deletes the key.
    pub lease: Option<LeaseId>,
}

impl Item {
    pub(crate) fn find(state: &State, key: &Key) -> Option<Self> {
        Some(Self::new(state, key, &state.get(Space::User, key)?))
    }

    pub(crate) fn new(state: &State, key: &Key, record: &Record) -> Self {
        Self {
            key: key.clone(),
            value: record.value.clone(),
            revision: record.modified,
            lease: LeaseId::of(state, key, record),
        }
    }
}
