//! The port to whoever decides which versions of plugins run.

use std::pin::Pin;

use portolan_types::Message;

use crate::Plugin;

/// The answer of a [`Trust`]. An error is a sentence for the operator.
pub type Verdict<'a> = Pin<Box<dyn Future<Output = Result<(), Message>> + Send + 'a>>;

/// Decides which versions of plugins run. Without it, the files of the directory do.
pub trait Trust: Send + Sync {
    /// The digest of the only version that may run under this name; none leaves it to the files.
    fn digest(&self, name: &str) -> Option<String>;

    /// Whether a new version may take the place of the one that its file had before.
    fn admit(&self, version: Plugin) -> Verdict<'_>;
}
