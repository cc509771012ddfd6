//! A migration moves its slots in steps. Each step is checked, moved and confirmed before the next one, so a fault costs
//! at most one step, and a migration can stop between any two.

use std::iter::Sum;
use std::ops::Add;

use portolan_engine::{Method, NodeId, SlotContents, SlotRange, SlotSet};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a server needs for a key beyond the size that it gives for it: the entries in its tables of keys, TTLs and slots.
const KEY_OVERHEAD: u64 = 96;

/// Where the step of a migration stands.
///
/// ```text
///           admitted         begun            all slots have arrived
///   Idle ───────────► Asked ───────► Sending ───────────────────────────────┐
///    ▲                  │               │ failed, or called off             │
///    │                  └──────────► Stopping ◄──────► Undoing              │
///    │                                │   ▲   a slot cannot be finished     │
///    │                nothing is open │   │ something is open after all     │
///    │                                ▼   │                                 ▼
///    ├─────────────────────────────── Closed ◄───────────────────────  Unconfirmed
///    └──────────────────────────────────────────────────────────────────────┘
/// ```
///
/// A step that has stopped passes `Unconfirmed` too, if it has left keys at the target. A migration is paused, cancelled or
/// given up only outside the four phases *in transit*, and begins a step only from `Idle`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    /// There is no step.
    #[default]
    Idle,
    /// The step is stored, and the servers may or may not have got the request.
    Asked(Step),
    /// Keys are moving.
    Sending(Step),
    /// No further slot is opened. What the servers are sending is cancelled, and half-moved slots are finished.
    Stopping(Step),
    /// The keys of [`Step::returning`] go back to the source.
    Undoing(Step),
    /// The target's master may have the only copy of keys or writes. If it is replaced or restarted now, they are counted.
    Unconfirmed(Step),
    /// The step has ended without some of its slots. It is forgotten once both ends say that nothing of it is left.
    Closed(Step),
}

impl Phase {
    /// Whether the servers may be working on the step.
    pub(crate) fn is_in_transit(&self) -> bool {
        matches!(self, Self::Asked(_) | Self::Sending(_) | Self::Stopping(_) | Self::Undoing(_))
    }

    pub(crate) fn step(&self) -> Option<&Step> {
        match self {
            Self::Idle => None,
            Self::Asked(step)
            | Self::Sending(step)
            | Self::Stopping(step)
            | Self::Undoing(step)
            | Self::Unconfirmed(step)
            | Self::Closed(step) => Some(step),
        }
    }

    pub(crate) fn step_mut(&mut self) -> Option<&mut Step> {
        match self {
            Self::Idle => None,
            Self::Asked(step)
            | Self::Sending(step)
            | Self::Stopping(step)
            | Self::Undoing(step)
            | Self::Unconfirmed(step)
            | Self::Closed(step) => Some(step),
        }
    }
}

/// One attempt to move some slots of a migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) slots: SlotRange,
    pub(crate) size: Amount,
    /// When the step began, in milliseconds since 1970.
    pub(crate) started_at_ms: u64,
    /// The topology version at that time.
    pub(crate) version: u64,
    /// How many keys are counted as moved from slots that have not changed their owner yet.
    pub(crate) keys_ahead: u64,
    /// Whether the step has Kvrocks collections, whose TTLs only the leader that has begun it can watch.
    pub(crate) has_collections: bool,
    /// `None` for a step that was stored below feature level 6. The servers' reports then show the method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) method: Option<Method>,
    /// The target's master when the step began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) target: Option<NodeId>,
    /// The slots that are being undone. The target may own one of them without having its keys.
    #[serde(default, skip_serializing_if = "SlotSet::is_empty")]
    pub(crate) returning: SlotSet,
    /// Whether a half-moved slot could be neither finished nor undone, and no key has moved since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_stuck: bool,
    /// Whether a Kvrocks end remembered an earlier migration of these slots, so that its "success" proves nothing.
    #[serde(skip)]
    pub(crate) was_there: bool,
    /// Set until it is known whether a Kvrocks target has taken writes for the slots.
    #[serde(skip)]
    pub(crate) receiver: Option<ImportProcess>,
    /// Set until a replica of the target has the step.
    #[serde(skip)]
    pub(crate) unconfirmed: Option<Unconfirmed>,
}

impl Step {
    /// A step of which nothing is known but its slots and its beginning.
    pub(crate) fn of(slots: SlotRange, started_at_ms: u64) -> Self {
        Self {
            slots,
            size: Amount::default(),
            started_at_ms,
            version: u64::MAX,
            keys_ahead: 0,
            has_collections: true,
            method: None,
            target: None,
            returning: SlotSet::default(),
            is_stuck: false,
            was_there: false,
            receiver: None,
            unconfirmed: None,
        }
    }

    pub(crate) fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.started_at_ms)
    }

    /// Whether the target still has to say what has become of the step.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.receiver.is_some() || self.unconfirmed.is_some()
    }
}

/// The Kvrocks process to which a step sends its keys. Only that process knows whether all keys have arrived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImportProcess {
    pub(crate) id: NodeId,
    pub(crate) process: Option<String>,
    /// Its sequence number before the first key arrived.
    pub(crate) sequence: u64,
}

/// The keys of a step that may have their only copy at the target's master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Unconfirmed {
    pub(crate) slots: SlotRange,
    /// How many keys the slots had before they moved.
    pub(crate) keys: u64,
    /// The id of the shard that the slots come from.
    pub(crate) source: u64,
    /// The master that has received the keys, and its process.
    pub(crate) master: NodeId,
    pub(crate) process: Option<String>,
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

    /// By how many bytes the keys fill a node.
    pub(crate) fn footprint(self) -> u64 {
        self.bytes.saturating_add(self.keys.saturating_mul(KEY_OVERHEAD))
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
