//! Which migrations run at the same time.
//!
//! Redis and Valkey settle a slot's owner by epochs. If a master gives slots away before the others have heard the epoch
//! with which it received some, slots can flip back and lose their keys. So migrations run in *waves*, in which no shard
//! both gives and receives, and a wave begins only when all masters list the same epochs.
//!
//! Kvrocks runs one migration at a time: each step ends with a topology for all nodes, which would disturb the others.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_engine::NodeId;

use crate::model::Cluster;
use crate::moves::{Job, JobState, Migrations, Phase, Step};

#[derive(Debug, Default)]
pub(super) struct Turns {
    wave: Wave,
    /// The ids of the shards to which several sources may send at once.
    shared: BTreeSet<u64>,
    /// When the last step under a rate limit began, and its size in bytes.
    last_limited: Option<(u64, u64)>,
}

/// The roles of the shards, by their indexes, since the masters last agreed.
#[derive(Debug, Default)]
struct Wave {
    masters: Vec<NodeId>,
    givers: BTreeSet<usize>,
    receivers: BTreeSet<usize>,
}

fn masters(cluster: &Cluster) -> Vec<NodeId> {
    cluster.shards.iter().filter_map(|it| Some(it.master()?.id.clone())).collect()
}

impl Turns {
    /// Whether a step between these shards belongs to the present wave, so that the epochs need not be compared.
    pub(super) fn is_in_wave(&self, cluster: &Cluster, (from, to): (usize, usize)) -> bool {
        let wave = &self.wave;
        wave.masters == masters(cluster)
            && !wave.receivers.contains(&from)
            && !wave.givers.contains(&to)
    }

    pub(super) fn end_wave(&mut self) {
        self.wave = Wave::default();
    }

    /// Notes a step that has been admitted. `is_shared` says that other sources may send to its target too.
    pub(super) fn begin(
        &mut self,
        (job, step): (&Job, &Step),
        is_shared: bool,
        queue: &Migrations,
        cluster: &Cluster,
    ) {
        if job.ends(cluster).is_some_and(|ends| !self.is_in_wave(cluster, ends)) {
            self.wave = Wave { masters: masters(cluster), ..Wave::default() };
        }
        for (from, to) in
            queue.jobs.iter().filter(|it| it.is_running()).filter_map(|it| it.ends(cluster))
        {
            self.wave.givers.insert(from);
            self.wave.receivers.insert(to);
        }
        match is_shared {
            true => self.shared.insert(job.target),
            false => self.shared.remove(&job.target),
        };
        if job.terms.max_bytes_per_s.is_some() {
            self.last_limited = Some((step.started_at_ms, step.size.bytes));
        }
    }

    /// How long the rate limit still delays a migration's next step.
    pub(super) fn rest_before(&self, job: &Job, now_ms: u64) -> Duration {
        let has_next = job.phase == Phase::Idle && job.slots_done < job.slots.count();
        let rest = |(began_ms, bytes): (u64, u64)| {
            job.terms.least_ms(bytes).unwrap_or(0).saturating_sub(now_ms.abs_diff(began_ms))
        };
        Duration::from_millis(self.last_limited.filter(|_| has_next).map_or(0, rest))
    }

    /// The migrations that get a look. Those in `busy` are getting one, and those that `rests` names let others go first.
    pub(super) fn due(
        &mut self,
        queue: &Migrations,
        cluster: &Cluster,
        busy: &BTreeSet<u64>,
        rests: impl Fn(u64) -> bool,
        now_ms: u64,
    ) -> Vec<u64> {
        let must_go_on =
            |job: &Job| busy.contains(&job.id) || job.phase.is_in_transit() && !job.is_stuck();
        let is_ready = |job: &Job| match job.phase {
            _ if rests(job.id) => false,
            // Migrations of the same slots keep their order, even while the first one waits.
            Phase::Idle => {
                job.state() == JobState::Queued
                    && job.has_rested(now_ms)
                    && queue.about(job.slots).is_none_or(|first| first.id == job.id)
            }
            Phase::Closed(_) => job.has_rested(now_ms),
            _ => true,
        };
        let mut ready =
            Vec::from_iter(queue.jobs.iter().filter(|it| must_go_on(it) || is_ready(it)));
        ready.sort_by_key(|job| (!must_go_on(job), !job.has_turn));
        let (mut due, mut running) = (vec![], Vec::<&Job>::new());
        for job in ready {
            if matches!(job.phase, Phase::Unconfirmed(_)) && !job.has_turn {
                due.push(job.id);
            } else if must_go_on(job)
                || !running.iter().any(|it| self.conflict((job, it), cluster, now_ms))
                    && !awaits_earlier_move(job, queue, cluster)
            {
                due.push(job.id);
                running.push(job);
            }
        }
        if !queue.jobs.iter().any(Job::is_pending) {
            self.end_wave();
        }
        due
    }

    /// Whether a migration has to wait for another that is running.
    fn conflict(&self, (job, other): (&Job, &Job), cluster: &Cluster, now_ms: u64) -> bool {
        let Some(((from, to), (their_from, their_to))) = job.ends(cluster).zip(other.ends(cluster))
        else {
            return false;
        };
        [their_from, their_to].contains(&from)
            || to == their_from
            || to == their_to && !self.shared.contains(&job.target)
            // One at a time keeps a whole plan to its rate limit.
            || job.terms.max_bytes_per_s.and(other.terms.max_bytes_per_s).is_some()
            || !cluster.uses_gossip() && !other.is_slow(now_ms)
    }
}

