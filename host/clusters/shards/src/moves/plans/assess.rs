//! Judges slot moves by what their slots hold, before they are queued. Each step of a migration checks again.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_engine::{SlotRange, SlotSet};
use portolan_types::{Message, message};
use tokio::time::Instant;

use super::PlannedMove;
use crate::load::Load;
use crate::model::Cluster;
use crate::moves::{Amount, Bookings, HalfMoved, Measurement, Migrations, Terms, stall};
use crate::nodes::Nodes;

/// The most slots that are cut out of one move. A move with more obstacles is refused whole.
const MOST_CUTS: usize = 64;
/// The most slots that the warnings name for their stall.
const MOST_STALLS: usize = 20;

/// Measures moves in the order in which they will be made.
pub(crate) struct Assessor<'a> {
    nodes: &'a Nodes,
    cluster: &'a Cluster,
    terms: &'a Terms,
    scan: Option<&'a Load>,
    bookings: Bookings,
    half_moved: Vec<HalfMoved>,
    deadline: Instant,
    moves_left: usize,
    /// The indexes of the source shards whose clients have been looked at.
    sources: BTreeSet<usize>,
    stalls: Vec<(Duration, Message)>,
    waiters: Vec<Message>,
    is_estimate: bool,
}

impl<'a> Assessor<'a> {
    /// Prepares to measure a number of moves within a time.
    pub(crate) async fn new(
        nodes: &'a Nodes,
        cluster: &'a Cluster,
        queue: &Migrations,
        terms: &'a Terms,
        (time, moves): (Duration, usize),
    ) -> Self {
        Self {
            bookings: nodes.bookings(cluster, queue).await,
            half_moved: nodes.half_moved_slots(cluster, &Vec::from(queue.jobs.clone())).await,
            deadline: Instant::now() + time,
            moves_left: moves,
            scan: None,
            sources: BTreeSet::new(),
            stalls: vec![],
            waiters: vec![],
            is_estimate: false,
            nodes,
            cluster,
            terms,
        }
    }

    /// Uses what a scan of the cluster has just found, instead of asking about the same keys again.
    pub(crate) fn after(self, scan: &'a Load) -> Self {
        Self { scan: Some(scan), ..self }
    }

    /// The size of a move to the shard at the index `to`, if it can be measured. Fails unless all its slots may move.
    pub(crate) async fn whole(
        &mut self,
        slots: SlotRange,
        to: usize,
    ) -> Result<Option<Amount>, Message> {
        if let Some((_, refusal)) = self.half_moved.iter().find_map(|it| it.obstacle(slots, to)) {
            return Err(refusal);
        }
        let Some(from) = self.cluster.owner(slots) else {
            return Ok(None);
        };
        let Some(found) = self.measure((from, to), slots).await else {
            return Ok(None);
        };
        if let Some((_, obstacle)) = self.obstacles(&found, false).into_iter().next() {
            return Err(obstacle);
        }
        self.book((from, to), slots, &found).await.map(Some)
    }

