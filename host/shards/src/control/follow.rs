//! Redis and Valkey nodes can replace a master on their own. The store then follows them, because undoing the
//! change would lose the writes made since. It does so whatever the options say, and without a vote of the
//! other members: the change has already happened.

use std::collections::{BTreeSet, HashMap};

use portolan_consensus::documents::Stored;
use portolan_engine::{NodeId, Peer, Role, SlotSet, Standing};

use super::health::Seen;
use crate::error::ShardsError;
use crate::events::{EventKind, NewEvent};
use crate::model::{Cluster, Node};
use crate::names::Place;
use crate::shards::Shards;

/// The slots that a master claims to serve.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Claim {
    slots: SlotSet,
    /// Of two claims on a slot, the higher epoch wins.
    epoch: u64,
}

type Claims = HashMap<NodeId, Claim>;

impl Shards {
    /// Stores the masters that the nodes have chosen among themselves. `stored` is then the cluster as it is
    /// afterwards.
    pub(super) async fn follow_nodes(
        &self,
        place: &Place,
        stored: &mut Stored<Cluster>,
        seen: &[Seen],
    ) -> Result<(), ShardsError> {
        let claims = self.claims(&stored.document, seen).await;
        if let Some((after, events)) = followed(&stored.document, seen, &claims) {
            *stored = self.amend(place, stored, after, &events).await?;
        }
        Ok(())
    }

    /// The claims of all masters, in those shards in which a replica reports to be a master.
    async fn claims(&self, cluster: &Cluster, seen: &[Seen]) -> Claims {
        let mut claims = Claims::new();
        for index in contested(cluster, seen) {
            let masters = masters(cluster, index, seen);
            if masters.iter().all(|node| node.role == Role::Master) {
                continue;
            }
            for node in masters {
                let peers = self.peers(cluster, node).await;
                if let Some(claim) = own_claim(&node.id, &peers) {
                    claims.insert(node.id.clone(), claim);
                }
            }
        }
        claims
    }
}

/// The shards in which a replica reports to be a master.
fn contested(cluster: &Cluster, seen: &[Seen]) -> BTreeSet<usize> {
    let nodes = cluster.nodes().zip(seen).filter(|((_, node), seen)| {
        node.role != Role::Master && seen.as_ref().is_ok_and(|it| it.role == Role::Master)
    });
    nodes.map(|((index, _), _)| index).collect()
}

fn own_claim(id: &NodeId, peers: &[Peer]) -> Option<Claim> {
    let own = peers.iter().find(|peer| peer.id == *id)?;
    Some(Claim {
        slots: own.slots.clone(),
        epoch: own.epoch,
    })
}

/// The nodes of a shard that report to be masters and to which other nodes may have given that role.
fn masters<'a>(cluster: &'a Cluster, index: usize, seen: &[Seen]) -> Vec<&'a Node> {
    let nodes = cluster.nodes().zip(seen);
    let masters = nodes.filter_map(|((at, node), seen)| {
        let probe = seen.as_ref().ok()?;
        let is_master = probe.standing == Standing::Gossip && probe.role == Role::Master;
        (at == index && is_master).then_some(node)
    });
    masters.collect()
}

/// The master that the nodes of a shard have chosen: the one with the newest claim on its slots. A shard
/// without slots has no claims; there the old master must have become a replica.
fn master_by_nodes<'a>(
    cluster: &'a Cluster,
    index: usize,
    seen: &[Seen],
    claims: &Claims,
) -> Option<&'a Node> {
    let slots = &cluster.shards[index].slots;
    let masters = masters(cluster, index, seen);
    let newest = masters
        .iter()
        .copied()
        .filter_map(|node| Some((node, claims.get(&node.id)?)))
        .filter(|(_, claim)| !claim.slots.common(slots).is_empty())
        .max_by_key(|(_, claim)| claim.epoch);
    if let Some((node, _)) = newest {
        return Some(node);
    }
    let [only] = masters[..] else {
        return None;
    };
    let stepped_back = cluster.nodes().zip(seen).any(|((at, node), seen)| {
        let says = seen.as_ref().map(|probe| probe.role);
        at == index && node.role == Role::Master && says == Ok(Role::Slave)
    });
    (only.role == Role::Master || slots.is_empty() && stepped_back).then_some(only)
}

