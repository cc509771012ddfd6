//! Site resources at work. A plugin translates; all decisions are made here.
//!
//! * [`Fleet`] keeps the plugins bound, on each member. `handle` calls one, and places what it reports.
//! * [`states`]: what the leader has observed, in the store.
//! * `forecast`: what a scenario does to each resource. `mover`: one attempt to move one.
//! * `controller`: the leader observes each resource, and carries out its orders and its rule. `step` does so for a plan.

pub(crate) mod controller;
pub(crate) mod forecast;
mod handle;
mod mover;
pub mod states;
pub(crate) mod step;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_consensus::Consistency::Stale;
use portolan_consensus::Revision;
use portolan_sandbox::resource::ResourcePlugin;
use portolan_sandbox::{BindingError, Plugin, PluginKind, Plugins};
use portolan_site_model::{SiteResource, SitesError};
use portolan_types::{ToMessage as _, message};
use tokio::sync::Notify;

pub(crate) use self::handle::Handle;
use crate::catalogue::{NamedDocument as _, SealedResource};
use crate::store::SiteStore;

/// The resources that this member has worked with.
pub(crate) struct Fleet {
    plugins: Option<Plugins>,
    known: Mutex<HashMap<String, Known>>,
}

#[derive(Default)]
struct Known {
    /// With the digest of its plugin. Its connections and its cache last until that or the resource changes.
    handle: Option<(String, Arc<Handle>)>,
    turn: Arc<Turn>,
}

/// What outlasts a change of a resource.
#[derive(Default)]
pub(crate) struct Turn {
    /// Held during an attempt to move it.
    moving: tokio::sync::Mutex<()>,
    /// Has the leader observe it at once.
    look: Notify,
}

impl Fleet {
    pub(crate) fn new(plugins: Option<Plugins>) -> Self {
        Self { plugins, known: Mutex::default() }
    }

    /// The running version of a plugin.
    pub(crate) async fn plugin(&self, name: &str) -> Result<Plugin, SitesError> {
        let found = match &self.plugins {
            Some(plugins) => plugins.once_ready(name, PluginKind::SiteResource).await,
            None => Err(Plugins::missing(name, &[])),
        };
        found.map_err(|reason| SitesError::invalid("plugin", reason))
    }

    /// A resource as this member has it, bound to its plugin. None if there is no such resource.
    pub(crate) async fn handle(
        &self,
        store: &SiteStore,
        name: &str,
    ) -> Result<Option<Arc<Handle>>, SitesError> {
        let Some(stored) =
            store.documents.load::<SealedResource>(&SealedResource::key(name), Stale).await?
        else {
            self.known.lock().remove(name);
            return Ok(None);
        };
        // It may yet arrive, or be repaired.
        let plugin = self
            .plugin(&stored.document.resource.plugin)
            .await
            .map_err(|it| SitesError::Unavailable(it.to_message()))?;
        let mut known = self.known.lock();
        let known = known.entry(name.to_owned()).or_default();
        let is_current = |it: &&(String, Arc<Handle>)| {
            it.0 == plugin.digest() && it.1.revision == stored.modified
        };
        if let Some((_, handle)) = known.handle.as_ref().filter(is_current) {
            return Ok(Some(Arc::clone(handle)));
        }
        let bound = bind(&plugin, &stored.document.open(store)?)?;
        let handle = Arc::new(Handle::new(stored.document.resource, stored.modified, bound));
        known.handle = Some((plugin.digest().to_owned(), Arc::clone(&handle)));
        Ok(Some(handle))
    }

    /// The same for one that must exist.
    pub(crate) async fn existing(
        &self,
        store: &SiteStore,
        name: &str,
    ) -> Result<Arc<Handle>, SitesError> {
        self.handle(store, name).await?.ok_or_else(|| gone(name))
    }

    fn turn(&self, name: &str) -> Arc<Turn> {
        Arc::clone(&self.known.lock().entry(name.to_owned()).or_default().turn)
    }

    /// Drops the plugins of deleted resources, and with them their credentials.
    pub(crate) async fn forget_deleted(&self, store: &SiteStore) {
        if let Ok(state) = store.member.state(Stale).await {
            self.known.lock().retain(|name, _| {
                state.modified(crate::store::SPACE, &SealedResource::key(name)) != Revision::ZERO
            });
        }
    }
}

fn gone(name: &str) -> SitesError {
    SitesError::NotFound(message!(
        "dns-there-is-no-resource",
        "there is no resource {resource}",
        resource = name
    ))
}

/// Checks a resource against a version of its plugin. It sends nothing.
pub(crate) fn bind(plugin: &Plugin, resource: &SiteResource) -> Result<ResourcePlugin, SitesError> {
    let (asked, is_of_kind) =
        (&plugin.manifest().credentials, plugin.kind() == PluginKind::SiteResource);
    if is_of_kind
        && let Some(name) =
            resource.credentials.keys().find(|name| asked.iter().all(|it| it.name != **name))
    {
        let message = message!(
            "site-credential-not-asked",
            "the plugin {plugin} has no such credential",
            plugin = resource.plugin
        );
        return Err(SitesError::invalid(format!("credentials.{name}"), message));
    }
    let grants = Arc::new(resource.grants());
    plugin.check_access(&grants).map_err(|it| SitesError::invalid(it.at, it.reason))?;
    plugin.resource(grants).map_err(|error| match error {
        BindingError::Settings { reason, .. } if !is_of_kind => {
            SitesError::invalid("plugin", reason)
        }
        BindingError::Settings { path, reason } => {
            SitesError::invalid(format!("settings{}", path.trim_start().replace('/', ".")), reason)
        }
        error => SitesError::invalid("credentials", error.to_message()),
    })
}
