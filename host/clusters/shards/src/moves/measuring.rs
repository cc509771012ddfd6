//! Measures what slot moves would carry, and what their targets have room for.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{Choice, Contents, Depth, NodeError, Role, SlotRange, StepTerms};
use portolan_types::{Joined as _, Message, message};
use tokio::time::Instant;

use crate::model::{Cluster, Node};
use crate::moves::{Amount, FillRule, Incoming, JobState, Migrations, ShardFill};
use crate::nodes::Nodes;

/// The keys of a move, and how they would travel.
pub(crate) struct Measurement {
    pub(crate) contents: Contents,
    pub(crate) choice: Choice,
    /// Whether the sizes decide nothing, because the move surely fits and no key can stall it.
    pub(crate) needs_no_sizes: bool,
}

/// The fill of each shard, as it will be once the moves that are booked have been made.
pub(crate) struct Bookings {
    shards: Vec<ShardFill>,
    rule: FillRule,
}

impl Bookings {
    /// Books a move between the shards with these indexes, unless it does not fit.
    pub(crate) fn book(&mut self, (from, to): (usize, usize), size: Amount) -> Result<(), Message> {
        let incoming = Incoming::from(self.shards[from].master(), size.footprint());
        self.shards[to].refusal(incoming, self.rule, false).map_or(Ok(()), Err)?;
        self.shift((from, to), size);
        Ok(())
    }

    fn shift(&mut self, (from, to): (usize, usize), size: Amount) {
        self.shards[from].remove(size.bytes);
        self.shards[to].add(size.footprint());
    }
}

impl Cluster {
    /// What the cluster's settings mean for the method of a step to the shard at the index `to`.
    pub(crate) fn step_terms(&self, to: usize) -> StepTerms {
        let evicts_with_replicas =
            self.settings.accept_evictions && self.shards[to].nodes.len() > 1;
        StepTerms { evicts_with_replicas, has_atomic_failed: false }
    }
}

impl Nodes {
    pub(crate) fn fill_rule(&self, cluster: &Cluster) -> FillRule {
        FillRule {
            max_percent: self.options.with(&cluster.settings).max_fill_percent,
            accepts_evictions: cluster.settings.accept_evictions,
        }
    }

    /// Reads the fill of a shard. Fails if its master does not answer; replicas that do not are left out.
    pub(crate) async fn fill(
        &self,
        cluster: &Cluster,
        index: usize,
    ) -> Result<ShardFill, NodeError> {
        let mut nodes = Vec::from_iter(&cluster.shards[index].nodes);
        nodes.retain(|node| node.role == Role::Master || !node.is_down());
        nodes.sort_by_key(|node| node.role != Role::Master);
        let read = nodes.iter().map(|node| async move {
            let (engine, access) = self.reach(cluster, node)?;
            Ok((node.addr.clone(), self.in_time(cluster, engine.capacity(&access)).await?))
        });
        let mut read = join_all(Vec::from_iter(read)).await.into_iter();
        let master = read.next().transpose()?;
        Ok(ShardFill(master.into_iter().chain(read.flatten()).collect()))
    }

    /// Reads the fill of all shards, and books what the queued migrations still have to move. A shard that does not
    /// answer has no limit here, because each step of a migration checks again.
    pub(crate) async fn bookings(&self, cluster: &Cluster, queue: &Migrations) -> Bookings {
        let fills = join_all(Vec::from_iter(
            (0..cluster.shards.len()).map(|index| self.fill(cluster, index)),
        ))
        .await;
        let shards = fills.into_iter().map(Result::unwrap_or_default).collect();
        let mut bookings = Bookings { shards, rule: self.fill_rule(cluster) };
        for job in queue
            .jobs
            .iter()
            .filter(|job| !job.state().is_over() && job.state() != JobState::Failed)
        {
            if let Some((ends, size)) = job.ends(cluster).zip(job.size) {
                bookings.shift(ends, size.without(job.moved()));
            }
        }
        bookings
    }

    /// Measures a move that has not begun, and estimates what cannot be measured in `time`. `None` if one of its masters
    /// does not answer. `known` is what a scan has just found in the slots.
    pub(crate) async fn measure(
        &self,
        cluster: &Cluster,
        (from, to): (usize, usize),
        slots: SlotRange,
        (known, bookings): (Option<Contents>, &Bookings),
        time: Duration,
    ) -> Option<Measurement> {
        let (source, target) = cluster.shards[from].master().zip(cluster.shards[to].master())?;
        let (engine, transfer) =
            (self.engine(cluster), self.transfer(cluster, slots, source, target).ok()?);
        let choice =
            self.in_time(cluster, engine.choose(&transfer, cluster.step_terms(to))).await.ok()?;
        let needs_no_sizes = bookings.shards[from]
            .master()
            .is_some_and(|it| bookings.shards[to].needs_no_sizes(it, &choice, bookings.rule));
        let depth = match (needs_no_sizes, cluster.uses_gossip()) {
            (true, true) => Depth::COUNT_ALL,
            (true, false) => Depth::Until(Instant::now()),
            (false, _) => Depth::Until(Instant::now() + time),
        };
        let contents = match known {
            Some(contents) => contents,
            None => engine.contents(&transfer.source, slots, depth).await.ok()?,
        };
        Some(Measurement { contents, choice, needs_no_sizes })
    }

    /// A warning if a source has clients that may wait for ever once their key has moved.
    pub(crate) async fn waiters_warning(
        &self,
        cluster: &Cluster,
        source: &Node,
    ) -> Option<Message> {
        let (engine, access) = self.reach(cluster, source).ok()?;
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for command in self.in_time(cluster, engine.waiting_clients(&access)).await.ok()? {
            *counts.entry(command).or_default() += 1;
        }
        let counts = Vec::from_iter(
            counts.iter().map(|(command, count)| Message::verbatim(format!("{command} ({count})"))),
        );
        (!counts.is_empty()).then(|| {
            message!(
                "cluster-clients-may-wait-for-ever",
                "{addr} has clients in {commands}. Kvrocks never answers one that waits without a timeout for a key that \
                 moves: reconnect them afterwards",
                addr = source.addr,
                commands = counts.joined(", ")
            )
        })
    }
}
