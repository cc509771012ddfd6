//! Converts the results and errors of a DNS provider's functions to the host's types.

use std::time::Duration;

use portolan_types::Message;

use crate::guard::GuardNotes;
use crate::{
    ProviderError, call::Rejection, log::quoted, wit::exports::portolan::dns::provider::Error,
};

/// The outcome of a DNS change that a plugin has completed without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The change has been made.
    Applied,
    /// Nothing was changed, because the zone already had the requested records.
    Already,
    /// The change was not made, because the zone no longer has the records that the change expected. Read the zone
    /// again.
    Stale,
}

/// The result of a DNS provider's function.
pub(super) type Answer<T> = Result<T, Error>;

/// The result of a DNS provider's function for a list of items: one error for the whole call, or one result per item.
pub(super) type Answers<T> = Answer<Vec<Answer<T>>>;

/// One result for each item of a batch that was passed to a DNS provider plugin.
pub(super) type Each<T> = Vec<Result<T, ProviderError>>;

/// Checks that a plugin's answer to a batch has one result for each of the `count` items. What the guard has
/// denied or masked is added to the error of each failed item.
pub(super) fn each<T>(
    answer: Answers<T>,
    count: usize,
    notes: &GuardNotes,
) -> Result<Each<T>, Rejection> {
    let results = answer?;
    if results.len() != count {
        return Err(format!("{} results for {count} items", results.len()).into());
    }
    let error = |error| ProviderError::from(error).explained_by(notes);
    Ok(results.into_iter().map(|result| result.map_err(error)).collect())
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        Self::Provider(error.into())
    }
}

impl From<Error> for ProviderError {
    fn from(error: Error) -> Self {
        match error {
            Error::Auth(text) => Self::Auth(Message::verbatim(quoted(&text))),
            Error::Denied(text) => Self::Denied(Message::verbatim(quoted(&text))),
            Error::NotFound(text) => Self::NotFound(Message::verbatim(quoted(&text))),
            Error::Conflict(text) => Self::Conflict(Message::verbatim(quoted(&text))),
            Error::Invalid(text) => Self::Invalid(Message::verbatim(quoted(&text))),
            Error::Quota(text) => Self::Quota(Message::verbatim(quoted(&text))),
            Error::Transient(text) => Self::Transient(Message::verbatim(quoted(&text))),
            Error::Unsupported(text) => Self::Unsupported(Message::verbatim(quoted(&text))),
            Error::UnknownOutcome(text) => Self::UnknownOutcome(Message::verbatim(quoted(&text))),
            Error::Throttled(throttle) => Self::Throttled {
                message: Message::verbatim(quoted(&throttle.message)),
                retry_after: throttle.retry_after_ms.map(|ms| Duration::from_millis(ms.into())),
            },
        }
    }
}
