//! Upgrades the plugins bundled with the program automatically. Such a plugin is as trusted as the program, so its new
//! version takes over once all members are upgraded.

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::Consistency;
use portolan_sandbox::{CredentialAsk, Manifest, Plugin};

use crate::{PluginTrust, PluginsError, Trusted, VersionDiff};

/// The topic of the request that asks another member for the digest of the plugin version bundled with its program. The
/// answer is empty if a plugin file overrides that version.
const OFFERS: &str = "plugin-included";
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);
/// The text recorded as the approver (`by`) when a new version of a bundled plugin is accepted automatically.
const BY: &str = "the upgrade of all members";

impl PluginTrust {
    pub(crate) fn tell_what_is_included(self: &Arc<Self>) {
        let plugins = Arc::downgrade(self);
        self.member.on_ask(OFFERS, move |name| {
            let digest = plugins
                .upgrade()
                .and_then(|it| it.plugins.offered_digest(str::from_utf8(&name).ok()?));
            std::future::ready(digest.unwrap_or_default().into())
        });
    }

    /// After a program upgrade, makes the group trust the new version of each bundled plugin. This waits until all
    /// members have that version. An operator must approve a version that asks for more rights, or that would break a
    /// configured provider or webhook. Such breakage is tolerated if the previous version is retired, or lost as after a
    /// restore, because no other version can run.
    pub(crate) async fn upgrade_included(&self) -> Result<(), PluginsError> {
        for (name, trusted) in self.records(Consistency::Stale).await? {
            if let Some(digest) = self.plugins.offered_digest(&name)
                && !trusted.replaces_included
                && digest != trusted.digest.to_string()
                && self.is_offered_by_all(&name, digest).await
                && let Some(new) = self.plugins.prepare_version(digest).await
                && let old = self.plugins.get(&name)
                && match &old {
                    Some(old) => succeeds(new.manifest(), old.manifest()),
                    None => stands_in(&new, &trusted) && self.is_lost(trusted.digest).await,
                }
                && let Some(package) = self.plugins.included_package(digest)
                && let is_the_only = (old.is_none() || self.is_succeeded(&name))
                && let Err(error) =
                    self.take_in(&name, package, (BY, is_the_only), Some(&trusted)).await
            {
                tracing::debug!(plugin = name, %error, "the included version stays held");
            }
        }
        Ok(())
    }

    async fn is_offered_by_all(&self, name: &str, digest: &str) -> bool {
        for id in self.member.addresses().into_keys().filter(|id| *id != self.member.id()) {
            let answer = self.member.ask(id, OFFERS, name.into(), ANSWERS_WITHIN).await;
            if !answer.is_ok_and(|it| it == digest.as_bytes()) {
                return false;
            }
        }
        true
    }
}

/// Whether `new` is a later build of the plugin `old` and asks for no more rights. Both must have the same description,
/// homepage, source and licence, because a third-party plugin may have the same name as a bundled one.
pub(crate) fn succeeds(new: &Manifest, old: &Manifest) -> bool {
    let diff = VersionDiff::of_manifests(old, new);
    let was_granted = |ask: &CredentialAsk| {
        old.credentials.iter().any(|it| {
            (&it.name, &it.token) == (&ask.name, &ask.token)
                && ask.uses.iter().all(|way| it.uses.contains(way))
        })
    };
    (&new.description, new.provenance()) == (&old.description, old.provenance())
        && diff.hosts.is_empty()
        && diff.uncovered_tokens.is_empty()
        && diff.credentials.iter().all(was_granted)
}

/// Whether `new` may replace a trusted plugin version whose WebAssembly file is gone. Only the stored description of
/// that version is left for comparison. So `new` must be the same kind of plugin, and declare every credential name in
/// that description.
fn stands_in(new: &Plugin, trusted: &Trusted) -> bool {
    let is_known =
        |ask: &CredentialAsk| new.manifest().credentials.iter().any(|it| it.name == ask.name);
    new.kind() == trusted.kind && trusted.asks.credentials.iter().all(is_known)
}
