//! Errors of webhook requests and of sending notifications to webhooks.

use portolan_alerts::{SendError, WebhookError};
use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_steering::SteeringError;
use portolan_types::{ErrorKind, ToMessage};

/// Why a webhook request, or a round of sending notifications, failed.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum WebhooksError {
    /// A field of the webhook is wrong.
    #[error(transparent)]
    Invalid(#[from] WebhookError),
    /// There is no webhook with this name.
    #[error("no webhook is called {value}; `portolan webhook list` shows them", value = .0.escape_debug())]
    #[message("status-no-webhook-called-get-api", name)]
    NotFound(String),
    /// The named webhook cannot be decrypted with this group's cluster key.
    #[error("the webhook {0} was not sealed with this group's key; give it again")]
    #[message("status-webhook-not-sealed-group-key", name)]
    OtherKey(String),
    /// This member has no cluster key yet, so it cannot encrypt or decrypt webhooks.
    #[error(
        "this member has not been given the cluster key yet, which seals credentials; ask another member, or try \
         again when it has joined"
    )]
    #[message("dns-member-not-given-cluster-key")]
    NoKey,
    /// The service behind the webhook does not accept a message.
    #[error(transparent)]
    Send(#[from] SendError),
    /// The current problems of sites, services and zones cannot be read from DNS steering.
    #[error(transparent)]
    Steering(#[from] SteeringError),
    /// The store refused, or a document in it cannot be read.
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl WebhooksError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid(_) => ErrorKind::Invalid,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::OtherKey(_) => ErrorKind::Conflict,
            Self::NoKey => ErrorKind::Unavailable,
            Self::Send(_) => ErrorKind::Provider,
            Self::Steering(error) => error.kind(),
            Self::Document(error) => error.kind(),
        }
    }
}

impl LostRace for WebhooksError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Document(error) if error.is_lost_race())
    }
}
