//! Renders Portolan's stored configuration in the API format of CocoaSyncer, an earlier DNS failover tool. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::MemberId;
use portolan_health::Pace;
use portolan_lines::{Service, Site};

use crate::contract_data::{NodeData, key};
use crate::liveness::SiteLiveness;
use crate::snapshot::DeploymentSnapshot;
use crate::vocabulary::{Isps, NetworkType, is_known};
use crate::wire::{CloudPlatform, ClusterInfo, Hidden, ManagedService, NodeInfo, Timestamp};

/// The names of a node's roles in the API of CocoaSyncer, an earlier DNS failover tool.
const LEADER: &str = "leader";
const FOLLOWER: &str = "follower";
/// The status codes for a node that is alive, and for one that does not answer, in the API of CocoaSyncer (an earlier
/// DNS failover tool).
const ALIVE: i64 = 200;
const LOST: i64 = 504;
const MINUTE_MS: u64 = 60_000;

/// The data for this member's answer to a node of CocoaSyncer, an earlier DNS failover tool whose API Portolan also
/// serves.
pub(crate) struct MemberFacts<'a> {
    pub(crate) me: MemberId,
    pub(crate) leader: Option<MemberId>,
    pub(crate) is_leader: bool,
    /// The address of this member, `host:port`.
    pub(crate) advertise: &'a str,
    /// The URL of this member.
    pub(crate) url: String,
    /// Whether each site is alive, by site code in lower case.
    pub(crate) liveness: BTreeMap<String, SiteLiveness>,
    pub(crate) snapshot: &'a DeploymentSnapshot,
}

/// Builds `cocoaBasic`, the part of a response that describes this member and the nodes, services and DNS accounts that
/// it knows.
pub(crate) fn show(facts: &MemberFacts<'_>) -> ClusterInfo {
    let snapshot = facts.snapshot;
    let own = snapshot.all_sites().find(|site| site.member == Some(facts.me));
    let data = snapshot.data();
    let services = snapshot.services.values().map(|it| &it.document);
    let services = services.map(|it| service(it, snapshot));
    let port = facts.advertise.rsplit(':').next();
    ClusterInfo {
        api_port: port.and_then(|port| port.parse().ok()).unwrap_or_default(),
        node_name: own.map_or_else(|| format!("member {}", facts.me), |site| title(site).into()),
        node_code: own.map(|site| site.code.to_string()).unwrap_or_default(),
        node_address: own.map_or_else(
            || facts.url.clone(),
            |site| address(site, data.node(&site.code), snapshot),
        ),
        work_mode: if facts.is_leader { LEADER } else { FOLLOWER }.to_owned(),
        // Mask the shared secret of the CocoaSyncer API (an earlier DNS failover tool) in the response. The client
        // already has it, because it had to send it with the request.
        cocoa_secret: Hidden::masked(),
        // Always report `reverse_proxy` as false, because the daemon cannot tell whether it is behind a reverse proxy.
        reverse_proxy: false,
        other_cocoa_syncer: Some(snapshot.all_sites().map(|it| node(it, facts)).collect()),
        cocoa_managed_service: Some(services.chain(data.idle.iter().cloned()).collect()),
        cloud_platform_info: Some(platforms(snapshot)),
        timeout: minutes_to_lost(),
        // The database is the member's own store. No other program connects to it, so there is no DSN.
        data_base_type: "portolan".to_owned(),
        dsn: Hidden::default(),
        created_at: time(data.created_ms),
        updated_at: time(data.updated_ms),
        config_imported: true,
    }
}

/// The display name of a site: its name, or its code if it has none.
pub(crate) fn title(site: &Site) -> &str {
    match site.name.as_str() {
        "" => site.code.as_str(),
        name => name,
    }
}

/// The ISP lines of a site, leaving out those that CocoaSyncer (an earlier DNS failover tool) does not know.
pub(crate) fn isps(site: &Site) -> Isps {
    let lines = site.lines.iter().map(|own| &own.line);
    let lines: Vec<_> = lines.filter(|line| is_known(line)).cloned().collect();
    Isps { none: lines.is_empty() && site.fallback.is_none(), lines }
}

/// The network type (IPv4, IPv6 or both) to show for a site in the API of CocoaSyncer, an earlier DNS failover tool. It
/// is the type that CocoaSyncer sent, unless the site has addresses outside that type. Then the site's actual addresses
/// decide.
pub(crate) fn network_type(site: &Site, data: Option<&NodeData>) -> NetworkType {
    let families: BTreeSet<_> = site.addresses.keys().copied().collect();
    let pushed = data.map(|data| data.network_type).unwrap_or_default();
    if families.is_subset(&pushed.families()) { pushed } else { NetworkType::of(&families) }
}

