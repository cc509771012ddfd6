//! A service: a name in a zone whose records follow sites, or a sharded cluster.

mod order;
mod order_rules;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use portolan_dns::{
    Attributes, DomainName, Family, InvalidField, InvalidValue, LineCode, ServiceName, SiteCode,
    Ttl, ZoneName,
};
use portolan_health::Check;
use portolan_types::{Document, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::order::Rank;
pub use self::order::{SiteOverride, Tier};
use crate::fail_back::FailBack;
use crate::fastest::Fastest;
use crate::follow::{FollowedCluster, check_name};
use crate::policy::ServicePolicy;

/// The default TTL of a service's records, in seconds. It is short so that clients follow a failover quickly.
const STANDARD_TTL: i64 = 60;

/// A service, as operators configure it and as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Service {
    /// The name of the service.
    pub name: ServiceName,
    /// The zone of the service's records.
    pub zone: ZoneName,
    /// The name of the service's records, relative to the zone or absolute. `@` is the zone's own name.
    pub record: String,
    /// The types of the service's records: A, AAAA or both.
    #[serde(default = "both_families")]
    pub types: BTreeSet<AddressType>,
    /// The TTL of the service's records.
    #[serde(default = "standard_ttl")]
    pub ttl: Ttl,
    /// Attributes of the service's records at the provider, such as `proxied`. An attribute that is left out stays as
    /// it is.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// The health check that runs against every site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Check>,
    /// What the service's records point to: sites, the nodes of a cluster, or a site resource. A site resource is
    /// active at one site at a time, such as a database.
    #[serde(default)]
    pub target: Target,
    /// The ISP lines that the service has records on. If left out, these are `default` and all lines that its sites
    /// serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<BTreeSet<LineCode>>,
    /// Whether an ISP line's DNS record holds the addresses of all healthy sites that serve the line, instead of only
    /// the best site's.
    #[serde(default)]
    pub spread: bool,
    /// The site that serves this service on all ISP lines, regardless of which lines each site is configured for. Only
    /// the sites in `spares` take over from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<SiteCode>,
    /// The sites that take over from the primary, the best first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spares: Vec<SiteCode>,
    /// For each site, the lines, priorities and weight that this service uses in place of the site's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub overrides: BTreeMap<SiteCode, SiteOverride>,
    /// When an ISP line returns to a site that has recovered: `automatic` (the default), `manual`, or a window of each
    /// day with its time zone, such as `02:00-04:00 Asia/Shanghai`.
    #[serde(default, skip_serializing_if = "FailBack::is_automatic")]
    pub fail_back: FailBack,
    /// The site that serves a line only while no other site is healthy, such as a maintenance page. The service's check
    /// does not run there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_resort: Option<SiteCode>,
    /// If set, a line goes to the healthy site with the lowest latency, as measured by the members that probe from
    /// inside that line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fastest: Option<Fastest>,
    /// If set, a plugin proposes which of the healthy sites serve each line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<ServicePolicy>,
    /// If set, the service is served at the site that has the most masters of this cluster, as long as that site is
    /// healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follow: Option<FollowedCluster>,
    /// If set, the name of a site resource (a replicated system that is active at one site at a time). The service is
    /// served at the site where the resource is active, as long as that site is healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follow_resource: Option<String>,
    /// What happens to the service's per-line records if the DNS provider does not support ISP lines.
    #[serde(default)]
    pub without_lines: WithoutLines,
    /// Whether the service takes over unmanaged record sets that already exist at its name.
    #[serde(default)]
    pub adopt: bool,
    /// Whether the service only updates record sets that exist and are enabled. It then creates none, and leaves paused
    /// values as they are.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub update_only: bool,
    /// Survivor mode, if enabled: the service's sites keep failing over its DNS records while the Raft group has no
    /// quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survivor: Option<SurvivorMode>,
    /// The recovery time objective: for how many milliseconds the service's clients may fail after the loss of a site.
    /// If the predicted recovery takes longer, that is reported as a risk. If left out, any time under a day is
    /// accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_recovery_ms: Option<u64>,
    /// How much data a shard of the service's cluster may lose when a site is lost: counted in writes for Kvrocks, and
    /// in bytes for Redis, Valkey and site resources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_data_loss: Option<u64>,
}

/// The settings of survivor mode, in which a service's sites keep failing over its DNS records while the Raft group has
/// no quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SurvivorMode {
    /// How often each site signals that it is alive while the Raft group has no quorum, in milliseconds. It does so by
    /// changing a record in the DNS zone. A site whose record does not change for three intervals counts as gone.
    #[serde(default = "survivor_interval_ms")]
    pub interval_ms: u64,
}

fn survivor_interval_ms() -> u64 {
    20_000
}

