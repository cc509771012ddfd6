/// What sort of failure an error of any domain is. The HTTP status follows from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is wrong.
    Invalid,
    NotFound,
    /// It conflicts with something that exists.
    Conflict,
    /// The named revision is not the current one.
    Precondition,
    /// It may work later.
    Unavailable,
    /// Another system is at fault, and waiting does not help.
    Provider,
    /// A bug, or damaged data.
    Internal,
    /// The error of the store that it holds says more.
    Store,
}
