//! The migrations of a cluster.

use std::collections::{BTreeMap, VecDeque};

use portolan_consensus::documents::Document;
use portolan_engine::{NodeId, SlotRange};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use super::plans::KEPT_PLANS;
use super::{Amount, Job, JobState};
use crate::model::Cluster;

/// How many finished migrations are kept.
const KEPT: usize = 100;

/// A cluster's migrations, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Migrations {
    next: u64,
    /// The migrations, oldest first.
    #[serde(with = "super::stored")]
    pub jobs: VecDeque<Job>,
    /// For each recent plan, what became of those of its migrations that are no longer in `jobs`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dropped: BTreeMap<u64, DroppedJobs>,
}

/// The sum of some ended migrations of one plan.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DroppedJobs {
    pub moved: Amount,
    pub has_cancelled: bool,
}

impl Document for Migrations {}

impl Migrations {
    /// The migration with this id.
    pub(crate) fn get(&self, id: u64) -> Option<&Job> {
        self.jobs.iter().find(|job| job.id == id)
    }

    pub(crate) fn get_mut(&mut self, id: u64) -> Option<&mut Job> {
        self.jobs.iter_mut().find(|job| job.id == id)
    }

    /// An unfinished migration whose slots overlap `slots`, if there is one.
    pub(crate) fn about(&self, slots: SlotRange) -> Option<&Job> {
        let mut jobs = self.jobs.iter();
        jobs.find(|job| !job.state().is_over() && job.slots.overlaps(slots))
    }

    /// Whether this master has received a step that none of its replicas has confirmed.
    pub(crate) fn is_unconfirmed_at(&self, master: &NodeId) -> bool {
        self.jobs
            .iter()
            .filter_map(|job| job.step()?.unconfirmed.as_ref())
            .any(|it| it.master == *master)
    }

    /// An unfinished slot migration that moves slots to this shard.
    pub(crate) fn towards(&self, shard: u64) -> Option<&Job> {
        let mut jobs = self.jobs.iter();
        jobs.find(|job| !job.state().is_over() && job.target == shard)
    }

    fn job(&mut self, slots: SlotRange, target: u64, slot_only: bool) -> Job {
        self.next += 1;
        Job::new(self.next - 1, slots, target, slot_only)
    }

    /// Adds a migration in front of all others.
    pub(crate) fn add_first(&mut self, slots: SlotRange, target: u64) {
        let job = self.job(slots, target, false);
        self.jobs.push_front(job);
    }

    /// Adds a migration and returns its id.
    pub(crate) fn add(&mut self, slots: SlotRange, target: u64, slot_only: bool) -> u64 {
        let job = self.job(slots, target, slot_only);
        let id = job.id;
        self.jobs.push_back(job);
        let over = self.jobs.iter().filter(|job| job.state().is_over()).count();
        if over > KEPT
            && let Some(oldest) =
                self.jobs.iter().position(|job| job.state().is_over() && job.step().is_none())
            && let Some(job) = self.jobs.remove(oldest)
            && let Some(plan) = job.plan
        {
            let dropped = self.dropped.entry(plan).or_default();
            dropped.moved = dropped.moved + job.moved();
            dropped.has_cancelled |= job.state() == JobState::Cancelled;
            if self.dropped.len() > KEPT_PLANS {
                self.dropped.pop_first();
            }
        }
        id
    }
}

/// Splits slot ranges so that each part has a single owner. No part may already belong to the shard at `target`.
///
/// # Errors
/// A sentence for the user if a part has no owner to move from.
pub(crate) fn parts(
    cluster: &Cluster,
    ranges: &[SlotRange],
    target: usize,
) -> Result<Vec<SlotRange>, Message> {
    let mut parts = Vec::new();
    for range in ranges {
        let mut covered = 0;
        for (index, shard) in cluster.shards.iter().enumerate() {
            for part in shard.slots.ranges() {
                let Some(part) = part.common(*range) else {
                    continue;
                };
                if index == target {
                    return Err(message!(
                        "cluster-shard-serves-slots-already",
                        "shard {target} serves the slots {part} already"
                    ));
                }
                covered += part.count();
                parts.push(part);
            }
        }
        if covered != range.count() {
            return Err(message!(
                "cluster-some-slots-no-owner",
                "some of the slots {range} have no owner"
            ));
        }
    }
    parts.sort_unstable();
    match parts.windows(2).find(|pair| pair[0].overlaps(pair[1])) {
        Some(pair) => Err(message!(
            "cluster-slots-named-twice",
            "the slots {pair} are named twice",
            pair = pair[1]
        )),
        None => Ok(parts),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::samples::cluster;
    use crate::moves::JobView;

    fn range(text: &str) -> SlotRange {
        text.parse().unwrap()
    }

    #[test]
    fn ranges_are_cut_at_their_owners() {
        let texts = |ranges: &[&str], target| {
            let ranges: Vec<_> = ranges.iter().map(|text| range(text)).collect();
            parts(&cluster(3, 1), &ranges, target)
                .map(|parts| parts.iter().map(SlotRange::to_string).collect::<Vec<_>>())
        };
        assert_eq!(texts(&["0-5", "9"], 2).unwrap(), ["0-5", "9"]);
        assert_eq!(texts(&["5000-6000"], 2).unwrap(), ["5000-5460", "5461-6000"]);
        assert!(texts(&["5000-6000"], 1).unwrap_err().contains("5461-6000 already"));
        assert!(texts(&["1-5", "3"], 2).unwrap_err().contains("twice"));
    }

    #[test]
    fn a_failed_migration_keeps_its_slots_and_its_target() {
        let mut queue = Migrations::default();
        queue.add(range("0-9"), 1, false);
        queue.jobs[0].enter(JobState::Failed);
        assert!(queue.about(range("0-5")).is_some(), "it may be resumed");
        assert!(queue.towards(1).is_some() && queue.towards(2).is_none());
        queue.jobs[0].enter(JobState::Cancelled);
        assert!(queue.about(range("0-5")).is_none() && queue.towards(1).is_none());
    }

    #[test]
    fn the_end_of_a_migration_is_estimated_from_its_rate() {
        let mut queue = Migrations::default();
        let id = queue.add(range("0-99"), 1, false);
        let job = queue.get_mut(id).unwrap();
        let waiting = JobView::of(job.clone(), 5_000);
        assert_eq!((waiting.slots_total, waiting.rate_slots_per_s), (100, None));
        assert_eq!(waiting.expected_end_ms, None);

        job.started_at_ms = Some(1_000);
        job.slots_done = 40;
        job.enter(JobState::Running);
        let running = JobView::of(job.clone(), 5_000);
        assert_eq!(running.elapsed_ms, Some(4_000));
        assert_eq!(running.rate_slots_per_s, Some(10.0));
        assert_eq!(running.expected_end_ms, Some(11_000));

        job.slots_done = 100;
        job.enter(JobState::Done);
        let done = JobView::of(job.clone(), 9_000_000_000_000);
        assert_eq!(done.expected_end_ms, None);
    }
}
