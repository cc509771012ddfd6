//! What the slots of a migration hold, as measured at its source before they move.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// When measuring a range of slots may end.
#[derive(Debug, Clone, Copy)]
pub enum Depth {
    /// Measures whole slots from the start of the range, until they have this many keys or bytes.
    Step { keys: u64, bytes: u64 },
    /// Like `Step`, but only counts the keys, and gives each the average size at its node. Kvrocks cannot count without
    /// reading, so it measures them.
    Count { keys: u64, bytes: u64 },
    /// Covers the whole range. What is not measured by this time is estimated from what was. The server is left alone for
    /// half of the time.
    Until(Instant),
    /// Like `Until`, and names the keys that stand out.
    Survey(Instant),
}

impl Depth {
    /// Measures every key of the range.
    pub const ALL: Self = Self::Step { keys: u64::MAX, bytes: u64::MAX };

    /// Counts every key of the range.
    pub const COUNT_ALL: Self = Self::Count { keys: u64::MAX, bytes: u64::MAX };

    /// The keys and bytes at which measuring ends, if a step waits for it.
    fn bounds(self) -> Option<(u64, u64)> {
        match self {
            Self::Step { keys, bytes } | Self::Count { keys, bytes } => Some((keys, bytes)),
            Self::Until(_) | Self::Survey(_) => None,
        }
    }

    pub(crate) fn is_reached_by(self, keys: u64, bytes: u64) -> bool {
        self.bounds()
            .is_some_and(|(most_keys, most_bytes)| keys >= most_keys || bytes >= most_bytes)
    }

    pub(crate) fn is_step(self) -> bool {
        self.bounds().is_some()
    }

    pub(crate) fn is_late(self) -> bool {
        matches!(self, Self::Until(deadline) | Self::Survey(deadline) if Instant::now() >= deadline)
    }

    pub(crate) fn is_survey(self) -> bool {
        matches!(self, Self::Survey(_))
    }

    /// Sends requests. Unless a step waits for them, it then rests for as long as they have taken.
    pub(crate) async fn paced<T>(self, requests: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let answers = requests.await;
        if !self.is_step() {
            sleep(began.elapsed()).await;
        }
        answers
    }
}

/// The keys with the highest values of some measure, the highest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopKeys(pub Vec<(Vec<u8>, u64)>);

impl TopKeys {
    /// How many keys are kept.
    pub const COUNT: usize = 10;

    /// Keeps a key if its value is among the highest.
    pub fn offer(&mut self, name: &[u8], value: u64) {
        let at = self.0.partition_point(|(_, kept)| *kept >= value);
        if at < Self::COUNT {
            self.0.insert(at, (name.to_vec(), value));
            self.0.truncate(Self::COUNT);
        }
    }
}

/// The keys of a range of slots.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    /// The slots that have keys, in ascending order.
    pub filled: Vec<SlotContents>,
    /// The first slot that was left out because the [`Depth::Step`] was reached.
    pub left_from: Option<u16>,
    /// Whether some figures are extrapolated from other keys.
    pub is_estimate: bool,
    /// Whether a collection was too big to measure all its elements without stalling clients.
    pub is_sampled: bool,
    /// Only for a [`Depth::Survey`]: the keys with the most bytes.
    pub biggest: TopKeys,
    /// Only for a [`Depth::Survey`] of a server that evicts by frequency: the keys with the highest `OBJECT FREQ`.
    pub most_used: TopKeys,
}

/// The keys of one slot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SlotContents {
    pub slot: u16,
    pub keys: u64,
    /// The memory (Redis, Valkey) or the uncompressed storage (Kvrocks) that the keys take.
    pub bytes: u64,
    /// The size of the biggest key that was measured.
    pub biggest_key_bytes: u64,
    /// About how long the biggest key stalls both masters if it moves by [`Method::KeyByKey`](crate::Method::KeyByKey).
    pub stall: Duration,
    /// Only for Kvrocks: whether one of the keys is a stream.
    pub has_stream: bool,
    /// Only for Kvrocks: the type of a key that a migration by commands would drop.
    pub unsendable: Option<String>,
    /// Only for Kvrocks: the keys whose elements are stored apart from their header. They are listed only for a
    /// [`Depth::Step`].
    pub collections: Vec<Vec<u8>>,
}

impl SlotContents {
    /// The size from which a key's type is looked up, to estimate its stall.
    pub(crate) const BIG_KEY_BYTES: u64 = 1 << 20;
}

/// The remaining life of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ttl {
    /// The key does not exist.
    Gone,
    Left(Duration),
    /// The key has no TTL.
    Endless,
}

/// What has become of Kvrocks collections whose TTL may have run out while they were sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Emptied {
    /// How many return fewer elements than their stated length.
    pub keys: u64,
    /// How many are of a type without a length, such as a bitmap, so that they cannot be shown to be whole.
    pub doubtful: u64,
}
