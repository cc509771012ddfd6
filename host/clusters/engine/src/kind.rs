//! The kinds of servers.

use std::fmt;

use portolan_types::{Message, ToMessage};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The kind of server that a cluster consists of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EngineKind {
    /// Apache Kvrocks: the topology is pushed to its nodes (`CLUSTERX SETNODES`).
    Kvrocks,
    /// Redis and Valkey. In cluster mode, the nodes agree on the topology among themselves.
    #[serde(alias = "valkey")]
    Redis,
}

impl EngineKind {
    /// Whether nodes in cluster mode agree on the topology among themselves. If so, two changes need no new topology
    /// from Portolan. A master can hand over to its replica without losing a write, and a migration can change the
    /// owner of slots.
    pub fn uses_gossip(self) -> bool {
        self == Self::Redis
    }

    /// The unit in which a node's replication progress is counted.
    pub fn unit_of_lag(self) -> DataUnit {
        match self {
            Self::Kvrocks => DataUnit::Writes,
            Self::Redis => DataUnit::Bytes,
        }
    }
}

/// The unit in which a replica's lag or a loss of data is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DataUnit {
    /// Bytes of the replication stream of Redis or Valkey.
    Bytes,
    Keys,
    /// The amount of data is a number of writes. Kvrocks counts them by sequence number, and Redis and Valkey by write
    /// command.
    Writes,
}

impl ToMessage for DataUnit {
    fn to_message(&self) -> Message {
        Message::word(match self {
            Self::Bytes => "bytes",
            Self::Keys => "keys",
            Self::Writes => "writes",
        })
    }
}

portolan_types::display_message!(DataUnit);

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Whether the nodes of a cluster run in cluster mode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterMode {
    /// The nodes run in cluster mode, and the slots are divided among shards.
    #[default]
    Sharded,
    /// The nodes run without cluster mode: one master has all keys, and the other nodes are its replicas.
    ReplicaSet,
}

impl ClusterMode {
    /// Whether the mode is [`ClusterMode::Sharded`].
    pub fn is_sharded(&self) -> bool {
        *self == Self::Sharded
    }
}

impl fmt::Display for ClusterMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