/// The cluster with the masters that its nodes have chosen; none if that changes nothing. A master that was
/// chosen here and has not taken over yet is not given up for the one that it replaces.
fn followed(cluster: &Cluster, seen: &[Seen], claims: &Claims) -> Option<(Cluster, Vec<NewEvent>)> {
    let mut after = cluster.clone();
    let (mut events, mut is_changed) = (vec![], false);
    let contested = contested(cluster, seen);
    for (index, shard) in cluster.shards.iter().enumerate() {
        if !shard.is_switching && !contested.contains(&index) {
            continue;
        }
        let Some(master) = master_by_nodes(cluster, index, seen, claims) else {
            continue;
        };
        if master.role == Role::Master {
            is_changed |= std::mem::take(&mut after.shards[index].is_switching);
            continue;
        }
        if shard.is_switching && shard.replaced.as_ref().is_none_or(|id| *id == master.id) {
            continue;
        }
        let old = shard.master().map(|old| old.addr.to_string());
        if after.promote(index, &master.id, None).is_ok() {
            after.shards[index].is_switching = false;
            is_changed = true;
            let text = format!(
                "{} has taken over shard {index} from {}, as the nodes decided among themselves",
                master.addr,
                old.as_deref().unwrap_or("nobody")
            );
            events.push((EventKind::Failover, text));
        }
    }
    is_changed.then_some((after, events))
}

#[cfg(test)]
mod tests {
    use portolan_engine::{NodeError, Probe};

    use super::*;
    use crate::model::samples::cluster;

    fn says(role: Role) -> Seen {
        Ok(Probe {
            id: None,
            standing: Standing::Gossip,
            role,
            is_linked: role == Role::Slave,
            last_contact_s: None,
            sequence: 1,
        })
    }

    fn gone() -> Seen {
        Err(NodeError::Unreachable("gone".into()))
    }

    /// The claims of the nodes of the first shard, by their place in it: an epoch, and all slots of the
    /// shard.
    fn claims<const N: usize>(cluster: &Cluster, epochs: [(usize, u64); N]) -> Claims {
        let shard = &cluster.shards[0];
        let claim = |(place, epoch): (usize, u64)| {
            let slots = shard.slots.clone();
            (shard.nodes[place].id.clone(), Claim { slots, epoch })
        };
        epochs.map(claim).into()
    }

    #[test]
    fn a_replica_that_took_over_by_itself_is_the_master() {
        let cluster = cluster(1, 2);
        let by_new = claims(&cluster, [(1, 2)]);
        for old in [says(Role::Slave), gone()] {
            let seen = [old, says(Role::Master)];
            let (after, events) = followed(&cluster, &seen, &by_new).unwrap();
            assert_eq!(after.shards[0].master().unwrap().addr.port(), 2);
            assert_eq!((after.version, events.len()), (2, 1));
            assert!(
                followed(&after, &seen, &by_new).is_none(),
                "and that is all"
            );
            after.check().unwrap();
        }
        let usual = [says(Role::Master), says(Role::Slave)];
        assert!(followed(&cluster, &usual, &Claims::new()).is_none());
        let reset = [gone(), says(Role::Master)];
        assert!(
            followed(&cluster, &reset, &Claims::new()).is_none(),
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
        assert!(
            followed(&after, &both, &newer).is_none(),
            "the old one has not heard of it yet"
        );
    }

    #[test]
    fn a_shard_without_slots_changes_its_master_when_the_old_one_has_stepped_back() {
        let mut cluster = cluster(1, 2);
        cluster.shards[0].slots = SlotSet::default();
        let none = Claims::new();
        let new = |old: Seen| followed(&cluster, &[old, says(Role::Master)], &none);
        assert!(new(says(Role::Slave)).is_some());
        assert!(new(says(Role::Master)).is_none());
        assert!(new(gone()).is_none());
    }

    #[test]
    fn who_was_appointed_here_is_waited_for_unless_the_nodes_have_chosen_a_third() {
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
        let (after, events) = followed(&cluster, &there, &Claims::new()).unwrap();
        assert!(!after.shards[0].is_switching && events.is_empty());
        assert_eq!(
            after.version, cluster.version,
            "the nodes need not hear of it"
        );
        assert!(
            followed(&after, &not_yet, &by_old).is_some(),
            "from now on they decide"
        );
    }
}
