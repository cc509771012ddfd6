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
    /// Its addresses, nodes and members stop answering, all at once.
    Loss,
    /// Its lines and masters are moved away.
    Evacuation,
    /// Its lines are moved away, and its masters stay.
    Drain,
    /// It gets back what it has given away.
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

/// What a forecast assumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteScenario")]
pub struct Scenario {
    /// The site.
    pub site: String,
    /// What happens to it.
    pub change: SiteChange,
    /// The site that should take over. If left out, the next by priority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// What the controllers would decide in a scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteForecast")]
pub struct Forecast {
    /// What is assumed.
    pub scenario: Scenario,
    /// When it was made. Milliseconds since 1970.
    pub at_ms: u64,
    /// What would not recover, or not move. The scenario is safe if there is nothing. For a loss, each unproven dependency
    /// is here as `unknown`; a plan goes on in spite of those.
    pub risks: Vec<Risk>,
    /// The lines that move.
    pub lines: Vec<LineMove>,
    /// The shards that get another master.
    pub masters: Vec<MasterMove>,
    /// The site resources that get another active instance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<ResourceMove>,
    /// The group without the site's members; for a return, with them.
    pub quorum: QuorumForecast,
    /// All that it depends on: what has failed, what is unproven, and what is proven, in this order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dependencies: Vec<Dependency>,
    /// What it also depends on, and Portolan cannot know.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknowable: Vec<Message>,
    /// For a loss: when the site was last evacuated without force, as far as the kept plans show. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_evacuated_ms: Option<u64>,
}

impl Document for Forecast {}

impl Forecast {
    /// The dependencies without evidence.
    pub fn unproven(&self) -> impl Iterator<Item = &Dependency> {
        self.dependencies.iter().filter(|it| it.state == Proof::Unproven)
    }
}

/// A line that moves in the same way for some services of a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LineMove {
    /// The zone.
    pub zone: String,
    /// The line.
    pub line: String,
    /// `A`, `AAAA` or both.
    pub types: Vec<String>,
    /// The sites that serve it now.
    pub from: Vec<String>,
    /// The sites that serve it afterwards.
    pub to: Vec<String>,
    /// The number of services.
    pub count: usize,
    /// Their names. A very large plan keeps only the first ones.
    pub services: Vec<String>,
    /// How long it takes until the site counts as down; 0 for a planned move.
    pub detection_ms: u64,
    /// How long the provider has lately taken from a change until its servers answered with it. Left out until that
    /// was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider_ms: Option<u64>,
    /// How long resolvers keep the old answer after that.
    pub ttl_ms: u64,
}

impl LineMove {
    /// How long clients keep the old answer, as far as that is known.
    pub fn old_answer_ms(&self) -> u64 {
        self.detection_ms + self.provider_ms.unwrap_or(0) + self.ttl_ms
    }
}

/// A shard that gets another master.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MasterMove {
    /// Its cluster, as `namespace/name`.
    pub cluster: ClusterName,
    /// Its index.
    pub shard: usize,
    /// The address of its master.
    pub from: String,
    /// The address of the replica that takes over.
    pub to: String,
    /// The site of that replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_site: Option<String>,
    /// How much that replica lacks now. A loss of the site loses it; a planned move waits for it.
    pub lag: u64,
    /// `writes` for Kvrocks, `bytes` for Redis and Valkey.
    pub lag_unit: String,
    /// How long it takes until the master is replaced; 0 for a planned move.
    pub detection_ms: u64,
}

/// A site resource that gets another active instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceMove")]
pub struct ResourceMove {
    /// The name of the resource.
    pub resource: String,
    /// The instance that is active now.
    pub from: Instance,
    /// The one that takes over. After a loss, the resource's own manager may choose another.
    pub to: Instance,
    /// Whether that may lack acknowledged writes afterwards.
    pub may_lose_data: bool,
    /// How long it takes until the lost instance is replaced; 0 for a planned move.
    pub detection_ms: u64,
}

/// What is left of the group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QuorumForecast {
    /// Whether a majority of the voters is left.
    pub is_kept: bool,
    /// The number of voters.
    pub voters: usize,
    /// The voters that answer now, and are not lost.
    pub left: BTreeSet<MemberId>,
    /// The members that go with the site, learners included.
    pub lost: BTreeSet<MemberId>,
    /// The voters that no site names. They are taken to be elsewhere.
    pub unplaced: BTreeSet<MemberId>,
    /// How long the election takes at most if the leader goes with the site, and 0 otherwise.
    pub election_ms: u64,
}

/// Something that would not recover, or not move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteRisk")]
pub struct Risk {
    /// Its kind.
    pub kind: RiskKind,
    /// The service, shard, provider or site.
    pub subject: Message,
    /// What would happen, and what to do about it.
    #[serde(flatten, with = "message_with_id")]
    #[schemars(with = "message_with_id::Fields")]
    pub message: Message,
}

impl Risk {
    /// A risk.
    pub fn new(kind: RiskKind, subject: impl Into<Message>, message: impl Into<Message>) -> Self {
        Self { kind, subject: subject.into(), message: message.into() }
    }
}

/// The kind of a risk.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteRiskKind")]
pub enum RiskKind {
    /// The group loses its majority.
    Quorum,
    /// No other healthy site can serve a line of a service.
    NoSpare,
    /// No check would notice that the site is down, or it is forced up.
    Undetected,
    /// A provider cannot be written to: its credentials are refused, or its plugin does not run.
    Provider,
    /// What is left of a provider's quota, or of the store's, is too small for the changes.
    Quota,
    /// All copies of a shard are at the site.
    NoCopy,
    /// A shard has a copy elsewhere, and that would not become its master.
    NoFailover,
    /// A shard has a master afterwards, and that refuses writes.
    NoWrites,
    /// A service that follows a cluster would be served away from its masters.
    AwayFromData,
    /// The site or the replica that should take over is not fit to, a hook cannot be called, or an objective is missed.
    Unfit,
    /// Something is unproven, or cannot be read.
    Unknown,
}
