//! Records each acknowledged write, and what the faults have done to its copies.
//!
//! Replication is asynchronous, so a fault may lose a write. A write that is missing at the end is excused in three
//! cases:
//! * A process has ended that had the only live copy. An event must then tell of a failover, a restart or a loss.
//! * A master has ended, and only replicas had the write. A `writes-lost` event must then follow, unless further faults
//!   kept the leader from those replicas.
//! * A `writes-lost` event counts it. "Up to" so many writes or bytes covers no more than that. An event that gives only
//!   a lower bound covers the writes of one server.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_engine::simulated::ServerId;
use portolan_shards::EventKind;
use tokio::time::Instant;

use super::journal::StoredEvent;

/// The longest time between storing a failover and the successor's takeover. The old master accepts writes meanwhile.
const TAKING_OVER: Duration = Duration::from_secs(5);
/// How long before and after the end of a master the leader needs its replicas, to keep them from losing a write.
const EXPOSED: Duration = Duration::from_secs(3);

/// A write whose client has got `OK`. Its value is its key.
pub(super) struct Acknowledged {
    pub(super) key: String,
    pub(super) by: ServerId,
    pub(super) at: Instant,
    /// When a process last ended that had the write while the shard's master did not outlive it with a copy, and the
    /// servers that still had one.
    pub(super) dropped: Option<(Instant, Vec<ServerId>)>,
}

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) writes: Vec<Acknowledged>,
    /// When a server, or the leader for `None`, had a fault. A fault that lasts has no end yet.
    faults: Vec<(Option<ServerId>, Instant, Option<Instant>)>,
}

/// What is left of a `writes-lost` event for further missing writes.
enum Cover {
    Writes(u64),
    Bytes(u64),
    /// Any number of writes of one server, once that is known.
    Server(Option<ServerId>),
}

impl Cover {
    fn of(text: &str) -> Self {
        let amount = text.split_once("has lost up to ").and_then(|(_, rest)| rest.split_once(' '));
        match amount.map(|(count, unit)| (count.parse().unwrap(), unit.starts_with("bytes"))) {
            Some((count, true)) => Self::Bytes(count),
            Some((count, false)) => Self::Writes(count),
            None => Self::Server(None),
        }
    }

    fn take(&mut self, write: &Acknowledged) -> bool {
        let (left, size) = match self {
            Self::Server(server) => return *server.get_or_insert(write.by) == write.by,
            Self::Writes(left) => (left, 1),
            // The length of `SET key key` in the replication stream, at least.
            Self::Bytes(left) => (left, 25 + 2 * write.key.len() as u64),
        };
        left.checked_sub(size).map(|rest| *left = rest).is_some()
    }
}

/// The `writes-lost` events that have covered writes so far, by their place among all events.
#[derive(Default)]
pub(super) struct Covers(BTreeMap<usize, Cover>);

impl Ledger {
    pub(super) fn fault_begins(&mut self, server: ServerId) {
        self.faults.push((Some(server), Instant::now(), None));
    }

    pub(super) fn fault_ends(&mut self, server: ServerId) {
        for (_, _, end) in self.faults.iter_mut().filter(|it| it.0 == Some(server)) {
            end.get_or_insert_with(Instant::now);
        }
    }

    pub(super) fn leader_dies(&mut self, election: Duration) {
        self.faults.push((None, Instant::now(), Some(Instant::now() + election)));
    }

    fn had_fault(&self, who: Option<ServerId>, around: Instant) -> bool {
        self.faults.iter().any(|(faulty, began, ended)| {
            *faulty == who
                && *began < around + EXPOSED
                && ended.is_none_or(|it| it + EXPOSED > around)
        })
    }

    /// Says why a missing write may be missing. `events` are those about its shard, each with its place among all events.
    pub(super) fn excuse(
        &self,
        write: &Acknowledged,
        events: &[(usize, &StoredEvent)],
        covers: &mut Covers,
    ) -> Option<&'static str> {
        let is_later = |it: &StoredEvent| {
            it.at >= write.at || it.kind == EventKind::Failover && write.at - it.at < TAKING_OVER
        };
        let later = || events.iter().filter(|(_, it)| is_later(it));
        let losses = || later().filter(|(_, it)| it.kind == EventKind::WritesLost);
        if let Some((at, holders)) = &write.dropped {
            let is_told = later().any(|(_, it)| warns_of_loss(it));
            let is_unwatched = self.had_fault(None, *at)
                || holders.iter().all(|it| self.had_fault(Some(*it), *at));
            if holders.is_empty() && is_told {
                return Some("writes destroyed by faults");
            } else if is_unwatched && is_told {
                return Some("writes lost unwatched");
            } else if losses().next().is_some() {
                return Some("writes dropped, and reported");
            }
        }
        let mut take = |(place, event): &(usize, &StoredEvent)| {
            covers.0.entry(*place).or_insert_with(|| Cover::of(&event.text)).take(write)
        };
        losses().any(&mut take).then_some("writes counted")
    }
}

fn warns_of_loss(event: &StoredEvent) -> bool {
    match event.kind {
        EventKind::WritesLost => true,
        EventKind::Failover => !event.text.contains(", as requested"),
        EventKind::NodeUp => event.text.contains("was restarted"),
        _ => false,
    }
}
