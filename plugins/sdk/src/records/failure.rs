//! Why a call that changes a record failed.

use crate::dns::Error;

/// Why a call failed, as far as the next step depends on it.
#[derive(Clone, Debug, PartialEq)]
pub enum Failure {
    /// The same record already exists.
    Duplicate(Error),
    /// The record no longer exists.
    Gone(Error),
    /// Anything else.
    Other(Error),
}

impl Failure {
    /// The same failure, after something was already changed: it must not read as "nothing was changed".
    /// `done` says how far the change came: `after 1 of 2 steps`.
    #[must_use]
    pub fn after(self, done: &str) -> Self {
        Self::Other(half_made(self.into(), done))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Duplicate(error) | Failure::Gone(error) | Failure::Other(error) => error,
        }
    }
}

/// The same error, after something was changed or may have been: it must not read as "nothing was
/// changed". `done` says how far the change came: `after 1 of 2 steps`.
pub fn half_made(mut error: Error, done: &str) -> Error {
    if let Error::Transient(text) = error {
        error = Error::UnknownOutcome(text);
    }
    match &mut error {
        // These texts stay as they are.
        Error::Denied(_) | Error::Throttled(_) => {}
        Error::Auth(text)
        | Error::NotFound(text)
        | Error::Conflict(text)
        | Error::Invalid(text)
        | Error::Quota(text)
        | Error::Transient(text)
        | Error::Unsupported(text)
        | Error::UnknownOutcome(text) => text.insert_str(0, &format!("{done}: ")),
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_after_a_step_never_claims_that_nothing_was_changed() {
        let error = Error::Transient("no connection".to_owned());
        assert_eq!(
            Failure::Gone(error).after("after 1 of 2 steps"),
            Failure::Other(Error::UnknownOutcome("after 1 of 2 steps: no connection".to_owned()))
        );
        let denied = Error::Denied("not granted".to_owned());
        assert_eq!(
            Failure::Other(denied.clone()).after("after 1 of 2 steps"),
            Failure::Other(denied)
        );
    }
}
