//! Holds a Kvrocks replica: keeps it from connecting to its master.
//!
//! The replica gets its own topology again, at the same version, in which it follows a made-up master without slots
//! at port 0, where nothing can listen. It stays a replica and keeps its sequence number, and still sends clients to
//! the real masters. A wrong `masterauth` would not do: after a refusal, Kvrocks sleeps for 10 s and does not take a
//! topology meanwhile.

use super::text::lines;
use crate::info::field;
use crate::names::NodeId;
use crate::topology::{Role, Topology};

/// The id of a master that does not exist. A replica is told to follow this id in order to keep it from its real
/// master.
pub(super) const NOBODY: &str = "0000000000000000000000000000000000000000";

/// Whether a node's `INFO` shows that it follows the made-up master that keeps it from its real one.
pub(super) fn is_held(info: &str) -> bool {
    field(info, "master_port") == Some("0")
}

/// The argument of `SETNODES` for the node `id`. If `is_held` is set and the node is a replica in the topology, the
/// lines keep it from its master.
pub(super) fn lines_for(topology: &Topology, id: &NodeId, is_held: bool) -> String {
    if !is_held {
        return lines(topology);
    }
    let mut held = topology.clone();
    let mut members = held.members.iter_mut();
    match members.find(|member| member.id == *id && member.role == Role::Slave) {
        Some(member) => member.master = NOBODY.parse().ok(),
        None => return lines(topology),
    }
    format!("{}\n{NOBODY} 127.0.0.1 0 master -", lines(&held))
}
