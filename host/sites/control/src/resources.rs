//! Observes and moves site resources, such as databases. A plugin only translates to the resource's own API, and all
//! decisions are made here.
//!
//! * [`Fleet`] keeps resources bound to their plugins, on each member. `handle` calls a plugin, and assigns sites to
//!   the instances that it reports.
//! * [`states`]: the leader's stored observations.
//! * `forecast`: what a scenario does to each resource. `mover`: one attempt to move a resource.
//! * `controller`: the leader observes each resource, and carries out its move orders and its loss rule. `step` moves a
//!   resource for a plan.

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

/// The site resources (databases and the like that move with a site) that this member has bound to their plugins.
pub(crate) struct Fleet {
    plugins: Option<Plugins>,
    known: Mutex<HashMap<String, Known>>,
}

#[derive(Default)]
struct Known {
    /// The site resource bound to its plugin, with the plugin's digest. The binding keeps its connections and its cache
    /// until the plugin or the resource changes.
    handle: Option<(String, Arc<Handle>)>,
    turn: Arc<Turn>,
}

/// The lock and the wake-up signal of a site resource (such as a database). They are kept when the resource's
/// definition changes.
#[derive(Default)]
pub(crate) struct Turn {
    /// A lock that is held during an attempt to move the site resource to another instance.
    moving: tokio::sync::Mutex<()>,
    /// Notifying this makes the leader query the site resource's state at once.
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

    /// A site resource from this member's copy of the store, bound to its plugin. `None` if there is no such resource.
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
        // A missing plugin is a transient error: it may yet be installed or repaired.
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

    /// Returns the handle for calling the plugin that manages the named resource, such as a database. Fails if the
    /// resource does not exist.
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

    /// Drops the plugins of deleted site resources, and with them their credentials.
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

/// Validates a site resource's definition against a version of its plugin, and binds it. No network request is sent.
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
