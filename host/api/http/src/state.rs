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

/// The argument type through which an HTTP handler gets the shared `ApiState`.
pub(crate) type Shared = State<Arc<ApiState>>;

/// The daemon's components that handlers use, as one immutable value behind an `Arc`. A handler that writes gets its
/// own copy, whose writes succeed only while the request's client still has its rights.
#[derive(Clone)]
pub struct ApiState {
    /// This daemon's member of the Raft group.
    pub member: Member,
    /// Authentication, authorization and the audit log.
    pub access: Arc<Access>,
    /// The group-wide settings.
    pub settings: Settings,
    /// The key-value store for users' keys.
    pub kv: Arc<Kv>,
    /// The manager of sharded clusters.
    pub shards: Arc<Shards>,
    /// DNS steering.
    pub steering: Arc<Steering>,
    /// Sites, and the plans that evacuate and return them.
    pub sites: Arc<Sites>,
    /// The adoption of existing zones and records from providers.
    pub adoption: Adoption,
    /// This member's files that map networks to ISP lines, if it answers DNS queries.
    pub lines: Option<LinesView>,
    /// DNSSEC signing of zones, and its keys.
    pub signing: Arc<ZoneSigning>,
    /// This member's automatic backups.
    pub backups: Arc<Backups>,
    /// The cluster key and its rotation.
    pub keyring: Arc<Keyring>,
    /// This member's plugins, and which versions the group trusts.
    pub plugins: Arc<PluginTrust>,
    /// The addresses and host names of this member.
    pub hosts: Arc<Hosts>,
    /// The shared secret with which other DNS nodes authenticate on the `/v1` routes.
    pub contract: ContractSecret,
    /// The largest key and value. The limits on request bodies follow from them.
    pub limits: Limits,
    /// The metrics that `GET /metrics` shows.
    pub registry: Registry,
    /// The webhooks that are notified of problems.
    pub webhooks: Webhooks,
    /// The status of the whole system.
    pub monitor: Arc<StatusMonitor>,
    /// The metrics of HTTP requests.
    pub http: HttpMetrics,
}

impl ApiState {
    /// Copies the API state for one request. The copy's components write through `member`, which is that request's
    /// handle to the store. Only the components needed by the routes of `scope` are rebuilt.
    pub(crate) fn through(&self, member: Member, scope: Scope) -> Self {
        let kv = Arc::new(self.kv.through(&member));
        // KV routes use only `kv`, so skip rebuilding the other components: the allocations would slow these routes
        // down.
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

    /// The components that store the desired state.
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
