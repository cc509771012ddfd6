//! Redis and Valkey nodes can replace a master on their own. The stored topology then follows their choice, because
//! undoing it would lose the writes made since. This ignores the options and needs no vote of the other members: the
//! change has already happened.

use std::collections::BTreeMap;

use portolan_engine::{ClusterState, NodeId, Peer, Role};
use portolan_types::message;

use super::{RoundInputs, RoundPlan, deposed, given_up};
use crate::events::EventKind;
use crate::model::{Cluster, Node};
use crate::probed::ProbedShard;

type Views = BTreeMap<NodeId, Vec<Peer>>;

pub(super) fn decide(inputs: &RoundInputs<'_>, shard: ProbedShard<'_>, plan: &mut RoundPlan) {
    let views = &inputs.evidence(shard).views;
    let Some(new) = follow(&mut plan.cluster, shard, views) else {
        return;
    };
    let old = shard.shard.master();
    let text = message!(
        "cluster-taken-over-shard-nodes-decided",
        "{addr} has taken over shard {index} from {old}, as the nodes decided among themselves",
        addr = new.addr,
        index = shard.index,
        old = old.map_or("nobody", |old| old.addr.as_str())
    );
    plan.events.push((EventKind::Failover, text));
    // Use the old master's last replication offset to count lost writes only if that master does not answer. A master
    // that answers may have lost nothing. Or it has accepted more writes since the failover, and its offset would
    // include those.
    let is_gone = shard.master().is_some_and(|(_, seen)| seen.is_err());
    let had = old.filter(|_| is_gone).and_then(|old| inputs.health.reading(&old.id));
    let lineage = shard.node(&new.id).and_then(|(_, seen)| seen.as_ref().ok()?.lineage.as_ref());
    let parent = lineage.and_then(|lineage| lineage.parent.as_ref());
    deposed::expect(inputs, shard, parent.map_or(0, |(_, sequence)| *sequence), plan);
    if let Some((_, sequence)) = parent {
        let had = had.map(|had| had.written);

        // Mark the old master as synced without waiting for further probes: it gave up its role in an orderly switch,
        // so it has all the data.
        if let Some((old, Ok(probe))) = shard.master()
            && probe.role == Role::Slave
            && (probe.is_linked || probe.sequence == *sequence)
        {
            plan.cluster.change_node(&old.id, |node| node.has_synced = true);
        }
        let (_, lost) = given_up(inputs.cluster.engine, shard.index, had, *sequence);
        plan.events.extend(lost);
    }
}

/// Records the master that a shard's nodes have chosen, and returns that node if the master has changed. Portolan may
/// have chosen a new master that has not taken over yet. That choice stays, even if the nodes still name the old
/// master.
fn follow<'a>(after: &mut Cluster, probed: ProbedShard<'a>, views: &Views) -> Option<&'a Node> {
    let ProbedShard { index, shard, .. } = probed;
    let master = master_by_nodes(probed, views)?;
    if master.role == Role::Master {
        after.shards[index].is_switching = false;
        return None;
    }
    if shard.is_switching && shard.replaced.as_ref().is_none_or(|id| *id == master.id) {
        return None;
    }
    after.promote(index, &master.id, None).ok()?;
    after.shards[index].is_switching = false;
    Some(master)
}

/// Returns the master that the nodes of a shard have elected. The candidates are the nodes that report the master role
/// and own the shard's slots. The one with the highest config epoch wins. In a shard without slots, the old master must
/// have become a replica.
fn master_by_nodes<'a>(shard: ProbedShard<'a>, views: &Views) -> Option<&'a Node> {
    let slots = &shard.shard.slots;
    let masters = shard.nodes().filter_map(|(node, seen)| {
        let probe = seen.as_ref().ok()?;
        (probe.cluster_state == ClusterState::Gossip && probe.role == Role::Master).then_some(node)
    });
    let masters: Vec<&Node> = masters.collect();
    let claims = masters.iter().filter_map(|node| {
        let own = views.get(&node.id)?.iter().find(|peer| peer.id == node.id)?;
        (!own.slots.common(slots).is_empty()).then_some((*node, own.epoch))
    });
    if let Some((node, _)) = claims.max_by_key(|(_, epoch)| *epoch) {
        return Some(node);
    }
    let [only] = masters[..] else {
        return None;
    };
    let old = shard.master().and_then(|(_, seen)| seen.as_ref().ok());
    let stepped_back = old.is_some_and(|old| old.role == Role::Slave);
    (only.role == Role::Master || slots.is_empty() && stepped_back).then_some(only)
}

#[cfg(test)]
mod tests {
    use portolan_engine::{NodeError, Probe, SlotSet};