fn node(site: &Site, facts: &MemberFacts<'_>) -> NodeInfo {
    let snapshot = facts.snapshot;
    let data = snapshot.data();
    let data = data.node(&site.code);
    let liveness = facts.liveness.get(&key(&site.code));
    let held_back = data.and_then(|data| data.isps.clone());
    let heard = liveness.and_then(|liveness| liveness.heard_ms).map(Timestamp::of_ms);
    let runs = |service: &&Service| service.runs_at(&site.code);
    let services = snapshot.services.values().map(|it| &it.document);
    NodeInfo {
        node_name: title(site).to_owned(),
        node_code: site.code.to_string(),
        node_address: address(site, data, snapshot),
        work_mode: work_mode(site, data, facts.leader).to_owned(),
        cocoa_secret: Hidden::masked_if(data.is_some_and(|data| data.secret.is_some())),
        isps: Some(held_back.unwrap_or_else(|| isps(site)).codes()),
        network_type: network_type(site, data).as_str().to_owned(),
        status_code: match liveness {
            Some(liveness) if liveness.is_live => ALIVE,
            _ => LOST,
        },
        watch_dog: heard.or(data.map(|data| data.watch_dog)).unwrap_or_default(),
        cocoa_managed_service: Some(
            services.filter(runs).map(|it| service(it, snapshot)).collect(),
        ),
    }
}

/// The role that the CocoaSyncer API shows for a node. CocoaSyncer is an earlier DNS failover tool whose API Portolan
/// also serves. A node outside this Raft group keeps the role that CocoaSyncer sent for it.
fn work_mode<'a>(site: &Site, data: Option<&'a NodeData>, leader: Option<MemberId>) -> &'a str {
    match (site.member, data) {
        (Some(member), _) if Some(member) == leader => LEADER,
        (None, Some(data)) if !data.work_mode.is_empty() => &data.work_mode,
        _ => FOLLOWER,
    }
}

fn address(site: &Site, data: Option<&NodeData>, snapshot: &DeploymentSnapshot) -> String {
    let given = data.map(|data| data.address.as_str());
    if let Some(given) = given.filter(|given| !given.is_empty()) {
        return given.to_owned();
    }
    let member = site.member.and_then(|member| snapshot.members.get(&member));
    member.cloned().unwrap_or_default()
}

fn service(service: &Service, snapshot: &DeploymentSnapshot) -> ManagedService {
    let serving = snapshot.serving(&service.zone);
    ManagedService {
        service_name: service.name.to_string(),
        domain: service.zone.to_string(),
        record: relative(service),
        platform_provider: serving.map(|it| snapshot.platform(it)).unwrap_or_default(),
    }
}

/// The name of a service's record relative to its zone, in the form that CocoaSyncer (an earlier DNS failover tool)
/// uses.
fn relative(service: &Service) -> String {
    let Ok(domain) = service.domain() else {
        return service.record.clone();
    };
    if domain.is_apex(&service.zone) {
        return "@".to_owned();
    }
    let zone = format!(".{}", service.zone);
    let relative = domain.as_str().strip_suffix(&zone);
    relative.unwrap_or(domain.as_str()).to_owned()
}

fn platforms(snapshot: &DeploymentSnapshot) -> Vec<CloudPlatform> {
    let bindings = snapshot.bindings.iter();
    bindings
        .map(|(name, stored)| {
            let held = !stored.document.credentials.is_empty();
            CloudPlatform {
                platform_provider: snapshot.platform(name),
                access_key: Hidden::masked_if(held),
                access_secret: Hidden::masked_if(held),
            }
        })
        .collect()
}

/// After how many minutes a silent site counts as lost, rounded up because CocoaSyncer uses whole minutes.
fn minutes_to_lost() -> i64 {
    let pace = Pace::default();
    let lost_ms = u64::from(pace.down_after) * (pace.interval_ms + pace.timeout_ms);
    i64::try_from(lost_ms.div_ceil(MINUTE_MS)).unwrap_or(i64::MAX)
}

fn time(ms: u64) -> Timestamp {
    match ms {
        0 => Timestamp::default(),
        ms => Timestamp::of_ms(ms),
    }
}
