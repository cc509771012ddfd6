//! A migration moves its slots in steps. Each step is measured, checked, moved and confirmed before the next one, so a
//! fault costs at most one step, and a migration can stop between any two.

use std::iter::Sum;
use std::ops::Add;

use portolan_engine::{Capacity, Depth, NodeId, SlotContents, SlotRange};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A step holds this part of its source's data. Atomic migration forks the source for each step, so a fixed small size
/// would stall a large shard thousands of times.
const STEPS_IN_A_SHARD: u64 = 50;
/// The bounds of a step, in keys and in bytes.
const KEYS: (u64, u64) = (1_000, 50_000);
const BYTES: (u64, u64) = (1 << 20, 64 << 20);

/// How much the next step from a source with this data may hold. Under a rate limit, that is half a second's worth.
pub(crate) fn step_depth(source: &Capacity, max_bytes_per_s: Option<u64>) -> Depth {
    let bytes = (source.data_bytes / STEPS_IN_A_SHARD).clamp(BYTES.0, BYTES.1);
    Depth::Step {
        keys: (source.keys / STEPS_IN_A_SHARD).clamp(KEYS.0, KEYS.1),
        bytes: max_bytes_per_s.map_or(bytes, |rate| bytes.min(rate.div_ceil(2))),
    }
}

/// Some slots and what they hold, as measured at their source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SlotAmount")]
pub struct Amount {
    /// The number of slots.
    pub slots: u32,
    /// The number of keys.
    pub keys: u64,
    /// The memory that the keys take in Redis and Valkey, or their uncompressed size in Kvrocks.
    pub bytes: u64,
}

impl Amount {
    /// What `slots` hold. `filled` may list other slots too.
    pub(crate) fn of(slots: SlotRange, filled: &[SlotContents]) -> Self {
        let within = filled.iter().filter(|it| (slots.first()..=slots.last()).contains(&it.slot));
        let held: Self = within.map(|it| Self { slots: 0, keys: it.keys, bytes: it.bytes }).sum();
        Self { slots: slots.count().into(), ..held }
    }

    /// What is left once `part` has gone.
    pub(crate) fn without(self, part: Self) -> Self {
        Self {
            slots: self.slots.saturating_sub(part.slots),
            keys: self.keys.saturating_sub(part.keys),
            bytes: self.bytes.saturating_sub(part.bytes),
        }
    }

    /// The average share of this many of the slots.
    pub(crate) fn share(self, slots: u16) -> Self {
        let share = |all: u64| all.saturating_mul(slots.into()) / u64::from(self.slots.max(1));
        Self { slots: slots.into(), keys: share(self.keys), bytes: share(self.bytes) }
    }
}

impl Add for Amount {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            slots: self.slots.saturating_add(other.slots),
            keys: self.keys.saturating_add(other.keys),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }
}

impl Sum for Amount {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::default(), Add::add)
    }
}

/// Where a migration stands among its steps. A migration that a release before 0.5.0 has begun has none, and moves as one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Steps {
    /// The step that has begun and is not complete. After a failed attempt, the same slots are tried again.
    pub current: Option<Step>,
    /// Whether the migration is queued only because it is between two steps. It keeps its turn, and users see it as
    /// running.
    pub goes_on: bool,
    /// The last step, until a replica of the target has confirmed it.
    pub unconfirmed: Option<Unconfirmed>,
    /// How long the completed steps have taken, with the pauses of the rate limit, in milliseconds.
    pub active_ms: u64,
    /// Set if a schedule has made the migration's plan.
    pub schedule: Option<Scheduled>,
}

impl Steps {
    pub(crate) fn are_unused(&self) -> bool {
        *self == Self::default()
    }
}

/// One step of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub slots: SlotRange,
    pub size: Amount,
    /// When the step's present attempt began, in milliseconds since 1970.
    pub started_at_ms: u64,
    /// The topology version at that time.
    pub version: u64,
    /// Whether the source has accepted the request to send the slots.
    pub is_accepted: bool,
    /// How many keys are counted as moved from slots that have not changed their owner yet.
    pub keys_ahead: u64,
    /// Whether the step has Kvrocks collections, whose TTLs only the leader that has begun it can watch.
    pub has_collections: bool,
}

/// A step whose keys may have their only copy at the target's master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unconfirmed {
    pub slots: SlotRange,
    /// How many keys the slots had before they moved.
    pub keys: u64,
    /// The id of the shard that the slots come from.
    pub source: u64,
    /// The master that has received the keys, and its process.
    pub master: NodeId,
    pub process: Option<String>,
}

/// How a migration depends on the hours of the schedule that has made it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scheduled {
    /// The migration is paused when the hours end.
    WithinHours,
    /// The end of the hours has paused the migration, and their beginning resumes it.
    AwaitingHours,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_grows_with_its_source_within_bounds_and_shrinks_with_the_rate() {
        let step = |keys, data_bytes, rate| match step_depth(
            &Capacity { keys, data_bytes, ..Capacity::default() },
            rate,
        ) {
            Depth::Step { keys, bytes } => (keys, bytes),
            Depth::Until(_) | Depth::Survey(_) => panic!("a step has no deadline"),
        };
        assert_eq!(step(10, 10, None), (1_000, 1 << 20));
        assert_eq!(step(500_000, 500 << 20, None), (10_000, 10 << 20));
        assert_eq!(step(1 << 30, 1 << 40, None), (50_000, 64 << 20));
        assert_eq!(step(10, 10, Some(1_000)), (1_000, 500));
    }
}
