//! Hooks: steps that an operator adds to the plans that evacuate or return a site.

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::Revision;
use portolan_consensus::documents::Stored;
use portolan_site_model::{Hook, HookCall, SitesError};

use super::{NamedDocument, check_site, delete, find, put, stored_mode};
use crate::caller::Attempt;
use crate::sites::Sites;
use crate::store::SiteStore;

impl NamedDocument for Hook {
    const KEYS: &'static str = "sites/hooks/";
    const KIND: &'static str = "hook";
}

/// The hooks of all sites. A site's move plan keeps its hooks as they were when it was made.
pub struct Hooks<'a>(&'a Sites);

impl Sites {
    /// The hooks, which are steps that operators add to the plans that evacuate or return a site.
    pub fn hooks(&self) -> Hooks<'_> {
        Hooks(self)
    }
}

impl Hooks<'_> {
    /// All hooks, by name.
    pub async fn list(&self) -> Result<Vec<Stored<Hook>>, SitesError> {
        self.0.store.list(Hook::KEYS, Linearizable).await
    }

    /// The hook with this name.
    pub async fn show(&self, name: &str) -> Result<Stored<Hook>, SitesError> {
        find(&self.0.store, name).await
    }

    /// Creates or replaces a hook. Its credential must exist, and must be for the hook's server.
    pub async fn set(
        &self,
        hook: Hook,
        if_match: Option<Revision>,
    ) -> Result<Stored<Hook>, SitesError> {
        hook.check()?;
        check_site(self.0, "site", hook.site.as_deref()).await?;
        if let Some(call) = &hook.call {
            self.0.credentials().of(call).await?;
        }
        let make = |before: Option<&Hook>| {
            Ok(Hook { mode: stored_mode(hook.mode, before.and_then(|it| it.mode)), ..hook.clone() })
        };
        put(&self.0.store, &hook.name, if_match, make).await
    }

    /// Sends the HTTP request of a hook, or fails if the hook is set to watch-only. That setting is read from the
    /// store, because `hook` may be an older copy from a site's move plan.
    pub(crate) async fn send(
        &self,
        hook: &Hook,
        call: &HookCall,
        attempt: Attempt,
    ) -> Result<(), SitesError> {
        let stored = self.0.store.documents.load::<Hook>(&Hook::key(&hook.name), Stale).await?;
        stored.as_ref().map_or(hook, |it| &it.document).check_managed()?;
        self.0.forecaster.witness.caller.send(call, attempt).await
    }

    /// Deletes a hook.
    pub async fn delete(&self, name: &str, if_match: Option<Revision>) -> Result<(), SitesError> {
        delete::<Hook>(&self.0.store, name, if_match).await
    }
}

/// All hooks, in the order in which they run.
pub(crate) async fn all_hooks(store: &SiteStore) -> Result<Vec<Hook>, SitesError> {
    let all = store.list(Hook::KEYS, Linearizable).await?;
    Ok(all.into_iter().map(|it| it.document).collect())
}