/// The allowed range of `interval_ms`: how often a site without a Raft quorum updates a DNS record to signal that it is
/// alive. The provider is read twice in each interval.
const SURVIVOR_INTERVALS: RangeInclusive<u64> = 1_000..=600_000;

fn both_families() -> BTreeSet<AddressType> {
    [AddressType::A, AddressType::Aaaa].into()
}

fn standard_ttl() -> Ttl {
    // `STANDARD_TTL` is in range, so the fallback is never used.
    Ttl::new(STANDARD_TTL).unwrap_or(Ttl::MAX)
}

/// A record type that holds addresses.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "UPPERCASE")]
pub enum AddressType {
    /// IPv4 addresses.
    A,
    /// IPv6 addresses.
    Aaaa,
}

impl AddressType {
    /// The address family of this record type.
    pub fn family(self) -> Family {
        match self {
            Self::A => Family::Ipv4,
            Self::Aaaa => Family::Ipv6,
        }
    }
}

/// What happens to a service's per-line records if the DNS provider does not support ISP lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum WithoutLines {
    /// The provider gets only the records of the line `default`.
    #[default]
    Default,
    /// Records on ISP lines other than `default` are not written, and the zone's list of planned changes says why.
    Refuse,
}

/// Where the records of a service point.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "{\"sites\": \"all\"}, {\"sites\": [codes]}, {\"resource\": name}, or {\"namespace\", \"cluster\", \"role\", \"shard\"}"
)]
pub enum Target {
    /// The service's DNS records point to the addresses of sites.
    Sites(#[serde(deserialize_with = "portolan_types::object")] SitesTarget),
    /// The records point to nodes of a sharded cluster.
    Cluster(#[serde(deserialize_with = "portolan_types::object")] ClusterTarget),
    /// The records point to the active instance of a site resource (a database or the like that is active at one site
    /// at a time).
    Resource(#[serde(deserialize_with = "portolan_types::object")] ResourceTarget),
}

impl Target {
    /// Whether the records point to individual servers (cluster nodes, or the active instance of another replicated
    /// system) rather than to sites.
    pub fn is_of_nodes(&self) -> bool {
        !matches!(self, Self::Sites(_))
    }

    /// The role of the cluster nodes that the records point to. For a site resource (a replicated system that is active
    /// at one site at a time), the active instance counts as a master.
    pub fn role(&self) -> NodeRole {
        match self {
            Self::Cluster(it) => it.role,
            Self::Sites(_) | Self::Resource(_) => NodeRole::Master,
        }
    }
}

/// The active instance of a site resource (a database or the like that is active at one site at a time).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResourceTarget {
    /// The name of the site resource (a database or the like that is active at one site at a time).
    pub resource: String,
}

impl Default for Target {
    fn default() -> Self {
        Self::Sites(SitesTarget { sites: SiteChoice::All(All::All) })
    }
}

/// The sites that a service runs at.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SitesTarget {
    /// The sites that the service runs at: `all`, or a list of site codes.
    pub sites: SiteChoice,
}

/// Either `all`, or a list of site codes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum SiteChoice {
    /// All sites.
    All(All),
    /// The sites with these codes.
    Some(BTreeSet<SiteCode>),
}

/// The word `all`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum All {
    /// Selects all sites.
    All,
}

/// The database nodes that a service's DNS records point to, selected by cluster and role (master or replica).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterTarget {
    /// The namespace of the cluster.
    pub namespace: String,
    /// The name of the cluster.
    pub cluster: String,
    /// The index of one shard. If left out, the records point to all shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<usize>,
    /// Whether the records point to a shard's master or to its replicas.
    #[serde(default)]
    pub role: NodeRole,
}

/// The role of a node in its shard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeRole {
    /// The node that takes writes.
    #[default]
    Master,
    /// The replicas that are up, do not lag too far behind their master, and were not taken out of service (drained);
    /// the master if there is none.
    Replica,
}

impl Document for Service {}

impl Service {
    /// Whether this service and `other` always get the same sites for their ISP lines. That holds if they differ only
    /// in their names, and have no health check or policy plugin.
    pub fn is_steered_like(&self, other: &Self) -> bool {
        let renamed = || Self {
            name: other.name.clone(),
            zone: other.zone.clone(),
            record: other.record.clone(),
            ..self.clone()
        };
        self.check.is_none() && self.policy.is_none() && renamed() == *other
    }

    /// The name of the database that this service follows: the service's DNS records point to the site where that
    /// database is active. The name is `namespace/name` for a cluster, and has no `/` for a site resource (another
    /// replicated system).
    pub fn followed(&self) -> Option<String> {
        self.follow.as_ref().map(ToString::to_string).or_else(|| self.follow_resource.clone())
    }

