//! What a leader remembers about a migration. A new leader begins without it, and is only more careful for that.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::{Capacity, SlotContents};
use portolan_types::Message;

use super::pace::Pace;
use super::ttls::Expiries;

/// The bounds of the pause before another look at a migration that waits, in milliseconds. Within them, the pause is a
/// quarter of the time that it has waited.
const WAIT_MS: (u64, u64) = (10, 1_000);

#[derive(Debug, Clone, Default)]
pub(super) struct Memory {
    /// `None` between two steps, and for a step that another leader has begun.
    pub(super) flight: Option<Flight>,
    pub(super) pace: Pace,
    /// `None` unless the step is stopping, or has stopped.
    pub(super) stop: Option<Stop>,
    /// Since when the migration lets others go first, and until when.
    waits_ms: Option<(u64, u64)>,
}

/// What was measured for a step. It is not stored, because it has the names of keys.
#[derive(Debug, Clone, Default)]
pub(super) struct Flight {
    pub(super) filled: Arc<[SlotContents]>,
    /// The target before the step, if it might evict keys or drop commands.
    pub(super) target: Option<Capacity>,
    /// Whether other sources may send to the target meanwhile.
    pub(super) shares_target: bool,
    /// Whether the source reports the TTLs of collections, and they have been read.
    pub(super) expiries: Option<Expiries>,
}

/// Why a step stops, and how far that has come.
#[derive(Debug, Clone)]
pub(super) struct Stop {
    pub(super) cause: Cause,
    pub(super) since_ms: u64,
    /// Whether the servers have obeyed a command to call the step off.
    pub(super) is_heard: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Cause {
    /// An operator, a new topology or a new leader needs the end of the step.
    InTheWay,
    /// Kvrocks is about to skip a key whose TTL a client has extended.
    Deadline,
    /// The Kvrocks source has sent some of the slots before.
    Forbidden(Message),
    Failure(Message),
}

impl Memory {
    /// Lets other migrations go first, for at least this many milliseconds.
    pub(super) fn wait(&mut self, now_ms: u64, least_ms: u64) {
        let since_ms = self.waits_ms.map_or(now_ms, |(since_ms, _)| since_ms.min(now_ms));
        let pause_ms = ((now_ms - since_ms) / 4).clamp(WAIT_MS.0, WAIT_MS.1).max(least_ms);
        self.waits_ms = Some((since_ms, now_ms + pause_ms));
    }

    pub(super) fn stop_waiting(&mut self) {
        self.waits_ms = None;
    }

    /// How long the migration still lets others go first.
    pub(super) fn rest(&self, now_ms: u64) -> Option<Duration> {
        let (_, until_ms) = self.waits_ms.filter(|it| (it.0..it.1).contains(&now_ms))?;
        Some(Duration::from_millis(until_ms - now_ms))
    }
}
