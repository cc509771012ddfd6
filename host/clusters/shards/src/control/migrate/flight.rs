//! Watches a step while its keys travel, and inspects what has arrived. What is measured for this stays in the leader's
//! memory, because it has the names of keys.
//!
//! Kvrocks skips a key whose TTL, as it was at the start of the step, runs out before the key is sent. If a client has
//! extended that TTL, a collection arrives without its elements. So the TTLs are read at the start, and the earliest
//! one that was extended is the step's deadline. A step that reaches it is called off, and a smaller one follows.
//! A new leader cannot know the deadline, so it calls off a step with collections and begins it again.

use std::collections::HashMap;
use std::time::Duration;

use portolan_engine::{Depth, NodeError, SlotContents, SlotRange, SlotSet, Transfer, Ttl};
use portolan_types::{Message, message};
use tokio::time::Instant;

use super::Migrator;
use super::next::NextStep;
use super::outcome::LostKeys;
use crate::migration::{Amount, Job, JobState, Migrations, Risk};
use crate::model::Cluster;

/// How long before a key's first expiry its TTL is read again. It exceeds the pause between two looks at a step.
const AHEAD: Duration = Duration::from_millis(250);
/// By how much an expiry must have moved to count as extended. Readings differ by the time that a request takes.
const EXTENDED: Duration = Duration::from_millis(50);
/// The time that every step gets, in milliseconds. A busy cluster always has a key that is created anew just as it
/// expires, and no step could be short enough to avoid all of those.
const LEAST_MS: u64 = 100;
/// How long a step may take before it is called off for a pause, a cancel or a new topology, in milliseconds. Most steps
/// end sooner by themselves.
const SHORT_MS: u64 = 1_000;

/// Why the leader has interrupted a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CalledOff {
    Deadline,
    /// Something else waits for the end of the step.
    InTheWay,
}

/// What is known about the step of a migration that is in transit.
pub(super) struct Flight {
    pub(super) slots: SlotRange,
    filled: Vec<SlotContents>,
    began: Instant,
    /// The collections that had a TTL when the source was asked to send them, and when it was to run out. `None` until
    /// that has been read.
    expiries: Option<Vec<(Vec<u8>, Instant)>>,
    /// How many keys the target had evicted before the step; `None` if its evictions need no watching.
    evicted: Option<u64>,
    /// How many commands the target had dropped before the step; `None` unless the step is atomic.
    dropped: Option<u64>,
    called_off: Option<CalledOff>,
}

impl Flight {
    pub(super) fn new(
        slots: SlotRange,
        filled: Vec<SlotContents>,
        evicted: Option<u64>,
        dropped: Option<u64>,
    ) -> Self {
        Self {
            slots,
            filled,
            began: Instant::now(),
            expiries: None,
            evicted,
            dropped,
            called_off: None,
        }
    }

    pub(super) fn size(&self) -> Amount {
        Amount::of(self.slots, &self.filled)
    }

    pub(super) fn has_collections(&self) -> bool {
        self.filled.iter().any(|it| !it.collections.is_empty())
    }

    /// The watched keys whose first TTL runs out by `time`, with its end.
    fn due_by(&self, time: Instant) -> Option<(Vec<Vec<u8>>, Vec<Instant>)> {
        Some(self.expiries.as_ref()?.iter().filter(|(_, end)| *end <= time).cloned().unzip())
    }
}

/// The steps in transit by the id of their migration, and what the last steps mean for the next.
#[derive(Default)]
pub(super) struct Flights {
    steps: HashMap<u64, Flight>,
    /// For a migration that has had a step called off: how many slots with keys its next step may have.
    most_filled: HashMap<u64, usize>,
    /// When the last step under a rate limit began, and its size in bytes.
    last_limited: Option<(Instant, u64)>,
}

impl Flights {
    pub(super) fn begin(&mut self, job: &Job, flight: Flight) {
        self.steps.insert(job.id, flight);
    }

    pub(super) fn forget_ended(&mut self, queue: &Migrations) {
        let is = |id: &u64, wanted: fn(JobState) -> bool| {
            queue.jobs.iter().any(|job| job.id == *id && wanted(job.state))
        };
        self.steps.retain(|id, _| is(id, JobState::is_under_way));
        self.most_filled.retain(|id, _| is(id, |state| !state.is_over()));
    }

