//! Measures the keys of slots. Kvrocks has no figures for a slot, but `SCAN` returns its keys in the order of their
//! slots.

use std::ops::RangeInclusive;

use redis::{Cmd, Pipeline, Value};

use super::Kvrocks;
use super::collections::{Collection, has_commands, is_one_entry, keyed};
use super::cursor::{PAGE, Page, START, scan};
use crate::contents::{Contents, Depth, SlotContents};
use crate::keyslot::slot_of;
use crate::link::command;
use crate::node::{NodeAccess, NodeError};
use crate::slots::SlotRange;

/// How many collections one request samples, and how many elements of each.
const SAMPLED_AT_ONCE: usize = 64;
const SAMPLES: u64 = 4;
/// A collection that seems to have this many bytes is read again, up to the second number of elements or third of bytes.
const CLOSER_LOOK: (u64, u64, u64) = (16 << 10, 10_000, 8 << 20);
/// The bytes that Kvrocks stores with each key and each element, beside the key's name: about its namespace, slot,
/// version and RocksDB's own sequence number.
const ENTRY_BYTES: u64 = 32;
/// The size that is assumed for a key whose type has neither a length nor `DISK USAGE`. It is that of a HyperLogLog.
const ASSUMED_BYTES: u64 = 12 << 10;

impl Kvrocks {
    /// Implements [`Engine::contents`](crate::Engine::contents).
    pub(super) async fn measure(
        &self,
        node: &NodeAccess,
        slots: SlotRange,
        depth: Depth,
    ) -> Result<Contents, NodeError> {
        let mut cursor = self.cursor_before(node, slots.first()).await?;
        let (mut contents, mut keys, mut bytes) = (Contents::default(), 0, 0);
        let mut last_slot = 0;
        loop {
            let (next, mut page): Page =
                depth.paced(self.slow_links.ask(node, &scan(&cursor, PAGE))).await?;
            // The server keeps a limited number of cursors, and begins again for one that it has forgotten.
            if page.first().is_some_and(|key| slot_of(key) < last_slot) {
                (contents, keys, bytes) = (Contents::default(), 0, 0);
            }
            last_slot = page.last().map_or(last_slot, |key| slot_of(key));
            page.retain(|key| (slots.first()..=slots.last()).contains(&slot_of(key)));
            for key in depth.paced(self.measure_keys(node, page, &mut contents)).await? {
                if depth.is_survey() {
                    contents.biggest.offer(&key.name, key.bytes);
                }
                if contents.filled.last().is_none_or(|it| it.slot != key.slot) {
                    if depth.is_reached_by(keys, bytes) {
                        return Ok(Contents { left_from: Some(key.slot), ..contents });
                    }
                    contents
                        .filled
                        .push(SlotContents { slot: key.slot, ..SlotContents::default() });
                }
                (keys, bytes) = (keys + 1, bytes + key.bytes);
                if let Some(slot) = contents.filled.last_mut() {
                    add(slot, key, depth);
                }
            }
            if next == START || next == cursor || last_slot > slots.last() {
                return Ok(contents);
            }
            if depth.is_late() && keys > 0 {
                let seen = u64::from(last_slot - slots.first()) + 1;
                let rest = last_slot + 1..=slots.last();
                contents.filled.extend(extrapolated(rest, seen, (keys, bytes)));
                return Ok(Contents { is_estimate: true, ..contents });
            }
            cursor = next;
        }
    }

    /// Measures keys. A string takes one command, and only the other keys are asked for their type.
    async fn measure_keys(
        &self,
        node: &NodeAccess,
        names: Vec<Vec<u8>>,
        contents: &mut Contents,
    ) -> Result<Vec<Key>, NodeError> {
        let lengths =
            self.answers(node, names.iter().map(|name| keyed("STRLEN", name)).collect()).await?;
        let mut keys = Vec::from_iter(names.into_iter().zip(&lengths).map(|(name, length)| Key {
            slot: slot_of(&name),
            bytes: name.len() as u64 + ENTRY_BYTES + number(length).unwrap_or(0),
            type_name: number(length).map_or_else(String::new, |_| "string".to_owned()),
            has_groups: false,
            name,
        }));
        let mut others = Vec::from_iter(keys.iter_mut().filter(|it| it.type_name.is_empty()));
        for chunk in others.chunks_mut(SAMPLED_AT_ONCE) {
            let mut commands = Pipeline::new();
            for key in chunk.iter() {
                commands.add_command(keyed("TYPE", &key.name));
            }
            let types: Vec<String> = self.slow_links.ask_all(node, &commands).await?;
            let mut commands = vec![];
            for (key, type_name) in chunk.iter_mut().zip(types) {
                key.type_name = type_name;
                commands.extend(key.size_commands());
            }
            let answers = self.answers(node, commands).await?;
            for (key, answers) in chunk.iter_mut().zip(answers.as_chunks().0) {
                let mut bytes = key.size_from(answers);
                if let Some(collection) = Collection::named(&key.type_name)
                    && let Some((seeming, length)) = bytes.zip(number(&answers[0]))
                    && length > SAMPLES
                {
                    let count = match seeming >= CLOSER_LOOK.0 {
                        true => (CLOSER_LOOK.2 / (seeming / length)).clamp(SAMPLES, CLOSER_LOOK.1),
                        false => SAMPLES,
                    };
                    if count > SAMPLES {
                        let more =
                            self.slow_links.ask(node, &collection.first(&key.name, count)).await?;
                        bytes = key.size_from(&[answers[0].clone(), more]);
                    }
                    contents.is_sampled |= length > count;
                }
                contents.is_estimate |= bytes.is_none() && key.type_name != "hyperloglog";
                key.bytes += bytes.unwrap_or(ASSUMED_BYTES);
            }
            let streams = Vec::from_iter(chunk.iter_mut().filter(|it| it.type_name == "stream"));
            let groups = Vec::from_iter(
                streams.iter().map(|it| redis::cmd("XINFO").arg("GROUPS").arg(&it.name).clone()),
            );
            for (stream, groups) in streams.into_iter().zip(self.answers(node, groups).await?) {
                stream.has_groups = groups.as_sequence().is_some_and(|it| !it.is_empty());
            }
        }
        Ok(keys)
    }

