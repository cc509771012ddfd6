//! Wires the evacuation of sites to DNS steering and to the management of clusters.

use std::net::SocketAddr;
use std::sync::Arc;

use portolan_alerts::SendOptions;
use portolan_consensus::Member;
use portolan_plugins::Adopter;
use portolan_sandbox::Plugins;
use portolan_sentinel::SentinelOptions;
use portolan_shards::Shards;
use portolan_sites::data::SiteData;
use portolan_sites::traffic::{SiteTraffic, SiteVerdicts};
use portolan_sites::{HookCaller, Ports};
use portolan_steering::Steering;

use super::DaemonError;

/// Builds the interfaces through which a site's evacuation or return reaches DNS steering, clusters and plugins. The
/// HTTP calls of its hooks use the allowed private networks and CA certificates of webhooks.
pub(super) fn ports(
    member: &Member,
    (steering, shards): (&Arc<Steering>, &Arc<Shards>),
    (plugins, adopter): (Plugins, Adopter),
    notify: &SendOptions,
    (sentinel, dns_port): (&SentinelOptions, Option<SocketAddr>),
) -> Result<Ports, DaemonError> {
    shards.use_site_health(Box::new(SiteVerdicts::new(steering)));
    Ok(Ports {
        plugins: Some(plugins),
        adopter,
        traffic: Arc::new(SiteTraffic::new(Arc::clone(steering))),
        data: Arc::new(SiteData::new(member.clone(), Arc::clone(shards))),
        caller: HookCaller::new(notify.extra_ca_file.as_deref(), notify.private_networks.clone())?,
        dns_port,
        sentinel_port: sentinel.listen.map(|it| sentinel.advertised(it, member.advertise())),
    })
}
