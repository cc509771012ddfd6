//! Tells the restraints that protect data from those that were imposed just in case. Pure.

use portolan_engine::{NodeError, Probe};

use crate::model::Node;
use crate::probed::ProbedShard;

/// Whether data would be overwritten without a restraint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Danger {
    None,
    /// That depends on a node that does not answer.
    Possible,
    Evident,
}

/// The danger to the data of a replica, if it connects to its master.
pub(super) fn to_replica(shard: ProbedShard<'_>, node: &Node, replica: &Probe) -> Danger {
    if replica.is_linked || is_empty(replica) {
        return Danger::None;
    }
    match &shard.shard.loss {
        Some(loss) if loss.is_accepted => return Danger::None,
        Some(loss) if loss.kept_by.as_ref() == Some(&node.addr) => return Danger::Evident,
        _ => {}
    }
    match shard.master().map(|(_, seen)| seen) {
        Some(Ok(master)) if has_more(replica, master) => Danger::Evident,
        Some(Ok(_)) => Danger::None,
        Some(Err(NodeError::Stranger(_))) => Danger::Evident,
        Some(Err(_)) | None => Danger::Possible,
    }
}

/// The danger to the replicas that are not held, if a master sends the copies that it has withheld.
pub(super) fn from_master(shard: ProbedShard<'_>, master: &Probe) -> Danger {
    let has_lost = shard.shard.loss.as_ref().map_or(is_empty(master), |it| !it.is_accepted);
    let dangers = shard.replicas().map(|(node, seen)| match seen {
        Ok(replica) if !replica.is_held => to_replica(shard, node, replica),
        Ok(_) | Err(NodeError::Stranger(_)) => Danger::None,
        Err(_) if !node.has_synced => Danger::None,
        Err(_) if has_lost => Danger::Evident,
        Err(_) => Danger::Possible,
    });
    dangers.max().unwrap_or(Danger::None)
}

/// Kvrocks may write one entry when it starts.
fn is_empty(probe: &Probe) -> bool {
    probe.lineage.as_ref().map_or(probe.sequence <= 1, |it| it.keys == 0)
}

fn has_more(replica: &Probe, master: &Probe) -> bool {
    let Some((ours, theirs)) = replica.lineage.as_ref().zip(master.lineage.as_ref()) else {
        return replica.sequence > master.sequence;
    };
    match theirs.continues_up_to(ours) {
        _ if ours.id == theirs.id => false,
        // An append-only file does not name its history, so only the keys can be compared.
        0 if theirs.is_logged => theirs.keys == 0 || ours.lasting_keys() > theirs.lasting_keys(),
        retained => retained < replica.written().max(1),
    }
}
