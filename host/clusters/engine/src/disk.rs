//! Finds out whether the disk of a replica has room.
//!
//! Redis and Valkey do not report free disk space, so the only test is to have them write a snapshot. The test uses
//! `SAVE` and not `BGSAVE`, because after a failed background snapshot a replica crashes when it receives the next
//! write from its master.

use crate::info::{field, number};
use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};

/// The most memory that a replica may use and still be tested with `SAVE`, which blocks it.
const SMALL_BYTES: u64 = 32 << 20;
/// The size of a memtable flush with the default settings of Kvrocks.
const MEMTABLE_BYTES: u64 = 64 << 20;

/// Whether a node's disk has room for its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskRoom {
    Enough,
    /// The disk is full, or cannot be written.
    Lacking,
    /// The node needs no disk space, because it keeps its data only in memory.
    Unneeded,
    /// The free space cannot be tested without harming the node.
    Unknown,
}

pub(crate) async fn try_out(
    links: &NodeConnections,
    node: &NodeAccess,
) -> Result<DiskRoom, NodeError> {
    let info: String = links.ask(node, &command(&["INFO"])).await?;
    let size = |name| number::<u64>(&info, name);
    if field(&info, "kvrocks_version").is_some() {
        return Ok(match size("disk_capacity").zip(size("used_disk_size")) {
            Some((capacity, used)) if capacity.saturating_sub(used) < MEMTABLE_BYTES => {
                DiskRoom::Lacking
            }
            Some(_) => DiskRoom::Enough,
            None => DiskRoom::Unknown,
        });
    }
    if ["rdb_last_bgsave_status", "aof_last_bgrewrite_status", "aof_last_write_status"]
        .iter()
        .any(|it| field(&info, it) == Some("err"))
    {
        return Ok(DiskRoom::Lacking);
    }
    let (_, schedule): (String, String) =
        links.ask(node, &command(&["CONFIG", "GET", "save"])).await?;
    if schedule.is_empty() {
        return Ok(if size("aof_enabled") == Some(0) {
            DiskRoom::Unneeded
        } else {
            DiskRoom::Unknown
        });
    }
    // Skip the trial `SAVE`, which tests the disk, on a replica that is disconnected from its master. It could
    // overwrite a snapshot that has more data than the replica's memory.
    if field(&info, "master_link_status") != Some("up")
        || size("used_memory").is_none_or(|it| it > SMALL_BYTES)
    {
        return Ok(DiskRoom::Unknown);
    }
    match links.ask(node, &command(&["SAVE"])).await {
        Ok(()) => Ok(DiskRoom::Enough),
        // A bare `ERR` means that the snapshot could not be written. All other refusals of `SAVE` give a reason.
        Err(NodeError::Refused(reason)) if reason.trim_end() == "ERR" => Ok(DiskRoom::Lacking),
        Err(error) => Err(error),
    }
}