    /// The name of the database that the service follows or points to: `namespace/name` for a cluster, or a name
    /// without `/` for a site resource (another replicated system).
    pub fn cluster(&self) -> Option<String> {
        match &self.target {
            Target::Cluster(it) => Some(format!("{}/{}", it.namespace, it.cluster)),
            Target::Resource(it) => Some(it.resource.clone()),
            Target::Sites(_) => self.followed(),
        }
    }

    /// The fully qualified name of the service's records.
    pub fn domain(&self) -> Result<DomainName, InvalidValue> {
        DomainName::in_zone(&self.record, &self.zone)
    }

    /// Validates the service's fields.
    pub fn check(&self) -> Result<(), InvalidField> {
        let fail = |at: &str, sentence: Message| Err(InvalidField::new(at, sentence));
        self.attributes.check()?;
        self.domain()
            .and_then(|it| DomainName::parse_plain(it.as_str()))
            .map_err(|sentence| InvalidField::new("record", sentence))?;
        if self.types.is_empty() {
            return fail(
                "types",
                message!("line-empty-name-aaaa", "is empty; name A, AAAA or both"),
            );
        }
        for line in self.lines.iter().flatten() {
            line.check_spelling().map_err(|sentence| InvalidField::new("lines", sentence))?;
        }
        if self.lines.as_ref().is_some_and(BTreeSet::is_empty) {
            return fail(
                "lines",
                message!("line-empty-leave", "is empty; leave it out for all lines of its sites"),
            );
        }
        if let Some(check) = &self.check {
            check.validate().map_err(|error| error.within("check."))?;
        }
        if let Some(SurvivorMode { interval_ms }) = &self.survivor
            && !SURVIVOR_INTERVALS.contains(interval_ms)
        {
            let (least, most) = (SURVIVOR_INTERVALS.start(), SURVIVOR_INTERVALS.end());
            let sentence = message!(
                "line-is-not-between-and-interval-ms-least",
                "{interval_ms} is not between {least} and {most}"
            );
            return fail("survivor.interval_ms", sentence);
        }
        if self.survivor.is_some() && self.spread {
            return fail(
                "survivor",
                message!(
                    "line-one-site-time-take-over",
                    "has one site at a time take a line over, so `spread` must be left out"
                ),
            );
        }
        if self.max_data_loss.is_some() && self.cluster().is_none() {
            return fail(
                "max_data_loss",
                message!(
                    "line-about-cluster",
                    "is about a cluster; have the service follow one, or point to its nodes"
                ),
            );
        }
        self.check_choice()?;
        match &self.target {
            Target::Resource(it) => {
                let others = [
                    ("survivor", self.survivor.is_some()),
                    ("check", self.check.is_some()),
                    ("spread", self.spread),
                ];
                match others
                    .into_iter()
                    .find(|it| it.1)
                    .map(|it| it.0)
                    .or(self.choice_fields().next())
                {
                    Some(field) => fail(
                        field,
                        message!(
                            "line-about-sites-target-resource",
                            "is about sites, and the target is a resource; leave it out"
                        ),
                    ),
                    None => check_name("target.resource", &it.resource),
                }
            }
            Target::Cluster(_) if self.survivor.is_some() => fail(
                "survivor",
                message!(
                    "line-about-sites-target-cluster",
                    "is about sites, and the target is a cluster; leave it out"
                ),
            ),
            Target::Sites(SitesTarget { sites: SiteChoice::Some(codes) }) if codes.is_empty() => {
                fail(
                    "target.sites",
                    message!("line-empty-name", "is empty; name a site, or \"all\""),
                )
            }
            Target::Cluster(_) if self.check.is_some() => fail(
                "check",
                message!(
                    "line-not-used",
                    "is not used: a cluster's nodes are watched and failed over by the cluster's own \
                 rules; leave it out"
                ),
            ),
            Target::Cluster(_) if self.spread => fail(
                "target",
                message!(
                    "line-follows-cluster-spread-about-sites",
                    "follows a cluster, so `spread`, which is about sites, must be left out"
                ),
            ),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn service(change: Value) -> Result<Service, (String, String)> {
        let mut body = json!({"name": "shop", "zone": "example.com", "record": "www"});
        for (field, value) in change.as_object().unwrap() {
            body[field] = value.clone();
        }
        let service: Service =
            serde_json::from_value(body).map_err(|error| (String::new(), error.to_string()))?;
        service.check().map(|()| service).map_err(|it| (it.at, it.message.to_string()))
    }

    #[test]
    fn omitted_fields_get_their_defaults() {
        let service = service(json!({})).unwrap();
        assert_eq!(service.ttl.seconds(), 60);
        assert_eq!(service.types.len(), 2);
        assert!(service.runs_at(&SiteCode::parse("anywhere").unwrap()));
        assert_eq!(service.domain().unwrap().as_str(), "www.example.com");
        let kept = serde_json::to_value(&service).unwrap();
        assert_eq!(serde_json::from_value::<Service>(kept).unwrap(), service);
    }

    #[test]
    fn targets_are_sites_or_a_cluster() {
        let some = service(json!({"target": {"sites": ["sh"]}})).unwrap();
        assert!(some.runs_at(&SiteCode::parse("sh").unwrap()));
        assert!(!some.runs_at(&SiteCode::parse("bj").unwrap()));
        let target = json!({"namespace": "ns", "cluster": "c", "shard": 0, "role": "replica"});
        let follows = service(json!({ "target": target })).unwrap();
        assert!(matches!(follows.target, Target::Cluster(ref it) if it.shard == Some(0)));
        let kept = serde_json::to_value(&follows).unwrap();
        assert_eq!(kept["target"], target);
    }

    #[test]
    fn invalid_service_is_refused_with_its_field() {
        let cluster = json!({"namespace": "ns", "cluster": "c"});
        let cases = [
            (json!({"record": "a..b"}), "record", "empty"),
            (json!({"types": []}), "types", "AAAA"),
            (json!({"types": ["MX"]}), "", "MX"),
            (json!({"lines": []}), "lines", "leave it out"),
            (json!({"ttl": -1}), "", "TTL"),
            (json!({"target": {"sites": []}}), "target.sites", "all"),
            (json!({"target": {"sites": "some"}}), "", "sites"),
            (json!({"survivor": {}, "target": cluster}), "survivor", "cluster"),
            (json!({"survivor": {}, "spread": true}), "survivor", "spread"),
            (json!({"survivor": {"interval_ms": 10}}), "survivor.interval_ms", "1000"),
            (json!({"survivor": {"every": 1}}), "", "every"),
            (json!({"target": cluster, "spread": true}), "target", "spread"),
        ];
        for (change, at, words) in cases {
            let (found, sentence) = service(change.clone()).unwrap_err();
            assert_eq!(found, at, "{change}");
            assert!(sentence.contains(words), "{change}: {sentence}");
        }
    }

    #[test]
    fn conflicting_site_choice_is_refused_with_its_field() {
        let cases = r#"
            {"spares": ["a"]} => spares => `primary`
            {"primary": "a", "spares": ["b", "a"]} => spares => twice
            {"primary": "a", "last_resort": "a"} => last_resort => twice
            {"primary": "a", "target": {"sites": ["b"]}} => primary => `target.sites`
            {"primary": "a", "spread": true} => spread => `primary`
            {"primary": "a", "target": {"namespace": "n", "cluster": "c"}} => primary => cluster
            {"overrides": {"a": {"weight": 0}}} => overrides.a.weight => is 0
            {"overrides": {"a": {"lines": ["CT", "ct"]}}} => overrides.a.lines[1] => `CT`
            {"overrides": {"a": {"lines": ["CT", "CT"]}}} => overrides.a.lines[1] => twice
            {"overrides": {"a": {"priority": 1}}} =>  => `priority`
            {"fail_back": "manual", "survivor": {}} => fail_back => `survivor`
            {"last_resort": "a", "survivor": {}} => last_resort => `survivor`
            {"fastest": {}, "survivor": {}} => fastest => `survivor`
            {"fastest": {}, "fail_back": "manual"} => fastest => `fail_back`
            {"fastest": {"margin_ms": 0}} => fastest.margin_ms => 60000
            {"fastest": {"hold_ms": 86400001}} => fastest.hold_ms => a day
            {"policy": {"plugin": "p"}, "fastest": {}} => policy => `fastest`
            {"policy": {"plugin": ""}} => policy.plugin => name
            {"policy": {"plugin": "p", "hold_ms": 0}} => policy.hold_ms => 1000
            {"policy": {"plugin": "p", "capacity": {"a": -1}}} =>  => between 0
            {"policy": {"plugin": "p", "capacity": {"a": 1}}, "target": {"sites": ["b"]}} => policy.capacity => `target.sites`
            {"fail_back": "02:00-04:00"} =>  => with its time zone
            {"fail_back": "02:00-24:00 UTC"} =>  => `24:00` is not a time
            {"fail_back": "02:00-02:00 UTC"} =>  => `automatic`
            {"fail_back": "02:00-04:00 Beijing"} =>  => `Beijing` is not a time zone"#;
        for case in cases.lines().skip(1) {
            let parts: Vec<&str> = case.split(" => ").collect();
            let (found, sentence) = service(parts[0].parse().unwrap()).unwrap_err();
            assert_eq!(found, parts[1], "{case}");
            assert!(sentence.contains(parts[2]), "{case}: {sentence}");
        }
    }
}
