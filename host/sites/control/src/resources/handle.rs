//! A site resource (a database or the like that moves with a site), bound to its plugin.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::Revision;
use portolan_sandbox::resource::{self as wit, Assessment, ResourceError, ResourcePlugin};
use portolan_site_model::{
    AddressBook, Effort, Instance, InstanceRole, ResourceState, SiteResource, SitesError,
    address_in, check_name,
};
use portolan_types::{ToMessage as _, now_ms};
use tokio::time::Instant;

/// How long periodic checks cache a plugin's answer to whether a standby database server can take over.
const REUSED: Duration = Duration::from_secs(15);

/// The cache key for a plugin's answer to "can this spare database instance take over?". It holds the instance's name,
/// the site assumed lost, and the servers assumed lost.
type Question = (String, Option<String>, Vec<String>);

pub(crate) struct Handle {
    /// The site resource's definition, without its secrets.
    pub(crate) resource: SiteResource,
    pub(crate) revision: Revision,
    plugin: ResourcePlugin,
    assessed: Mutex<HashMap<Question, (Instant, Assessment)>>,
}

fn failed(error: ResourceError) -> SitesError {
    match error {
        ResourceError::Permanent(reason) => SitesError::Conflict(reason),
        ResourceError::Transient(reason) => SitesError::Unavailable(reason),
    }
}

impl Handle {
    pub(super) fn new(resource: SiteResource, revision: Revision, plugin: ResourcePlugin) -> Self {
        Self { resource, revision, plugin, assessed: Mutex::default() }
    }

    /// Asks the plugin for the site resource's current instances. Whatever the plugin does not know about an instance
    /// is kept from `before`.
    pub(crate) async fn observe(
        &self,
        before: &ResourceState,
        book: &AddressBook,
    ) -> Result<Vec<Instance>, SitesError> {
        let reported = self.plugin.observe().await.map_err(failed)?;
        Ok(reported.into_iter().map(|it| self.place(it, before, book)).collect())
    }

    /// The site resource's state `before`, updated with what its plugin reports now.
    pub(crate) async fn refreshed(
        &self,
        before: &ResourceState,
        book: &AddressBook,
    ) -> Result<ResourceState, SitesError> {
        Ok(before.observed(Ok(self.observe(before, book).await?), now_ms()))
    }

    /// Adds the site and the address to a database instance that a plugin has reported. An address from the plugin is
    /// used only if the operator has configured it too, so that a plugin cannot redirect DNS clients.
    fn place(
        &self,
        reported: wit::Instance,
        before: &ResourceState,
        book: &AddressBook,
    ) -> Instance {
        let (given, known) =
            (self.resource.placement.get(&reported.name), before.instance(&reported.name));
        let is_known = |address: &IpAddr| {
            book.has(*address)
                || self
                    .resource
                    .hosts
                    .iter()
                    .any(|it| address_in(&it.to_string()) == Some(*address))
        };
        let own = match &reported.address {
            Some(text) => address_in(text),
            None => known.and_then(|it| it.address).or_else(|| address_in(&reported.name)),
        };
        let address = given.and_then(|it| it.address).or(own.filter(is_known));
        let site = given.and_then(|it| it.site.clone());
        let site = site.or(reported.site.filter(|it| check_name("site", it).is_ok()));
        let remembered =
            known.and_then(|it| it.site.clone()).filter(|_| reported.role == wit::Role::Unknown);
        let by_address = || Some(book.site_of(&address?.to_string())?.to_owned());
        Instance {
            site: site.or(remembered).or_else(by_address),
            address,
            role: match reported.role {
                wit::Role::Active => InstanceRole::Active,
                wit::Role::Standby => InstanceRole::Standby,
                wit::Role::Unknown => InstanceRole::Unknown,
            },
            is_healthy: reported.healthy,
            // Cap the lag, because clients read it as a signed 64-bit integer.
            lag: reported.lag.map(|it| it.min(i64::MAX.unsigned_abs())),
            note: reported.note,
            name: reported.name,
        }
    }

    /// Asks the plugin that manages a resource, such as a database, whether the standby instance `target` could take
    /// over. The question assumes that the site `lost_site` and the instances `lost` are down.
    pub(crate) async fn assess(
        &self,
        target: &str,
        (lost_site, lost): (Option<&str>, &[String]),
        effort: Effort,
    ) -> Result<Assessment, SitesError> {
        let question = (target.to_owned(), lost_site.map(str::to_owned), lost.to_vec());
        {
            let mut assessed = self.assessed.lock();
            assessed.retain(|_, (at, _)| at.elapsed() < REUSED);
            if let Some((_, assessment)) =
                assessed.get(&question).filter(|_| effort == Effort::Routine)
            {
                return Ok(assessment.clone());
            }
        }
        let (target, lost_site, lost) = question.clone();
        let assessment = self
            .plugin
            .readiness(wit::Scenario { target, lost_site, lost })
            .await
            .map_err(failed)?;
        self.assessed.lock().insert(question, (Instant::now(), assessment.clone()));
        Ok(assessment)
    }

    /// Asks the plugin to make another instance of the site resource active. Returns whether the plugin says that the
    /// move may lose data.
    pub(super) async fn send(&self, order: wit::Order) -> Result<bool, SitesError> {
        self.resource.check_managed()?;
        self.assessed.lock().clear();
        Ok(self.plugin.move_to(order).await.map_err(failed)?.may_lose_data)
    }

    /// Returns why `instance` of this site resource (such as a database) does not answer this member. Returns `None` if
    /// it answers. Fails if this member cannot observe the resource at all.
    pub(crate) async fn silence_of(
        &self,
        instance: &str,
    ) -> Result<Option<String>, portolan_types::Message> {
        let all = self.plugin.observe().await.map_err(|it| it.to_message())?;
        let found = all.into_iter().find(|it| it.name == instance);
        Ok(found
            .map_or(Some(String::new()), |it| (it.role == wit::Role::Unknown).then_some(it.note)))
    }
}
