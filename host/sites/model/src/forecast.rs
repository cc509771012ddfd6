//! What happens if a site dies, is evacuated, or returns.

use std::collections::BTreeSet;

use portolan_types::messages::json::message_with_id;
use portolan_types::{Document, MemberId, Message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::evidence::{Dependency, Proof};
use crate::plan::Direction;
use crate::ports::ClusterName;
use crate::resource_state::Instance;

/// What happens to a site.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum SiteChange {
    /// The site's addresses, nodes and members stop answering, all at once.
    Loss,
    /// The site's DNS lines and masters are moved away.
    Evacuation,
    /// The site's DNS lines are moved away, and its masters stay.
    Drain,
    /// The site gets back the DNS lines and masters that were moved away.
    Return,
}

impl SiteChange {
    /// Whether the site leaves or comes back.
    pub fn direction(self) -> Direction {
        match self {
            Self::Return => Direction::Return,
            _ => Direction::Evacuate,
        }
    }
}

/// The event that a forecast is about: one site's loss, evacuation, drain or return.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteScenario")]
pub struct Scenario {
    /// The name of the site that the scenario is about.
    pub site: String,
    /// What happens to the site.
    pub change: SiteChange,
    /// The site that should take over the traffic of the lost or evacuated site. If left out, the configured site
    /// priorities decide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// What DNS steering and cluster control would decide if a site were lost, evacuated or returned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteForecast")]
pub struct Forecast {
    /// The event whose effects are predicted, such as the loss of a site.
    pub scenario: Scenario,
    /// When the forecast was made, in milliseconds since 1970.
    pub at_ms: u64,
    /// Everything that would not recover if the site were lost, or would not move in its evacuation or return. An empty
    /// list means that the scenario is safe. For a loss, the list also has preconditions that could not be verified,
    /// with the kind `unknown`. Those do not block an evacuation or a return.
    pub risks: Vec<Risk>,
    /// The ISP lines in DNS that move to other sites.
    pub lines: Vec<LineMove>,
    /// The shards whose master would change in the forecast scenario.
    pub masters: Vec<MasterMove>,
    /// The site resources that get another active instance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<ResourceMove>,
    /// The state of the Raft group without the site's members or, for a return, with them.
    pub quorum: QuorumForecast,
    /// The conditions that the forecast loss or move of a site depends on. Failed ones come first, then unproven ones,
    /// then proven ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dependencies: Vec<Dependency>,
    /// Other things that affect the outcome of this predicted site loss or move, but that Portolan cannot check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknowable: Vec<Message>,
    /// When this site was last evacuated without `force`, in milliseconds since 1970. Only evacuation plans that are
    /// still stored count. Set only in the prediction of a site's loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_evacuated_ms: Option<u64>,
}

impl Document for Forecast {}

impl Forecast {
    /// The preconditions for failover that the forecast has no evidence for.
    pub fn unproven(&self) -> impl Iterator<Item = &Dependency> {
        self.dependencies.iter().filter(|it| it.state == Proof::Unproven)
    }
}

/// The move of one ISP line from its old sites to new ones. One entry covers all DNS services of a zone that make the
/// same move.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineMove {
    /// The DNS zone of the services.
    pub zone: String,
    /// The ISP line that moves.
    pub line: String,
    /// The record types that move: `A`, `AAAA` or both.
    pub types: Vec<String>,
    /// The sites that serve the ISP line before the move.
    pub from: Vec<String>,
    /// The sites that serve the ISP line after the move.
    pub to: Vec<String>,
    /// The number of DNS services for which this ISP line moves to other sites.
    pub count: usize,
    /// The names of the DNS services whose ISP line moves. A very large evacuation or return plan keeps only the first
    /// ones.
    pub services: Vec<String>,
    /// How long it takes until the site counts as down; 0 for a planned move.
    pub detection_ms: u64,
    /// How long the provider has recently taken from a change until its servers answered with it. Left out until that
    /// has been measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider_ms: Option<u64>,
    /// How long resolvers keep the old answer after the provider's servers have the new one.
    pub ttl_ms: u64,
}

