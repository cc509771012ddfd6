//! Moves slots key by key. The target marks a slot as *importing*, and the source as *migrating*: the source answers
//! for the keys that it still has, and redirects clients to the target for the others. `MIGRATE` moves the keys. Finally
//! the target and then the source learn the slot's new owner.
//!
//! To hide the round trips, slots go through these stages in small groups. While one group is emptied, the one before it
//! is handed over, the next is opened, and the one after that is measured. Only one `MIGRATE` is sent at a time: the
//! source serves no client while it waits for a silent target, and would wait once for each.
//!
//! Every stage can be repeated, so a migration can continue from wherever it stopped. If source and target both have a
//! key, the source's copy wins, because the source answers for every key that it has. [`open_slots`](super::open_slots)
//! keeps this true after the source is replaced.

mod group;
mod stages;

use std::collections::VecDeque;
use std::time::Duration;

use async_trait::async_trait;
use redis::Cmd;
use tokio::time::Instant;

use self::group::{Slot, take_group, width_for};
use self::stages::Stages;
use super::migrate::foreign_slot;
use super::topology::resolve;
use super::{Redis, databases};
use crate::link::NodeConnections;
use crate::migration::{Carried, Mover, Report, Sent, Transfer};
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::slots::SlotSet;

/// A slot migration moves its keys in time slices of this length. After each slice, control returns to the caller.
pub(super) const SLICE: Duration = Duration::from_millis(300);
/// The most slots of one time slice.
const SLOTS_IN_A_SLICE: usize = 1_024;
/// The most slots that are open at once: one group that is opened, one that is emptied, and one that is handed over.
pub(super) const MOST_OPEN: usize = 3 * group::SLOTS_AT_ONCE;

/// Moves slots key by key.
pub(super) struct KeyByKey<'a>(pub(super) &'a Redis);

#[async_trait]
impl Mover for KeyByKey<'_> {
    async fn report(&self, transfer: &Transfer) -> Report {
        self.0.claims(transfer).await
    }

    async fn send(&self, permit: &Permit<Transfer>) -> Result<Sent, NodeError> {
        let transfer = permit.transfer();
        let (conflicts, ()) =
            tokio::try_join!(self.0.reopen_slots(transfer), self.0.check_databases(transfer))?;
        // Conflicts are returned at once, so that a later failure cannot hide them.
        let keys = match conflicts {
            0 => self.0.key_by_key(transfer, &transfer.slots.into()).await?,
            _ => 0,
        };
        Ok(Sent::Carried(Carried { keys, conflicts }))
    }

    /// Closes the open slots of which no key has moved, and goes on with the others.
    async fn call_off(&self, permit: &Permit<Transfer>) -> Result<Carried, NodeError> {
        let transfer = permit.transfer();
        let conflicts = self.0.reopen_slots(transfer).await?;
        if conflicts > 0 {
            return Ok(Carried { keys: 0, conflicts });
        }
        let rest = self.0.close_untouched(transfer).await?;
        Ok(Carried { keys: self.0.key_by_key(transfer, &rest).await?, conflicts })
    }
}

impl Redis {
    /// Moves keys of `slots` with `MIGRATE` for one time slice, and returns their number. Only a big slot can stay open
    /// until the next call.
    pub(super) async fn key_by_key(
        &self,
        transfer: &Transfer,
        slots: &SlotSet,
    ) -> Result<u64, NodeError> {
        if slots.is_empty() {
            return Ok(0);
        }
        let mut counted = self.counted(transfer, slots).await?;
        let host = resolve(&transfer.target.addr).await?;
        let stages = Stages { redis: self, transfer, host, deadline: Instant::now() + SLICE };
        let (mut measured, mut open, mut emptied) =
            (VecDeque::new(), Vec::<Slot>::new(), Vec::new());
        let (mut keys, mut width, mut has_begun) = (0, width_for(SLICE), false);
        loop {
            // A big slot goes alone: its keys take long, and the source answers nothing else meanwhile.
            let goes_on = (!has_begun || Instant::now() < stages.deadline)
                && !open.iter().any(|it| it.is_big);
            let is_idle = open.is_empty() && emptied.is_empty();
            let may_open =
                goes_on && measured.front().is_some_and(|it: &Slot| is_idle || !it.is_big);
            let next = if may_open { take_group(&mut measured, width) } else { Vec::new() };
            let may_measure = goes_on && measured.is_empty() && !next.iter().any(|it| it.is_big);
            let upcoming = if may_measure { take_group(&mut counted, width) } else { Vec::new() };
            if is_idle && next.is_empty() && upcoming.is_empty() {
                break;
            }
            has_begun |= !next.is_empty();
            let (sent, closed, opened, upcoming) = tokio::join!(
                stages.empty(&open),
                stages.hand_over(&emptied),
                stages.open(&next),
                stages.measure(upcoming)
            );
            let (sent, (), (), upcoming) = (sent?, closed?, opened?, upcoming?);
            keys += sent.keys;
            if !sent.is_empty {
                break;
            }
            width = sent.pace.map_or(width, width_for);
            measured.extend(upcoming);
            emptied = std::mem::replace(&mut open, next);
        }
        Ok(keys)
    }

