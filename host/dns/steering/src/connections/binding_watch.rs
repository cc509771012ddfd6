//! Cancels work for a provider binding when the binding is changed or deleted.

use std::time::Duration;

use portolan_consensus::{Member, Space};
use portolan_dns::BindingName;
use portolan_steering_store::keys;
use portolan_types::Revision;

/// How often running work checks whether its provider's configuration has changed. Most provider calls finish before
/// the first check.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Detects that a provider binding has changed since a given revision.
pub struct BindingWatch {
    pub(crate) member: Member,
    key: String,
    revision: Revision,
}

impl BindingWatch {
    /// Creates a watch for changes of the provider binding (configured DNS account) `name`, which was read at
    /// `revision`.
    pub fn new(member: &Member, name: &BindingName, revision: Revision) -> Self {
        Self { member: member.clone(), key: keys::binding(name), revision }
    }

    /// Runs `work` and returns its result. Cancels it and returns `None` if the DNS provider's configuration is changed
    /// or deleted meanwhile.
    pub async fn unless_changed<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            result = work => Some(result),
            () = self.changed() => None,
        }
    }

    async fn changed(&self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if self.member.modified(Space::Steering, &self.key) != self.revision {
                return;
            }
        }
    }
}
