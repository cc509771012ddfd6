//! Moves slots key by key, one slot after the other. The target marks the slot as *importing*, and the source as
//! *migrating*: the source answers for the keys that it still has, and redirects clients to the target for the others.
//! `MIGRATE` moves the keys. Finally the target and then the source learn the slot's new owner.
//!
//! Every step can be repeated, so a migration can continue from wherever it stopped. If source and target both have a
//! key, the source's copy wins, because the source answers for every key that it has. [`open_slots`](super::open_slots)
//! keeps this true after the source is replaced.

use std::time::Duration;

use portolan_types::{Message, message};
use redis::{Cmd, Pipeline, Value};
use tokio::time::Instant;

use super::contents::memory_usage;
use super::topology::resolve;
use super::view::GossipView;
use super::{Redis, databases};
use crate::migration::{Migration, MigrationState, Transfer};
use crate::node::{NodeAccess, NodeError};
use crate::slots::{SlotRange, SlotSet};

/// A slot migration moves its keys in time slices of this length. After each slice, control returns to the caller.
pub(super) const SLICE: Duration = Duration::from_millis(300);
/// How many keys one `MIGRATE` moves. Source and target are blocked meanwhile.
const KEYS_AT_ONCE: usize = 100;
/// The most bytes that one `MIGRATE` moves, unless it moves a single key.
const BYTES_AT_ONCE: u64 = 4 << 20;
/// The minimum and maximum timeout of `MIGRATE`, during which the source serves no client. The timeout grows with the
/// batch's size, because a target that receives a huge key does not answer until it has the whole key.
const SILENCE_MS: (u64, u64) = (1_500, 20_000);
const BYTES_PER_MS: u64 = 8 << 10;
/// The error code with which `MIGRATE` fails if the target node already has one of the keys.
const BUSY_KEY: &str = "BUSYKEY";
/// Part of the error that a migration's source node returns when it is told to give up a slot that still has keys.
const HAS_KEYS: &str = "still hold keys";

/// The result of working on one slot for one time slice.
pub(super) struct SlotProgress {
    keys: u64,
    /// Whether the migration's target node has all keys of the slot, and both source and target know that.
    is_whole: bool,
}

impl Redis {
    /// Moves keys of `slots` (all or some of a migration's slots) with `MIGRATE`, until a short time limit is reached.
    pub(super) async fn key_by_key(
        &self,
        transfer: &Transfer,
        slots: &SlotSet,
    ) -> Result<Migration, NodeError> {
        let (source, target) = self.both_views(transfer).await?;
        let deadline = Instant::now() + SLICE;
        let (mut moved, mut keys) = (SlotSet::default(), 0);
        // This function moves only `slots`, key by key. If the transfer has further slots, report it as still running:
        // the server's atomic slot migration moves those later.
        let mut state = match *slots == transfer.slots.into() {
            true => MigrationState::Succeeded,
            false => MigrationState::Running,
        };
        for slot in slots.iter() {
            if Instant::now() > deadline {
                state = MigrationState::Running;
                break;
            }
            let progress = self.move_slot(transfer, slot, &source, &target, deadline).await?;
            keys += progress.keys;
            if !progress.is_whole {
                state = MigrationState::Running;
                break;
            }
            if let Some(slot) = SlotRange::single(slot) {
                moved.insert(slot);
            }
        }
        Ok(Migration {
            moved,
            keys: Some(keys),
            ..Migration::new(transfer.slots, transfer.target_id.clone(), state)
        })
    }

    /// Moves one slot, as far as time allows.
    pub(super) async fn move_slot(
        &self,
        transfer: &Transfer,
        slot: u16,
        source: &GossipView,
        target: &GossipView,
        deadline: Instant,
    ) -> Result<SlotProgress, NodeError> {
        let (from, to) = (transfer.source_id.as_str(), transfer.target_id.as_str());
        let number = slot.to_string();
        let at_source = source.owner(slot) == Some(&transfer.source_id);
        let at_target = target.owner(slot) == Some(&transfer.target_id);
        if !at_source && source.owner(slot) != Some(&transfer.target_id) {
            return Err(NodeError::Refused(message!(
                "node-slot-belongs-source-sees",
                "slot {slot} belongs to {owner}, as the source sees it",
                owner = source
                    .owner(slot)
                    .map_or(message!("access-nobody", "nobody"), Message::verbatim)
            )));
        }
        let mut keys = 0;
        if !at_target {
            let words = ["CLUSTER", "SETSLOT", &number, "IMPORTING", from];
            self.execute(&transfer.target, &words).await?;
        }
        if at_source {
            let words = ["CLUSTER", "SETSLOT", &number, "MIGRATING", to];
            self.execute(&transfer.source, &words).await?;
            loop {
                let progress = self.move_keys(transfer, slot).await?;
                keys += progress;
                if progress == 0 {
                    break;
                }
                if Instant::now() > deadline {
                    let is_whole = false;
                    return Ok(SlotProgress { keys, is_whole });
                }
            }
        }
        let words = ["CLUSTER", "SETSLOT", &number, "NODE", to];
        if !at_target {
            self.execute(&transfer.target, &words).await?;
        }
        match self.execute(&transfer.source, &words).await {
            Err(NodeError::Refused(reason)) if reason.contains(HAS_KEYS) => {
                // The source still has keys in the slot. The next call moves them.
                let is_whole = false;
                return Ok(SlotProgress { keys, is_whole });
            }
            answer => answer?,
        }
        let is_whole = true;
        Ok(SlotProgress { keys, is_whole })
    }

