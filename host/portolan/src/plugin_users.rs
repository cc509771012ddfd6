//! Who uses plugins: accounts at DNS providers, services with a policy, webhooks, site resources, and clusters that are
//! balanced automatically.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use async_trait::async_trait;
use portolan_consensus::documents::list_in;
use portolan_consensus::{ClusterKey, Consistency, Member, Space, State};
use portolan_lines::Service;
use portolan_plugins::{BrokenUser, PluginsError, Users};
use portolan_sandbox::Plugin;
use portolan_shards::{CLUSTER_PREFIX, Cluster, Shards};
use portolan_sites::{Resources, Sites};
use portolan_steering::Steering;
use portolan_steering_store::{Binding, keys};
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

/// For each plugin that is in use in a copy of the store, what uses it. `key` opens the webhooks.
pub(crate) fn users_in(
    state: &State,
    key: Option<&ClusterKey>,
) -> Result<BTreeMap<String, Vec<Message>>, PluginsError> {
    let mut users: BTreeMap<String, Vec<Message>> = BTreeMap::new();
    let mut add = |(plugin, user)| users.entry(plugin).or_default().push(user);
    for (name, stored) in list_in::<Binding>(state, Space::Steering, keys::BINDINGS) {
        add((stored?.document.plugin, provider(name)));
    }
    for (_, stored) in list_in::<Service>(state, Space::Steering, keys::SERVICES) {
        let Service { name, policy, .. } = stored?.document;
        policy.into_iter().for_each(|it| add((it.plugin, service(&name))));
    }
    for (name, stored) in list_in::<Cluster>(state, Space::Shards, CLUSTER_PREFIX) {
        stored?.document.automatic.into_iter().for_each(|it| add((it.policy, cluster(&name))));
    }
    Webhooks::plugin_users(state, key).map_err(failed)?.into_iter().for_each(&mut add);
    Resources::plugin_users(state).map_err(failed)?.into_iter().for_each(add);
    // The embedded DNS server is bound like a plugin, but is none.
    users.remove(portolan_nameserver::PLUGIN);
    Ok(users)
}

#[async_trait]
impl Users for PluginUsers {
    async fn all(&self, member: &Member) -> Result<BTreeMap<String, Vec<Message>>, PluginsError> {
        let state = member.state(Consistency::Stale).await.map_err(failed)?;
        users_in(&state, member.cluster_key().as_ref())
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
