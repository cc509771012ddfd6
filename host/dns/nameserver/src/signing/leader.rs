//! The leader's DNSSEC loop: it queries the members and the parent of each signed zone, and stores the next step. Only
//! the times of the next checks are kept in memory, so a new leader continues where the old one stopped.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{
    DocumentError, LostRace as _, PutDocument as _, Stored, decode,
};
use portolan_consensus::{Scan, Space, Txn, Worker};
use portolan_dns::ZoneName;
use portolan_dnssec::{SigningPhase, ZoneKeys, ZoneObservation};
use portolan_types::{Revision, now_ms};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::members::MemberReports;
use super::orders::{ZoneSigning, signed_zones};
use crate::documents::{SetDocument, ZoneDocument, sets_of, zone_key};

/// How many parent zones are queried for DS records at the same time.
const AT_ONCE: usize = 8;
/// A zone whose DNSSEC setup is complete (phase `secure`) is checked only once in this many polling intervals.
const WHEN_SECURE: u32 = 10;
/// How long to wait before retrying after an operation on the store has failed.
const RETRY: Duration = Duration::from_secs(1);

/// For each DNSSEC-signed zone: the store revision of its signing keys at the last check, and when to check them again.
type Looks = HashMap<ZoneName, (Revision, Instant)>;

impl ZoneSigning {
    /// Advances the signing phases of all signed zones while this member leads, until `stop`.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let this = &*self;
        let work = |term: CancellationToken, worker: Worker| async move {
            term.run_until_cancelled(this.lead(worker)).await;
        };
        self.member.while_leading("dnssec", stop, work).await;
    }

    async fn lead(&self, worker: Worker) {
        let mut changes = self.member.watch(Space::Steering, ZoneKeys::KEYS, Revision::LATEST);
        let mut looks = Looks::new();
        loop {
            let outcome = self.round(&mut looks).await;
            worker.report(&outcome);
            let next = match outcome {
                Ok(()) => looks.values().map(|(_, due)| *due).min(),
                Err(_) => Some(Instant::now() + RETRY),
            };
            tokio::select! {
                () = changes.changed() => {}
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            }
        }
    }

    /// Checks the zones that are due, or whose keys have changed since their last check.
    async fn round(&self, looks: &mut Looks) -> Result<(), DocumentError> {
        let (before, now) = (std::mem::take(looks), Instant::now());
        let mut due = Vec::new();
        for (zone, keys) in signed_zones(&self.member, Linearizable).await? {
            match before.get(&zone) {
                Some(&(seen, at)) if seen == keys.modified && at > now => {
                    looks.insert(zone, (seen, at));
                }
                _ => due.push((zone, keys)),
            }
        }
        if due.is_empty() {
            return Ok(());
        }
        // Read the zones' DNSSEC keys first, and only then ask the members whether they can sign. That way no member's
        // answer is older than the keys that were read.
        let members = self.ask_members().await;
        for some in due.chunks(AT_ONCE) {
            let steps = some.iter().map(|(zone, keys)| self.step(zone, keys, &members));
            for ((zone, _), stepped) in some.iter().zip(join_all(steps).await) {
                match stepped {
                    Ok(look) => drop(looks.insert(zone.clone(), look)),
                    // An operator changed the keys in the meantime. That change makes the loop check the zone again.
                    Err(error) if error.is_lost_race() => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    async fn step(
        &self,
        zone: &ZoneName,
        stored: &Stored<ZoneKeys>,
        members: &MemberReports,
    ) -> Result<(Revision, Instant), DocumentError> {
        let (before, key) = (&stored.document, ZoneKeys::key(zone));
        let seen = ZoneObservation {
            parent: self.parents.ds(zone, &before.parent_servers).await,
            silent: members.silent(),
            faults: members.faults(zone),
            longest_ttl: match before.needs_ttl() {
                true => self.longest_ttl(zone).await?,
                false => 0,
            },
            now_ms: now_ms(),
        };
        let now_ms = seen.now_ms;
        let after = before.clone().step(zone, seen);
        let txn = match &after {
            Some(after) if after == before => None,
            Some(after) => Some(Txn::new().put_if(Space::Steering, &key, stored.modified, after)),
            None => Some(
                Txn::new()
                    .guard(Space::Steering, &*key, stored.modified)
                    .delete(Space::Steering, &*key),
            ),
        };
        let revision = match txn {
            Some(txn) => self.documents.commit(txn).await?,
            None => stored.modified,
        };
        let pause = match after {
            Some(after) if after.phase() == before.phase() => self.pause(&after, now_ms),
            after => {
                let phase = after.map(|keys| keys.phase());
                tracing::info!(%zone, ?phase, "the signing of a zone has taken a step");
                Duration::ZERO
            }
        };
        Ok((revision, Instant::now() + pause))
    }

    /// The time until the next check of a zone whose DNSSEC signing phase has not changed.
    fn pause(&self, keys: &ZoneKeys, now_ms: u64) -> Duration {
        match keys.until_ms().filter(|until| *until > now_ms) {
            Some(until) => self.interval.min(Duration::from_millis(until - now_ms)),
            None if keys.phase() == SigningPhase::Secure => self.interval * WHEN_SECURE,
            None => self.interval,
        }
    }

    /// The longest TTL of the zone's records on all ISP lines. This includes the SOA's TTL, which also limits how long
    /// negative answers are cached.
    async fn longest_ttl(&self, zone: &ZoneName) -> Result<u32, DocumentError> {
        let own = self.documents.load::<ZoneDocument>(&zone_key(zone), Stale).await?;
        let sets = self.member.scan(Space::Steering, Scan::prefix(sets_of(zone)), Stale).await?;
        let of_soa = own.map_or(0, |own| own.document.authority.ttl);
        sets.items.iter().try_fold(of_soa, |longest, (key, record)| {
            Ok(longest.max(decode::<SetDocument>(key, &record.value)?.ttl))
        })
    }
}
