//! The errors of steering, each with the message that the user needs.

use portolan_consensus::documents::{DocumentError, LostRace};
use portolan_dns::{BindingName, ConnectError, InvalidField, ProviderError, ServiceName, ZoneName};
use portolan_types::{ErrorKind, Message, ToMessage, message};

/// Why a DNS steering request or a reconcile round failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum SteeringError {
    /// Something in the request is wrong.
    #[error("{at}: {message}")]
    Invalid {
        /// The field's path in the request: `records[3].ttl`.
        at: String,
        /// What is wrong with the field, and what to write instead.
        message: Message,
    },
    /// There is nothing with this name.
    #[error("{0}")]
    NotFound(Message),
    /// The request conflicts with something that exists.
    #[error("{0}")]
    Conflict(Message),
    /// The request would do harm, and is carried out only if it is repeated with `force`.
    #[error("{0}")]
    NeedsForce(Message),
    /// The stored object that the request changes is no longer at the revision that the request named.
    #[error("{0}")]
    Precondition(Message),
    /// A temporary failure: the same request may succeed later.
    #[error("{0}")]
    Unavailable(Message),
    /// The provider's plugin is being compiled. The same request can succeed afterwards.
    #[error("the plugin {plugin} is being compiled ({seconds} s so far); try again soon")]
    #[message("dns-plugin-being-compiled-far-try")]
    Compiling {
        /// The plugin's name.
        plugin: String,
        /// How long the plugin has been compiling, in seconds.
        seconds: u64,
    },
    /// This member is fetching the provider's plugin from other members. The same request can succeed afterwards.
    #[error("this member is getting the plugin {plugin} from the others; try again soon")]
    #[message("dns-member-getting-plugin-others")]
    Awaited {
        /// The plugin's name.
        plugin: String,
    },
    /// A call of a provider failed.
    #[error("provider {binding}, {call}: {error}")]
    #[message("dns-provider")]
    Provider {
        binding: BindingName,
        /// The name of the call to the DNS provider that failed.
        call: &'static str,
        /// What the provider reported.
        error: ProviderError,
    },
    /// A document in the store cannot be read.
    #[error("the document {key} in the store {message}")]
    #[message("dns-document-in-store")]
    Document { key: String, message: Message },
    /// The store refused or did not answer.
    #[error(transparent)]
    Store(#[from] portolan_consensus::Error),
}

impl SteeringError {
    /// An error about a wrong field.
    pub fn invalid(at: impl Into<String>, message: impl Into<Message>) -> Self {
        Self::Invalid { at: at.into(), message: message.into() }
    }

    /// The error for a zone that no provider serves.
    pub fn not_served(zone: &ZoneName) -> Self {
        Self::NotFound(message!(
            "dns-no-provider-serves-zone-name",
            "no provider serves the zone {zone}; give it one with `portolan dns zone bind {zone} PROVIDER`"
        ))
    }

    /// The error for a service that does not exist.
    pub fn no_service(name: &ServiceName) -> Self {
        Self::NotFound(message!(
            "dns-no-service-called-get-api",
            "no service is called {name}; `portolan dns service list` shows them"
        ))
    }

    /// The error for enabling failover without a quorum (survivor mode) in a zone of the embedded DNS server, whose
    /// records cannot be written without a quorum.
    pub fn needs_the_group(zone: &ZoneName) -> Self {
        Self::invalid(
            "survivor",
            message!(
                "dns-served-group-itself-cannot-write",
                "{zone} is served by the group itself, which cannot write without a quorum; survivor mode needs \
                 a DNS service outside of it"
            ),
        )
    }

    /// The kind of this error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid { .. } => ErrorKind::Invalid,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::Conflict(_) | Self::NeedsForce(_) => ErrorKind::Conflict,
            Self::Precondition(_) => ErrorKind::Precondition,
            Self::Unavailable(_) | Self::Compiling { .. } | Self::Awaited { .. } => {
                ErrorKind::Unavailable
            }
            Self::Provider { error, .. } => match error {
                ProviderError::Throttled { .. }
                | ProviderError::Transient(_)
                | ProviderError::UnknownOutcome(_) => ErrorKind::Unavailable,
                _ => ErrorKind::Provider,
            },
            Self::Document { .. } => ErrorKind::Internal,
            Self::Store(_) => ErrorKind::Store,
        }
    }

    /// The path of the wrong field, if a field is wrong.
    pub fn at(&self) -> Option<&str> {
        match self {
            Self::Invalid { at, .. } => Some(at),
            _ => None,
        }
    }

    /// The error's message, without the path of the invalid field that a validation error otherwise includes.
    pub fn message(&self) -> Message {
        match self {
            Self::Invalid { message, .. } => message.clone(),
            other => other.to_message(),
        }
    }
}

impl From<DocumentError> for SteeringError {
    fn from(error: DocumentError) -> Self {
        match error {
            DocumentError::Unreadable { key, message } => Self::Document { key, message },
            DocumentError::Changed(message) => Self::Precondition(message),
            DocumentError::Store(error) => Self::Store(error),
        }
    }
}

impl From<InvalidField> for SteeringError {
    fn from(error: InvalidField) -> Self {
        Self::invalid(error.at, error.message)
    }
}

impl LostRace for SteeringError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Store(portolan_consensus::Error::GuardFailed { .. }))
    }
}

impl From<ConnectError> for SteeringError {
    fn from(error: ConnectError) -> Self {
        match error {
            ConnectError::Refused { at, message } => Self::Invalid { at, message },
            ConnectError::Compiling { plugin, seconds } => Self::Compiling { plugin, seconds },
            ConnectError::Awaited { plugin } => Self::Awaited { plugin },
        }
    }
}
