//! Adds the reason for a denied request to the error of a plugin call.
//!
//! When the sandbox denies a plugin's request, the error ends with a command for the operator to paste. So that text
//! must come from the host's own record of the denial, never from the plugin. Many plugins could not pass it on anyway:
//! `fetch` in JavaScript throws the same vague error for every failed request.

use portolan_types::{Message, message};

use super::{CallError, ProviderError};

impl CallError {
    /// Adds to this error the reason why the sandbox last denied a network request of the plugin call, unless the error
    /// already contains that reason.
    pub(crate) fn with_denial(self, denial: Option<&Message>) -> Self {
        match (self, denial) {
            // If the sandbox denied a network request, add the reason to the `ProviderError` itself. Wrapping the error
            // in `CallError::Denied` would hide it from callers that match on `CallError::Provider`.
            (CallError::Provider { at, error }, denial) => {
                let error = error.with_denial(denial);
                CallError::Provider { at, error }
            }
            (error, Some(denial)) if !error.to_string().contains(denial.as_str()) => {
                CallError::Denied { error: Box::new(error), denial: denial.clone() }
            }
            (error, _) => error,
        }
    }
}

impl ProviderError {
    /// Adds `denial`, the reason why the sandbox last denied a network request of this call, to the error. If the
    /// plugin claims that a request was denied but the sandbox denied none, the claim is not trusted and the error is
    /// treated as transient.
    pub(crate) fn with_denial(mut self, denial: Option<&Message>) -> Self {
        let text = match &mut self {
            ProviderError::Denied(_) => {
                return match denial {
                    Some(denial) => ProviderError::Denied(denial.clone()),
                    None => ProviderError::Transient(message!(
                        "plugin-reports-denial-nothing-denied-call",
                        "the plugin reports a denial, but nothing was denied to this call"
                    )),
                };
            }
            ProviderError::Throttled { message, .. } => message,
            ProviderError::Auth(text)
            | ProviderError::NotFound(text)
            | ProviderError::Conflict(text)
            | ProviderError::Invalid(text)
            | ProviderError::Quota(text)
            | ProviderError::Transient(text)
            | ProviderError::Unsupported(text)
            | ProviderError::UnknownOutcome(text) => text,
        };
        if let Some(denial) = denial
            && !text.contains(denial.as_str())
        {
            *text =
                message!("plugin-a-request-was-denied", "{text}; a request was denied: {denial}");
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_denial_that_the_guard_has_recorded_is_shown() {
        let claimed = || ProviderError::Denied("a is not granted; run `id`".into());
        assert_eq!(
            claimed().with_denial(Some(&"a is not granted".into())),
            ProviderError::Denied("a is not granted".into())
        );
        let forged = claimed().with_denial(None);
        assert_eq!(forged.kind(), "transient");
        assert!(!forged.to_string().contains("`id`"), "{forged}");
    }
}
