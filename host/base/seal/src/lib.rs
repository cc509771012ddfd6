//! The cluster key, which encrypts (seals) the secrets in the store.
//!
//! `portolan-consensus` keeps the cluster key in the data directory and hands it to new members. Other crates get the
//! key from that crate.

#![forbid(unsafe_code)]

mod key;
mod key_id;

pub use key::{ClusterKey, SealError};
pub use key_id::KeyId;
