//! Plugins that were built for an interface which this release no longer has.

use portolan_types::{Message, ToMessage as _};

use super::{Plugins, Shared};

impl Plugins {
    /// Records why the trusted version with this digest can never run.
    pub fn retire(&self, digest: &str, reason: Message) {
        if self.shared.retired.lock().insert(digest.to_owned(), reason).is_none() {
            self.shared.announce();
        }
    }

    /// Whether the included version of a plugin runs in place of a trusted one that is retired.
    pub fn is_succeeded(&self, name: &str) -> bool {
        let chosen = self.shared.chosen.lock().get(name).cloned();
        self.shared.retired_trusted(name).is_some()
            && chosen.is_some_and(|it| self.included_digest(name) == Some(it.digest()))
    }

    /// The reason, if the version that should run under this name is retired, and nothing has taken its place.
    pub fn retirement(&self, name: &str) -> Option<Message> {
        if self.shared.trusted(name).is_some() {
            return self.shared.retired_trusted(name).filter(|_| !self.is_succeeded(name));
        }
        let files = self.shared.files.lock();
        let file = files.values().find(|it| it.retired_name() == Some(name))?;
        let has_other = files.values().any(|it| it.claim(name).is_some());
        file.error.as_ref().filter(|_| !has_other).map(|it| it.to_message())
    }
}

impl Shared {
    /// Why the trusted version of a plugin is retired, if it is.
    pub(super) fn retired_trusted(&self, name: &str) -> Option<Message> {
        let digest = self.trusted(name)?;
        self.retired.lock().get(&digest).cloned()
    }
}
