//! Holds a Kvrocks replica: keeps it from connecting to its master.
//!
//! To do so, Portolan sends the replica a changed topology with the same version. In it, the replica follows a made-up
//! master at port 0, where nothing can listen. The node stays a replica, keeps its sequence number, and still redirects
//! clients to the real masters. A wrong `masterauth` would not do: after a failed login, Kvrocks sleeps for 10 s and
//! accepts no topology meanwhile.

use super::text::lines;
use crate::info::field;
use crate::names::NodeId;
use crate::topology::{Role, Topology};

/// The id of a master that does not exist. A replica is told to follow this id in order to keep it from its real
/// master.
pub(super) const NOBODY: &str = "0000000000000000000000000000000000000000";

/// Whether a node's `INFO` shows that its replication is on hold. Portolan stops a Kvrocks replica from replicating by
/// pointing it at a master that does not exist.
pub(super) fn is_held(info: &str) -> bool {
    field(info, "master_port") == Some("0")
}

/// Formats the topology for `CLUSTERX SETNODES` at the node `id`, one line per node. If `is_held` is set and the node
/// is a replica, its master is replaced by a made-up one, so that it cannot replicate.
pub(super) fn lines_for(topology: &Topology, id: &NodeId, is_held: bool) -> String {
    let held = is_held.then(|| lines_with_nobody(topology, id, ["127.0.0.1", "0"]));
    held.flatten().unwrap_or_else(|| lines(topology))
}

/// Formats a topology in which the replica `id` follows a made-up master at this host and port. `None` if `id` is no
/// replica.
pub(super) fn lines_with_nobody(
    topology: &Topology,
    id: &NodeId,
    [host, port]: [&str; 2],
) -> Option<String> {
    let mut changed = topology.clone();
    let mut members = changed.members.iter_mut();
    members.find(|it| it.id == *id && it.role == Role::Slave)?.master = NOBODY.parse().ok();
    Some(format!("{}\n{NOBODY} {host} {port} master -", lines(&changed)))
}
