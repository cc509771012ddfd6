/// The category of an error in any domain. It determines the HTTP status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is wrong.
    Invalid,
    NotFound,
    /// The request conflicts with something that exists.
    Conflict,
    /// The revision that the request expects is not the current one.
    Precondition,
    /// A temporary failure: the request may succeed later.
    Unavailable,
    /// An external system is at fault, and retrying does not help.
    Provider,
    /// A bug, or damaged data.
    Internal,
    /// The error wraps an error of the store, which determines the status.
    Store,
}
