//! DNSSEC for zones whose answers are made for each client: keys, signatures, and the steps that keep a zone valid
//! while its key comes, is replaced, or goes.
//!
//! Nothing here does I/O. `portolan-nameserver` signs its answers with it, and its leader takes the steps.
//!
//! * `key` → `zone_keys`: one key, and the document with all keys of a zone.
//! * `phase`, `steps`: where a zone stands, and what an operator's order or the leader's observation makes of it.
//! * `parent`: the port to the parent zone's servers, [`Parents`]. `chain`: whether their DS records fit any zone.
//! * `signer`: RRSIG records. `nsec`: the records of compact denial (RFC 9824).
//! * `view`: what operators see, and the troubles.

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
