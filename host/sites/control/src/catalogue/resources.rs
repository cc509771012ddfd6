//! Site resources (databases and the like that a plugin moves with a site), as operators define them. Their secrets are
//! encrypted with the cluster key.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{PutDocument as _, Stored, list_in};
use portolan_consensus::{Revision, Space, State, Txn};
use portolan_keyring::{Sealed, Secrets};
use portolan_sandbox::Plugin;
use portolan_site_model::{
    MoveOrder, MoveRequest, ResourceView, SET, SiteEvent, SiteResource, SitesError, check_name,
    in_order,
};
use portolan_types::{Document, Message, ToMessage as _, message, now_ms};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{Credentials, NamedDocument, check_site, find, missing, put, stored_mode};
use crate::resources::{bind, states};
use crate::sites::Sites;
use crate::store::{SPACE, SiteStore};

/// The secret values of a site resource (such as a database), by the path of their field.
type SecretValues = BTreeMap<String, Zeroizing<String>>;

/// A stored site resource (such as a database), with the placeholder [`SET`] in place of each secret.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SealedResource {
    pub(crate) resource: SiteResource,
    /// All secrets of the site resource as one JSON object, encrypted with the cluster key.
    sealed_secrets: String,
}

impl Document for SealedResource {}

impl NamedDocument for SealedResource {
    const KEYS: &'static str = "sites/resources/";
    const KIND: &'static str = "resource";
}

impl Sealed for SealedResource {
    const SPACE: Space = SPACE;
    const PREFIX: &'static str = Self::KEYS;

    fn visit(&mut self, name: &str, secrets: &mut Secrets<'_>) {
        secrets.visit(|| user(name), &Self::key(name), &mut self.sealed_secrets);
    }
}

fn user(name: &str) -> Message {
    message!("site-the-resource", "the resource {name}")
}

impl SealedResource {
    fn seal(store: &SiteStore, mut resource: SiteResource) -> Result<Self, SitesError> {
        let taken =
            resource.secrets().map(|(at, it)| (at, std::mem::replace(it, SET.to_owned().into())));
        // Plain data, so serde_json cannot fail on it.
        let plain =
            Zeroizing::new(serde_json::to_vec(&SecretValues::from_iter(taken)).unwrap_or_default());
        let sealed = Credentials(store).key()?.seal(&Self::key(&resource.name), &plain);
        Ok(Self { resource, sealed_secrets: STANDARD.encode(sealed) })
    }

    /// The site resource's definition with its decrypted secrets, which must never appear in a reply.
    pub(crate) fn open(&self, store: &SiteStore) -> Result<SiteResource, SitesError> {
        let (key, mut resource) = (Credentials(store).key()?, self.resource.clone());
        let name = &self.resource.name;
        let plain = STANDARD
            .decode(&self.sealed_secrets)
            .ok()
            .and_then(|it| key.open(&Self::key(name), &it).ok());
        let mut values = plain
            .and_then(|it| serde_json::from_slice::<SecretValues>(&it).ok())
            .unwrap_or_default();
        for (at, place) in resource.secrets() {
            *place = values.remove(&at).ok_or_else(|| {
                SitesError::Conflict(message!(
                    "site-resource-sealed-another-key",
                    "the secrets of the resource {name} are sealed with another cluster key: set them again"
                ))
            })?;
        }
        Ok(resource)
    }
}

/// Lists, changes and moves site resources: databases and the like that a plugin moves with a site.
pub struct Resources<'a>(&'a Sites);

impl Sites {
    /// The site resources: things that plugins move along with a site.
    pub fn resources(&self) -> Resources<'_> {
        Resources(self)
    }
}

