//! What a member has seen of the other sites' heartbeat TXT records, and whether those sites count as alive.
//!
//! Times come from this member's own clock, never from the timestamps in heartbeats. A heartbeat's age is measured
//! between two reads of the DNS zone. It begins when the first read that contains the heartbeat returns. It ends when
//! the last read that contains it was started.

use std::collections::BTreeMap;

use portolan_seal::ClusterKey;

use crate::flaw::{Flaw, Flaws};
use crate::orders::ZoneReading;
use crate::plan::{ProtocolPlan, SiteName};
use crate::value::Value;

/// Whether another site is alive, according to its heartbeat TXT record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The site's heartbeat TXT record was renewed within the last three intervals, while this member was watching.
    Fresh,
    /// The site's heartbeat TXT record has not changed, but has been watched for less than three intervals.
    Unknown,
    /// The site's heartbeat TXT record has been watched for three intervals without a gap, and has not changed.
    Stale,
}

impl Presence {
    /// Whether the site may be alive, so that its requests to serve lines must be respected.
    pub(crate) fn is_live(self) -> bool {
        self != Self::Stale
    }
}

#[derive(Debug, Default)]
struct Sighting {
    /// The highest sequence number accepted from this site's heartbeat TXT records. A record with the same or a lower
    /// number is ignored.
    seen_seq: u64,
    /// The site's last accepted heartbeat TXT record.
    value: Option<Value>,
    changed_ms: Option<u64>,
    /// Whether the site's heartbeat TXT record changed while it was being watched.
    moved: bool,
    /// The other site's raw heartbeat TXT values from the last read, kept to avoid verifying the same signature again.
    text: Vec<String>,
}

/// What this member has seen of the other sites' heartbeat TXT records, timed by its own clock.
#[derive(Debug, Default)]
pub(crate) struct Sightings {
    sites: BTreeMap<SiteName, Sighting>,
    /// Since when this member has been reading the sites' heartbeat TXT records in the zone without interruption.
    since_ms: Option<u64>,
    /// When the last successful read of the zone was requested. `answered_ms` is when it was answered.
    pub(crate) asked_ms: Option<u64>,
    answered_ms: u64,
    pub(crate) flaws: Flaws,
}

impl Sightings {
    pub(crate) fn remembering(seen: &BTreeMap<SiteName, u64>) -> Self {
        let sites = seen.iter().map(|(site, &seen_seq)| {
            let sighting = Sighting { seen_seq, ..Sighting::default() };
            (site.clone(), sighting)
        });
        Self { sites: sites.collect(), ..Self::default() }
    }

    /// The last accepted heartbeat sequence number of each site.
    pub(crate) fn seen(&self) -> BTreeMap<SiteName, u64> {
        let seen = self.sites.iter().filter(|(_, it)| it.seen_seq > 0);
        seen.map(|(site, it)| (site.clone(), it.seen_seq)).collect()
    }

    /// Restarts the timers that declare other sites dead. A site counts as dead when its heartbeat TXT record stays
    /// unchanged for too long. Call this when this member may have missed changes of those records.
    pub(crate) fn interrupt(&mut self) {
        self.since_ms = None;
    }

    pub(crate) fn is_watching(&self) -> bool {
        self.since_ms.is_some()
    }

    /// Restarts the timers that measure how long each other site has sent no heartbeat, if the last read of the zone is
    /// more than `longest_ms` old. Heartbeats may have been missed in that gap.
    pub(crate) fn interrupt_after_gap(&mut self, longest_ms: u64, now_ms: u64) {
        if now_ms > self.answered_ms + longest_ms {
            self.interrupt();
        }
    }

