//! Tables that give, for each kind of server and each node state, the restrictions on the node's replication and writes
//! and the repairs that it may get.
//!
//! | Restraint | Kvrocks | Redis and Valkey |
//! |---|---|---|
//! | `Hold` | follows a master that does not exist | gets a `masterauth` that its master refuses |
//! | `Withhold` | not possible | delays full copies for decades |
//! | `Fence` | gives up its slots, or follows a master that does not exist | pauses its writes; in cluster mode, waits for replicas |
//!
//! The tables omit three restrictions. A replaced master's writes are blocked when it is sent the topology that demotes
//! it, because API requests send topologies too. `is_kept_from_elections` and `is_volatile` follow from what an
//! operator or a migration has stored, not from a node's state.

use portolan_engine::{ClusterMode, EngineKind};

use super::state::NodeState;

/// A way to keep a node from destroying data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Restraint {
    /// The replica does not connect to its master.
    Hold,
    /// The master sends no full copy.
    Withhold,
    /// The master takes no writes.
    Fence,
}

/// Which repair commands the leader may send to a node, after restricting its replication or writes as needed. Each
/// variant also allows the commands of the variants before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Care {
    /// The node gets no command, apart from those that restrict its replication or writes.
    Nothing,
    /// The node gets its topology, but any restrictions on its replication or writes stay.
    Topology,
    /// The restrictions on the node's replication and writes are lifted.
    Release,
    /// The data of the node is replaced by a full copy.
    Copy,
}

/// The restrictions on replication and writes to impose on a node, in order, and the level of repairs that may follow.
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

/// The restrictions and repairs for each state of a node in a Redis or Valkey cluster. In cluster mode a master accepts
/// no writes in its first two seconds, so a restarted master needs no write block while its data is checked.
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
