//! What the probes of Redis and Valkey say about the data of a master that was restarted.
//!
//! A snapshot names the history that it is of, and how far it goes. An append-only file does not. But it gets the same
//! writes as the replicas, so its size proves what it has, as long as the new process has added nothing.
//!
//! Until a master has taken a write, a failover costs nothing, so the master must prove its data. Afterwards a failover would give
//! up those writes, so the replica must prove the loss.

use portolan_engine::{KeyComparison, Lineage, PING_BYTES, Probe, SHORTEST_WRITE, SinceStart};

use crate::control::health::DataReading;

/// How much is missing, at least, and the unit. The count is 0 if something may be missing.
pub(super) type Amount = (u64, &'static str);

const IN_DOUBT: Amount = (0, "writes");

/// A replica whose keys were compared with those of its restarted master.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ComparedReplica {
    pub(crate) keys: KeyComparison,
    /// The commands that the replica has carried out, which show what the application does.
    pub(crate) replayed: Option<SinceStart>,
}

/// A master that was restarted.
#[derive(Clone, Copy)]
pub(crate) struct Restarted<'a> {
    pub(crate) now: &'a Lineage,
    /// The last reading of the process before.
    pub(crate) known: Option<&'a DataReading>,
    pub(crate) since_start: Option<SinceStart>,
    /// Whether a migration may have taken keys from it since that reading.
    pub(crate) has_migrated: bool,
}

impl Restarted<'_> {
    /// How much the master has lost since its last reading.
    pub(super) fn lost(self) -> Option<Amount> {
        let (known, is) = (self.known?, self.now);
        let was = known.lineage.as_ref()?;
        let keys = (self.fewer_keys(was), "keys");
        let lost = match self.retained(&was.id) {
            // Keys expire and are deleted, and a log is rewritten. Both at once are a loss.
            None if self.cut_off(was).is_some() => (was.keys.saturating_sub(is.keys), "keys"),
            None if keys.0 * 2 > was.keys
                && keys.0 > self.activity().removals
                && !self.has_migrated =>
            {
                keys
            }
            None => return None,
            Some(retained) if retained > 0 && retained >= known.written => return None,
            // Pings move the offset, too. A snapshot that was saved on the way down has all writes.
            Some(_) if keys.0 > 0 && (keys.0 * 2 > was.keys || was.unsaved > 0) => keys,
            Some(retained) if was.unsaved > 0 && was.keys > 0 => {
                (known.written.saturating_sub(retained), "bytes")
            }
            Some(_) => return None,
        };
        let is_inflated = self.has_migrated && lost.1 == "keys";
        (lost.0 > 0).then_some(if is_inflated { IN_DOUBT } else { lost })
    }

    /// How much a replica has that the master lacks, or cannot show that it has.
    /// `compared` says what became of the replica's keys at a master that has taken writes.
    pub(crate) fn lacks(
        self,
        replica: &Probe,
        compared: Option<ComparedReplica>,
    ) -> Option<Amount> {
        let (theirs, sequence) = (replica.lineage.as_ref()?, replica.sequence);
        let keys = Some((self.fewer_keys(theirs), "keys")).filter(|(more, _)| *more > 0);
        if theirs.id == self.now.id {
            return None;
        }
        let Some((known, was)) = self.known.and_then(|it| Some((it, it.lineage.as_ref()?))) else {
            // The master has loaded a snapshot from before the failover that the replica has followed.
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
            // A source logs that it has deleted migrated keys before its replicas hear of it.
            None if self.has_migrated && self.now.log_growth(was) > Some(0) => {
                (has_all && !self.has_logged(known, replica)).then_some(IN_DOUBT)
            }
            None if has_all => keys
                .or(self.cut_off(was).map(|bytes| (bytes, "bytes")))
                .or((!self.has_logged(known, replica)).then_some(IN_DOUBT)),
            // A replica that has been away for long has other keys, and they are not newer.
            None => keys.filter(|_| self.now.keys * 2 < was.keys),
            Some(0) if theirs.keys == 0 && self.now.keys == 0 => None,
            Some(retained) if sequence > retained => keys.or(Some((sequence - retained, "bytes"))),
            Some(0) => keys,
            Some(_) => None,
        }
    }

    /// How many bytes of writes the master has taken since its start, at least.
    pub(super) fn taken(self) -> u64 {
        self.activity().writes.saturating_mul(SHORTEST_WRITE)
    }

    fn activity(self) -> SinceStart {
        self.since_start.unwrap_or_default()
    }

    /// The keys of a replica whose absence or difference the master's new writes do not explain.
    fn proven_loss(
        self,
        known: &DataReading,
        replica: &Probe,
        compared: ComparedReplica,
    ) -> Option<Amount> {
        let SinceStart { writes, removals, wide_writes, dropped_keys, .. } = self.activity();
        let found = compared.keys.found;
        let absent = found
            .absent
            .max(replica.lineage.as_ref()?.lasting_keys().saturating_sub(self.now.keys));
        let vanished = absent.saturating_sub(dropped_keys);
        let streamed = replica.written().saturating_sub(known.sequence);
        let is_short = self.grown(known).is_none_or(|grown| grown < streamed);
        // Messages make a whole file look short, and a deletion that has reached no replica looks like a lost key.
        let publishes = compared.replayed.is_none_or(|it| it.messages > 0);
        let deletes = self.has_migrated || compared.replayed.is_none_or(|it| it.removals > 0);
        let changed = match is_short && (!publishes || wide_writes == 0) {
            true => (vanished + found.different).saturating_sub(writes),
            false => 0,
        };
        let is_absence_a_loss = removals == 0 && (!deletes || is_short && !publishes);
        let lost = if is_absence_a_loss { changed.max(vanished) } else { changed };
        (lost > 0).then_some((lost, "keys"))
    }

    /// By how many bytes the master's append-only file has grown since the last reading.
    fn grown(self, known: &DataReading) -> Option<u64> {
        self.now.log_growth(known.lineage.as_ref()?)?.try_into().ok()
    }

    /// Whether the master's append-only file has grown by all that a replica has got since the last reading.
    fn has_logged(self, known: &DataReading, replica: &Probe) -> bool {
        let (Some(grown), Some(since_start)) = (self.grown(known), self.since_start) else {
            return false;
        };
        let streamed = replica.written().saturating_sub(known.sequence);
        // A new leader may have a reading from many pings ago.
        let was_idle = streamed <= PING_BYTES || grown == 0 && streamed.is_multiple_of(PING_BYTES);
        // The size includes the part of a command that was cut, so only a whole ping may be missing.
        let is_covered = since_start.dropped_keys == 0
            && [0, PING_BYTES].contains(&streamed.saturating_sub(grown));
        since_start.writes == 0 && (was_idle || is_covered)
    }

    /// Up to which sequence number the master has the history `id`. None if the master has read an append-only file.
    fn retained(self, id: &str) -> Option<u64> {
        let parent = self.now.parent.as_ref().filter(|(parent, _)| parent == id);
        (!self.now.is_logged).then(|| parent.map_or(0, |(_, sequence)| *sequence))
    }

    /// How many keys the master lacks. Keys with a time to live count only if the master has loaded nothing.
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
