//! Why a call that changes a record failed.

use crate::dns::Error;

/// Why a call that changes a record failed, classified by how `apply` must react.
#[derive(Clone, Debug, PartialEq)]
pub enum Failure {
    /// The same record already exists.
    Duplicate(Error),
    /// The record no longer exists.
    Gone(Error),
    /// Any other error.
    Other(Error),
}

impl Failure {
    /// Marks a failure that occurred after part of the change was made, so that it does not imply that nothing changed.
    /// `done` says how far the change got: `after 1 of 2 steps`.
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

/// Marks an error that occurred after part of a change was or may have been made: a transient error becomes an unknown
/// outcome. `done` says how far the change got: `after 1 of 2 steps`.
pub fn half_made(mut error: Error, done: &str) -> Error {
    if let Error::Transient(text) = error {
        error = Error::UnknownOutcome(text);
    }
    match &mut error {
        // For a record set change that failed halfway, prefix the error text with how far the change got. Denials and
        // throttling errors keep their text unchanged.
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
