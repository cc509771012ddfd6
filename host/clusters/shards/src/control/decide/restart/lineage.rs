//! What the probes of Redis and Valkey say about the data of a master that was restarted.
//!
//! A snapshot (RDB) records its replication id and offset. An append-only file does not, but it receives the same
//! writes as the replicas. Its size therefore proves which writes it has, as long as the new process has appended
//! nothing.
//!
//! Whether the restarted master is replaced depends on whether it has accepted a write since the restart. If not, a
//! failover costs nothing, so it is replaced unless its data is proven complete. Otherwise a failover loses the new
//! writes, so it is replaced only if a replica proves that data was lost.

use portolan_engine::{
    DataUnit, KeyComparison, Lineage, PING_BYTES, Probe, SHORTEST_WRITE, SinceStart,
};

use crate::control::health::DataReading;

/// The least amount of data that a restarted master is missing, with its unit. A count of 0 means that data may be
/// missing, but the amount is unknown.
pub(super) type Amount = (u64, DataUnit);

pub(super) const IN_DOUBT: Amount = (0, DataUnit::Writes);

/// The evidence about a restarted Redis or Valkey master.
#[derive(Clone, Copy)]
pub(crate) struct Restarted<'a> {
    pub(crate) now: &'a Lineage,
    /// The master's replication offset.
    pub(crate) sequence: u64,
    /// What the master reported about its data in the last probe before its restart.
    pub(crate) known: Option<&'a DataReading>,
    pub(crate) since_start: Option<SinceStart>,
    /// Whether a migration may have moved keys away from the master since the last probe before its restart.
    pub(crate) has_migrated: bool,
}