    /// Measures a move of a plan, and refuses it if it does not fit. Slots that may not move become refused moves of their
    /// own.
    pub(crate) async fn in_parts(
        &mut self,
        planned: PlannedMove,
        is_scheduled: bool,
    ) -> Vec<PlannedMove> {
        let ends =
            self.cluster.index_of(planned.from_shard).zip(self.cluster.index_of(planned.to_shard));
        let Some(ends) = ends.filter(|_| planned.refused.is_none()) else {
            return vec![planned];
        };
        let Some(found) = self.measure(ends, planned.slots).await else {
            return vec![planned];
        };
        let may_name_method = self.nodes.store.group.awaited_upgrade().is_none();
        let part = |slots: SlotRange, refused| {
            let size = Amount::of(slots, &found.contents.filled);
            let expected_gain =
                planned.expected_gain * f64::from(slots.count()) / f64::from(planned.slots.count());
            PlannedMove {
                slots,
                expected_gain,
                keys: Some(size.keys),
                estimated_bytes: Some(size.bytes),
                refused,
                method: may_name_method.then_some(found.choice.method),
                method_reason: found.choice.reason.clone().filter(|_| may_name_method),
                ..planned.clone()
            }
        };
        let mut obstacles = self.obstacles(&found, is_scheduled);
        for (slots, refusal) in
            self.half_moved.iter().filter_map(|it| it.obstacle(planned.slots, ends.1))
        {
            obstacles.retain(|(slot, _)| !slots.overlaps(*slot));
            obstacles.extend(slots.ranges().iter().map(|it| (*it, refusal.clone())));
        }
        if obstacles.len() > MOST_CUTS {
            return vec![part(planned.slots, Some(obstacles.swap_remove(0).1))];
        }
        let cut = SlotSet::from(Vec::from_iter(obstacles.iter().map(|(slot, _)| *slot)));
        let mut parts = vec![];
        for slots in SlotSet::from(planned.slots).without(&cut).ranges() {
            parts.push(part(*slots, self.book(ends, *slots, &found).await.err()));
        }
        parts.extend(obstacles.into_iter().map(|(slot, obstacle)| part(slot, Some(obstacle))));
        parts
    }

    /// What clients will notice of the accepted moves.
    pub(crate) fn warnings(mut self) -> Vec<Message> {
        self.stalls.sort_by_key(|(time, _)| std::cmp::Reverse(*time));
        let more = self.stalls.len().saturating_sub(MOST_STALLS);
        let more = (more > 0).then(|| {
            message!(
                "cluster-more-slots-stall",
                "big keys in {more} more slots will stall for less"
            )
        });
        let estimate = self.is_estimate.then(|| {
            message!(
                "cluster-sizes-are-estimated",
                "not all keys could be measured, so the sizes are estimates; each step is measured before it moves"
            )
        });
        let stalls = self.stalls.into_iter().take(MOST_STALLS).map(|(_, text)| text);
        stalls.chain(more).chain(self.waiters).chain(estimate).collect()
    }

    async fn measure(&mut self, ends: (usize, usize), slots: SlotRange) -> Option<Measurement> {
        let share = (self.deadline - Instant::now())
            / u32::try_from(self.moves_left.max(1)).unwrap_or(u32::MAX);
        self.moves_left = self.moves_left.saturating_sub(1);
        let known = self.scan.and_then(|it| it.shards.get(ends.0)?.contents(slots));
        let found =
            self.nodes.measure(self.cluster, ends, slots, (known, &self.bookings), share).await;
        self.is_estimate |=
            found.as_ref().is_none_or(|it| it.contents.is_estimate && !it.needs_no_sizes);
        found
    }

    fn obstacles(&self, found: &Measurement, is_scheduled: bool) -> Vec<(SlotRange, Message)> {
        let filled = found.contents.filled.iter();
        filled
            .filter_map(|it| {
                SlotRange::single(it.slot).zip(self.terms.obstacle(it, &found.choice, is_scheduled))
            })
            .collect()
    }

    /// Books room for some of the measured slots, and notes what their clients will notice.
    async fn book(
        &mut self,
        (from, to): (usize, usize),
        slots: SlotRange,
        found: &Measurement,
    ) -> Result<Amount, Message> {
        let size = Amount::of(slots, &found.contents.filled);
        self.bookings.book((from, to), size)?;
        let filled = found
            .contents
            .filled
            .iter()
            .filter(|it| (slots.first()..=slots.last()).contains(&it.slot));
        self.stalls
            .extend(filled.filter_map(|it| Some((it.stall, stall(it, found.choice.method)?))));
        if let Some(source) =
            self.cluster.shards[from].master().filter(|_| self.sources.insert(from))
        {
            self.waiters.extend(self.nodes.waiters_warning(self.cluster, source).await);
        }
        Ok(size)
    }
}
