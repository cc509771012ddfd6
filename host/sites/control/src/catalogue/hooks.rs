//! The operator's own steps.

use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::Revision;
use portolan_consensus::documents::Stored;
use portolan_site_model::{Hook, SitesError};

use super::{Credentials, NamedDocument, check_site, delete, find, put};
use crate::forecaster::Forecaster;
use crate::store::SiteStore;

impl NamedDocument for Hook {
    const KEYS: &'static str = "sites/hooks/";
    const KIND: &'static str = "hook";
}

/// The hooks of all sites. A plan keeps its hooks as they were when it was made.
pub struct Hooks {
    pub(crate) store: SiteStore,
    pub(crate) forecaster: Forecaster,
}

impl Hooks {
    /// All hooks, by name.
    pub async fn list(&self) -> Result<Vec<Stored<Hook>>, SitesError> {
        self.store.list(Hook::KEYS, Linearizable).await
    }

    /// One hook.
    pub async fn show(&self, name: &str) -> Result<Stored<Hook>, SitesError> {
        find(&self.store, name, None).await
    }

    /// Creates or replaces a hook. Its credential must exist, and be for its server.
    pub async fn set(
        &self,
        hook: Hook,
        if_match: Option<Revision>,
    ) -> Result<Stored<Hook>, SitesError> {
        hook.check()?;
        check_site(&self.forecaster, "site", hook.site.as_deref()).await?;
        if let Some(call) = &hook.call {
            Credentials(self.store.clone()).of(call).await?;
        }
        put(&self.store, &hook.name, if_match, |_| Ok(hook.clone())).await
    }

    /// Deletes a hook.
    pub async fn delete(&self, name: &str, if_match: Option<Revision>) -> Result<(), SitesError> {
        delete::<Hook>(&self.store, name, if_match).await
    }
}

/// All hooks, in the order in which they run.
pub(crate) async fn all_hooks(store: &SiteStore) -> Result<Vec<Hook>, SitesError> {
    let all = store.list(Hook::KEYS, Linearizable).await?;
    Ok(all.into_iter().map(|it| it.document).collect())
}
