//! The rules that every slot move must satisfy, whatever a balancing policy proposes.

use std::collections::{BTreeSet, HashMap};

use portolan_engine::{NodeError, NodeId, Probe, SlotSet};
use portolan_types::{Message, age_ms, message};

use super::PlannedMove;
use crate::model::{Cluster, Node};
use crate::moves::Migrations;

/// The cluster state against which a balancing policy's slot moves are checked.
pub(crate) struct MoveChecks<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) queue: &'a Migrations,
    pub(crate) seen: &'a HashMap<NodeId, Result<Probe, NodeError>>,
    /// The nodes that may not become a master.
    pub(crate) barred: &'a BTreeSet<NodeId>,
    pub(crate) excluded: &'a SlotSet,
    /// How long a slot stays where it is after it has moved, in milliseconds.
    pub(crate) cool_down_ms: u64,
    pub(crate) now_ms: u64,
}

impl MoveChecks<'_> {
    /// Why a proposed slot move is refused; none if it is accepted.
    pub(crate) fn refuse(&self, planned: &PlannedMove) -> Option<Message> {
        self.check(planned).err()
    }

    fn check(&self, planned: &PlannedMove) -> Result<(), Message> {
        let (from, to) = (self.index_of(planned.from_shard)?, self.index_of(planned.to_shard)?);
        if from == to {
            return Err(message!(
                "cluster-shard-these-slots-already",
                "shard {from} has these slots already"
            ));
        }
        if !self.cluster.shards[from].slots.contains(planned.slots) {
            return Err(message!(
                "cluster-shard-not-serve-all-these",
                "shard {from} does not serve all of these slots"
            ));
        }
        if self.excluded.overlaps(planned.slots) {
            return Err(message!(
                "cluster-some-these-slots-excluded-being",
                "some of these slots are excluded from being moved"
            ));
        }
        if self.cluster.shards[to].traits.draining {
            return Err(message!("cluster-shard-being-drained", "shard {to} is being drained"));
        }
        self.is_healthy(self.cluster.shards[from].master(), from)?;
        self.is_healthy(self.cluster.shards[to].master(), to)?;
        if let Some(job) = self.queue.about(planned.slots) {
            return Err(message!(
                "cluster-migration-moves-some-these-slots",
                "migration {id} moves some of these slots",
                id = job.id
            ));
        }
        let mut recent = self.queue.jobs.iter().filter(|job| {
            job.slots.overlaps(planned.slots)
                && job
                    .ended_at_ms
                    .is_some_and(|ended| age_ms(ended, self.now_ms) < self.cool_down_ms)
        });
        match recent.next() {
            Some(job) => Err(message!(
                "cluster-migration-moved-some-these-slots",
                "migration {id} moved some of these slots less than {cool_down_ms} s ago",
                id = job.id,
                cool_down_ms = self.cool_down_ms / 1_000
            )),
            None => Ok(()),
        }
    }

    pub(super) fn index_of(&self, id: u64) -> Result<usize, Message> {
        self.cluster.index_of(id).ok_or_else(|| {
            message!(
                "cluster-no-shard-id-any-more",
                "the cluster has no shard with the id {id} any more"
            )
        })
    }

    pub(super) fn is_healthy(&self, master: Option<&Node>, shard: usize) -> Result<(), Message> {
        let master = master
            .ok_or_else(|| message!("cluster-shard-no-master", "shard {shard} has no master"))?;
        match self.seen.get(&master.id) {
            Some(Ok(_)) => Ok(()),
            Some(Err(error)) => Err(message!(
                "cluster-master-of-shard",
                "the master of shard {shard}: {addr}: {error}",
                addr = master.addr
            )),
            None => Err(message!(
                "cluster-master-shard-not-probed",
                "the master of shard {shard} was not probed"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_engine::{ClusterState, Role};

    use super::*;
    use crate::model::samples::cluster;
    use crate::moves::JobState;

    fn planned(slots: &str, from_shard: u64, to_shard: u64) -> PlannedMove {
        PlannedMove {
            slots: slots.parse().unwrap(),
            from_shard,
            to_shard,
            priority: 1,
            reason: "x".into(),
            text: "x".into(),
            method: None,
            method_reason: None,
            expected_gain: 0.0,
            estimated_bytes: None,
            keys: None,
            refused: None,
            migration: None,
        }
    }

    #[test]
    fn whatever_a_policy_proposes_each_move_must_pass_the_checks() {
        let mut cluster = cluster(3, 1);
        cluster.shards[2].traits.draining = true;
        let mut queue = Migrations::default();
        queue.add("7".parse().unwrap(), 1, false);
        let old = queue.add("20-29".parse().unwrap(), 0, false);
        let job = queue.get_mut(old).unwrap();
        job.enter(JobState::Done);
        job.ended_at_ms = Some(1_000);
        let answers = Ok(Probe::new(ClusterState::Gossip, Role::Master, 1));
        let ids: Vec<NodeId> = cluster.nodes().map(|(_, node)| node.id.clone()).collect();
        let mut seen: HashMap<_, _> = ids.iter().map(|id| (id.clone(), answers.clone())).collect();
        let excluded = SlotSet::from("100-199".parse::<portolan_engine::SlotRange>().unwrap());
        let refuse = |seen: &HashMap<_, _>, now_ms, planned: PlannedMove| {
            let checks = MoveChecks {
                cluster: &cluster,
                queue: &queue,
                seen,
                barred: &BTreeSet::new(),
                excluded: &excluded,
                cool_down_ms: 5_000,
                now_ms,
            };
            checks.refuse(&planned)
        };
        let now = 10_000;
        assert_eq!(refuse(&seen, now, planned("0-5", 0, 1)), None);
        for (planned, part) in [
            (planned("0-5", 9, 1), "no shard with the id 9"),
            (planned("0-5", 0, 9), "no shard with the id 9"),
            (planned("0-5", 0, 0), "has these slots already"),
            (planned("0-5", 1, 0), "does not serve all"),
            (planned("5000-6000", 0, 1), "does not serve all"),
            (planned("99-100", 0, 1), "excluded"),
            (planned("0-5", 0, 2), "is being drained"),
            (planned("0-9", 0, 1), "migration 0 moves some"),
        ] {
            let refused = refuse(&seen, now, planned).unwrap();
            assert!(refused.contains(part), "{refused}");
        }
        let soon = refuse(&seen, 5_000, planned("25-40", 0, 1)).unwrap();
        assert!(soon.contains("less than 5 s ago"), "{soon}");
        assert_eq!(refuse(&seen, 6_000, planned("25-40", 0, 1)), None);

        let gone = Err(NodeError::unreachable("gone".into()));
        seen.insert(ids[1].clone(), gone);
        let unhealthy = refuse(&seen, now, planned("0-5", 0, 1)).unwrap();
        assert!(unhealthy.contains("the master of shard 1"), "{unhealthy}");
    }
}
