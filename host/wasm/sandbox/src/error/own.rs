//! The errors that plugins return.

use std::time::Duration;

use portolan_types::{Message, ToMessage};
use serde::{Deserialize, Serialize};

/// Why a policy plugin returned no plan, such as for slot moves. The texts come from the plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error, ToMessage)]
#[serde(rename_all = "kebab-case")]
pub enum PolicyError {
    /// The settings are wrong.
    #[error("invalid: {0}")]
    #[message("record-invalid", reason)]
    Invalid(Message),
    /// The policy plugin can make no plan from the snapshot of the state that it was given.
    #[error("unusable snapshot: {0}")]
    #[message("plugin-unusable-snapshot", reason)]
    Unusable(Message),
}

impl PolicyError {
    /// A short, stable name of the cause, for metrics and logs.
    pub fn kind(&self) -> &'static str {
        match self {
            PolicyError::Invalid(_) => "invalid",
            PolicyError::Unusable(_) => "unusable",
        }
    }
}

/// A provider's error for a call or for one change. The texts come from the plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error, ToMessage)]
#[serde(rename_all = "kebab-case")]
pub enum ProviderError {
    /// The provider rejects the credential, or the credential lacks a permission.
    #[error("not authorised: {0}")]
    #[message("plugin-not-authorised", reason)]
    Auth(Message),
    /// The host refused a request of the plugin because a grant is missing. The text is the host's, and says which.
    #[error("denied: {0}")]
    #[message("plugin-denied", reason)]
    Denied(Message),
    /// The zone or record does not exist.
    #[error("not found: {0}")]
    #[message("record-not-found", reason)]
    NotFound(Message),
    /// The change conflicts with existing records.
    #[error("conflict: {0}")]
    #[message("record-conflict", reason)]
    Conflict(Message),
    /// The provider will never accept this input, or the settings are wrong.
    #[error("invalid: {0}")]
    #[message("record-invalid", reason)]
    Invalid(Message),
    /// The account's quota is used up.
    #[error("quota: {0}")]
    #[message("plugin-quota", reason)]
    Quota(Message),
    /// Too many requests.
    #[error("throttled: {message}{}", retry(.retry_after))]
    Throttled {
        /// The provider's message.
        message: Message,
        /// The delay that the provider asked for, if it named one.
        retry_after: Option<Duration>,
    },
    /// A temporary failure. Nothing was changed, and a retry may succeed.
    #[error("failed for now: {0}")]
    #[message("record-failed-for-now", reason)]
    Transient(Message),
    /// The provider does not support this.
    #[error("unsupported: {0}")]
    #[message("record-unsupported", reason)]
    Unsupported(Message),
    /// The change may have been made: read the zone before trying again.
    #[error("unknown outcome: {0}")]
    #[message("plugin-unknown-outcome", reason)]
    UnknownOutcome(Message),
}

fn retry(after: &Option<Duration>) -> String {
    after.map(|after| format!(" (try again in {after:?})")).unwrap_or_default()
}

impl ProviderError {
    /// A short, stable name of the cause, for metrics and logs.
    pub fn kind(&self) -> &'static str {
        match self {
            ProviderError::Auth(_) => "auth",
            ProviderError::Denied(_) => "denied",
            ProviderError::NotFound(_) => "not_found",
            ProviderError::Conflict(_) => "conflict",
            ProviderError::Invalid(_) => "invalid",
            ProviderError::Quota(_) => "quota",
            ProviderError::Throttled { .. } => "throttled",
            ProviderError::Transient(_) => "transient",
            ProviderError::Unsupported(_) => "unsupported",
            ProviderError::UnknownOutcome(_) => "unknown_outcome",
        }
    }
}
