//! Errors of calls to which the guard denied a request.
//!
//! A plugin should pass the text of a denial on, but many cannot: `fetch` in JavaScript throws the
//! same vague error for every request that fails. So the host adds the denial itself.

use super::{CallError, ProviderError};

impl CallError {
    /// This error together with the last denial of its call, unless it names the denial already.
    pub(crate) fn with_denial(self, denial: Option<&str>) -> Self {
        match (self, denial) {
            // Callers match on the provider's own error, so the denial becomes a part of it.
            (CallError::Provider { at, error }, denial) => {
                let error = error.with_denial(denial);
                CallError::Provider { at, error }
            }
            (error, Some(denial)) if !error.to_string().contains(denial) => CallError::Denied {
                error: Box::new(error),
                denial: denial.to_owned(),
            },
            (error, _) => error,
        }
    }
}

impl ProviderError {
    /// The same for a provider's own error, for a call or for one change.
    pub(crate) fn with_denial(mut self, denial: Option<&str>) -> Self {
        let text = match &mut self {
            ProviderError::Throttled { message, .. } => message,
            ProviderError::Auth(text)
            | ProviderError::Denied(text)
            | ProviderError::NotFound(text)
            | ProviderError::Conflict(text)
            | ProviderError::Invalid(text)
            | ProviderError::Quota(text)
            | ProviderError::Transient(text)
            | ProviderError::Unsupported(text)
            | ProviderError::UnknownOutcome(text) => text,
        };
        if let Some(denial) = denial
            && !text.contains(denial)
        {
            text.push_str("; a request was denied: ");
            text.push_str(denial);
        }
        self
    }
}