    /// Moves some keys of a slot and returns how many; 0 if there are none left in any database.
    async fn move_keys(&self, transfer: &Transfer, slot: u16) -> Result<u64, NodeError> {
        // Ask for the list of databases and for the slot's keys in database 0 in one pipeline. Most servers use only
        // database 0, so this usually saves a round trip for each slot.
        let mut look = Pipeline::new();
        look.cmd("INFO").arg("keyspace");
        look.add_command(keys_in_slot(slot));
        let (info, keys): (String, Vec<Vec<u8>>) =
            self.links.ask_all(&transfer.source, &look).await?;
        if !keys.is_empty() {
            return self.move_keys_of_database(transfer, 0, keys).await;
        }
        for database in databases(&info).into_iter().filter(|at| *at > 0) {
            let list = [keys_in_slot(slot)];
            let (keys,): (Vec<Vec<u8>>,) =
                self.links.within(&transfer.source, database, list).await?;
            if !keys.is_empty() {
                return self.move_keys_of_database(transfer, database, keys).await;
            }
        }
        Ok(0)
    }

    async fn move_keys_of_database(
        &self,
        transfer: &Transfer,
        database: u32,
        mut keys: Vec<Vec<u8>>,
    ) -> Result<u64, NodeError> {
        let source = &transfer.source;
        let size = |key: &Vec<u8>| memory_usage(key);
        // A size is `None` for a key that has expired or was deleted meanwhile.
        let sizes: Vec<Option<u64>> =
            match self.links.within(source, database, keys.iter().map(size)).await {
                // If the user may not run `MEMORY USAGE`, move one key at a time, as if each were huge.
                Err(NodeError::Refused(_)) => vec![Some(u64::MAX)],
                sizes => sizes?,
            };
        keys.truncate(batch_size(&sizes));
        let bytes: u64 = sizes.iter().take(keys.len()).flatten().sum();
        let patience_ms = SILENCE_MS.0.saturating_add(bytes / BYTES_PER_MS).min(SILENCE_MS.1);
        let ends = [source.addr.clone(), transfer.target.addr.clone()];
        let _batch = self.batches.begin(ends, Duration::from_millis(patience_ms));
        let mut migrate = Cmd::new();
        migrate
            .arg("MIGRATE")
            .arg(resolve(&transfer.target.addr).await?)
            .arg(transfer.target.addr.port())
            .arg("")
            .arg(database)
            .arg(patience_ms);
        match (&transfer.target.username, &transfer.target.password) {
            (Some(username), Some(password)) => {
                migrate.arg("AUTH2").arg(username).arg(password.as_str());
            }
            (None, Some(password)) => {
                migrate.arg("AUTH").arg(password.as_str());
            }
            (_, None) => {}
        }
        let send = async |options: &[&str]| {
            let mut migrate = migrate.clone();
            migrate.arg(options).arg("KEYS").arg(&keys);
            self.slow_links.within::<(Value,)>(source, database, [migrate]).await
        };
        // Try without `REPLACE` first: after a timeout, the keys may arrive much later, and must not overwrite newer
        // values then.
        match send(&[]).await {
            Err(NodeError::Refused(reason)) if reason.contains(BUSY_KEY) => {
                send(&["REPLACE"]).await?
            }
            sent => sent?,
        };
        Ok(keys.len() as u64)
    }

    /// How many keys of some slots a node has in one of its databases.
    pub(super) async fn keys_in(
        &self,
        node: &NodeAccess,
        database: u32,
        slots: &SlotSet,
    ) -> Result<u64, NodeError> {
        let count = |slot: u16| {
            let mut count = Cmd::new();
            count.arg("CLUSTER").arg("COUNTKEYSINSLOT").arg(slot);
            count
        };
        let counts: Vec<u64> = self.links.within(node, database, slots.iter().map(count)).await?;
        Ok(counts.iter().sum())
    }
}

fn keys_in_slot(slot: u16) -> Cmd {
    let mut list = Cmd::new();
    list.arg("CLUSTER").arg("GETKEYSINSLOT");
    list.arg(slot).arg(KEYS_AT_ONCE);
    list
}

/// How many of the keys with these sizes fit into one `MIGRATE`; at least one.
fn batch_size(sizes: &[Option<u64>]) -> usize {
    let mut sum = 0;
    let fitting = sizes.iter().take_while(|size| {
        sum += size.unwrap_or(0);
        sum <= BYTES_AT_ONCE
    });
    fitting.count().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_keys_go_alone() {
        const HUGE: Option<u64> = Some(257 << 20);
        assert_eq!(batch_size(&[Some(50); 100]), 100);
        assert_eq!(batch_size(&[HUGE, Some(50)]), 1);
        assert_eq!(batch_size(&[Some(50), None, HUGE]), 2);
        assert_eq!(batch_size(&[Some(1 << 20); 100]), 4);
    }
}
