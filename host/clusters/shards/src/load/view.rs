//! The load of a cluster as users see it.

use portolan_engine::{EngineKind, SLOTS, SlotRange, SlotSet, Statistics, TopKeys, slot_of};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Figure, Load, Metric, ShardLoad};
use crate::model::Cluster;

/// How many slots one entry of [`Measurement::ranges`] has.
const RANGE: u16 = 64;
/// How many characters of a key's name are shown.
const LONGEST_NAME: usize = 200;

/// What the shards of a cluster hold and carry.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct LoadView {
    /// What each shard's master reports now, in the order of the shards.
    pub shards: Vec<ShardUsage>,
    /// The answering member's last look at the single slots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measurement: Option<Measurement>,
}

/// What a shard's master reports about itself. A figure is null if it does not answer, or does not have it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ShardUsage {
    /// The number of keys.
    pub keys: Option<u64>,
    /// Whether `keys` is RocksDB's estimate.
    pub keys_are_estimated: bool,
    /// The memory that Redis or Valkey uses.
    pub memory_bytes: Option<u64>,
    /// `maxmemory`.
    pub memory_limit_bytes: Option<u64>,
    /// The size of the files and write buffers of Kvrocks.
    pub data_bytes: Option<u64>,
    /// What is used of the disk of Kvrocks, or of its `max-db-size` if that is fuller.
    pub disk_bytes: Option<u64>,
    /// The size of that disk, or `max-db-size`.
    pub disk_limit_bytes: Option<u64>,
    /// The current rate of commands, including Portolan's.
    pub commands_per_s: Option<u64>,
}

impl ShardUsage {
    pub(crate) fn of(engine: EngineKind, master: &Statistics) -> Self {
        let is_on_disk = engine == EngineKind::Kvrocks;
        Self {
            keys: master.keys,
            keys_are_estimated: is_on_disk,
            memory_bytes: master.memory_used.filter(|_| !is_on_disk),
            memory_limit_bytes: master.memory_limit,
            data_bytes: master.data_bytes.filter(|_| is_on_disk),
            disk_bytes: master.disk_used,
            disk_limit_bytes: master.disk_total,
            commands_per_s: master.ops_per_second.map(|it| it as u64),
        }
    }
}

/// How keys, memory and load are distributed over the slots.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SlotMeasurement")]
pub struct Measurement {
    /// When it was taken, in milliseconds since 1970.
    pub at_ms: u64,
    /// The version of the topology at that time.
    pub version: u64,
    /// The figures of each shard with their sources, in the order of the shards.
    pub shards: Vec<Vec<Figure>>,
    /// The slots in ranges of up to 64, each within one shard.
    pub ranges: Vec<SlotFigures>,
    /// The slots with the most processor time, if the servers count it.
    pub hottest_slots: Vec<SlotFigures>,
    /// The biggest keys, in bytes. This and the next two lists are empty unless `secrets=true` was given.
    pub biggest_keys: Vec<KeyFigure>,
    /// The keys with the most processor time, in microseconds per second. Sampled with `HOTKEYS` of Redis 8.6.
    pub hottest_keys: Vec<KeyFigure>,
    /// The keys with the highest `OBJECT FREQ`, at servers with an LFU eviction policy.
    pub most_used_keys: Vec<KeyFigure>,
    /// What would give better figures.
    pub hints: Vec<Message>,
}

/// The sums over some slots. A figure is left out if it is not known for single slots.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct SlotFigures {
    pub slots: SlotRange,
    /// The index of their shard.
    pub shard: usize,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<f64>,
    /// Microseconds of processor time per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<f64>,
    /// Bytes per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<f64>,
}

/// A key that stands out.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct KeyFigure {
    /// The first 200 characters of the key's name. Backslashes, and what is not printable text, are escaped.
    pub name: String,
    pub slot: u16,
    /// The index of its shard.
    pub shard: usize,
    /// The figure by which it stands out.
    pub value: u64,
}

