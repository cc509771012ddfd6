//! The events of a cluster: the last ones, oldest first, stored next to the cluster.

use std::fmt;

use portolan_consensus::JournalEvent;
use portolan_engine::NodeAddr;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The kind of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ClusterEventKind")]
pub enum EventKind {
    /// A node does not answer any more.
    NodeDown,
    /// A node answers again.
    NodeUp,
    /// A node that was behind, or had another topology, got the stored one.
    TopologyPushed,
    /// A node has a higher version than the store, refuses the topology, or has forgotten that it sent slots away.
    Conflict,
    /// A node has writes that its shard does not have.
    NeedsResync,
    /// A node that had such writes has its shard's data again.
    Resynced,
    /// A replica became the master.
    Failover,
    /// A master is down and was not replaced.
    FailoverRefused,
    /// Slots began to move to another shard.
    MigrationStarted,
    /// Slots have a new owner.
    MigrationDone,
    /// Slots could not be moved; the text says whether another attempt follows.
    MigrationFailed,
    /// A policy's plan was applied.
    Plan,
    /// Automatic balancing of a cluster failed.
    PlanFailed,
    /// Acknowledged writes are lost; the text counts them.
    WritesLost,
    /// A node was added to a shard.
    NodeAdded,
    /// A node was removed from its shard.
    NodeRemoved,
    /// A shard was added.
    ShardAdded,
    /// A shard was removed.
    ShardRemoved,
    /// A node was taken out of service.
    NodeDrained,
    /// A node is in service again.
    NodeResumed,
    /// Sentinels have begun or ceased to decide for a replica set, or Portolan to manage a cluster.
    Authority,
    /// What Portolan would have done in a cluster that it only watches.
    WhatIf,
    /// A kind that only a later release knows.
    #[serde(untagged)]
    #[schemars(skip)]
    Later(portolan_types::LaterWord),
}

impl EventKind {
    /// Whether an operator should look.
    pub fn is_trouble(self) -> bool {
        matches!(
            self,
            Self::NodeDown
                | Self::Conflict
                | Self::NeedsResync
                | Self::FailoverRefused
                | Self::MigrationFailed
                | Self::PlanFailed
                | Self::WritesLost
        )
    }

    /// The nearest kind that members of the first release can read.
    pub fn in_first_release(self) -> Self {
        match self {
            Self::WritesLost => Self::Conflict,
            Self::NodeAdded | Self::NodeRemoved | Self::ShardAdded | Self::ShardRemoved => {
                Self::TopologyPushed
            }
            kind => kind,
        }
    }
}

/// Whether an event tells of a loss, or of a change of master that nobody has asked for.
pub fn is_mishap(event: &Event) -> bool {
    match event.kind {
        EventKind::Failover => {
            ["cluster-as-requested", "cluster-takes-over-shard-requested"]
                .iter()
                .all(|id| event.text.find(id).is_none())
                && event.text.id().is_some()
        }
        kind => kind == EventKind::WritesLost,
    }
}

/// Whether an event tells of a failover in which the old master has not handed over.
pub fn may_have_lost_writes(event: &Event) -> bool {
    event.kind == EventKind::Failover
        && is_mishap(event)
        && event.text.find("cluster-which-refuses-writes").is_none()
}

impl fmt::Display for EventKind {
    /// As in JSON: `node-down`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// An event that is not stored yet.
pub(crate) type NewEvent = (EventKind, Message);

/// The amount of a loss that could not be counted.
pub(crate) fn unknown_amount() -> Message {
    message!("cluster-unknown-number-writes-none", "an unknown number of writes, or none")
}

/// The event that counts lost writes. `amount` is such as "at least 12 writes".
pub(crate) fn writes_lost(index: usize, amount: &Message, cause: &Message) -> NewEvent {
    let text = message!("cluster-shard-has-lost", "shard {index} has lost {amount}: {cause}");
    (EventKind::WritesLost, text)
}

/// The event for a former master whose log shows more writes of its own than its sequence number has suggested. It had lost
/// other writes, and took these in their place.
pub(crate) fn recounted_strays(
    index: usize,
    addr: &NodeAddr,
    logged: u64,
    suggested: u64,
) -> Option<NewEvent> {
    let writes = logged.saturating_sub(suggested);
    let amount = message!("cluster-at-least-writes", "at least {writes} writes");
    let cause = message!(
        "cluster-log-shows-more",
        "the log of {addr} shows them, beside those that were counted before"
    );
    (writes > 0).then(|| writes_lost(index, &amount, &cause))
}

/// One event of a cluster.
pub type Event = JournalEvent<EventKind>;