/// Whether an earlier move of the same plan gives one of the migration's shards the other role. The plan has counted on
/// the room that such a move leaves.
fn awaits_earlier_move(job: &Job, queue: &Migrations, cluster: &Cluster) -> bool {
    let is_new = job.plan.is_some() && job.phase == Phase::Idle && !job.has_turn;
    let Some((from, to)) = job.ends(cluster).filter(|_| is_new) else { return false };
    let earlier = queue.jobs.iter().take_while(|it| it.id != job.id);
    let mut ends = earlier
        .filter(|it| it.plan == job.plan && it.is_pending())
        .filter_map(|it| it.ends(cluster));
    ends.any(|(their_from, their_to)| their_from == to || their_to == from)
}

#[cfg(test)]
mod tests {
    use portolan_types::now_ms;

    use super::*;
    use crate::model::samples::cluster;

    /// Four shards, which begin at the slots 0, 4,096, 8,192 and 12,288.
    fn four(engine: portolan_engine::EngineKind) -> Cluster {
        Cluster { engine, ..cluster(4, 1) }
    }

    fn queue(moves: &[(&str, u64)]) -> Migrations {
        let mut queue = Migrations::default();
        for (slots, target) in moves {
            queue.add(slots.parse().unwrap(), *target, false);
        }
        queue
    }

    fn due(queue: &Migrations, cluster: &Cluster, now_ms: u64) -> Vec<u64> {
        Turns::default().due(queue, cluster, &BTreeSet::new(), |_| false, now_ms)
    }

    const REDIS: portolan_engine::EngineKind = portolan_engine::EngineKind::Redis;
    const KVROCKS: portolan_engine::EngineKind = portolan_engine::EngineKind::Kvrocks;

    #[test]
    fn no_shard_gives_and_receives_at_once_and_a_rate_limit_lets_one_run() {
        let mut queue = queue(&[("0", 1), ("5000", 2), ("9000", 0), ("9001", 3), ("13000", 1)]);
        assert_eq!(due(&queue, &four(REDIS), 0), [0, 3]);
        assert_eq!(due(&queue, &four(KVROCKS), 0), [0]);
        queue.jobs.iter_mut().for_each(|job| job.terms.max_bytes_per_s = Some(1_024));
        assert_eq!(due(&queue, &four(REDIS), 0), [0]);
    }

    #[test]
    fn a_wave_ends_when_a_shard_changes_its_role_or_its_master() {
        let (mut turns, mut queue) = (Turns::default(), queue(&[("0", 1)]));
        let mut cluster = Cluster { engine: REDIS, ..cluster(4, 2) };
        assert!(!turns.is_in_wave(&cluster, (0, 1)));
        queue.jobs[0].enter(JobState::Starting);
        turns.begin((&queue.jobs[0], queue.jobs[0].step().unwrap()), false, &queue, &cluster);
        let admitted =
            [(0, 1), (2, 1), (0, 3), (1, 2), (2, 0)].map(|ends| turns.is_in_wave(&cluster, ends));
        assert_eq!(admitted, [true, true, true, false, false]);
        let replica = cluster.shards[3].nodes[1].id.clone();
        cluster.promote(3, &replica, None).unwrap();
        assert!(!turns.is_in_wave(&cluster, (0, 1)));
    }

    #[test]
    fn a_slot_is_not_called_back_before_it_has_left() {
        let mut queue = queue(&[("5", 1), ("5", 0)]);
        queue.jobs[0].not_before_ms = 1_000;
        assert_eq!([0, 1_000].map(|now_ms| due(&queue, &four(KVROCKS), now_ms)), [vec![], vec![0]]);
    }

    #[test]
    fn a_move_waits_for_the_one_that_makes_room_for_it() {
        let mut queue = queue(&[("5000", 2), ("0", 1), ("13000", 2)]);
        queue.jobs.iter_mut().for_each(|job| job.plan = Some(1));
        queue.jobs[0].not_before_ms = 1_000;
        assert_eq!(due(&queue, &four(REDIS), 0), [2]);
    }

    #[test]
    fn a_running_migration_keeps_its_turn_and_a_failed_one_rests() {
        let (mut queue, cluster) = (queue(&[("1", 1), ("2", 1)]), four(KVROCKS));
        queue.jobs[1].enter(JobState::Running);
        assert_eq!(due(&queue, &cluster, now_ms()), [1]);
        (queue.jobs[1].phase, queue.jobs[1].has_turn) = (Phase::Idle, true);
        assert_eq!(due(&queue, &cluster, now_ms()), [1], "it is between two steps");
        queue.jobs[1].enter(JobState::Done);
        queue.jobs[0].count_failure("no luck".into(), 1_000_000);
        assert_eq!(
            [1_000_000, 1_002_000].map(|now_ms| due(&queue, &cluster, now_ms)),
            [vec![], vec![0]]
        );
        queue.jobs[0].enter(JobState::Failed);
        assert_eq!(due(&queue, &cluster, u64::MAX), [0_u64; 0]);
    }

    #[test]
    fn a_slow_kvrocks_migration_lets_migrations_between_other_shards_run() {
        let (mut queue, cluster) = (queue(&[("0", 1), ("5000", 0), ("9000", 3)]), four(KVROCKS));
        queue.jobs[0].enter(JobState::Running);
        assert_eq!(due(&queue, &cluster, now_ms()), [0]);
        assert_eq!(due(&queue, &cluster, now_ms() + 600_000), [0, 2]);
    }
}