impl Resources<'_> {
    /// All site resources (databases and the like that move with a site), by name.
    pub async fn list(&self) -> Result<Vec<Stored<ResourceView>>, SitesError> {
        let mut views = Vec::new();
        for stored in self.0.store.list(SealedResource::KEYS, Linearizable).await? {
            views.push(self.view(stored).await?);
        }
        Ok(views)
    }

    /// The site resource with this name, without its secrets.
    pub async fn show(&self, name: &str) -> Result<Stored<ResourceView>, SitesError> {
        self.view(find(&self.0.store, name).await?).await
    }

    /// One site resource's definition with its decrypted secrets, which must never appear in a reply.
    pub async fn open(&self, name: &str) -> Result<SiteResource, SitesError> {
        find::<SealedResource>(&self.0.store, name).await?.document.open(&self.0.store)
    }

    async fn view(
        &self,
        Stored { document, created, modified }: Stored<SealedResource>,
    ) -> Result<Stored<ResourceView>, SitesError> {
        let (_, state) = states::load(&self.0.store.member, &document.resource.name).await?;
        Ok(Stored {
            document: ResourceView { resource: document.resource, state },
            created,
            modified,
        })
    }

    /// Creates or replaces a site resource (such as a database). The resource is validated against the running version
    /// of its plugin, or against `version` if that is given.
    pub async fn set(
        &self,
        given: SiteResource,
        if_match: Option<Revision>,
        version: Option<&Plugin>,
    ) -> Result<Stored<ResourceView>, SitesError> {
        let (store, fleet) = (&self.0.store, &self.0.forecaster.fleet);
        given.check()?;
        for (instance, place) in &given.placement {
            check_site(self.0, &format!("placement.{instance}.site"), place.site.as_deref())
                .await?;
        }
        self.check_order(&given).await?;
        let plugin = match version {
            Some(version) => version.clone(),
            None => fleet.plugin(&given.plugin).await?,
        };
        let make = |before: Option<&SealedResource>| {
            let known = before.and_then(|it| it.open(store).ok());
            let mode = stored_mode(given.mode, before.and_then(|it| it.resource.mode));
            let resource =
                SiteResource { mode, ..with_kept_secrets(given.clone(), known.clone())? };
            bind(&plugin, &resource)?;
            match before.filter(|_| known.as_ref() == Some(&resource)) {
                Some(same) => Ok(same.clone()),
                None => SealedResource::seal(store, resource),
            }
        };
        let before = store.documents.load(&SealedResource::key(&given.name), Linearizable).await?;
        make(before.as_ref().map(|it| &it.document))?;
        let refusal = |reason| SitesError::invalid("plugin", reason);
        self.0
            .adopter
            .through(&store.member)
            .adopt(&given.plugin, &user(&given.name), refusal)
            .await?;
        self.view(put(store, &given.name, if_match, make).await?).await
    }

    /// Checks the `after` list of a resource, which names the resources that must move before it. They must form no
    /// cycle, and must exist. Desired-state files are exempt from the second rule, because they may define a resource
    /// later.
    async fn check_order(&self, given: &SiteResource) -> Result<(), SitesError> {
        let all = self.0.store.list::<SealedResource>(SealedResource::KEYS, Linearizable).await?;
        let others =
            || all.iter().map(|it| &it.document.resource).filter(|it| it.name != given.name);
        if let Err(waiting) = in_order(others().chain([given])) {
            let names = waiting.join(", ");
            return Err(SitesError::invalid(
                "after",
                message!(
                    "site-resources-wait",
                    "these resources would wait for one another: {names}"
                ),
            ));
        }
        match given
            .after
            .iter()
            .find(|name| !self.0.takes_files && others().all(|it| it.name != **name))
        {
            Some(name) => {
                Err(SitesError::invalid("after", missing::<SealedResource>(name).to_message()))
            }
            None => Ok(()),
        }
    }

    /// Deletes a site resource (such as a database) from the store. Its instances are not changed, and neither are the
    /// DNS records that point to one.
    pub async fn delete(&self, name: &str, if_match: Option<Revision>) -> Result<(), SitesError> {
        check_name("name", name)?;
        let (store, key) = (&self.0.store, &SealedResource::key(name));
        let delete = |stored: Option<Stored<SealedResource>>| async move {
            let read = stored.ok_or_else(|| missing::<SealedResource>(name))?.modified;
            let txn = Txn::new().delete_if(SPACE, key, read).delete(SPACE, states::key(name));
            store.commit(txn.delete(SPACE, states::events_key(name))).await.map(drop)
        };
        store.documents.change(key, &Message::verbatim(name), if_match, delete).await
    }

    /// Orders the leader to make another instance of a site resource (such as a database) active. Does not wait for the
    /// move.
    pub async fn order(
        &self,
        name: &str,
        request: &MoveRequest,
    ) -> Result<Stored<ResourceView>, SitesError> {
        request.check()?;
        let (ResourceView { resource, state }, to) = (self.show(name).await?.document, &request.to);
        resource.check_managed()?;
        if state.instances.iter().all(|it| it.name != *to && !it.is_at(to)) {
            let message = message!(
                "site-resource-no-such-instance",
                "the resource {name} has no instance {to}, and none at such a site; `portolan site resource show {name}` lists them"
            );
            return Err(SitesError::invalid("to", message));
        }
        let order = MoveOrder { to: Some(to.clone()), force: request.force, at_ms: now_ms() };
        let text = message!(
            "site-resource-ordered",
            "{by} has ordered a move to {to}",
            by = self.0.plans.author()
        );
        states::change(&self.0.store, name, &[(SiteEvent::Order, text)], |it| {
            (it.order, it.failure) = (Some(order.clone()), None);
        })
        .await?;
        self.show(name).await
    }

    /// Lists the plugins that site resources use, as pairs of the plugin's name and a description of the resource for
    /// messages.
    pub fn plugin_users(state: &State) -> Result<Vec<(String, Message)>, SitesError> {
        let all = list_in::<SealedResource>(state, SPACE, SealedResource::KEYS);
        all.map(|(name, it)| Ok((it?.document.resource.plugin, user(&name)))).collect()
    }

    /// Checks whether the site resources that use a plugin would work with `version` of it. Makes no network request.
    /// Returns each resource that would not work, with the reason.
    pub async fn try_plugin(
        &self,
        version: &Plugin,
    ) -> Result<Vec<(Message, Message)>, SitesError> {
        let all = self.0.store.list::<SealedResource>(SealedResource::KEYS, Stale).await?;
        let users = all.iter().filter_map(|it| it.document.open(&self.0.store).ok());
        let users = users.filter(|it| it.plugin == version.manifest().name);
        Ok(users
            .filter_map(|it| Some((user(&it.name), bind(version, &it).err()?.to_message())))
            .collect())
    }
}

/// Fills in the secrets of a site resource that a request gave as the placeholder [`SET`], using the stored ones.
/// Stored secrets are not used if the plugin has changed.
fn with_kept_secrets(
    mut given: SiteResource,
    known: Option<SiteResource>,
) -> Result<SiteResource, SitesError> {
    let mut known = known.filter(|it| it.plugin == given.plugin).unwrap_or_default();
    let mut stored = SecretValues::from_iter(known.secrets().map(|(at, it)| (at, it.clone())));
    for (at, place) in given.secrets().filter(|it| it.1.as_str() == SET) {
        let none = || {
            message!(
                "webhook-none-stored-plugin-keep",
                "there is none stored for this plugin to keep; give its value"
            )
        };
        *place = stored.remove(&at).ok_or_else(|| SitesError::invalid(at, none()))?;
    }
    Ok(given)
}
