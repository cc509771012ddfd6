//! Measures the keys of slots with `MEMORY USAGE`.

use std::time::Duration;

use redis::Cmd;

use super::{Redis, databases};
use crate::capacity::Capacity;
use crate::contents::{Contents, Depth, SlotContents};
use crate::info::field;
use crate::link::command;
use crate::node::{NodeAccess, NodeError};
use crate::slots::SlotRange;

/// How many slots or keys one request asks about. The server answers that many within a few milliseconds.
const AT_ONCE: usize = 1_000;
/// The most keys of one slot that are measured. `GETKEYSINSLOT` has no cursor, and blocks the server while it lists them.
const MOST_KEYS: u64 = 200_000;
/// How many elements of a collection the server samples to find its size.
const SAMPLES: &str = "32";
/// The bytes of memory that `MIGRATE` moves in a second, for types that it encodes element by element and for those
/// that it copies in blocks. Redis 7.0 reached 42 to 114 MiB/s and 91 to 245 MiB/s on loopback.
const PACE_BY_ELEMENT: f64 = (50 << 20) as f64;
const PACE_BY_BLOCK: f64 = (100 << 20) as f64;

/// A slot with its number of keys in each database.
struct Counted {
    slot: u16,
    keys: Vec<(u32, u64)>,
}

impl Counted {
    fn total(&self) -> u64 {
        self.keys.iter().map(|(_, keys)| keys).sum()
    }
}

/// The keys of one slot that were measured.
#[derive(Default, Clone, Copy)]
struct Measured {
    keys: u64,
    bytes: u64,
    biggest_key_bytes: u64,
    stall: Duration,
}

/// How a node is measured.
struct Pass<'a> {
    node: &'a NodeAccess,
    databases: Vec<u32>,
    depth: Depth,
    reads_frequencies: bool,
}

impl Redis {
    /// Implements [`Engine::contents`](crate::Engine::contents).
    pub(super) async fn measure(
        &self,
        node: &NodeAccess,
        slots: SlotRange,
        depth: Depth,
    ) -> Result<Contents, NodeError> {
        let info: String = self.ask(node, &["INFO"]).await?;
        let whole = Capacity::of_redis(&info);
        let counts_uses = field(&info, "maxmemory_policy").is_some_and(|it| it.ends_with("-lfu"));
        let reads_frequencies = counts_uses && depth.is_survey();
        let pass = Pass { node, databases: databases(&info), depth, reads_frequencies };
        let average = whole.data_bytes.div_ceil(whole.keys.max(1));
        let (mut contents, mut keys, mut bytes) = (Contents::default(), 0, 0);
        for window in Vec::from_iter(slots.first()..=slots.last()).chunks(AT_ONCE) {
            let counted = depth.paced(self.count_keys(node, &pass.databases, window)).await?;
            let mut rest = &counted[..];
            while let [next, ..] = rest {
                if depth.is_reached_by(keys, bytes) {
                    return Ok(Contents { left_from: Some(next.slot), ..contents });
                }
                let group;
                (group, rest) = rest.split_at(group_size(rest));
                let sizes = match depth.is_late() {
                    true => vec![Measured::default(); group.len()],
                    false => self.measure_slots(&pass, group, &mut contents).await?,
                };
                for (counted, measured) in group.iter().zip(sizes) {
                    if depth.is_reached_by(keys, bytes) {
                        return Ok(Contents { left_from: Some(counted.slot), ..contents });
                    }
                    let unmeasured = counted.total().saturating_sub(measured.keys);
                    contents.is_estimate |= unmeasured > 0;
                    let slot = SlotContents {
                        slot: counted.slot,
                        keys: counted.total(),
                        bytes: measured.bytes + unmeasured * average,
                        biggest_key_bytes: measured.biggest_key_bytes,
                        stall: measured.stall,
                        ..SlotContents::default()
                    };
                    (keys, bytes) = (keys + slot.keys, bytes + slot.bytes);
                    contents.filled.push(slot);
                }
            }
        }
        Ok(contents)
    }

