//! The bodies of requests about clusters.

use std::collections::{BTreeMap, BTreeSet};

use portolan_engine::{ClusterMode, EngineKind, HiddenKeys, Role};
use portolan_shards::{
    ImportRequest, NewNodes, Placement, Risk, SentinelSource, TlsSettings, Trigger,
};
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
    /// An alias of `replicas`, sent by the Kvrocks command-line tool kvctl.
    #[serde(default, skip_serializing)]
    #[schemars(!skip_serializing)]
    pub replica: usize,
    /// The user name for the nodes. If omitted, the default user is used.
    #[serde(default)]
    pub username: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// The kind of database server. If omitted, it is detected from the nodes.
    #[serde(default)]
    pub engine: Option<EngineKind>,
    /// Whether the cluster is sharded or a replica set. In a replica set, all nodes form one shard, and the first is
    /// its master.
    #[serde(default)]
    pub mode: ClusterMode,
    /// The TLS settings for the nodes. If omitted, the nodes are reached without TLS.
    #[serde(default)]
    pub tls: Option<TlsSettings>,
    /// The site and the priority of nodes, by their addresses.
    #[serde(default)]
    pub placement: BTreeMap<String, Placement>,
    /// Whether to spread each shard over sites and hosts. If left out, true if a node has a site.
    #[serde(default)]
    pub spread: Option<bool>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ImportBody {
    /// Ignored, because the path names the cluster. kvctl repeats the cluster's name here.
    #[serde(skip_serializing)]
    #[schemars(!skip_serializing)]
    pub name: String,
    /// The addresses of one or more of the cluster's nodes. Not needed with `sentinel`.
    pub nodes: Vec<String>,
    /// The user name for the nodes. If omitted, the default user is used.
    pub username: String,
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// The TLS settings for the nodes. If omitted, the nodes are reached without TLS.
    pub tls: Option<TlsSettings>,
    /// The site and the priority of nodes, by their addresses.
    pub placement: BTreeMap<String, Placement>,
    /// A Redis Sentinel from which the cluster's nodes are discovered.
    pub sentinel: Option<SentinelSource>,
    /// Whether Portolan manages the cluster or only watches it. By default it manages it.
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
    /// Ignored, because the path names the cluster and shards have no names. kvctl repeats the cluster's name here.
    #[serde(default, skip_serializing)]
    #[schemars(!skip_serializing)]
    pub name: String,
    pub nodes: Vec<String>,
    /// The user name for the nodes. If omitted, the default user is used.
    #[serde(default)]
    pub username: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// The site and the priority of nodes, by their addresses.
    #[serde(default)]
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
    /// The user name for the node. If omitted, the default user is used.
    #[serde(default)]
    pub username: String,
    #[serde(default)]
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    #[serde(default)]
    pub site: Option<String>,
    /// The node's failover priority. A lower value is preferred, and 0 is never promoted. Without one, the priority
    /// configured on the server applies.
    #[serde(default)]
    pub priority: Option<u32>,
}

fn slave() -> Role {
    Role::Slave
}

/// A change of a node. Omitted fields stay the same; `null` removes the site or the priority.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "AddressBody")]
pub struct NodeChangeBody {
    /// The new address of a node that has moved.
    pub addr: Option<String>,
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub site: Option<Option<String>>,
    /// The node's failover priority. A lower value is preferred, and 0 is never promoted. Without one, the priority
    /// configured on the server applies.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub priority: Option<Option<u32>>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DrainNodeBody {
    /// Drains a master even if it cannot hand over to a replica.
    pub force: bool,
}

