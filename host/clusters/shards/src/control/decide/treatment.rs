//! Tables that give, for each kind of server and each node state, the restrictions on the node's replication and writes
//! and the repairs that it may get.
//!
//! | Restraint | Kvrocks | Redis and Valkey |
//! |---|---|---|
//! | `Hold` | follows a master that does not exist | gets a `masterauth` that its master refuses |
//! | `Withhold` | not possible | delays full copies for decades |
//! | `Fence` | gives up its slots, or follows a master that does not exist | pauses its writes; in cluster mode, waits for replicas |
//!
//! Three restrictions are not in these tables. The first blocks a replaced master's writes. The code that sends
//! topologies applies it, because API requests use that code too. The other two are `is_kept_from_elections` and
//! `is_volatile`. Operators and migrations set them, whatever the node's state.

use portolan_engine::{ClusterMode, EngineKind};

use super::state::NodeState;

/// A restriction on a node's replication or writes that keeps it from destroying data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Restraint {
    /// The replica does not connect to its master.
    Hold,
    /// The master refuses to send a full copy of its data to replicas.
    Withhold,
    /// The master takes no writes.
    Fence,
}

/// How far the leader may go in repairing a node. Each level also allows the commands of the levels before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Care {
    /// The leader sends the database node no commands, except to block its replication or writes.
    Nothing,
    /// The leader may send the node the cluster's topology, but must not unblock its replication or writes.
    Topology,
    /// The restrictions on the node's replication and writes are lifted.
    Release,
    /// The data of the node is replaced by a full copy.
    Copy,
}

/// What the leader does with a database node in a given state. The first part lists the blocks on replication or writes
/// to apply, in order. The second says which repair commands are allowed afterwards.
pub(super) type Treatment = (&'static [Restraint], Care);

pub(super) fn of(kind: EngineKind, mode: ClusterMode, state: NodeState) -> Treatment {
    match (kind, mode) {
        (EngineKind::Kvrocks, _) => of_kvrocks(state),
        (EngineKind::Redis, ClusterMode::ReplicaSet) => of_redis_set(state),
        (EngineKind::Redis, ClusterMode::Sharded) => of_redis_cluster(state),
    }
}

#[rustfmt::skip]
fn of_kvrocks(state: NodeState) -> Treatment {
    use NodeState::*;
    use Restraint::*;
    match state {
        Absent | Stranger | Contested => (&[],                Care::Nothing),
        Unproven                      => (&[Fence],           Care::Nothing),
        Suspect                       => (&[],                Care::Nothing),
        Diminished                    => (&[],                Care::Topology),
        Keeper                        => (&[Hold],            Care::Topology),
        TakingOver | Waiting          => (&[],                Care::Topology),
        Serving | Following | Deposed => (&[],                Care::Release),
        Delegated                     => (&[],                Care::Release),
        NeedsCopy                     => (&[],                Care::Copy),
    }
}

#[rustfmt::skip]
fn of_redis_set(state: NodeState) -> Treatment {
    use NodeState::*;
    use Restraint::*;
    match state {
        Absent | Stranger | Contested => (&[],                Care::Nothing),
        Unproven                      => (&[Withhold, Fence], Care::Nothing),
        Suspect                       => (&[Withhold],        Care::Nothing),
        Diminished                    => (&[Withhold],        Care::Topology),
        Keeper                        => (&[Hold],            Care::Topology),
        TakingOver | Waiting          => (&[],                Care::Topology),
        Serving | Following | Deposed => (&[],                Care::Release),
        Delegated                     => (&[],                Care::Release),
        NeedsCopy                     => (&[],                Care::Copy),
    }
}

/// Returns the restrictions to put on a Redis or Valkey cluster node in `state`, and which repairs are allowed. Writes
/// to a restarted master are not blocked while its data is checked. Such a master refuses writes for its first two
/// seconds anyway.
#[rustfmt::skip]
fn of_redis_cluster(state: NodeState) -> Treatment {
    use NodeState::*;
    use Restraint::*;
    match state {
        Absent | Stranger | Contested => (&[],                Care::Nothing),
        Unproven                      => (&[Withhold],        Care::Nothing),
        Suspect                       => (&[Withhold],        Care::Nothing),
        Diminished                    => (&[Withhold],        Care::Topology),
        Keeper                        => (&[Hold],            Care::Topology),
        TakingOver | Waiting          => (&[],                Care::Topology),
        Serving | Following | Deposed => (&[],                Care::Release),
        Delegated                     => (&[],                Care::Release),
        NeedsCopy                     => (&[],                Care::Copy),
    }
}
