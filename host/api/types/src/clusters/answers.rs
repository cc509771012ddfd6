//! The API's responses about clusters. The types for the clusters, shards, migrations and rebalancing plans in them
//! come from `portolan_shards`.

use portolan_engine::NodeId;
use portolan_shards::{
    Automatic, ClusterSettings, ClusterView, Event, Explanation, JobView, LoadView, NodeDetails,
    NodeView, PlanView, PushReport, ShardTraits, ShardView, ShardsOptions,
};
use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The answer to a request that has succeeded.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Envelope<T = String> {
    /// The requested data, or `ok` or `created` if the request returns none.
    pub data: T,
    /// After a change of the topology, the nodes that have received it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pushed: Option<PushReport>,
}

macro_rules! wrapped {
    ($($name:ident { $field:ident: $value:ty })*) => {$(
        #[derive(Serialize, Deserialize, JsonSchema)]
        #[schemars(inline)]
        pub struct $name {
            pub $field: $value,
        }
    )*};
}

wrapped! {
    Namespaces { namespaces: Vec<String> }
    Clusters { clusters: Vec<String> }
    OneCluster { cluster: ClusterView }
    ClusterEvents { events: Vec<Event> }
    AllShards { shards: Vec<ShardView> }
    OneShard { shard: ShardView }
    AllNodes { nodes: Vec<NodeView> }
    OneNode { node: NodeDetails }
    AllMigrations { migrations: Vec<JobView> }
    OneMigration { migration: JobView }
    AllPlans { plans: Vec<PlanView> }
    OnePlan { plan: PlanView }
    Explained { explanation: Explanation }
    OneSnapshot { snapshot: serde_json::Value }
    OneLoad { load: LoadView }
    ChangedShard { shard: ShardTraits }
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Automation {
    pub automatic: Option<Automatic>,
    /// Why the schedule makes no plans for now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<Message>,
}

/// The result of a failover.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct NewMaster {
    /// The id of the new master.
    pub new_master_id: NodeId,
}

/// The answer to a request for a migration.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Queued {
    /// Always `ok`.
    pub data: String,
    /// The ids of the migrations that move the slots.
    pub migrations: Vec<u64>,
    /// What clients will notice of the migrations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
}

/// A rebalancing plan that was proposed or applied.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Planned {
    /// The rebalancing plan.
    pub data: OnePlan,
    /// The ids of the slot migrations that carry out the rebalancing plan.
    pub migrations: Vec<u64>,
}

/// The settings of a cluster.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Settings")]
pub struct SettingsView<S = ClusterSettings, O = ShardsOptions> {
    /// The cluster's own settings, which override the daemon's options.
    pub settings: S,
    /// The cluster's settings, completed by the daemon's options.
    pub effective: O,
}