/// The longest that one request waits for a node to catch up.
pub const MAX_RESUME_TIMEOUT_MS: u64 = 60_000;

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ResumeNodeBody {
    /// How long to wait for the node to catch up: at most 60000.
    pub timeout_ms: u64,
    /// Resumes the node even if it has not caught up.
    pub force: bool,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FailoverBody {
    /// The id or the address of the replica to promote. If empty, the replica with the most recent data is chosen.
    pub preferred_node_id: String,
    pub force: bool,
    pub options: Option<FailoverOptions>,
}

/// The failover options, as kvrocks-controller defines them.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FailoverOptions {
    /// Fails over even if the replica has not caught up within `sync_timeout_ms`, which loses the missing writes.
    /// Otherwise nothing is changed.
    pub force_on_timeout: bool,
    /// How long the replica may take to catch up: at most 60000. 0 selects the default of 1000.
    pub sync_timeout_ms: u64,
    /// How long a Kvrocks master that supports pausing keeps its clients paused: at most 60000. 0 selects the default
    /// of 5000.
    pub pause_timeout_ms: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PasswordBody {
    #[schemars(with = "String")]
    pub password: Zeroizing<String>,
    /// The new user name. If omitted, the user stays the same.
    #[serde(default)]
    pub username: Option<String>,
}

/// A change of the shard properties that rebalancing uses, such as its weight. Omitted fields stay the same;
/// `"zone": null` removes the zone.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TraitsBody {
    pub weight: Option<u32>,
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub zone: Option<Option<String>>,
    pub labels: Option<BTreeMap<String, String>>,
    pub draining: Option<bool>,
    /// Accepts that the shard has lost writes. This clears the reported problem, and lets the replicas copy the
    /// master's data as it is.
    pub accept_loss: bool,
    /// Empty servers that take the slots of a shard whose nodes are all gone, the master first. They may have the
    /// addresses of those nodes. This gives up the shard's keys, so it needs `accept_loss`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub nodes: Option<Vec<String>>,
    /// What becomes of the keys that the master has in the slots of other shards, after a start from an old snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(!skip_serializing_if)]
    pub hidden_keys: Option<HiddenKeys>,
}

/// Distinguishes `null` from a missing field.
fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    field: D,
) -> Result<Option<Option<T>>, D::Error> {
    Option::deserialize(field).map(Some)
}

/// A request to migrate slots. `slot` is a number or a text such as `"123"`, `"1-9"` or `"1-9,12"`. `slot_only` is a
/// boolean, or a boolean as text.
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
    /// Migrates even if no replica of the target shard is replicating from its master.
    #[serde(default)]
    pub force: bool,
    /// The risks that are accepted for these slots. Without this list, `single-copy` is only a warning.
    #[serde(default)]
    pub accept: Option<BTreeSet<Risk>>,
    /// The average rate that pauses between the steps keep to, in bytes per second.
    #[serde(default)]
    pub max_bytes_per_s: Option<u64>,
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
    /// Whether the value is true, written as a boolean or as text.
    pub fn is_true(&self) -> bool {
        matches!(self, Self::Bool(true) | Self::Text(Truth::True))
    }
}

impl Default for BoolOrText {
    fn default() -> Self {
        Self::Bool(false)
    }
}

/// The maximum number of slot moves in a rebalancing plan. It exceeds what a person would review.
pub const MAX_MOVES: u32 = 256;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RebalanceBody {
    pub policy: String,
    pub settings: Value,
    /// Only proposes a rebalancing plan; another request applies it.
    pub dry_run: bool,
    pub trigger: PlanTrigger,
    pub max_moves: u32,
    pub max_slots: u32,
    pub max_bytes: Option<u64>,
    /// The risks that are accepted for these slots.
    pub accept: BTreeSet<Risk>,
    /// The average rate that pauses between the steps keep to, in bytes per second.
    pub max_bytes_per_s: Option<u64>,
}

/// The optional body of a request that starts or resumes a rebalancing plan.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PlanRate {
    /// Replaces the plan's rate limit, in bytes per second.
    pub max_bytes_per_s: Option<u64>,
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
            accept: BTreeSet::new(),
            max_bytes_per_s: None,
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

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AdoptNodeBody {
    /// Keeps the server's data: the node becomes the master, and the shard's other nodes give up their data.
    pub keep_data: bool,
}
