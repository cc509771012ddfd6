//! Measures the keys of slots with `MEMORY USAGE`.

use std::time::Duration;

use redis::Cmd;

use super::{Redis, databases};
use crate::capacity::Capacity;
use crate::contents::{Contents, Depth, SlotContents};
use crate::info::field;
use crate::keyslot::slot_of;
use crate::link::command;
use crate::node::{NodeAccess, NodeError};
use crate::slots::SlotRange;

/// How many slots or keys one request asks about. The server answers that many within a few milliseconds.
const AT_ONCE: usize = 1_000;
/// The most keys of one slot that are listed at once. `GETKEYSINSLOT` has no cursor, and blocks the server while it lists
/// them. A step finds the keys of a bigger slot by a scan.
const MOST_KEYS: u64 = 200_000;
/// How many elements of each collection the server samples at first.
pub(super) const FEW_SAMPLES: u64 = 32;
/// How many elements one request has the server measure. That takes it up to 30 ms.
const MOST_SAMPLES: u64 = 100_000;
/// The least that `MEMORY USAGE` counts for an element that it has to visit. So a size limits the number of those.
const ELEMENT_BYTES: u64 = 24;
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
                (group, rest) =
                    rest.split_at(leading(rest.iter().map(Counted::total), AT_ONCE as u64));
                let sizes = match depth.is_late() || matches!(depth, Depth::Count { .. }) {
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
            let lists: Vec<Vec<Vec<u8>>> = match slots {
                [only] if only.total() > MOST_KEYS && depth.is_step() => {
                    vec![self.scan_slot(node, database, only.slot).await?]
                }
                _ => depth.paced(self.slow_links.within(node, database, lists)).await?,
            };
            let keys = lists
                .iter()
                .enumerate()
                .flat_map(|(at, keys)| keys.iter().map(move |key| (at, key)));
            let keys = Vec::from_iter(keys);
            for chunk in keys.chunks(AT_ONCE).take_while(|_| !depth.is_late()) {
                let names = Vec::from_iter(chunk.iter().map(|(_, key)| key.as_slice()));
                let sizes = match self.sizes(pass, database, &names).await {
                    Err(NodeError::Refused(_)) => continue,
                    sizes => sizes?,
                };
                for ((at, key), size) in chunk.iter().zip(sizes) {
                    let slot = &mut measured[*at];
                    (slot.keys, slot.bytes) = (slot.keys + 1, slot.bytes + size);
                    slot.biggest_key_bytes = slot.biggest_key_bytes.max(size);
                    if depth.is_survey() {
                        contents.biggest.offer(key, size);
                    }
                    if size >= SlotContents::BIG_KEY_BYTES {
                        let kind = self.type_of(node, database, key).await;
                        slot.stall = slot.stall.max(stall_of(&kind, size));
                        contents.is_sampled |=
                            kind != "string" && size / ELEMENT_BYTES > MOST_SAMPLES;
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

    /// The size of each key; 0 for one that is gone. A few elements tell which keys may have many more. Those are measured
    /// again with all their elements, a few keys at a time.
    async fn sizes(
        &self,
        pass: &Pass<'_>,
        database: u32,
        keys: &[&[u8]],
    ) -> Result<Vec<u64>, NodeError> {
        let ask = async |commands: Vec<Cmd>| {
            let asked = self.links.within::<Vec<Option<u64>>>(pass.node, database, commands);
            let sizes = pass.depth.paced(asked).await?;
            Ok::<_, NodeError>(Vec::from_iter(sizes.into_iter().map(Option::unwrap_or_default)))
        };
        let mut sizes =
            ask(keys.iter().map(|key| memory_usage(key, FEW_SAMPLES)).collect()).await?;
        let sampled = (0..keys.len()).filter(|at| sizes[*at] > FEW_SAMPLES * ELEMENT_BYTES);
        let sampled = Vec::from_iter(sampled.map(|at| (at, sizes[at] / ELEMENT_BYTES)));
        let mut rest = &sampled[..];
        while !rest.is_empty() {
            let group;
            (group, rest) =
                rest.split_at(leading(rest.iter().map(|(_, most)| *most), MOST_SAMPLES));
            let exact =
                ask(group.iter().map(|(at, _)| memory_usage(keys[*at], MOST_SAMPLES)).collect());
            group.iter().zip(exact.await?).for_each(|((at, _), size)| sizes[*at] = size);
        }
        Ok(sizes)
    }

    /// The keys of one slot, found among all keys of a database.
    async fn scan_slot(
        &self,
        node: &NodeAccess,
        database: u32,
        slot: u16,
    ) -> Result<Vec<Vec<u8>>, NodeError> {
        let (mut keys, mut cursor) = (vec![], "0".to_owned());
        loop {
            let scan = command(&["SCAN", &cursor, "COUNT", "5000"]);
            let ((next, page),): ((String, Vec<Vec<u8>>),) =
                self.slow_links.within(node, database, [scan]).await?;
            keys.extend(page.into_iter().filter(|key| slot_of(key) == slot));
            if next == "0" {
                return Ok(keys);
            }
            cursor = next;
        }
    }

    /// Empty if the server does not tell.
    async fn type_of(&self, node: &NodeAccess, database: u32, key: &[u8]) -> String {
        let mut ask = command(&["TYPE"]);
        ask.arg(key);
        self.links.within::<(String,)>(node, database, [ask]).await.unwrap_or_default().0
    }
}

fn stall_of(kind: &str, bytes: u64) -> Duration {
    let is_in_blocks = ["string", "list", "stream"].contains(&kind);
    let pace = if is_in_blocks { PACE_BY_BLOCK } else { PACE_BY_ELEMENT };
    Duration::try_from_secs_f64(bytes as f64 / pace).unwrap_or(Duration::MAX)
}

pub(super) fn memory_usage(key: &[u8], samples: u64) -> Cmd {
    let mut usage = command(&["MEMORY", "USAGE"]);
    usage.arg(key).arg("SAMPLES").arg(samples);
    usage
}

fn frequency(key: &[u8]) -> Cmd {
    let mut frequency = command(&["OBJECT", "FREQ"]);
    frequency.arg(key);
    frequency
}

/// How many of the first `amounts` sum up to at most `most`; at least one.
fn leading(amounts: impl Iterator<Item = u64>, most: u64) -> usize {
    let mut sum = 0;
    let fitting = amounts.take_while(|amount| {
        sum += amount;
        sum <= most
    });
    fitting.count().max(1)
}
