//! Errors of certificate authorities and invitations.

use portolan_store::MemberId;
use portolan_tls::TlsError;
use portolan_types::{Message, ToMessage, now_ms};

use super::clocks::span;
use crate::documents::{DocumentError, LostRace};
use crate::error::Error;

/// Why a request about the group's certificates, or an invitation, failed.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum TrustError {
    /// The leader has not created the group's certificate authority yet.
    #[error("the group has no certificate authority yet; try again in a moment")]
    #[message("group-no-authority")]
    NoAuthority,
    /// A rotation of the group's certificate authority is in progress.
    #[error(
        "the authority is being rotated already, and the rotation waits for members {waits_for:?}: start \
         them, or remove them with `portolan member delete`"
    )]
    #[message("group-authority-rotating")]
    Rotating {
        /// The members that have not completed the current step of the rotation.
        waits_for: Vec<MemberId>,
    },
    /// The invitation is unknown, or has been removed.
    #[error(
        "this invitation is not valid: it has expired, or is another group's. Print a new one with `portolan \
         member invite`. If it is new already, compare the clocks of the members"
    )]
    #[message("group-not-invited")]
    NotInvited,
    /// The invitation has expired by the clock of the member that was asked.
    #[error(
        "this invitation is not valid: it has expired, {} ago by the clock of member {id}. Print a new one with \
         `portolan member invite`. If it is not that old, the clocks of that member and of the one that printed \
         it differ: set them",
        ago(*at_ms)
    )]
    Expired {
        /// The member that was asked.
        id: MemberId,
        /// When the invitation expired, in milliseconds since 1970.
        at_ms: u64,
    },
    /// The clocks of a standby (a daemon that waits to be added) and of the group that adds it are too far apart.
    #[error("{0}")]
    Clocks(Message),
    /// Another daemon has used the invitation.
    #[error(
        "this invitation was used by member {id} at {address}, {} ago, and works once. Print a new one with \
         `portolan member invite`",
        ago(*at_ms)
    )]
    Used {
        /// The member that has used the invitation.
        id: MemberId,
        address: String,
        /// When the invitation was used, in milliseconds since 1970.
        at_ms: u64,
    },
    /// The daemon is not a standby (a daemon that waits to be added to a group), or the code given for adding it is not
    /// its own.
    #[error("this daemon is no standby, or the code is not its own")]
    #[message("group-not-standing-by")]
    NotStandingBy,
    /// A certificate cannot be made or read.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The store refused or did not answer.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl From<Error> for TrustError {
    fn from(error: Error) -> Self {
        Self::Document(error.into())
    }
}

impl LostRace for TrustError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}

fn ago(at_ms: u64) -> Message {
    span(now_ms().saturating_sub(at_ms) / 1_000)
}
