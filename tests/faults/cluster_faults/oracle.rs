//! Which missing writes an incident may have cost.
//!
//! A write may be missing only if the master that the incident hit acknowledged it during that incident, and
//! no living replica had it. Such writes must be within the count of a `writes-lost` event of that shard and
//! that incident. The one exception is the master's last instant: what it acknowledged after its last probe,
//! sent to nobody and then lost itself, nobody can count. An event must still say that the master is gone.
//!
//! An event must not report a loss that has not happened. It may leave the number open only for a master that has
//! lived on in a cluster whose nodes demote it themselves.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;

use serde::Deserialize;

use crate::writers::{Ack, WRITE_BYTES, WriteId};

/// How long before its end a master was probed at the latest: eight intervals, for a busy machine.
pub(crate) const LAST_INSTANT_MS: u64 = 2_000;

/// What a count may contain besides writes: Kvrocks' entry at each start, Valkey's pings to its replicas.
const SERVERS_OWN: usize = 2;
/// The count of an event that leaves the number open.
const UNKNOWN: usize = usize::MAX;

/// An event of the cluster.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Event {
    pub(crate) number: u64,
    pub(crate) at_ms: u64,
    pub(crate) kind: String,
    pub(crate) text: String,
}

/// How an incident put writes at risk, as the test saw it on the nodes themselves.
#[derive(Debug, Clone)]
pub(crate) struct Exposure {
    pub(crate) shard: usize,
    /// The address of the master that was hit.
    pub(crate) master: String,
    /// When it was dead, suspended or cut off.
    pub(crate) struck_ms: u64,
    /// The writes of this incident that a living replica had then, or the snapshot with which it returns.
    pub(crate) copied: BTreeSet<WriteId>,
    pub(crate) remains: Remains,
    /// The writer whose slot was migrating. A source that returns must not lose new writes to it.
    pub(crate) migrating: Option<usize>,
}

/// What is left of the writes that only the master had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remains {
    /// It returns with them, and its sequence tells how many they are.
    Countable,
    /// It has lost them, or drops them before anybody can ask. A replica takes over.
    Nothing,
    /// It lives on, and drops them as soon as it hears of its successor. That may be before anybody can ask.
    Fleeting,
    /// It has lost them, and the replicas have lost theirs. It may stay the master.
    NoReplica,
}

/// What was found after one incident.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Findings<'a> {
    /// The writes that were acknowledged since the audit before it.
    pub(crate) acks: &'a [Ack],
    /// How many got no reply in that time.
    pub(crate) unanswered: usize,
    /// The events of that time.
    pub(crate) events: &'a [Event],
    /// Acknowledged writes of any time that have gone missing.
    pub(crate) missing: &'a [Ack],
}

/// The missing writes of an incident that kept the rule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) counted: usize,
    pub(crate) last_instant: usize,
}

/// What a `writes-lost` event says.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Count {
    pub(crate) shard: usize,
    is_lower_bound: bool,
    writes: usize,
    at_ms: u64,
}

/// Judges an incident. One without an exposure must cost nothing.
pub(crate) fn judge(found: Findings, exposure: Option<&Exposure>) -> Result<Verdict, String> {
    let counts = counts(found.events)?;
    no_false_alarm(&counts, found, exposure)?;
    let Some(exposure) = exposure else {
        none_of(found.missing, "the incident put none at risk", |_| true)?;
        return Ok(Verdict::default());
    };
    exposure.covers_only(found)?;

    let largest = |is_lower_bound| {
        let counts = counts.iter();
        let counts = counts.filter(|count| count.is_lower_bound == is_lower_bound);
        counts.max_by_key(|count| count.writes)
    };
    let at_least = largest(true).map_or(0, |count| count.writes + exposure.masked(count, found));
    let up_to = largest(false).map_or(0, |count| count.writes);
    let allowed = match exposure.remains {
        // Both count the same writes.
        Remains::Countable => at_least.max(up_to),
        // One counts those before its end, the other those after its return.
        Remains::Nothing | Remains::Fleeting | Remains::NoReplica => at_least.saturating_add(up_to),
    };
    let is_announced = match exposure.remains {
        Remains::Countable | Remains::Fleeting => false,
        Remains::Nothing => found.events.iter().any(|it| exposure.is_its_end(it)),
        Remains::NoReplica => !counts.is_empty(),
    };
    let must_be_counted = |ack: &Ack| !(is_announced && exposure.is_in_last_instant(ack));
    if found.missing.iter().filter(|it| must_be_counted(it)).count() > allowed {
        let why = format!("events count only {allowed} (struck at {})", exposure.struck_ms);
        none_of(found.missing, &why, must_be_counted)?;
    }
    let counted = found.missing.len().min(allowed);
    Ok(Verdict { counted, last_instant: found.missing.len() - counted })
}