    /// Counts the keys of slots, and leaves out the empty slots.
    async fn count_keys(
        &self,
        node: &NodeAccess,
        databases: &[u32],
        slots: &[u16],
    ) -> Result<Vec<Counted>, NodeError> {
        let mut counted =
            Vec::from_iter(slots.iter().map(|slot| Counted { slot: *slot, keys: vec![] }));
        for database in databases {
            let count = |slot: &u16| command(&["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()]);
            let commands = Vec::from_iter(slots.iter().map(count));
            let counts: Vec<u64> = self.links.within(node, *database, commands).await?;
            for (slot, keys) in counted.iter_mut().zip(counts).filter(|(_, keys)| *keys > 0) {
                slot.keys.push((*database, keys));
            }
        }
        counted.retain(|it| !it.keys.is_empty());
        Ok(counted)
    }

    /// Measures the keys of some slots, and names those that stand out in `contents`. Keys that the server refuses to
    /// measure are left out.
    async fn measure_slots(
        &self,
        pass: &Pass<'_>,
        slots: &[Counted],
        contents: &mut Contents,
    ) -> Result<Vec<Measured>, NodeError> {
        let Pass { node, depth, .. } = *pass;
        let mut measured = vec![Measured::default(); slots.len()];
        for database in pass.databases.iter().copied() {
            let most = MOST_KEYS.to_string();
            let list =
                |it: &Counted| command(&["CLUSTER", "GETKEYSINSLOT", &it.slot.to_string(), &most]);
            let lists = Vec::from_iter(slots.iter().map(list));
            let lists: Vec<Vec<Vec<u8>>> =
                depth.paced(self.slow_links.within(node, database, lists)).await?;
            let keys = lists
                .iter()
                .enumerate()
                .flat_map(|(at, keys)| keys.iter().map(move |key| (at, key)));
            let keys = Vec::from_iter(keys);
            for chunk in keys.chunks(AT_ONCE) {
                let commands = Vec::from_iter(chunk.iter().map(|(_, key)| memory_usage(key)));
                let sizes: Vec<Option<u64>> =
                    match depth.paced(self.links.within(node, database, commands)).await {
                        Err(NodeError::Refused(_)) => continue,
                        sizes => sizes?,
                    };
                for ((at, key), size) in chunk.iter().zip(sizes) {
                    // A key that was deleted meanwhile has no size.
                    let (slot, size) = (&mut measured[*at], size.unwrap_or(0));
                    (slot.keys, slot.bytes) = (slot.keys + 1, slot.bytes + size);
                    slot.biggest_key_bytes = slot.biggest_key_bytes.max(size);
                    if depth.is_survey() {
                        contents.biggest.offer(key, size);
                    } else if size >= SlotContents::BIG_KEY_BYTES {
                        slot.stall = slot.stall.max(self.stall_of(node, database, key, size).await);
                    }
                }
                if pass.reads_frequencies {
                    let commands = Vec::from_iter(chunk.iter().map(|(_, key)| frequency(key)));
                    let asked = self.links.within::<Vec<Option<u64>>>(node, database, commands);
                    for ((_, key), uses) in
                        chunk.iter().zip(depth.paced(asked).await.unwrap_or_default())
                    {
                        contents.most_used.offer(key, uses.unwrap_or(0));
                    }
                }
            }
        }
        Ok(measured)
    }

    async fn stall_of(&self, node: &NodeAccess, database: u32, key: &[u8], bytes: u64) -> Duration {
        let mut ask = command(&["TYPE"]);
        ask.arg(key);
        let kind = self.links.within::<(String,)>(node, database, [ask]).await;
        let is_in_blocks =
            kind.is_ok_and(|(it,)| ["string", "list", "stream"].contains(&it.as_str()));
        let pace = if is_in_blocks { PACE_BY_BLOCK } else { PACE_BY_ELEMENT };
        Duration::try_from_secs_f64(bytes as f64 / pace).unwrap_or(Duration::MAX)
    }
}

pub(super) fn memory_usage(key: &[u8]) -> Cmd {
    let mut usage = command(&["MEMORY", "USAGE"]);
    usage.arg(key).arg("SAMPLES").arg(SAMPLES);
    usage
}

fn frequency(key: &[u8]) -> Cmd {
    let mut frequency = command(&["OBJECT", "FREQ"]);
    frequency.arg(key);
    frequency
}

/// How many of the first slots are measured together; at least one.
fn group_size(slots: &[Counted]) -> usize {
    let mut keys = 0;
    let fitting = slots.iter().take_while(|slot| {
        keys += slot.total();
        keys <= AT_ONCE as u64
    });
    fitting.count().max(1)
}
