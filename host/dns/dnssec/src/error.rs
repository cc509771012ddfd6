//! Why an order about the signing of a zone is not carried out.

use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_dns::ZoneName;

/// Why an order about the signing of a zone is not carried out. Nothing has changed then.
#[derive(Debug, thiserror::Error)]
pub enum DnssecError {
    /// The zone is not one of the provider `local`.
    #[error(
        "the embedded DNS server does not answer for {0}; give the zone to a provider with the plugin `local`, and \
         add a record"
    )]
    NotServed(ZoneName),
    /// The zone has no key.
    #[error("{0} is not signed; run `portolan dns dnssec enable {0}`")]
    NotSigned(ZoneName),
    /// A field of the request is wrong.
    #[error("{at}: {message}")]
    Invalid {
        /// The path of the field.
        at: String,
        message: String,
    },
    /// The state of the zone or the group does not allow it.
    #[error("{0}")]
    Conflict(String),
    /// It may work later.
    #[error("{0}")]
    Unavailable(&'static str),
    /// The store does not answer, or its document cannot be read.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl LostRace for DnssecError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