impl Measurement {
    pub(crate) fn of(cluster: &Cluster, load: &Load) -> Self {
        let shards = || load.shards.iter().enumerate();
        let mut ranges = vec![];
        for (index, shard) in shards() {
            let all = (0..SLOTS / RANGE)
                .filter_map(|it| SlotRange::new(it * RANGE, (it + 1) * RANGE - 1));
            for slots in all.map(|it| cluster.shards[index].slots.common(&it.into())) {
                ranges.extend(slots.ranges().iter().map(|it| SlotFigures::of(*it, index, shard)));
            }
        }
        ranges.sort_by_key(|it| it.slots.first());
        let mut hottest = Vec::from_iter(shards().flat_map(|(index, shard)| {
            let slots = shard.top_slots(Metric::Cpu, TopKeys::COUNT).into_iter();
            slots.filter_map(move |(slot, _)| {
                Some(SlotFigures::of(SlotRange::single(slot)?, index, shard))
            })
        }));
        hottest.sort_by(|one, other| other.cpu.unwrap_or(0.0).total_cmp(&one.cpu.unwrap_or(0.0)));
        hottest.truncate(TopKeys::COUNT);
        Self {
            at_ms: load.at_ms,
            version: cluster.version,
            shards: load.shards.iter().map(|it| it.figures.clone()).collect(),
            ranges,
            hottest_slots: hottest,
            biggest_keys: top_keys(load, |it| &it.biggest),
            hottest_keys: top_keys(load, |it| &it.hottest),
            most_used_keys: top_keys(load, |it| &it.most_used),
            hints: Vec::from_iter(load.hint()),
        }
    }

    /// The measurement without the names of keys, which are users' data.
    pub(crate) fn without_names(self) -> Self {
        Self { biggest_keys: vec![], hottest_keys: vec![], most_used_keys: vec![], ..self }
    }
}

impl Load {
    /// Names the shards that have no figures, if there are any.
    pub(crate) fn gaps(&self) -> Option<Message> {
        let silent = self.shards.iter().enumerate().filter(|(_, it)| it.figures.is_empty());
        let shards = Vec::from_iter(silent.map(|(index, _)| index.to_string())).join(", ");
        (!shards.is_empty()).then(|| {
            message!(
                "cluster-shards-not-measured",
                "these shards were not measured, because their masters have not answered in time: {shards}"
            )
        })
    }

    /// Names the setting that would give better figures, if there is one.
    pub(crate) fn hint(&self) -> Option<Message> {
        self.shards.iter().any(|it| it.could_count_more).then(|| {
            message!(
                "cluster-enable-slot-statistics",
                "the load of single slots is not known: set `cluster-slot-stats-enabled yes` at all nodes. Redis takes that \
                 only at its start, and `\"cpu net\"` while it runs"
            )
        })
    }
}

impl SlotFigures {
    fn of(slots: SlotRange, index: usize, shard: &ShardLoad) -> Self {
        let sum = |metric| shard.within(metric, &SlotSet::from(slots)).map(f64::round);
        Self {
            slots,
            shard: index,
            keys: sum(Metric::Keys),
            bytes: sum(Metric::Bytes),
            cpu: sum(Metric::Cpu),
            network: sum(Metric::Network),
        }
    }
}

fn top_keys(load: &Load, of: fn(&ShardLoad) -> &TopKeys) -> Vec<KeyFigure> {
    let mut keys = Vec::from_iter(load.shards.iter().enumerate().flat_map(|(shard, found)| {
        of(found).0.iter().map(move |(name, value)| KeyFigure {
            name: as_text(name),
            slot: slot_of(name),
            shard,
            value: *value,
        })
    }));
    keys.sort_by_key(|it| std::cmp::Reverse(it.value));
    keys.truncate(TopKeys::COUNT);
    keys
}

/// A key's name as one line of printable text.
fn as_text(name: &[u8]) -> String {
    let mut pieces = name.utf8_chunks().flat_map(|chunk| {
        let text = chunk.valid().chars().map(|it| match it {
            '"' | '\'' => it.to_string(),
            _ => it.escape_debug().to_string(),
        });
        text.chain(chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}")))
    });
    let shown = String::from_iter(pieces.by_ref().take(LONGEST_NAME));
    shown + pieces.next().map_or("", |_| "…")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_without_figures_is_named() {
        let mut answered = ShardLoad::default();
        answered.set_average(Metric::Keys, 0.0);
        let mut load = Load { shards: vec![answered], ..Load::default() };
        assert_eq!(load.gaps(), None);
        load.shards.push(ShardLoad::default());
        assert!(load.gaps().unwrap().to_string().ends_with("in time: 1"));
    }

    #[test]
    fn the_name_of_a_key_becomes_one_short_line_of_printable_text() {
        assert_eq!(as_text("购物车:\"7\"".as_bytes()), "购物车:\"7\"");
        assert_eq!(as_text(b"a\x1b[2J\n\xff\\"), r"a\u{1b}[2J\n\xff\\");
        assert_eq!(as_text("\u{202e}".as_bytes()), r"\u{202e}");
        assert_eq!(as_text(&[b'k'; 5_000]), "k".repeat(200) + "…");
    }
}