impl Exposure {
    /// An error if a write is missing that no event can excuse.
    fn covers_only(&self, found: Findings) -> Result<(), String> {
        let recent: BTreeSet<WriteId> = found.acks.iter().map(|ack| ack.id).collect();
        let missing = found.missing;
        none_of(missing, "all nodes of their shard had them before", |ack| {
            !recent.contains(&ack.id)
        })?;
        none_of(missing, "their master was not hit", |ack| ack.node != self.master)?;
        none_of(missing, "another copy of them was left", |ack| self.copied.contains(&ack.id))?;
        none_of(missing, "a migration's source took them anew", |ack| {
            self.migrating == Some(ack.id.0) && ack.at_ms > self.struck_ms
        })
    }

    /// The writes that a master took between its return and a count. Without a replica to compare it with,
    /// each of them hides one that is lost.
    fn masked(&self, count: &Count, found: Findings) -> usize {
        if self.remains != Remains::NoReplica {
            return 0;
        }
        self.taken_until(count.at_ms, found)
    }

    /// How many writes the master has acknowledged between its return and this time.
    fn taken_until(&self, at_ms: u64, found: Findings) -> usize {
        let between = self.struck_ms + 1..=at_ms;
        let is_taken = |ack: &&Ack| ack.node == self.master && between.contains(&ack.at_ms);
        found.acks.iter().filter(is_taken).count()
    }

    fn is_in_last_instant(&self, ack: &Ack) -> bool {
        (self.struck_ms - LAST_INSTANT_MS..=self.struck_ms).contains(&ack.at_ms)
    }

    /// Whether an event says that the master was replaced, or restarted.
    fn is_its_end(&self, event: &Event) -> bool {
        let restart = format!("{}, the master of shard {}, was restarted", self.master, self.shard);
        let words = format!(" shard {} from {},", self.shard, self.master);
        event.kind == "failover" && event.text.contains(&words) || event.text.starts_with(&restart)
    }
}

/// An error if an event reports a loss where none was possible, or more than can be gone.
fn no_false_alarm(
    counts: &[Count],
    found: Findings,
    exposure: Option<&Exposure>,
) -> Result<(), String> {
    let most = found.missing.len() + found.unanswered + SERVERS_OWN;
    for count in counts {
        let Count { shard, writes, .. } = *count;
        if exposure.is_none_or(|exposure| exposure.shard != shard) {
            return Err(format!(
                "an event reports a loss of shard {shard}, where the incident put no write at risk"
            ));
        }
        if writes == UNKNOWN && exposure.is_some_and(|it| it.remains != Remains::Fleeting) {
            return Err("an event leaves a loss open that could be counted".to_owned());
        }
        if writes > SERVERS_OWN && found.missing.is_empty() && found.unanswered == 0 {
            let amount = if writes == UNKNOWN { "some".to_owned() } else { writes.to_string() };
            return Err(format!("an event reports {amount} lost writes, and none can be"));
        }
        if count.is_lower_bound && writes > most {
            return Err(format!(
                "an event says that at least {writes} writes are lost, but at most {most} are"
            ));
        }
    }
    Ok(())
}

/// An error that names the missing writes for which `applies`, if there are any.
fn none_of(missing: &[Ack], why: &str, applies: impl Fn(&Ack) -> bool) -> Result<(), String> {
    let mut found: Vec<&Ack> = missing.iter().filter(|ack| applies(ack)).collect();
    found.sort_by_key(|ack| ack.at_ms);
    match found.first().zip(found.last()) {
        None => Ok(()),
        Some((first, last)) => Err(format!(
            "{} acknowledged writes are missing, and {why}: from {first:?} to {last:?}",
            found.len()
        )),
    }
}

/// What the `writes-lost` events among these say.
pub(crate) fn counts(events: &[Event]) -> Result<Vec<Count>, String> {
    let losses = events.iter().filter(|event| event.kind == "writes-lost");
    losses
        .map(|event| count(event).ok_or_else(|| format!("no count in {:?}", event.text)))
        .collect()
}

fn count(event: &Event) -> Option<Count> {
    let (shard, rest) = event.text.strip_prefix("shard ")?.split_once(" has lost ")?;
    let (shard, at_ms) = (shard.parse().ok()?, event.at_ms);
    if rest.starts_with("an unknown number") {
        return Some(Count { shard, is_lower_bound: false, writes: UNKNOWN, at_ms });
    }
    let (is_lower_bound, rest) = match rest.strip_prefix("at least ") {
        Some(rest) => (true, rest),
        None => (false, rest.strip_prefix("up to ")?),
    };
    let (number, unit) = rest.split_once(' ')?;
    let number: usize = number.parse().ok()?;
    let writes = match unit.split(|letter: char| !letter.is_alphabetic()).next()? {
        // Each write makes a key.
        "writes" | "keys" => number,
        "bytes" => number / WRITE_BYTES,
        _ => return None,
    };
    Some(Count { shard, is_lower_bound, writes, at_ms })
}

impl Verdict {
    pub(crate) fn missing(self) -> usize {
        self.counted + self.last_instant
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} missing: {} counted by events, {} of a master's last instant",
            self.missing(),
            self.counted,
            self.last_instant
        )
    }
}
