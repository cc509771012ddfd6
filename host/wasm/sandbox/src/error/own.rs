//! The errors that plugins return.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Why a policy returned no plan. The texts come from the policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum PolicyError {
    /// The settings are wrong.
    #[error("invalid: {0}")]
    Invalid(String),
    /// No plan can be made from this snapshot.
    #[error("unusable snapshot: {0}")]
    Unusable(String),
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum ProviderError {
    /// The provider rejects the credential, or the credential lacks a permission.
    #[error("not authorised: {0}")]
    Auth(String),
    /// The host refused a request of the plugin because a grant is missing. The text is the host's, and says which.
    #[error("denied: {0}")]
    Denied(String),
    /// The zone or record does not exist.
    #[error("not found: {0}")]
    NotFound(String),
    /// The change conflicts with existing records.
    #[error("conflict: {0}")]
    Conflict(String),
    /// The provider will never accept this input, or the settings are wrong.
    #[error("invalid: {0}")]
    Invalid(String),
    /// The account's quota is used up.
    #[error("quota: {0}")]
    Quota(String),
    /// Too many requests.
    #[error("throttled: {message}{}", retry(.retry_after))]
    Throttled {
        /// The provider's message.
        message: String,
        /// The delay that the provider asked for, if it named one.
        retry_after: Option<Duration>,
    },
    /// A temporary failure. Nothing was changed, and a retry may succeed.
    #[error("failed for now: {0}")]
    Transient(String),
    /// The provider does not support this.
    #[error("unsupported: {0}")]
    Unsupported(String),
    /// The change may have been made: read the zone before trying again.
    #[error("unknown outcome: {0}")]
    UnknownOutcome(String),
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
