//! The bodies of requests about clusters.
//!
//! A daemon refuses fields that it does not know. So a client leaves out those that 0.1.0 lacks, unless they are set.

use std::collections::BTreeMap;
use std::ops::Not;

use portolan_engine::{ClusterMode, EngineKind, Role};
use portolan_shards::{ImportRequest, NewNodes, Placement, SentinelSource, TlsSettings, Trigger};
use portolan_types::mode::Mode;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use zeroize::Zeroizing;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NamespaceBody {
    pub namespace: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterBody {
    pub name: String,
    pub nodes: Vec<String>,
    /// Nodes per shard, the master included.
    #[serde(default)]
    pub replicas: usize,
    /// The name that kvctl uses for `replicas`.
    #[serde(default, skip_serializing)]
    #[schemars(!skip_serializing)]
    pub replica: usize,
    /// If left out, the default user.
    #[serde(default)]
    pub username: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// If left out, it is detected from the nodes.
    #[serde(default)]
    pub engine: Option<EngineKind>,
    /// In a replica set, all nodes form one shard, and the first is its master.
    #[serde(default, skip_serializing_if = "ClusterMode::is_sharded")]
    #[schemars(!skip_serializing_if)]
    pub mode: ClusterMode,
    /// If left out, the nodes are addressed in clear.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub tls: Option<TlsSettings>,
    /// The site and the priority of nodes, by their addresses.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub placement: BTreeMap<String, Placement>,
    /// Whether to spread each shard over sites and hosts. If left out, true if a node has a site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub spread: Option<bool>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ImportBody {
    /// kvctl repeats the cluster's name here. The path says which cluster it is.
    #[serde(skip_serializing)]
    #[schemars(!skip_serializing)]
    pub name: String,
    /// One or more of its nodes. With `sentinel`, none is needed.
    pub nodes: Vec<String>,
    /// If left out, the default user.
    pub username: String,
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// If left out, the nodes are addressed in clear.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub tls: Option<TlsSettings>,
    /// The site and the priority of nodes, by their addresses.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub placement: BTreeMap<String, Placement>,
    /// A Sentinel that knows the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub sentinel: Option<SentinelSource>,
    /// If left out, Portolan manages the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub mode: Option<Mode>,
}

impl From<ImportBody> for ImportRequest {
    fn from(body: ImportBody) -> Self {
        Self {
            nodes: NewNodes {
                nodes: body.nodes,
                username: body.username,
                password: body.password,
                placement: body.placement,
            },
            tls: body.tls,
            sentinel: body.sentinel,
            mode: body.mode.unwrap_or_default(),
        }
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodesBody {
    /// kvctl repeats the cluster's name here. The path says which cluster it is, and shards have no names.
    #[serde(default, skip_serializing)]
    #[schemars(!skip_serializing)]
    pub name: String,
    pub nodes: Vec<String>,
    /// If left out, the default user.
    #[serde(default)]
    pub username: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// The site and the priority of nodes, by their addresses.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(!skip_serializing_if)]
    pub placement: BTreeMap<String, Placement>,
}

impl From<NodesBody> for NewNodes {
    fn from(body: NodesBody) -> Self {
        Self {
            nodes: body.nodes,
            username: body.username,
            password: body.password,
            placement: body.placement,
        }
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeBody {
    pub addr: String,
    #[serde(default = "slave")]
    pub role: Role,
    /// If left out, the default user.
    #[serde(default)]
    pub username: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub site: Option<String>,
    /// A lower one is preferred in a failover, and 0 is never promoted. Without one, the server's own counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub priority: Option<u32>,
}

fn slave() -> Role {
    Role::Slave
}

/// Fields that are left out stay the same; `null` removes the site or the priority.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "AddressBody")]
pub struct NodeChangeBody {
    /// The new address of a node that has moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub addr: Option<String>,
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub site: Option<Option<String>>,
    /// A lower one is preferred in a failover, and 0 is never promoted. Without one, the server's own counts.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub priority: Option<Option<u32>>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DrainNodeBody {
    /// Drains a master even if it cannot hand over.
    pub force: bool,
}

/// The longest that one request waits for a node to catch up.
pub const MAX_RESUME_TIMEOUT_MS: u64 = 60_000;

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ResumeNodeBody {
    /// How long to wait for the node to catch up: at most 60000.
    pub timeout_ms: u64,
    /// Resumes it even if it has not caught up.
    pub force: bool,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FailoverBody {
    /// Empty for the replica with the most recent data.
    pub preferred_node_id: String,
    pub force: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub options: Option<FailoverOptions>,
}

/// The options of kvrocks-controller.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FailoverOptions {
    /// Gives up the writes that the replica has not got after `sync_timeout_ms`, instead of changing nothing.
    pub force_on_timeout: bool,
    /// How long the replica may take to catch up: at most 60000, and 0 for 1000.
    pub sync_timeout_ms: u64,
    /// How long a Kvrocks master that can pause lets its clients wait: at most 60000, and 0 for 5000.
    pub pause_timeout_ms: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PasswordBody {
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// If left out, the user stays the same.
    #[serde(default)]
    pub username: Option<String>,
}

/// Fields that are left out stay the same; `"zone": null` removes the zone.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TraitsBody {
    pub weight: Option<u32>,
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub zone: Option<Option<String>>,
    pub labels: Option<BTreeMap<String, String>>,
    pub draining: Option<bool>,
    /// Accepts that the shard has lost writes: it is no longer trouble, and its replicas copy its master as it is.
    #[serde(skip_serializing_if = "Not::not")]
    #[schemars(!skip_serializing_if)]
    pub accept_loss: bool,
}

/// Distinguishes `null` from a missing field.
fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    field: D,
) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(field).map(Some)
}

/// `"slot"`: 123, "123", "1-9" or "1-9,12". `"slot_only"`: a bool or its text.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MigrateBody {
    pub target: usize,
    pub slot: NumberOrText,
    #[serde(default)]
    pub slot_only: BoolOrText,
    /// The name that kvctl uses for `slot_only`.
    #[serde(default, rename = "slotOnly", skip_serializing)]
    #[schemars(!skip_serializing)]
    pub slot_only_of_kvctl: BoolOrText,
    /// Migrates although no replica of the target follows its master.
    #[serde(default, skip_serializing_if = "Not::not")]
    #[schemars(!skip_serializing_if)]
    pub force: bool,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "a slot from 0 to 16383, or ranges as text: \"1-9,12\"")]
pub enum NumberOrText {
    Number(u64),
    Text(String),
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "true, false, \"true\" or \"false\"")]
pub enum BoolOrText {
    Bool(bool),
    Text(Truth),
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Truth {
    True,
    False,
}

impl BoolOrText {
    /// The value, however it was written.
    pub fn is_true(&self) -> bool {
        matches!(self, Self::Bool(true) | Self::Text(Truth::True))
    }
}

impl Default for BoolOrText {
    fn default() -> Self {
        Self::Bool(false)
    }
}

/// More moves than in any plan that a person reads.
pub const MAX_MOVES: u32 = 256;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RebalanceBody {
    pub policy: String,
    pub settings: Value,
    /// Only proposes a plan; another request applies it.
    pub dry_run: bool,
    pub trigger: PlanTrigger,
    pub max_moves: u32,
    pub max_slots: u32,
    pub max_bytes: Option<u64>,
}

impl Default for RebalanceBody {
    fn default() -> Self {
        Self {
            policy: "even-slots".to_owned(),
            settings: Value::Object(serde_json::Map::new()),
            dry_run: true,
            trigger: PlanTrigger::Manual,
            max_moves: MAX_MOVES,
            max_slots: portolan_engine::SLOTS.into(),
            max_bytes: None,
        }
    }
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Trigger")]
pub enum PlanTrigger {
    Manual,
    ScaleOut,
    Drain,
    Periodic,
    Hot,
}

impl From<PlanTrigger> for Trigger {
    fn from(trigger: PlanTrigger) -> Self {
        match trigger {
            PlanTrigger::Manual => Self::Manual,
            PlanTrigger::ScaleOut => Self::ScaleOut,
            PlanTrigger::Drain => Self::Drain,
            PlanTrigger::Periodic => Self::Periodic,
            PlanTrigger::Hot => Self::Hot,
        }
    }
}
