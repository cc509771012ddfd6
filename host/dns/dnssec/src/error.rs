//! The errors of DNSSEC operations on a zone.

use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_dns::ZoneName;
use portolan_types::{ErrorKind, Message, ToMessage};

/// Why a DNSSEC operation on a zone failed. A failed operation changes nothing.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum DnssecError {
    /// The zone is not served by the embedded DNS server (the provider `local`).
    #[error(
        "the embedded DNS server does not answer for {0}; give the zone to a provider with the plugin `local`, and \
         add a record"
    )]
    #[message("dnssec-embedded-dns-server-not-answer", zone)]
    NotServed(ZoneName),
    /// The zone has no key.
    #[error("{0} is not signed; run `portolan dns dnssec enable {0}`")]
    #[message("dnssec-not-signed", zone)]
    NotSigned(ZoneName),
    /// A field of the request is wrong.
    #[error("{at}: {message}")]
    Invalid {
        /// The path of the field.
        at: String,
        message: Message,
    },
    /// The state of the zone or of the Raft group does not allow the operation.
    #[error("{0}")]
    Conflict(Message),
    /// The operation is not possible now, and may succeed later.
    #[error("{0}")]
    Unavailable(Message),
    /// The Raft store does not answer, or the zone's stored DNSSEC keys cannot be read.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl DnssecError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid { .. } => ErrorKind::Invalid,
            Self::NotServed(_) | Self::NotSigned(_) => ErrorKind::NotFound,
            Self::Conflict(_) => ErrorKind::Conflict,
            Self::Unavailable(_) => ErrorKind::Unavailable,
            Self::Document(error) => error.kind(),
        }
    }
}

impl LostRace for DnssecError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