impl Restarted<'_> {
    /// How much data the master has lost since the last probe before its restart.
    pub(super) fn lost(self) -> Option<Amount> {
        let (known, is) = (self.known?, self.now);
        let was = known.lineage.as_ref()?;
        let keys = (self.fewer_keys(was), DataUnit::Keys);
        let lost = match self.retained(&was.id) {
            // The restarted master has lost data if it has both fewer keys and a shorter append-only file. Fewer keys
            // alone can come from expiry or deletion. A shorter file alone can come from a rewrite.
            None if self.cut_off(was).is_some() => {
                (was.keys.saturating_sub(is.keys), DataUnit::Keys)
            }
            None if keys.0 * 2 > was.keys
                && keys.0 > self.activity().removals
                && !self.has_migrated =>
            {
                keys
            }
            None => return None,
            Some(retained) if retained > 0 && retained >= known.written => return None,
            // A replication offset that is lower than before the restart does not prove data loss, because the master's
            // pings advance the offset too. Report a loss only if keys are missing or there were unsaved writes as
            // well.
            Some(_) if keys.0 > 0 && (keys.0 * 2 > was.keys || was.unsaved > 0) => keys,
            Some(retained) if was.unsaved > 0 && was.keys > 0 => {
                (known.written.saturating_sub(retained), DataUnit::Bytes)
            }
            Some(_) => return None,
        };
        let is_inflated = self.has_migrated && lost.1 == DataUnit::Keys;
        (lost.0 > 0).then_some(if is_inflated { IN_DOUBT } else { lost })
    }

    /// How much of a replica's data the restarted master lacks, or may lack. If the master has accepted writes since
    /// its restart, the replica's keys are looked up on it. `compared` is the result of that lookup.
    pub(crate) fn lacks(self, replica: &Probe, compared: Option<KeyComparison>) -> Option<Amount> {
        let (theirs, sequence) = (replica.lineage.as_ref()?, replica.sequence);
        let keys = Some((self.fewer_keys(theirs), DataUnit::Keys)).filter(|(more, _)| *more > 0);
        if theirs.id == self.now.id {
            return None;
        }
        let Some((known, was)) = self.known.and_then(|it| Some((it, it.lineage.as_ref()?))) else {
            // Check whether the master restarted from a snapshot that is older than the last failover. If so, keys that
            // exist only on the replica count as lost.
            let forks = self.now.parent.as_ref().zip(theirs.parent.as_ref());
            let went_back =
                forks.is_some_and(|(ours, theirs)| ours.0 == theirs.0 && ours.1 < theirs.1);
            return keys.filter(|_| self.now.keys == 0 || went_back);
        };
        let has_all = sequence >= known.written && theirs.is_related_to(was);
        match self.retained(&theirs.id).max(self.retained(&was.id)) {
            None if has_all && compared.is_some() && self.lost().is_none() => {
                self.proven_loss(known, replica, compared?)
            }
            // The master may have fewer keys than its replica without any data loss. After a slot migration, it deletes
            // the migrated keys, and the replica may not have received those deletions yet.
            None if self.has_migrated && self.now.log_growth(was) > Some(0) => {
                (has_all && !self.has_logged(known, replica)).then_some(IN_DOUBT)
            }
            None if has_all => keys
                .or(self.cut_off(was).map(|bytes| (bytes, DataUnit::Bytes)))
                .or((!self.has_logged(known, replica)).then_some(IN_DOUBT)),
            // This replica is outdated, so keys that the master lacks may have been deleted on purpose. Count them as
            // lost only if the master has under half the keys that it had before its restart.
            None => keys.filter(|_| self.now.keys * 2 < was.keys),
            Some(0) if theirs.keys == 0 && self.now.keys == 0 => None,
            Some(retained) if sequence > retained => {
                keys.or(Some((sequence - retained, DataUnit::Bytes)))
            }
            Some(0) => keys,
            Some(_) => None,
        }
    }

    /// A lower bound for the bytes that clients have written to the master since its restart.
    pub(super) fn taken(self) -> u64 {
        self.activity().writes.saturating_mul(SHORTEST_WRITE)
    }

    fn activity(self) -> SinceStart {
        self.since_start.unwrap_or_default()
    }

    /// Counts the keys that the restarted master has certainly lost. It counts the keys of `replica` that are missing
    /// or different on the master. Then it subtracts as many as the master's writes since the restart could have
    /// changed.
    fn proven_loss(
        self,
        known: &DataReading,
        replica: &Probe,
        compared: KeyComparison,
    ) -> Option<Amount> {
        let SinceStart { writes, removals, wide_writes, dropped_keys, .. } = self.activity();
        let found = compared.found;
        let absent = found
            .absent
            .max(replica.lineage.as_ref()?.lasting_keys().saturating_sub(self.now.keys));
        let vanished = absent.saturating_sub(dropped_keys);
        let streamed = replica.written().saturating_sub(known.sequence);
        let is_short = self.grown(known).is_none_or(|grown| grown < streamed);
        // Rule out two false alarms. Pub/Sub messages are replicated but not written to the append-only file, which
        // makes the file look truncated. And a key that the master deleted just before its restart may still exist on
        // the replica.
        let publishes = compared.replayed.is_none_or(|it| it.messages > 0);
        let deletes = self.has_migrated || compared.replayed.is_none_or(|it| it.removals > 0);
        let changed = match is_short && (!publishes || wide_writes == 0) {
            true => (vanished + found.different).saturating_sub(writes),
            false => 0,
        };
        let is_absence_a_loss = removals == 0 && (!deletes || is_short && !publishes);
        let lost = if is_absence_a_loss { changed.max(vanished) } else { changed };
        (lost > 0).then_some((lost, DataUnit::Keys))
    }

    /// By how many bytes the master's append-only file has grown since the last probe before its restart.
    fn grown(self, known: &DataReading) -> Option<u64> {
        self.now.log_growth(known.lineage.as_ref()?)?.try_into().ok()
    }

    /// Whether the restarted master's append-only file holds everything that the master sent to `replica`. The file
    /// must have grown by as much as the replica's replication offset has. Both are measured from the last probe before
    /// the restart.
    fn has_logged(self, known: &DataReading, replica: &Probe) -> bool {
        let (Some(grown), Some(since_start)) = (self.grown(known), self.since_start) else {
            return false;
        };
        let streamed = replica.written().saturating_sub(known.sequence);
        // Treat the master as idle if the replica's replication offset grew only by the master's pings. Allow for many
        // pings, because a new leader compares with an offset that was stored long ago.
        let was_idle = streamed <= PING_BYTES || grown == 0 && streamed.is_multiple_of(PING_BYTES);
        // The append-only file must have grown as much as the replica's offset. It may fall short by exactly one ping,
        // because pings are not logged. Any other shortfall may mean that a command was cut off.
        let is_covered = since_start.dropped_keys == 0
            && [0, PING_BYTES].contains(&streamed.saturating_sub(grown));
        since_start.writes == 0 && (was_idle || is_covered)
    }

    /// The offset up to which the restarted master's snapshot contains the replication stream `id`. `None` if the
    /// master loaded an append-only file, which records no offset.
    fn retained(self, id: &str) -> Option<u64> {
        // A server that is configured as a replica goes on under the id of its snapshot.
        if self.now.id == id && !self.now.is_logged {
            return Some(self.sequence);
        }
        let parent = self.now.parent.as_ref().filter(|(parent, _)| parent == id);
        (!self.now.is_logged).then(|| parent.map_or(0, |(_, sequence)| *sequence))
    }

    /// How many fewer keys the restarted master has than `other`. Keys with a time to live may have expired, so they
    /// count only if the master started empty, without a data file.
    fn fewer_keys(self, other: &Lineage) -> u64 {
        match self.now.keys == 0 && !self.now.is_logged && self.now.parent.is_none() {
            true => other.keys,
            false => other.lasting_keys().saturating_sub(self.now.lasting_keys()),
        }
    }

    /// By how many bytes the master's append-only file has become shorter.
    fn cut_off(self, was: &Lineage) -> Option<u64> {
        self.now.log_growth(was).filter(|it| *it < 0).map(i64::unsigned_abs)
    }
}
