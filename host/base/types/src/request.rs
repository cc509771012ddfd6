//! The time limit of an HTTP request, which the server, its clients and long operations must agree on.

use std::time::Duration;

/// The timeout of a handler, as a last resort so that no client waits forever. It exceeds every wait inside a handler,
/// such as the 60 s for a membership change.
pub const HANDLER_TIME: Duration = Duration::from_secs(90);
