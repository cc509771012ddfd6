//! DNSSEC for zones whose answers depend on the client: keys, signatures, and the steps that keep a zone valid while a
//! key is introduced, replaced or removed.
//!
//! This crate does no I/O. `portolan-nameserver` uses it to sign answers, and to advance the signing phases on the
//! leader.
//!
//! * `key` → `zone_keys`: one key, and the document with all keys of a zone.
//! * `phase`, `steps`: a zone's signing phase, and how an operator's command or the leader's observation changes it.
//! * `parent`: the port to the parent zone's servers, [`Parents`]. `chain`: whether their DS records match a zone's
//!   keys.
//! * `signer`: RRSIG records. `nsec`: the records of compact denial (RFC 9824).
//! * `view`: the status that operators see, and the troubles.

#![forbid(unsafe_code)]

mod chain;
mod error;
mod key;
mod nsec;
mod parent;
mod phase;
mod signer;
mod steps;
mod view;
mod zone_keys;

pub use chain::{Anchors, is_misdated};
pub use error::DnssecError;
pub use key::ZoneKey;
pub use nsec::{Denied, NXNAME, nsec};
pub use parent::{ParentDs, Parents};
pub use phase::SigningPhase;
pub use signer::{SignatureCache, Signer, signing_period};
pub use steps::ZoneObservation;
pub use view::{KeyRole, SigningView, ZoneKeyView};
pub use zone_keys::{SEALED, ZoneKeys};

#[cfg(test)]
mod tests;
