//! The state that all handlers share.

use std::sync::Arc;

use axum::extract::State;
use portolan_access::{Access, Scope, Settings};
use portolan_adoption::Adoption;
use portolan_backup::Backups;
use portolan_consensus::{Limits, Member};
use portolan_desired::DesiredState;
use portolan_keyring::Keyring;
use portolan_kv::Kv;
use portolan_nameserver::{LinesView, ZoneSigning};
use portolan_plugins::PluginTrust;
use portolan_shards::Shards;
use portolan_sites::Sites;
use portolan_steering::Steering;
use portolan_troubles::{StatusMonitor, Webhooks};
use prometheus::Registry;

use crate::http_metrics::HttpMetrics;
use crate::{ContractSecret, Hosts};

/// The argument in which a handler gets the state.
pub(crate) type Shared = State<Arc<ApiState>>;

/// The daemon, as the API sees it: one immutable value behind an `Arc`. The handler of a change gets a copy whose
/// writes carry the right of its client.
#[derive(Clone)]
pub struct ApiState {
    /// This daemon's member of the Raft group.
    pub member: Member,
    /// Who may do what.
    pub access: Arc<Access>,
    /// What administrators set for all members.
    pub settings: Settings,
    /// The users' keys.
    pub kv: Arc<Kv>,
    /// Sharded clusters.
    pub shards: Arc<Shards>,
    /// DNS steering.
    pub steering: Arc<Steering>,
    /// Whole sites, and their evacuations.
    pub sites: Arc<Sites>,
    /// Taking over what providers have.
    pub adoption: Adoption,
    /// The lines files of this member, if it answers DNS queries.
    pub lines: Option<LinesView>,
    /// The keys of signed zones.
    pub signing: Arc<ZoneSigning>,
    /// This member's automatic backups.
    pub backups: Arc<Backups>,
    /// The cluster key and its rotation.
    pub keyring: Arc<Keyring>,
    /// This member's plugins, and which versions the group trusts.
    pub plugins: Arc<PluginTrust>,
    /// The addresses and host names of this member.
    pub hosts: Arc<Hosts>,
    /// The secret that other DNS nodes send to this one.
    pub contract: ContractSecret,
    /// The largest key and value. The limits on request bodies follow from them.
    pub limits: Limits,
    /// The metrics that `GET /metrics` shows.
    pub registry: Registry,
    /// Who is told of troubles.
    pub webhooks: Webhooks,
    /// The status of the whole system.
    pub monitor: Arc<StatusMonitor>,
    /// The metrics of HTTP requests.
    pub http: HttpMetrics,
}

impl ApiState {
    /// The state for a route of this scope, written through the handle of one request.
    pub(crate) fn through(&self, member: Member, scope: Scope) -> Self {
        let kv = Arc::new(self.kv.through(&member));
        // Those routes reach no other domain, and each allocation would slow them down.
        if scope == Scope::Keys {
            return Self { member, kv, ..self.clone() };
        }
        let DesiredState { settings, access, plugins, shards, signing, sites, steering, webhooks } =
            self.desired().through(&member);
        Self {
            adoption: self.adoption.over(&steering),
            settings,
            keyring: Arc::new(self.keyring.through(&member)),
            member,
            kv,
            access,
            plugins,
            shards,
            signing,
            sites,
            steering,
            webhooks,
            ..self.clone()
        }
    }

    /// The domains that keep what operators define.
    pub(crate) fn desired(&self) -> DesiredState {
        DesiredState {
            access: Arc::clone(&self.access),
            plugins: Arc::clone(&self.plugins),
            settings: self.settings.clone(),
            shards: Arc::clone(&self.shards),
            signing: Arc::clone(&self.signing),
            sites: Arc::clone(&self.sites),
            steering: Arc::clone(&self.steering),
            webhooks: self.webhooks.clone(),
        }
    }
}
