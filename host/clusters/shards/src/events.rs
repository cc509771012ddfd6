//! The most recent events of a cluster, oldest first. They are stored next to the cluster.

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
    /// A node has stopped answering.
    NodeDown,
    /// A node answers again.
    NodeUp,
    /// A node with an outdated or different topology was given the stored one.
    TopologyPushed,
    /// A node disagrees with Portolan: it has a newer topology version than the stored one, refuses the stored
    /// topology, or has no record of a slot migration that it carried out.
    Conflict,
    /// A node has writes that its shard does not have.
    NeedsResync,
    /// A node that needed a resynchronisation has its shard's data again.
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
    /// The slot moves that a balancing policy planned were applied.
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
    /// The controller in charge has changed: Sentinels have started or stopped deciding a replica set's failovers, or
    /// Portolan has started or stopped managing a cluster.
    Authority,
    /// What Portolan would have done in a cluster that it only watches.
    WhatIf,
    /// A kind that only a later release knows.
    #[serde(untagged)]
    #[schemars(skip)]
    Later(portolan_types::LaterWord),
}

impl EventKind {
    /// Whether events of this kind need an operator's attention.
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
}

/// Whether an event reports lost writes, or a failover that no operator requested.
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

/// Whether an event reports a failover that may have lost writes, because the old master did not hand over in an
/// orderly way.
pub fn may_have_lost_writes(event: &Event) -> bool {
    event.kind == EventKind::Failover
        && is_mishap(event)
        && event.text.find("cluster-which-refuses-writes").is_none()
}

impl fmt::Display for EventKind {
    /// Writes the kind as in JSON, such as `node-down`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// An event that is not stored yet.
pub(crate) type NewEvent = (EventKind, Message);

/// The wording for the amount of a loss that could not be counted.
pub(crate) fn unknown_amount() -> Message {
    message!("cluster-unknown-number-writes-none", "an unknown number of writes, or none")
}

/// The event that reports lost writes. `amount` is a phrase such as "at least 12 writes".
pub(crate) fn writes_lost(index: usize, amount: &Message, cause: &Message) -> NewEvent {
    let text = message!("cluster-shard-has-lost", "shard {index} has lost {amount}: {cause}");
    (EventKind::WritesLost, text)
}

/// Builds a second `writes-lost` event for a former master, if the first event reported too few lost writes.
/// `suggested` is the first event's count, estimated from sequence numbers. `logged` is the later count from comparing
/// replication logs.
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
