//! Interprets the errors of Hetzner's API.

use portolan_plugin::{
    dns::{Error, Throttle},
    http::Effect,
};

/// Why a change failed or has an unknown outcome.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Failure {
    /// A concurrent writer has created or deleted the record set first. This request changed nothing.
    Overtaken(Error),
    /// Any other error.
    Other(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

/// Converts one of Hetzner's error codes to a `Failure`.
pub(crate) fn meaning(code: &str, text: String, effect: Effect) -> Failure {
    Failure::Other(match code {
        "uniqueness_error" => return Failure::Overtaken(Error::Conflict(text)),
        "not_found" => return Failure::Overtaken(Error::NotFound(text)),
        "unauthorized" | "forbidden" => Error::Auth(text),
        "token_readonly" => {
            Error::Auth(format!("{text}; make a token with the permission Read & Write"))
        }
        "protected" => Error::Conflict(format!("{text}; {UNPROTECT}")),
        // These codes mean that another action is running in the zone, or ran during this request.
        "locked" | "conflict" => Error::Transient(text),
        "maintenance" | "unavailable" | "resource_unavailable" => Error::Transient(text),
        "resource_limit_exceeded" => Error::Quota(text),
        "rate_limit_exceeded" => Error::Throttled(Throttle { message: text, retry_after_ms: None }),
        "incorrect_zone_mode" => Error::Unsupported(format!(
            "{text}; the zone is a copy of another server's, change it there"
        )),
        "unsupported_error" | "deprecated_api_endpoint" | "method_not_allowed" => {
            Error::Unsupported(text)
        }
        "invalid_input" | "json_error" => Error::Invalid(text),
        // This covers `server_error`, `service_error`, `timeout`, `bad_gateway`, `unknown_error`, and unknown codes.
        _ => effect.lost(text),
    })
}

/// What an operator can do about a protected record set.
pub(crate) const UNPROTECT: &str =
    "switch its change protection off in the Hetzner Console, or leave this set as it is";

#[cfg(test)]
mod tests {
    use super::*;

    fn error(code: &str, effect: Effect) -> Error {
        match meaning(code, code.to_owned(), effect) {
            Failure::Overtaken(error) | Failure::Other(error) => error,
        }
    }

    #[test]
    fn codes_become_the_errors_that_the_daemon_acts_on() {
        let write = |code| error(code, Effect::Write);
        for code in ["unauthorized", "forbidden", "token_readonly"] {
            assert!(matches!(write(code), Error::Auth(text) if text.contains(code)));
        }
        for code in ["locked", "conflict", "maintenance", "unavailable"] {
            assert!(matches!(write(code), Error::Transient(_)), "{code}");
        }
        assert!(matches!(write("protected"), Error::Conflict(text) if text.contains("Console")));
        assert!(matches!(write("resource_limit_exceeded"), Error::Quota(_)));
        assert!(matches!(write("incorrect_zone_mode"), Error::Unsupported(_)));
        assert!(matches!(write("invalid_input"), Error::Invalid(_)));
        assert!(matches!(
            meaning("uniqueness_error", String::new(), Effect::Write),
            Failure::Overtaken(Error::Conflict(_))
        ));
        assert!(matches!(
            meaning("not_found", String::new(), Effect::Write),
            Failure::Overtaken(Error::NotFound(_))
        ));
    }

    #[test]
    fn server_error_is_unknown_after_a_write_only() {
        for code in ["server_error", "service_error", "timeout", "never_heard_of"] {
            assert!(matches!(error(code, Effect::Write), Error::UnknownOutcome(_)));
            assert!(matches!(error(code, Effect::Read), Error::Transient(_)));
        }
    }
}