    pub(super) fn most_filled(&self, job: &Job) -> usize {
        self.most_filled.get(&job.id).copied().unwrap_or(usize::MAX)
    }

    /// How long the rate limit still delays a migration's next step.
    pub(super) fn rest_before(&self, job: &Job) -> Duration {
        let has_next = job.state == JobState::Queued && job.slots_done < job.slots.count();
        self.last_limited.filter(|_| has_next).map_or(Duration::ZERO, |(began, bytes)| {
            Duration::from_millis(job.terms.least_ms(bytes).unwrap_or(0))
                .saturating_sub(began.elapsed())
        })
    }

    /// Whether a step has TTLs to watch, and was begun by another leader.
    fn is_unwatched(&mut self, job: &Job) -> bool {
        job.steps.current.is_some_and(|it| it.has_collections)
            && !job.terms.accept.contains(&Risk::EmptiedKeys)
            && self.of(job).is_none()
    }

    fn of(&mut self, job: &Job) -> Option<&mut Flight> {
        self.steps
            .get_mut(&job.id)
            .filter(|it| job.steps.current.is_some_and(|step| step.slots == it.slots))
    }
}

impl Migrator<'_> {
    /// Reads the TTLs of a step's collections, just before the source is asked to send them.
    pub(super) async fn note_ttls(
        &self,
        cluster: &Cluster,
        job: &Job,
        transfer: &Transfer,
    ) -> Result<(), NodeError> {
        let keys = self
            .flights
            .lock()
            .of(job)
            .filter(|it| it.expiries.is_none())
            .map(|it| collections(&it.filled));
        let Some(keys) = keys else {
            return Ok(());
        };
        let now = Instant::now();
        let ttls = self.nodes.engine(cluster).ttls(&transfer.source, &keys).await?;
        let expiries = keys.into_iter().zip(ttls).filter_map(|(key, ttl)| match ttl {
            Ttl::Left(left) => Some((key, now.checked_add(left)?)),
            Ttl::Gone | Ttl::Endless => None,
        });
        if let Some(flight) = self.flights.lock().of(job) {
            flight.expiries = Some(expiries.collect());
        }
        Ok(())
    }

    /// Acts on the news of a step. Returns what follows from it, what has arrived, and the keys that were harmed.
    /// `has_known_end` says that the source itself reports the end of the attempt.
    pub(super) async fn watch(
        &self,
        cluster: &Cluster,
        job: &Job,
        next: NextStep,
        has_known_end: bool,
    ) -> (NextStep, Option<Amount>, Option<LostKeys>) {
        let Some((to, transfer)) = self.transfer_of(cluster, job).filter(|_| !job.slot_only) else {
            return (next, None, None);
        };
        match &next {
            NextStep::Progress(_) if !cluster.uses_gossip() => {
                if self.must_end(cluster, job, &transfer).await {
                    // If the step cannot be interrupted, it runs to its end and is inspected like any other.
                    let _ = self.nodes.door(cluster).interrupt(&transfer).await;
                }
                (next, None, None)
            }
            NextStep::Retry(_) if has_known_end => {
                (self.after_calling_off(job).unwrap_or(next), None, None)
            }
            NextStep::Move { slots, to: at, .. } if *at == to => {
                let is_last = cluster.remaining_slots(transfer.slots, to).without(slots).is_empty();
                let lost = match (cluster.uses_gossip(), is_last) {
                    (true, true) => self.find_discarded(cluster, job, &transfer).await,
                    (false, _) => self.find_emptied(cluster, job, &transfer).await,
                    (true, false) => None,
                };
                let lost = lost.map(|(keys, cause)| LostKeys { shard: to, keys, cause });
                let arrived = self.arrived_with(job, slots);
                (next, arrived, lost)
            }
            _ => (next, None, None),
        }
    }

    /// Cleans up after the attempt at a step has ended, in whatever way.
    pub(super) fn land(&self, cluster: &Cluster, job: &Job) {
        let mut flights = self.flights.lock();
        let flight = flights.steps.remove(&job.id);
        let may_strand = cluster.uses_gossip()
            || flight.as_ref().is_none_or(|it| {
                it.called_off.is_none() && it.filled.iter().any(|it| it.has_stream)
            });
        if let Some(source) = job
            .source
            .as_ref()
            .filter(|_| may_strand && !job.slot_only && job.ends(cluster).is_some())
        {
            self.nodes.free_clients_soon(self.cluster_ref, source);
        }
        let Some(flight) = flight else { return };
        if job.terms.max_bytes_per_s.is_some() {
            flights.last_limited = Some((flight.began, flight.size().bytes));
        }
        if flight.called_off == Some(CalledOff::Deadline) {
            flights.most_filled.insert(job.id, (flight.filled.len() / 4).max(1));
        } else if let Some(most) = flights.most_filled.get_mut(&job.id) {
            *most = most.saturating_add(*most / 8 + 1);
        }
    }

    /// The index of a migration's target shard, and the transfer of the step that it last attempted.
    pub(super) fn transfer_of(&self, cluster: &Cluster, job: &Job) -> Option<(usize, Transfer)> {
        let (from, to) = job.ends(cluster)?;
        let (source, target) = cluster.shards[from].master().zip(cluster.shards[to].master())?;
        Some((
            to,
            self.nodes.transfer(cluster, job.attempts, job.in_flight(), source, target).ok()?,
        ))
    }

    fn arrived_with(&self, job: &Job, slots: &SlotSet) -> Option<Amount> {
        let step = job.steps.current?;
        Some(match self.flights.lock().of(job) {
            Some(flight) => slots.ranges().iter().map(|it| Amount::of(*it, &flight.filled)).sum(),
            None => step.size.share(slots.count()),
        })
    }

    /// Whether a Kvrocks step has reached its deadline, or keeps an operator or a new topology waiting.
    async fn must_end(&self, cluster: &Cluster, job: &Job, transfer: &Transfer) -> bool {
        if self.flights.lock().is_unwatched(job) {
            return true;
        }
        let age_ms = job.step_age_ms(self.store.group.now_ms());
        let is_in_the_way = async |(from, to)| {
            matches!(job.state, JobState::Pausing | JobState::Cancelling)
                || self.outdated(cluster, from).await.is_some()
                || self.outdated(cluster, to).await.is_some()
        };
        if let Some(ends) = job.ends(cluster).filter(|_| age_ms >= SHORT_MS)
            && is_in_the_way(ends).await
        {
            if let Some(flight) = self.flights.lock().of(job) {
                flight.called_off.get_or_insert(CalledOff::InTheWay);
            }
            return true;
        }
        let accepts = job.terms.accept.contains(&Risk::EmptiedKeys);
        let due = self
            .flights
            .lock()
            .of(job)
            .filter(|it| age_ms >= LEAST_MS && (it.filled.len() > 1 || !accepts))
            .and_then(|it| it.due_by(Instant::now() + AHEAD));
        let Some((keys, ends)) = due.filter(|(keys, _)| !keys.is_empty()) else {
            return false;
        };
        let now = Instant::now();
        let Ok(ttls) = self.nodes.engine(cluster).ttls(&transfer.source, &keys).await else {
            return false;
        };
        let is_extended = |(ttl, end): (&Ttl, &Instant)| match ttl {
            Ttl::Left(left) => now.checked_add(*left).is_none_or(|it| it > *end + EXTENDED),
            Ttl::Endless => true,
            Ttl::Gone => false,
        };
        let mut flights = self.flights.lock();
        let Some(flight) = flights.of(job) else {
            return false;
        };
        if ttls.iter().zip(&ends).any(is_extended) {
            flight.called_off = Some(CalledOff::Deadline);
        }
        // A key that is gone has lapsed at both ends alike. If it is created again, all of it is sent.
        let mut gone = keys
            .iter()
            .zip(&ttls)
            .filter(|(_, ttl)| **ttl == Ttl::Gone)
            .map(|(key, _)| key)
            .peekable();
        if let Some(expiries) = &mut flight.expiries {
            expiries.retain(|(key, _)| gone.next_if_eq(&key).is_none());
        }
        flight.called_off.is_some()
    }

    /// What follows a failed attempt, if the leader has called it off.
    fn after_calling_off(&self, job: &Job) -> Option<NextStep> {
        let mut flights = self.flights.lock();
        if flights.is_unwatched(job) {
            return Some(NextStep::EndStep);
        }
        let flight = flights.of(job)?;
        Some(match (flight.called_off?, &flight.filled[..]) {
            (CalledOff::Deadline, [only]) if job.state == JobState::Running => {
                NextStep::GiveUp(message!(
                    "cluster-slot-outlasts-ttl",
                    "slot {slot} takes longer to move than the TTL of a key that a client extends, and Kvrocks would empty that \
                 key. Nothing is lost: raise `migrate-batch-rate-limit-mb` at the source or lengthen the TTL, or migrate the \
                 slot with `--accept emptied-keys`",
                    slot = only.slot
                ))
            }
            _ => NextStep::EndStep,
        })
    }

    /// Counts the collections that have arrived without their elements, before the source deletes its copy. Unless all
    /// are found whole, the source is told to keep that copy. The count is 0 if the target cannot be inspected.
    async fn find_emptied(
        &self,
        cluster: &Cluster,
        job: &Job,
        transfer: &Transfer,
    ) -> Option<(u64, Message)> {
        let engine = self.nodes.engine(cluster);
        let due = self.flights.lock().of(job).and_then(|it| it.due_by(Instant::now()));
        let counted = async {
            let keys = match due {
                Some((keys, _)) => keys,
                None if job.steps.current.is_some_and(|it| !it.has_collections) => vec![],
                // Another leader has begun this step, so any collection may have had a TTL.
                None => collections(
                    &engine.contents(&transfer.target, transfer.slots, Depth::ALL).await?.filled,
                ),
            };
            engine.count_emptied(&transfer.target, &keys).await
        };
        let counted = counted.await;
        if counted == Ok(0) {
            return None;
        }
        let (slots, addr) = (transfer.slots, &transfer.source.addr);
        let copy = match self.nodes.door(cluster).keep_sent_keys(transfer).await {
            Ok(()) => message!(
                "cluster-source-keeps-copy",
                "{addr} keeps its copy of these slots on disk"
            ),
            Err(error) => message!(
                "cluster-source-may-not-keep-copy",
                "{addr} may not keep its copy, because it {error}"
            ),
        };
        let keys = match counted {
            Ok(keys) => keys,
            Err(error) => {
                let cause = message!(
                    "cluster-keys-not-inspected",
                    "keys may have arrived without their elements while migration {id} moved the slots {slots}. They could not \
                     be inspected, because {target} {error}; {copy}",
                    id = job.id,
                    target = transfer.target.addr
                );
                return Some((0, cause));
            }
        };
        let cause = message!(
            "cluster-keys-arrived-empty",
            "they have arrived without their elements, because their first TTL ran out while migration {id} moved the slots \
             {slots}; {copy}",
            id = job.id
        );
        Some((keys, cause))
    }

    /// Counts the keys that the target has evicted during a step, although the step was measured to fit. The count
    /// is 0 if the target has refused keys of an atomic step, which Redis does not count.
    async fn find_discarded(
        &self,
        cluster: &Cluster,
        job: &Job,
        transfer: &Transfer,
    ) -> Option<(u64, Message)> {
        let (evicted, dropped) = self.flights.lock().of(job).map(|it| (it.evicted, it.dropped))?;
        evicted.or(dropped)?;
        let now = self
            .nodes
            .in_time(cluster, self.nodes.engine(cluster).capacity(&transfer.target))
            .await
            .ok()?;
        if dropped.is_some() && now.dropped_commands > dropped {
            let cause = message!(
                "cluster-target-has-dropped",
                "{addr} has refused keys or writes that migration {id} sent with the slots {slots}, and has taken the \
                 slots without them; its log says why",
                addr = transfer.target.addr,
                id = job.id,
                slots = transfer.slots
            );
            return Some((0, cause));
        }
        let keys = now.evicted_keys.checked_sub(evicted?).filter(|it| *it > 0)?;
        let cause = message!(
            "cluster-target-has-evicted",
            "{addr} has evicted them while migration {id} moved the slots {slots} to it",
            addr = transfer.target.addr,
            id = job.id,
            slots = transfer.slots
        );
        Some((keys, cause))
    }
}

fn collections(filled: &[SlotContents]) -> Vec<Vec<u8>> {
    filled.iter().flat_map(|it| &it.collections).cloned().collect()
}