impl LineMove {
    /// How long clients keep getting the old DNS answer when the ISP line moves: the detection time, plus the
    /// provider's delay if known, plus the TTL.
    pub fn old_answer_ms(&self) -> u64 {
        self.detection_ms + self.provider_ms.unwrap_or(0) + self.ttl_ms
    }
}

/// A predicted change of a shard's master, caused by the loss or planned move of a site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MasterMove {
    /// The shard's cluster, as `namespace/name`.
    pub cluster: ClusterName,
    /// The shard's index in its cluster.
    pub shard: usize,
    /// The address of the shard's current master.
    pub from: String,
    /// The address of the replica that takes over.
    pub to: String,
    /// The site of the replica that takes over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_site: Option<String>,
    /// How far the replica that takes over is currently behind its master, in `lag_unit`. If the master's site is lost,
    /// this much data is lost. A planned move waits for the replica to catch up.
    pub lag: u64,
    /// The unit of `lag`: `writes` for Kvrocks, `bytes` for Redis and Valkey.
    pub lag_unit: String,
    /// How long it takes until the master is replaced; 0 for a planned move.
    pub detection_ms: u64,
}

/// A site resource that gets another active instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceMove")]
pub struct ResourceMove {
    /// The name of the site resource, such as a database.
    pub resource: String,
    /// The instance that is active now.
    pub from: Instance,
    /// The instance that takes over. If a site is lost, the software that manages the resource, such as Patroni, may
    /// choose a different instance.
    pub to: Instance,
    /// Whether the instance that takes over may lack acknowledged writes.
    pub may_lose_data: bool,
    /// How long it takes until the lost instance is replaced; 0 for a planned move.
    pub detection_ms: u64,
}

/// What is left of the Raft group in a scenario.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QuorumForecast {
    /// Whether a majority of the voters is left.
    pub is_kept: bool,
    /// The number of voters.
    pub voters: usize,
    /// The voters that answer now, and that would survive the site's loss.
    pub left: BTreeSet<MemberId>,
    /// The members that are lost with the site, learners included.
    pub lost: BTreeSet<MemberId>,
    /// The voters that belong to no site. They are assumed to be elsewhere.
    pub unplaced: BTreeSet<MemberId>,
    /// The longest time that an election takes if the leader is lost with the site, and 0 otherwise.
    pub election_ms: u64,
}

/// A predicted problem: something that would not recover if a site were lost, or would not move if the site were
/// evacuated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteRisk")]
pub struct Risk {
    /// The kind of the risk.
    pub kind: RiskKind,
    /// The service, shard, provider or site that is at risk.
    pub subject: Message,
    /// What would go wrong if the site were lost or moved, and what the operator can do about it.
    #[serde(flatten, with = "message_with_id")]
    #[schemars(with = "message_with_id::Fields")]
    pub message: Message,
}

impl Risk {
    /// Creates a risk of this kind for `subject`.
    pub fn new(kind: RiskKind, subject: impl Into<Message>, message: impl Into<Message>) -> Self {
        Self { kind, subject: subject.into(), message: message.into() }
    }
}

/// The kind of a risk in the forecast of a site's loss or move.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteRiskKind")]
pub enum RiskKind {
    /// The group loses its majority.
    Quorum,
    /// No other healthy site can serve an ISP line of a DNS service.
    NoSpare,
    /// No health check would notice that the site is down, or an operator has forced the site to count as up.
    Undetected,
    /// A provider cannot be written to: its credentials are refused, or its plugin does not run.
    Provider,
    /// The remaining quota of a provider, or of the store, is too small for the changes.
    Quota,
    /// All copies of a shard are at the site.
    NoCopy,
    /// A shard has a replica at another site, but that replica would not become its master.
    NoFailover,
    /// A shard would have a master afterwards, but that master would refuse writes.
    NoWrites,
    /// A DNS service that should be served from the same site as a cluster's masters would be served from a different
    /// site.
    AwayFromData,
    /// The site or the replica that should take over is not fit to do so, a hook cannot be called, or a recovery
    /// objective is missed.
    Unfit,
    /// Portolan cannot tell whether something needed for recovery would work. There is no evidence for it, or its state
    /// cannot be read.
    Unknown,
}
