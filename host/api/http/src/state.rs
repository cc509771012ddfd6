//! The state that all handlers share.

use std::sync::Arc;

use axum::extract::State;
use portolan_access::Access;
use portolan_adoption::Adoption;
use portolan_backup::Backups;
use portolan_consensus::{Limits, Member};
use portolan_keyring::Keyring;
use portolan_kv::Kv;
use portolan_nameserver::LinesView;
use portolan_nameserver::ZoneSigning;
use portolan_plugins::PluginTrust;
use portolan_shards::Shards;
use portolan_sites::Sites;
use portolan_steering::Steering;
use portolan_troubles::StatusMonitor;
use prometheus::Registry;

use crate::http_metrics::HttpMetrics;
use crate::{ContractSecret, Hosts};

/// The argument in which a handler gets the state.
pub(crate) type Shared = State<Arc<ApiState>>;

/// The daemon, as the API sees it: one immutable value behind an `Arc`.
pub struct ApiState {
    /// This daemon's member of the Raft group.
    pub member: Member,
    /// Who may do what.
    pub access: Arc<Access>,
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
    /// The status of the whole system, and the webhooks.
    pub monitor: Arc<StatusMonitor>,
    /// The metrics of HTTP requests.
    pub http: HttpMetrics,
}
