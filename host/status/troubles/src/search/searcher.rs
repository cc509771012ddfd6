//! Runs a search.

use std::error::Error;

use portolan_access::{Access, Identity, Scope, Target, Verb};
use portolan_consensus::Member;
use portolan_dns::TextFilter;
use portolan_plugins::PluginTrust;
use portolan_shards::Shards;
use portolan_steering::Steering;
use portolan_types::Message;

use crate::Webhooks;
use crate::search::results::{Hit, HitGroup, HitKind, SearchResults};

/// The error when a subsystem cannot be searched. Only its text is used.
pub(crate) type Unreadable = Box<dyn Error + Send + Sync>;

/// The kinds of search results in display order, each with the read permission that it requires. A kind with
/// `Target::All` requires read access to everything in its scope. For the other kinds, access is checked for each
/// result.
const KINDS: [(HitKind, Scope, Target<'static>); 14] = [
    (HitKind::Zone, Scope::Dns, Target::Unread),
    (HitKind::Service, Scope::Dns, Target::Unread),
    (HitKind::Record, Scope::Dns, Target::Unread),
    // A client with access to any zone may read the sites, because it has to choose among them.
    (HitKind::Site, Scope::Dns, Target::Unread),
    (HitKind::Provider, Scope::Dns, Target::All),
    (HitKind::LineSource, Scope::Dns, Target::All),
    (HitKind::Webhook, Scope::Dns, Target::All),
    (HitKind::Cluster, Scope::Shards, Target::Unread),
    (HitKind::Node, Scope::Shards, Target::Unread),
    (HitKind::Key, Scope::Keys, Target::Unread),
    (HitKind::Member, Scope::Members, Target::All),
    (HitKind::Plugin, Scope::Plugins, Target::All),
    (HitKind::Token, Scope::Access, Target::All),
    (HitKind::Role, Scope::Access, Target::All),
];

/// One search: the subsystems to search, the client, and the search text.
pub struct Searcher<'a> {
    /// Provides the list of members and the store with the users' keys.
    pub member: &'a Member,
    /// Tokens and roles.
    pub access: &'a Access,
    /// Provides the zones, record sets, services, sites and providers.
    pub steering: &'a Steering,
    /// Clusters and their nodes.
    pub shards: &'a Shards,
    /// This member's plugins.
    pub plugins: &'a PluginTrust,
    pub webhooks: &'a Webhooks,
    /// The client. Items that it may not read are neither returned nor counted.
    pub identity: &'a Identity,
    /// The text to search for.
    pub text: &'a str,
    /// The maximum number of hits returned for each kind.
    pub limit: usize,
}

impl Searcher<'_> {
    /// Searches all kinds of items. A kind that cannot be read is marked as incomplete, and the others are still
    /// returned.
    pub async fn run(&self) -> SearchResults {
        let mut groups = Vec::new();
        for (kind, scope, target) in KINDS {
            if self.identity.may(scope, Verb::Read, target).is_err() {
                continue;
            }
            let group = self.group(kind).await.unwrap_or_else(|error| HitGroup {
                incomplete: Some(Message::verbatim(error)),
                ..HitGroup::empty(kind)
            });
            if group.total > 0 || group.incomplete.is_some() {
                groups.push(group);
            }
        }
        SearchResults { groups }
    }

    pub(crate) fn may_read(&self, scope: Scope, name: &str) -> bool {
        let target = Target::One(name);
        self.identity.may(scope, Verb::Read, target).is_ok()
    }

    async fn group(&self, kind: HitKind) -> Result<HitGroup, Unreadable> {
        let mut hits: Vec<Hit> = match kind {
            HitKind::Record => return self.record_sets().await,
            HitKind::Key => return self.keys().await,
            HitKind::Zone => self.zones().await?,
            HitKind::Service => self.services(),
            HitKind::Site => self.sites(),
            HitKind::Provider => {
                let all = self.steering.catalogue.bindings.list().await?.into_iter();
                all.map(|it| Hit::new(it.name, [it.plugin])).collect()
            }
            HitKind::LineSource => {
                let all = self.steering.line_data.list().await?.into_iter();
                all.map(|it| Hit::new(it.name, it.url)).collect()
            }
            HitKind::Webhook => {
                let all = self.webhooks.list().await?.into_iter();
                let hits = all.map(|it| Hit::new(it.name, [it.plugin.unwrap_or(it.url)]));
                hits.collect()
            }
            HitKind::Cluster | HitKind::Node => self.clusters_or_nodes(kind).await?,
            HitKind::Member => {
                let all = self.member.addresses().into_iter();
                all.map(|(id, address)| Hit::new(id, [address])).collect()
            }
            HitKind::Plugin => {
                let mut all = self.plugins.list().await;
                // List each plugin once: a new version that waits for an operator's trust has the same name as the
                // running version.
                all.sort_by(|one, other| one.name.cmp(&other.name));
                all.dedup_by(|one, other| one.name == other.name);
                let all = all.into_iter();
                all.map(|it| Hit::new(it.name, it.description)).collect()
            }
            HitKind::Token => {
                let all = self.access.tokens().await?.into_iter();
                all.map(|it| Hit::new(it.name, [it.role])).collect()
            }
            HitKind::Role => {
                let all = self.access.roles().await?.into_iter();
                all.map(|it| Hit::new(it.name, [it.description])).collect()
            }
        };
        let filter = TextFilter::new(self.text);
        hits.retain(|hit| filter.matches(&hit.name) || filter.matches(&hit.detail));
        Ok(self.first_of(kind, hits.len(), hits))
    }

    /// Builds a group from the first `limit` hits, with exact name matches first.
    pub(crate) fn first_of(&self, kind: HitKind, total: usize, mut hits: Vec<Hit>) -> HitGroup {
        hits.sort_by_key(|hit| !hit.name.eq_ignore_ascii_case(self.text));
        hits.truncate(self.limit);
        HitGroup { total, hits, ..HitGroup::empty(kind) }
    }

    async fn clusters_or_nodes(&self, kind: HitKind) -> Result<Vec<Hit>, Unreadable> {
        let mut hits = Vec::new();
        for (name, cluster) in self.shards.inventory.topologies().await? {
            if !self.may_read(Scope::Shards, &name.to_string()) {
                continue;
            }
            match kind {
                HitKind::Node => hits.extend(
                    cluster
                        .nodes()
                        .map(|(_, node)| Hit::new(&node.addr, [node.id.to_string()]).within(&name)),
                ),
                _ => hits.push(Hit::new(name, [cluster.engine.to_string()])),
            }
        }
        Ok(hits)
    }
}
