//! DNSSEC by online signing. `portolan-dnssec` has the keys, the signatures and the steps of a rollover.
//!
//! * `signed_zone`: the keys of a zone in the catalog, and the signing of a response.
//! * `denial`: proofs that a name or type does not exist (pure).
//! * `orders`: [`ZoneSigning`] accepts the commands of operators. `leader` advances the signing phases that follow from
//!   them, for which it queries the parent zone and the `members`.

mod denial;
mod leader;
mod members;
mod orders;
mod signed_zone;

pub(crate) use denial::add_proofs;
pub use orders::{ZoneSigning, signed_zones};
pub(crate) use signed_zone::{SignedZone, Unsigned};