    /// Records the other sites' heartbeat TXT records from a read of the zone. Sites that are not configured are
    /// ignored. `echo` is a recent sequence number of this member's own heartbeat. Another site's heartbeat must show
    /// that the site has seen this number. Otherwise it is ignored as a possible replay.
    pub(crate) fn observe(
        &mut self,
        key: &ClusterKey,
        plan: &ProtocolPlan,
        me: &SiteName,
        zone: &ZoneReading,
        (plan_mark, echo): (u32, Option<u64>),
        (asked_ms, now_ms): (u64, u64),
    ) {
        let place = plan.sites().position(|site| site == me);
        let echoes = |value: &Value| {
            let seen = place.and_then(|at| value.saw.get(at));
            // Each site's heartbeat lists, in `saw`, the other sites' heartbeats that it has seen. That list reveals
            // when an old heartbeat is replayed. Skip this check for a site with a different configuration, because its
            // list cannot be interpreted.
            let told = seen.filter(|_| value.plan == plan_mark);
            echo.is_none_or(|needed| told.is_none_or(|&seen| seen >= needed))
        };
        let begins = self.since_ms.is_none();
        for site in plan.sites().filter(|site| *site != me) {
            let sighting = self.sites.entry(site.clone()).or_default();
            if begins {
                sighting.moved = false;
            }
            let texts = zone.values.get(site).map_or(&[][..], Vec::as_slice);
            if sighting.text == texts {
                continue;
            }
            sighting.text = texts.to_vec();
            let Some(value) = latest(key, plan, site, texts, self.flaws) else {
                continue;
            };
            let known = sighting.seen_seq;
            let any = self.flaws.has(Flaw::TakesReplaysForChanges);
            if value.seq > known && !any && !echoes(&value) {
                // A heartbeat must acknowledge a recent heartbeat of this site. This one does not, so it may be a
                // replay and is rejected. Clear its cached text so that the next read of the zone checks it again. By
                // then, its acknowledgement may be accepted.
                sighting.text.clear();
                continue;
            }
            let later = value.seq > known || (any && value.seq != known);
            if later {
                sighting.seen_seq = value.seq;
                sighting.value = Some(value);
                sighting.changed_ms = Some(now_ms);
                // A heartbeat found by this member's very first read of the zone may be old, so it does not show that
                // the site is still renewing its heartbeat.
                sighting.moved = !begins;
            }
        }
        self.since_ms.get_or_insert(now_ms);
        self.asked_ms = Some(asked_ms);
        self.answered_ms = now_ms;
    }

    /// How long a site's heartbeat TXT record has been watched without a change, as of the last read.
    pub(crate) fn unchanged_for(&self, site: &SiteName, not_before_ms: u64) -> u64 {
        let (Some(since), Some(asked)) = (self.since_ms, self.asked_ms) else {
            return 0;
        };
        let changed = self.sites.get(site).and_then(|it| it.changed_ms);
        let from = since.max(changed.unwrap_or(0)).max(not_before_ms);
        asked.saturating_sub(from)
    }

    /// Whether a site is alive, as a [`Presence`]. A site counts as gone once its heartbeat TXT record has not changed
    /// for long enough. Time before `not_before_ms` does not count.
    pub(crate) fn presence(
        &self,
        plan: &ProtocolPlan,
        site: &SiteName,
        not_before_ms: u64,
    ) -> Presence {
        if self.unchanged_for(site, not_before_ms) >= plan.timing.patience() {
            return Presence::Stale;
        }
        let sighting = self.sites.get(site);
        match sighting.is_some_and(|it| it.moved) && self.since_ms.is_some() {
            true => Presence::Fresh,
            false => Presence::Unknown,
        }
    }

    /// The last accepted heartbeat TXT record of a site.
    pub(crate) fn value(&self, site: &SiteName) -> Option<&Value> {
        self.sites.get(site)?.value.as_ref()
    }

    /// The last accepted heartbeat sequence number of a site, or 0.
    pub(crate) fn seq(&self, site: &SiteName) -> u64 {
        self.sites.get(site).map_or(0, |it| it.seen_seq)
    }

    /// The highest heartbeat sequence number accepted from any site.
    pub(crate) fn highest(&self) -> u64 {
        let all = self.sites.values().map(|it| it.seen_seq);
        all.max().unwrap_or(0)
    }
}

/// Returns the validly signed heartbeat TXT record of this site with the highest sequence number among `texts`.
pub(crate) fn latest(
    key: &ClusterKey,
    plan: &ProtocolPlan,
    site: &SiteName,
    texts: &[String],
    flaws: Flaws,
) -> Option<Value> {
    let read = |text: &String| match flaws.has(Flaw::IgnoresSignatures) {
        true => Value::parse(text.split(" mac=").next()?, site),
        false => Value::read(key, plan, site, text),
    };
    texts.iter().filter_map(read).max_by_key(|value| value.seq)
}
