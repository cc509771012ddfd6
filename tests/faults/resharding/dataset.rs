//! The keys that a cluster has before the move. A script at the servers writes and checks them, which is cheap.

use std::sync::LazyLock;

use portolan_tests::hash_slot;

use crate::scenario::{Operation, Scenario};
use crate::slot_client::SlotClient;
use crate::slots::{SLOTS, Slots};

const SCRIPT: &str = include_str!("values.lua");

/// One slot in so many has keys.
const SPACING: usize = 42;
/// With this many keys in each used slot of a source, a move takes at least three steps.
const KEYS_PER_SLOT: usize = 48;
/// Shards that only receive slots have fewer keys, which makes a seed cheaper.
const KEYS_PER_SLOT_OF_A_TARGET: usize = 12;
const ELEMENTS: usize = 3;
const PADDING: usize = 280;
const BIG_KEY_ELEMENTS: usize = 20_000;
/// About the length of an element without its padding.
const ELEMENT_NAME_BYTES: usize = 18;

/// About the size of an ordinary key.
pub(crate) const KEY_BYTES: usize = ELEMENTS * (ELEMENT_NAME_BYTES + PADDING);
/// The most keys of the dataset in one slot.
pub(crate) const MOST_KEYS_IN_A_SLOT: usize = KEYS_PER_SLOT + 6;

/// A hash tag, in braces, for each slot that has keys. They are in the order of their slots.
pub(crate) static TAGS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let mut tags = vec![None; SLOTS.div_ceil(SPACING)];
    let mut candidates = (0..).map(|number| format!("{{{number}}}"));
    while tags.contains(&None) {
        for tag in candidates.by_ref().take(10_000) {
            let slot = usize::from(hash_slot(&tag));
            if slot.is_multiple_of(SPACING) {
                tags[slot / SPACING].get_or_insert(tag);
            }
        }
    }
    tags.into_iter().flatten().collect()
});

/// What a key is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Ordinary,
    Rare,
    Big,
    /// A client gives the key a TTL, and keeps extending it.
    Session,
}

/// Keys of one slot and one purpose.
#[derive(Debug, Clone)]
pub(crate) struct Batch {
    pub(crate) purpose: Purpose,
    pub(crate) slot: u16,
    pub(crate) count: usize,
    prefix: String,
    types: Vec<&'static str>,
}

/// What a check has found of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    Whole,
    Damaged,
    Missing,
}

impl Batch {
    fn new(purpose: Purpose, tag: &str, count: usize, types: &[&'static str]) -> Self {
        let prefix = format!("{tag}{purpose:?}:").to_lowercase();
        Self { purpose, slot: hash_slot(tag), count, prefix, types: types.to_vec() }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = String> {
        (1..=self.count).map(|number| format!("{}{number}", self.prefix))
    }

    /// The number of elements of a key, and the padding of each.
    fn shape(&self) -> (usize, usize) {
        match self.purpose {
            Purpose::Big => (BIG_KEY_ELEMENTS, 0),
            Purpose::Ordinary | Purpose::Rare | Purpose::Session => (ELEMENTS, PADDING),
        }
    }

    /// The size of the values as clients see them.
    pub(crate) fn bytes(&self) -> usize {
        let (elements, padding) = self.shape();
        self.count * elements * (ELEMENT_NAME_BYTES + padding)
    }

    pub(crate) async fn write(&self, client: &mut SlotClient) {
        self.run("write", client).await;
    }

    pub(crate) async fn check(&self, client: &mut SlotClient) -> Vec<(String, Condition)> {
        let letters = self.run("check", client).await;
        assert_eq!(letters.len(), self.count, "{self:?}: {letters}");
        let conditions = letters.chars().map(|letter| match letter {
            'w' => Condition::Whole,
            'd' => Condition::Damaged,
            _ => Condition::Missing,
        });
        self.keys().zip(conditions).collect()
    }

    async fn run(&self, action: &str, client: &mut SlotClient) -> String {
        let (elements, padding) = self.shape();
        let numbers = [self.count, elements, padding].map(|number| number.to_string());
        let mut command = vec!["EVAL", SCRIPT, "1", &self.prefix, action];
        command.extend(numbers.iter().map(String::as_str));
        command.extend(&self.types);
        client.insist(&self.prefix, &command).await.text()
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Dataset {
    pub(crate) batches: Vec<Batch>,
}

impl Dataset {
    pub(crate) fn of(scenario: &Scenario) -> Self {
        // Every other key is a string.
        let mixed = Vec::from_iter(scenario.types.iter().flat_map(|it| [*it, "string"]));
        let rare = &scenario.rare_types;
        // A policy takes slots from either end of the first shard, so both ends get a big key.
        let first_shard = TAGS.len() / scenario.first_shards();
        let big_keys_at = [5, first_shard - 5];
        let mut batches = vec![];
        for (at, tag) in TAGS.iter().enumerate() {
            let is_at_source = at <= first_shard || scenario.operation == Operation::ScaleOut;
            let count = if is_at_source { KEYS_PER_SLOT } else { KEYS_PER_SLOT_OF_A_TARGET };
            batches.push(Batch::new(Purpose::Ordinary, tag, count, &mixed));
            if !rare.is_empty() && at % 32 == 20 {
                batches.push(Batch::new(Purpose::Rare, tag, rare.len(), rare));
            }
            if scenario.has_sessions && at % 16 == 8 {
                batches.push(Batch::new(Purpose::Session, tag, 2, &["hash", scenario.types[0]]));
            }
            if let Some(kind) = scenario.big_key_type.filter(|_| big_keys_at.contains(&at)) {
                batches.push(Batch::new(Purpose::Big, tag, 1, &[kind]));
            }
        }
        Self { batches }
    }

    pub(crate) fn within(&self, slots: &Slots) -> impl Iterator<Item = &Batch> {
        self.batches.iter().filter(|batch| slots.contains(&batch.slot))
    }

    pub(crate) fn keys_in(&self, slots: &Slots) -> usize {
        self.within(slots).map(|batch| batch.count).sum()
    }

    pub(crate) fn bytes_in(&self, slots: &Slots) -> usize {
        self.within(slots).map(Batch::bytes).sum()
    }
}