    /// The answer to each command, errors included.
    async fn answers(
        &self,
        node: &NodeAccess,
        commands: Vec<Cmd>,
    ) -> Result<Vec<Value>, NodeError> {
        if commands.is_empty() {
            return Ok(vec![]);
        }
        let mut all = Pipeline::new();
        for command in commands {
            all.add_command(command);
        }
        self.slow_links.ask_all(node, all.ignore_errors()).await
    }
}

struct Key {
    name: Vec<u8>,
    slot: u16,
    type_name: String,
    /// Whether the key is a stream with consumer groups, which no command of a migration can send.
    has_groups: bool,
    bytes: u64,
}

impl Key {
    /// The two commands whose answers give the size of the key's value.
    fn size_commands(&self) -> [Cmd; 2] {
        let name = &self.name[..];
        if let Some(collection) = Collection::named(&self.type_name) {
            return [collection.length(name), collection.first(name, SAMPLES)];
        }
        let mut on_disk = command(&["DISK", "USAGE"]);
        on_disk.arg(name);
        let mut own = match self.type_name.as_str() {
            "ReJSON-RL" => command(&["JSON.DEBUG", "MEMORY"]),
            "MBbloom--" => command(&["BF.INFO"]),
            _ => command(&["EXISTS"]),
        };
        own.arg(name).arg((self.type_name == "MBbloom--").then_some("SIZE"));
        [on_disk, own]
    }

    /// The size of the key's value; `None` if the server does not tell.
    fn size_from(&self, [one, other]: &[Value; 2]) -> Option<u64> {
        let Some(collection) = Collection::named(&self.type_name) else {
            let has_own = ["ReJSON-RL", "MBbloom--", "none"].contains(&self.type_name.as_str());
            return number(one).filter(|it| *it > 0).or(number(other).filter(|_| has_own));
        };
        let (sampled, bytes) = collection.elements(other);
        let element = bytes.div_ceil(sampled.max(1)) + self.name.len() as u64 + ENTRY_BYTES;
        // A sorted set stores each member twice, once by name and once by score.
        let copies = if collection == Collection::SortedSet { 2 } else { 1 };
        Some(number(one)?.saturating_mul(element * copies))
    }
}

/// What the slots `rest` would hold at the density of `seen` slots with these keys and bytes.
fn extrapolated(
    rest: RangeInclusive<u16>,
    seen: u64,
    (keys, bytes): (u64, u64),
) -> impl Iterator<Item = SlotContents> {
    // The sums are rounded, because a slot may hold far less than one key on average.
    let up_to = move |slots: u64| (keys * slots).div_ceil(seen);
    let counts = rest.zip(0..).map(move |(slot, at)| (slot, up_to(at + 1) - up_to(at)));
    counts.filter(|(_, count)| *count > 0).map(move |(slot, count)| SlotContents {
        slot,
        keys: count,
        bytes: count * bytes.div_ceil(keys),
        ..SlotContents::default()
    })
}

fn add(slot: &mut SlotContents, key: Key, depth: Depth) {
    (slot.keys, slot.bytes) = (slot.keys + 1, slot.bytes + key.bytes);
    slot.biggest_key_bytes = slot.biggest_key_bytes.max(key.bytes);
    slot.has_stream |= key.type_name == "stream";
    if depth.is_step() && !is_one_entry(&key.type_name) {
        slot.collections.push(key.name);
    }
    if key.has_groups || !has_commands(&key.type_name) {
        slot.unsendable = Some(key.type_name);
    }
}

/// An integer, also as the only element of a list.
fn number(value: &Value) -> Option<u64> {
    match value {
        Value::Int(number) => u64::try_from(*number).ok(),
        Value::Array(values) if values.len() == 1 => number(&values[0]),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_keeps_the_density_of_sparse_slots() {
        for keys in [3, 115, 5_000] {
            let rest = Vec::from_iter(extrapolated(100..=1_099, 100, (keys, keys * 50)));
            let sum = |of: fn(&SlotContents) -> u64| rest.iter().map(of).sum::<u64>();
            assert_eq!((sum(|it| it.keys), sum(|it| it.bytes)), (keys * 10, keys * 500));
        }
    }
}