    /// The first of `slots`, up to one that belongs to neither end. Fails if that is the first.
    async fn counted(
        &self,
        transfer: &Transfer,
        slots: &SlotSet,
    ) -> Result<VecDeque<Slot>, NodeError> {
        let numbers = Vec::from_iter(slots.iter().take(SLOTS_IN_A_SLICE));
        let ((source, target), info, counts) = tokio::try_join!(
            self.both_views(transfer),
            self.ask::<String>(&transfer.source, &["INFO", "keyspace"]),
            self.links.within::<Vec<u64>>(
                &transfer.source,
                0,
                Vec::from_iter(numbers.iter().copied().map(count_keys))
            ),
        )?;
        let has_other_databases = databases(&info).into_iter().any(|it| it > 0);
        let mut counted = VecDeque::new();
        for (slot, keys) in numbers.into_iter().zip(counts) {
            let at_source = source.owner(slot) == Some(&transfer.source_id);
            if !at_source && source.owner(slot) != Some(&transfer.target_id) {
                if !counted.is_empty() {
                    break;
                }
                return Err(foreign_slot(slot, &source));
            }
            let at_target = target.owner(slot) == Some(&transfer.target_id);
            let keys = if at_source { keys } else { 0 };
            // Only database 0 is measured beforehand.
            counted.push_back(Slot {
                number: slot,
                at_source,
                at_target,
                keys,
                is_big: has_other_databases,
                ..Slot::default()
            });
        }
        Ok(counted)
    }

    /// How many keys of some slots a node has in one of its databases.
    pub(super) async fn keys_in(
        &self,
        node: &NodeAccess,
        database: u32,
        slots: &SlotSet,
    ) -> Result<u64, NodeError> {
        let counts = count_by_slot(&self.links, node, database, slots).await?;
        Ok(counts.iter().map(|(_, keys)| keys).sum())
    }
}

/// Those of `slots` in which a node has keys of one database, each with their number.
pub(super) async fn count_by_slot(
    links: &NodeConnections,
    node: &NodeAccess,
    database: u32,
    slots: &SlotSet,
) -> Result<Vec<(u16, u64)>, NodeError> {
    if slots.is_empty() {
        return Ok(vec![]);
    }
    let counts: Vec<u64> =
        links.within(node, database, Vec::from_iter(slots.iter().map(count_keys))).await?;
    Ok(slots.iter().zip(counts).filter(|(_, keys)| *keys > 0).collect())
}

/// A `MIGRATE` to `target`, whose IP address is `host`, without its keys.
pub(super) fn migrate_to(host: &str, target: &NodeAccess, database: u32, patience_ms: u64) -> Cmd {
    let mut migrate = Cmd::new();
    migrate.arg("MIGRATE").arg(host).arg(target.addr.port()).arg("").arg(database).arg(patience_ms);
    match (&target.username, &target.password) {
        (Some(username), Some(password)) => {
            _ = migrate.arg("AUTH2").arg(username).arg(password.as_str())
        }
        (None, Some(password)) => _ = migrate.arg("AUTH").arg(password.as_str()),
        (_, None) => {}
    }
    migrate
}

pub(super) fn count_keys(slot: u16) -> Cmd {
    let mut count = Cmd::new();
    count.arg("CLUSTER").arg("COUNTKEYSINSLOT").arg(slot);
    count
}