    use super::*;
    use crate::model::samples::cluster;
    use crate::probed::ProbeResult;

    /// Returns a copy of the cluster, updated with the master that its nodes have chosen by themselves. The flag says
    /// whether the first shard has a new master. `None` if nothing changes.
    fn followed(cluster: &Cluster, seen: &[ProbeResult], views: &Views) -> Option<(Cluster, bool)> {
        let mut after = cluster.clone();
        let is_news = follow(&mut after, cluster.probed(seen).next()?, views).is_some();
        (after != *cluster).then_some((after, is_news))
    }

    fn says(role: Role) -> ProbeResult {
        Ok(Probe::new(ClusterState::Gossip, role, 1))
    }

    fn gone() -> ProbeResult {
        Err(NodeError::unreachable("gone".into()))
    }

    /// Builds `CLUSTER NODES` answers in which each listed node claims all slots of the first shard. Each entry of
    /// `epochs` is a node's index in that shard and its config epoch.
    fn claims<const N: usize>(cluster: &Cluster, epochs: [(usize, u64); N]) -> Views {
        let shard = &cluster.shards[0];
        let claim = |(position, epoch): (usize, u64)| {
            let own = Peer {
                name: None,
                has_failed: false,
                id: shard.nodes[position].id.clone(),
                addr: None,
                is_failing: false,
                pinged_ms: None,
                is_barred: false,
                slots: shard.slots.clone(),
                epoch,
            };
            (own.id.clone(), vec![own])
        };
        epochs.map(claim).into()
    }

    #[test]
    fn a_replica_that_took_over_by_itself_is_the_master() {
        let cluster = cluster(1, 2);
        let by_new = claims(&cluster, [(1, 2)]);
        for old in [says(Role::Slave), gone()] {
            let seen = [old, says(Role::Master)];
            let (after, is_news) = followed(&cluster, &seen, &by_new).unwrap();
            assert_eq!(after.shards[0].master().unwrap().addr.port(), 2);
            assert_eq!((after.version, is_news), (2, true));
            assert!(followed(&after, &seen, &by_new).is_none(), "and that is all");
            after.check().unwrap();
        }
        let usual = [says(Role::Master), says(Role::Slave)];
        assert!(followed(&cluster, &usual, &Views::new()).is_none());
        let reset = [gone(), says(Role::Master)];
        assert!(
            followed(&cluster, &reset, &Views::new()).is_none(),
            "it was reset, and serves nothing"
        );
    }

    #[test]
    fn of_two_masters_the_one_with_the_newer_claim_counts() {
        let cluster = cluster(1, 2);
        let both = [says(Role::Master), says(Role::Master)];
        let newer = claims(&cluster, [(0, 1), (1, 2)]);
        let (after, _) = followed(&cluster, &both, &newer).unwrap();
        assert_eq!(after.shards[0].master().unwrap().addr.port(), 2);
        assert!(followed(&after, &both, &newer).is_none(), "the old one has not heard of it yet");
    }

    #[test]
    fn a_shard_without_slots_changes_master_once_the_old_master_is_a_replica() {
        let mut cluster = cluster(1, 2);
        cluster.shards[0].slots = SlotSet::default();
        let none = Views::new();
        let new = |old: ProbeResult| followed(&cluster, &[old, says(Role::Master)], &none);
        assert!(new(says(Role::Slave)).is_some());
        assert!(new(says(Role::Master)).is_none());
        assert!(new(gone()).is_none());
    }

    #[test]
    fn an_appointed_successor_is_awaited_unless_the_nodes_elect_a_third_node() {
        let mut cluster = cluster(1, 3);
        let replica = cluster.shards[0].nodes[1].id.clone();
        cluster.promote(0, &replica, Some(1)).unwrap();
        let not_yet = [says(Role::Master), says(Role::Slave), says(Role::Slave)];
        let by_old = claims(&cluster, [(0, 1)]);
        assert!(followed(&cluster, &not_yet, &by_old).is_none());
        let third = [gone(), says(Role::Slave), says(Role::Master)];
        let (after, _) = followed(&cluster, &third, &claims(&cluster, [(2, 4)])).unwrap();
        assert_eq!(after.shards[0].master().unwrap().addr.port(), 3);

        let there = [says(Role::Slave), says(Role::Master), says(Role::Slave)];
        let (after, is_news) = followed(&cluster, &there, &Views::new()).unwrap();
        assert!(!after.shards[0].is_switching && !is_news);
        assert_eq!(after.version, cluster.version, "the nodes need not hear of it");
        assert!(followed(&after, &not_yet, &by_old).is_some(), "from now on they decide");
    }
}
