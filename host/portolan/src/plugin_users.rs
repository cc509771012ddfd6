//! Who uses plugins: accounts at DNS providers, services with a policy, webhooks, site resources, and clusters that are
//! balanced automatically.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use async_trait::async_trait;
use portolan_consensus::{Consistency, Member};
use portolan_plugins::{BrokenUser, PluginsError, Users};
use portolan_sandbox::Plugin;
use portolan_shards::Shards;
use portolan_sites::Sites;
use portolan_steering::Steering;
use portolan_troubles::Webhooks;
use portolan_types::{Message, message};

/// Finds what uses each plugin in this daemon, such as DNS provider accounts and webhooks.
pub(crate) struct PluginUsers {
    pub(crate) steering: Arc<Steering>,
    pub(crate) shards: Arc<Shards>,
    pub(crate) webhooks: Webhooks,
    pub(crate) sites: Arc<Sites>,
}

impl PluginUsers {
    fn through(&self, member: &Member) -> (Steering, Shards, Webhooks) {
        (self.steering.through(member), self.shards.through(member), self.webhooks.through(member))
    }
}

fn provider(name: impl Display) -> Message {
    message!("daemon-provider", "the provider {name}")
}

fn service(name: impl Display) -> Message {
    message!("dns-service", "the service {name}")
}

fn cluster(name: impl Display) -> Message {
    message!("daemon-cluster", "the cluster {name}")
}

fn failed(error: impl Display) -> PluginsError {
    PluginsError::Failed(Message::verbatim(error))
}

#[async_trait]
impl Users for PluginUsers {
    async fn all(&self, member: &Member) -> Result<BTreeMap<String, Vec<Message>>, PluginsError> {
        let (steering, shards, webhooks) = self.through(member);
        let bindings = steering.store.load_bindings(Consistency::Stale).await;
        let bindings = bindings.map_err(failed)?.into_iter();
        let bindings = bindings.map(|(name, it)| (it.document.plugin, provider(name)));
        let clusters = shards.balancer.automatics().await.map_err(failed)?;
        let clusters = clusters.into_iter();
        let clusters = clusters.map(|(name, it)| (it.policy, cluster(name)));
        let webhooks = webhooks.plugin_users().await.map_err(failed)?;
        let services = steering.policies.users().await.map_err(failed)?;
        let services = services.into_iter().map(|(name, it)| (it.plugin, service(name)));
        let resources =
            self.sites.through(member).resources().plugin_users().await.map_err(failed)?;
        let mut users: BTreeMap<String, Vec<Message>> = BTreeMap::new();
        for (plugin, user) in
            bindings.chain(services).chain(clusters).chain(webhooks).chain(resources)
        {
            users.entry(plugin).or_default().push(user);
        }
        Ok(users)
    }

    async fn broken_by(
        &self,
        member: &Member,
        version: &Plugin,
    ) -> Result<Vec<BrokenUser>, PluginsError> {
        let (steering, shards, webhooks) = self.through(member);
        let catalogue = &steering.catalogue.bindings;
        let bindings = catalogue.try_plugin(version).await.map_err(failed)?;
        let clusters = shards.balancer.try_policy(version).await.map_err(failed)?;
        let (bindings, clusters) = (bindings.into_iter(), clusters.into_iter());
        let bindings = bindings.map(|(name, reason)| (provider(name), reason));
        let clusters = clusters.map(|(name, reason)| (cluster(name), reason));
        let services = steering.policies.try_version(version).await;
        let services = services.map_err(failed)?.into_iter();
        let services = services.map(|(name, reason)| (service(name), reason));
        let webhooks = webhooks.try_plugin(version).await.map_err(failed)?;
        let resources =
            self.sites.through(member).resources().try_plugin(version).await.map_err(failed)?;
        let broken = |(user, reason)| BrokenUser { user, reason };
        let all = bindings.chain(services).chain(clusters).chain(webhooks).chain(resources);
        Ok(all.map(broken).collect())
    }
}
