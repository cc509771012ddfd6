//! What is sent to the two masters for a group of slots in each stage of its move.

use std::time::Duration;

use redis::{Value, from_redis_value_ref};
use tokio::time::Instant;

use super::group::{Batch, KEYS_AT_ONCE, Slot};
use super::{count_keys, migrate_to};
use crate::info::databases;
use crate::link::command;
use crate::migration::Transfer;
use crate::names::NodeId;
use crate::node::{NodeAccess, NodeError};
use crate::redis::Redis;
use crate::redis::contents::{FEW_SAMPLES, memory_usage};
use crate::redis::open_slots::set_slot;

/// The minimum and maximum timeout of `MIGRATE`, during which the source serves no client. The timeout grows with the
/// batch's size, because a target that receives a huge key does not answer until it has the whole key.
const SILENCE_MS: (u64, u64) = (1_500, 20_000);
const BYTES_PER_MS: u64 = 8 << 10;
/// The size below which a slot is not measured a second time.
const SMALL_BYTES: u64 = 256 << 10;
/// The error code with which `MIGRATE` fails if the target node already has one of the keys.
const BUSY_KEY: &str = "BUSYKEY";
/// Part of the error that a migration's source node returns when it is told to give up a slot that still has keys.
const HAS_KEYS: &str = "still hold keys";

/// What has become of the keys of a group.
pub(super) struct Sent {
    pub(super) keys: u64,
    /// Whether the source has no key of the group any more, in any database.
    pub(super) is_empty: bool,
    /// How long the quickest `MIGRATE` took, if any was needed. The others have also waited for the other stages, which
    /// costs a narrow group as much as a wide one.
    pub(super) pace: Option<Duration>,
}

/// The stages of one time slice of a transfer.
pub(super) struct Stages<'a> {
    pub(super) redis: &'a Redis,
    pub(super) transfer: &'a Transfer,
    /// The target's IP address.
    pub(super) host: String,
    pub(super) deadline: Instant,
}

