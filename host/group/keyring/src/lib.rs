//! The lifecycle of the cluster key, which seals (encrypts) secrets in the store: what it seals, its rotation, and its
//! export.
//!
//! The key itself is [`portolan_consensus::ClusterKey`]. This crate decides which keys the members hold.
//!
//! * `sealed`: a crate with secrets in its documents implements [`Sealed`], so that they can be counted and sealed
//!   again. `authority` does so for the group's certificate authorities.
//! * `rotation`: the steps of a rotation, and what the leader does next (pure).
//! * `keyring`: [`Keyring`] follows those steps on every member. `members`: how members ask one another for keys.
//!   `status`: the progress, for operators.
//! * `export`: a key outside of a data directory, encrypted with a passphrase.

#![forbid(unsafe_code)]

mod authority;
mod error;
mod export;
mod keyring;
mod members;
mod rotation;
mod sealed;
mod status;

pub use authority::SEALED;
pub use error::KeyringError;
pub use export::{ExportError, export, import, is_export};
pub use keyring::{KeyOptions, Keyring};
pub use sealed::{Sealed, SealedDocuments, Secrets};
pub use status::{Awaited, KeyStatus, RotationStatus};

#[cfg(test)]
mod tests;
