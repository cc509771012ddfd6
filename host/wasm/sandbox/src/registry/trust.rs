//! The trait through which the daemon decides which versions of plugins run.

use std::pin::Pin;

use portolan_types::Message;

use crate::Plugin;

/// The future decision of a [`Trust`] on whether a new plugin version may run. An error explains the refusal to the
/// operator.
pub type Verdict<'a> = Pin<Box<dyn Future<Output = Result<(), Message>> + Send + 'a>>;

/// Decides which versions of plugins run. Without a `Trust`, the files in the plugin directory decide.
pub trait Trust: Send + Sync {
    /// The digest of the only version that may run under this plugin name. `None` lets the plugin files decide.
    fn digest(&self, name: &str) -> Option<String>;

    /// Called when a plugin's file has changed. Decides whether the new version may replace the one that the file
    /// contained before.
    fn admit(&self, version: Plugin) -> Verdict<'_>;
}
