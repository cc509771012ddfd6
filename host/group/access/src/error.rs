//! The errors of logins and of changes to tokens and roles.

use portolan_consensus::Error as StoreError;
use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_types::{ErrorKind, Message, ToMessage};

/// Why a client could not be authenticated. No variant reveals the credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum LoginError {
    /// The request has no credentials, and this member requires them.
    #[error(
        "this request has no token: send the header \"Authorization: Bearer TOKEN\"; the command line takes \
         it from the variable PORTOLAN_TOKEN or from --token-file. An administrator makes one with `portolan \
         token create NAME --role ROLE`"
    )]
    #[message("access-request-no-token")]
    Missing,
    /// The client's certificate is trusted, but its common name is not registered.
    #[error(
        "the certificate of {subject:?} belongs to nobody here: an administrator can change that with \
         `portolan token create NAME --role ROLE --certificate {subject:?}`"
    )]
    #[message("access-certificate-belongs-nobody-here")]
    Stranger {
        /// The common name in the certificate.
        subject: String,
    },
    /// The token does not exist, or was revoked.
    #[error(
        "the token is not valid: it was revoked, or belongs to another group. An administrator makes a new \
         one with `portolan token create NAME --role ROLE`"
    )]
    #[message("access-token-not-valid")]
    Unknown,
    /// The token has expired.
    #[error(
        "the token {name} has expired: an administrator makes a new one with `portolan token delete {name}` \
         and `portolan token create {name} --role {role}`"
    )]
    #[message("access-token-expired")]
    Expired {
        name: String,
        /// The name of the token's role.
        role: String,
    },
    /// The sign-in session has expired.
    #[error(
        "the session has expired: sign in again, in the console or with `portolan context login`"
    )]
    #[message("sign-in-session-expired")]
    SessionExpired,
    /// The token's role was deleted.
    #[error(
        "the token {name} has the role {role}, which does not exist any more: an administrator can create it \
         again with `portolan role set {role} --allow SCOPE:VERB`"
    )]
    #[message("access-token-role-not-exist-any")]
    NoRole {
        /// The token's name.
        name: String,
        /// The name of the missing role.
        role: String,
    },
    /// The `Authorization` header is malformed.
    #[error("the header Authorization is not \"Bearer TOKEN\"")]
    #[message("access-header-authorization-not-bearer-token")]
    Malformed,
    /// This member does not know the group's tokens yet.
    #[error(
        "this member has not read the group's tokens yet: it is starting, or finds no leader; try again in a \
         moment"
    )]
    #[message("access-member-not-read-group-tokens")]
    NotReady,
}

impl LoginError {
    /// Whether the client presented a wrong credential. Such attempts are answered with a growing delay.
    pub fn is_guess(&self) -> bool {
        !matches!(self, Self::Missing | Self::NotReady)
    }
}

/// Why a token or a role cannot be read or changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum AccessError {
    /// A field of the request is invalid.
    #[error("{at} {message}")]
    Invalid {
        /// The name of the invalid field.
        at: String,
        message: Message,
    },
    /// No token or role has the given name.
    #[error("{0}")]
    NotFound(Message),
    /// The change conflicts with existing tokens or roles.
    #[error("{0}")]
    Conflict(Message),
    /// The store refused or did not answer.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl AccessError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid { .. } => ErrorKind::Invalid,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::Conflict(_) => ErrorKind::Conflict,
            Self::Document(error) => error.kind(),
        }
    }

    pub(crate) fn invalid(at: impl Into<String>, message: impl Into<Message>) -> Self {
        Self::Invalid { at: at.into(), message: message.into() }
    }
}

impl From<StoreError> for AccessError {
    fn from(error: StoreError) -> Self {
        Self::Document(error.into())
    }
}

impl LostRace for AccessError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