impl Stages<'_> {
    /// Lists and measures the first keys of each slot. This precedes the opening, so that slots are open for less time.
    pub(super) async fn measure(&self, mut group: Vec<Slot>) -> Result<Vec<Slot>, NodeError> {
        let mut filled = Vec::from_iter(group.iter_mut().filter(|it| it.keys > 0));
        let lists = self.list(0, &Vec::from_iter(filled.iter().map(|it| it.number))).await?;
        let listed = Vec::from_iter(lists.iter().map(Vec::len));
        let known = filled.iter().zip(&listed).map(|(it, keys)| self.known_bytes(it.number, *keys));
        let batches = match known.collect::<Option<Vec<u64>>>() {
            Some(sizes) => {
                let whole = |(keys, bytes)| Batch { database: 0, keys, bytes };
                lists.into_iter().zip(sizes).map(whole).collect()
            }
            None => self.batches(0, lists).await?,
        };
        for ((slot, batch), listed) in filled.iter_mut().zip(batches).zip(listed) {
            slot.measured(batch, listed);
        }
        Ok(group)
    }

    /// The size of a slot that was small when its step was measured, and has no more keys now.
    fn known_bytes(&self, slot: u16, keys: usize) -> Option<u64> {
        let measured = &self.transfer.measured;
        let found = &measured[measured.binary_search_by_key(&slot, |it| it.slot).ok()?];
        (found.biggest_key_bytes > 0 && found.bytes < SMALL_BYTES && keys as u64 <= found.keys)
            .then_some(found.bytes)
    }

    pub(super) async fn open(&self, group: &[Slot]) -> Result<(), NodeError> {
        let Transfer { source, source_id, target, target_id, .. } = self.transfer;
        self.set_slots(target, numbers(group, |it| !it.at_target), "IMPORTING", source_id).await?;
        self.set_slots(source, numbers(group, |it| it.at_source), "MIGRATING", target_id).await
    }

    /// Moves the keys of an open group. For a big slot, it stops at the deadline.
    pub(super) async fn empty(&self, group: &[Slot]) -> Result<Sent, NodeError> {
        let slots = numbers(group, |it| it.at_source);
        let batches =
            Vec::from_iter(group.iter().map(|it| &it.batch).filter(|it| !it.keys.is_empty()));
        let (mut keys, mut is_empty, mut pace) = (0, slots.is_empty(), None);
        for (at, batch) in batches.iter().enumerate() {
            let counted = if at + 1 == batches.len() { &slots[..] } else { &[] };
            let began = Instant::now();
            is_empty = self.migrate(batch, counted).await?;
            pace = Some(began.elapsed().min(pace.unwrap_or(Duration::MAX)));
            keys += batch.keys.len() as u64;
        }
        let is_late =
            |keys| keys > 0 && group.iter().any(|it| it.is_big) && Instant::now() > self.deadline;
        while !is_empty && !is_late(keys) {
            let Some(batch) = self.next_batch(&slots).await? else {
                is_empty = true;
                break;
            };
            is_empty = self.migrate(&batch, &slots).await?;
            keys += batch.keys.len() as u64;
        }
        Ok(Sent { keys, is_empty, pace })
    }

    /// Tells the target and then the source that an emptied group belongs to the target. If the source has found keys
    /// after all, its slot stays open, and the next time slice moves them.
    pub(super) async fn hand_over(&self, group: &[Slot]) -> Result<(), NodeError> {
        let Transfer { source, target, target_id, .. } = self.transfer;
        self.set_slots(target, numbers(group, |it| !it.at_target), "NODE", target_id).await?;
        match self.set_slots(source, numbers(group, |_| true), "NODE", target_id).await {
            Err(NodeError::Refused(reason)) if reason.contains(HAS_KEYS) => Ok(()),
            answer => answer,
        }
    }

    async fn set_slots(
        &self,
        node: &NodeAccess,
        slots: Vec<u16>,
        state: &str,
        other: &NodeId,
    ) -> Result<(), NodeError> {
        match Vec::from_iter(slots.into_iter().map(|slot| set_slot(slot, state, other))) {
            commands if commands.is_empty() => Ok(()),
            commands => self.redis.slot_links.run(node, commands).await,
        }
    }

    /// The first keys of each slot in a database of the source.
    async fn list(&self, database: u32, slots: &[u16]) -> Result<Vec<Vec<Vec<u8>>>, NodeError> {
        let list = |slot: &u16| {
            command(&["CLUSTER", "GETKEYSINSLOT", &slot.to_string(), &KEYS_AT_ONCE.to_string()])
        };
        match slots {
            [] => Ok(Vec::new()),
            _ => {
                self.redis
                    .links
                    .within(&self.transfer.source, database, Vec::from_iter(slots.iter().map(list)))
                    .await
            }
        }
    }

    /// The first batch out of each list of keys.
    async fn batches(
        &self,
        database: u32,
        lists: Vec<Vec<Vec<u8>>>,
    ) -> Result<Vec<Batch>, NodeError> {
        let commands =
            Vec::from_iter(lists.iter().flatten().map(|key| memory_usage(key, FEW_SAMPLES)));
        let count = commands.len();
        let sizes = match count {
            0 => Vec::new(),
            _ => match self.redis.links.within(&self.transfer.source, database, commands).await {
                // If the user may not run `MEMORY USAGE`, move one key at a time, as if each were huge.
                Err(NodeError::Refused(_)) => vec![Some(u64::MAX); count],
                sizes => sizes?,
            },
        };
        let mut sizes = sizes.into_iter();
        let batch = |keys: Vec<_>| {
            let own = Vec::from_iter(sizes.by_ref().take(keys.len()));
            Batch::of(database, keys, &own)
        };
        Ok(lists.into_iter().map(batch).collect())
    }

    /// Some keys that are left in open slots, from any database.
    async fn next_batch(&self, slots: &[u16]) -> Result<Option<Batch>, NodeError> {
        let keyspace = self.redis.ask::<String>(&self.transfer.source, &["INFO", "keyspace"]);
        let (info, mut lists) = tokio::try_join!(keyspace, self.list(0, slots))?;
        let (mut others, mut database) = (databases(&info).into_iter().filter(|it| *it > 0), 0);
        loop {
            if let Some(keys) = lists.into_iter().find(|it| !it.is_empty()) {
                return Ok(self.batches(database, vec![keys]).await?.pop());
            }
            let Some(other) = others.next() else {
                return Ok(None);
            };
            (database, lists) = (other, self.list(other, slots).await?);
        }
    }

    /// Moves a batch. Returns whether that has certainly left the slots `counted` empty, which the same request finds out.
    async fn migrate(&self, batch: &Batch, counted: &[u16]) -> Result<bool, NodeError> {
        let Transfer { source, target, .. } = self.transfer;
        let patience_ms = SILENCE_MS.0.saturating_add(batch.bytes / BYTES_PER_MS).min(SILENCE_MS.1);
        let ends = [source.addr.clone(), target.addr.clone()];
        let _batch = self.redis.batches.begin(ends, Duration::from_millis(patience_ms));
        let migrate = migrate_to(&self.host, target, batch.database, patience_ms);
        let send = async |options: &[&str]| {
            let mut commands = vec![migrate.clone()];
            commands[0].arg(options).arg("KEYS").arg(&batch.keys);
            commands.extend((!counted.is_empty()).then(|| command(&["INFO", "keyspace"])));
            commands.extend(counted.iter().copied().map(count_keys));
            self.redis.slow_links.within::<Vec<Value>>(source, batch.database, commands).await
        };
        // Try without `REPLACE` first: after a timeout, the keys may arrive much later, and must not overwrite newer
        // values then.
        let answers = match send(&[]).await {
            Err(NodeError::Refused(reason)) if reason.contains(BUSY_KEY) => {
                send(&["REPLACE"]).await?
            }
            sent => sent?,
        };
        let [_, info, counts @ ..] = &answers[..] else {
            return Ok(false);
        };
        let has_no_other =
            |info: String| databases(&info).into_iter().all(|it| it == batch.database);
        Ok(from_redis_value_ref(info).is_ok_and(has_no_other)
            && counts.iter().all(|it| *it == Value::Int(0)))
    }
}

fn numbers(group: &[Slot], is_wanted: fn(&Slot) -> bool) -> Vec<u16> {
    group.iter().filter(|it| is_wanted(it)).map(|it| it.number).collect()
}
