//! Reads the timeline, incidents and availability from this member's local state, which also works without a leader.

use std::cmp::Reverse;
use std::collections::VecDeque;

use futures_util::stream::{Stream, unfold};
use portolan_consensus::documents::decode;
use portolan_consensus::{Consistency, Error, Member, Record, State, Watch, WatchError};
use portolan_types::{TroubleKind, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::KEPT_DAYS;
use crate::availability::{
    Availability, Condition, Gaps, History, Recovery, Shares, Subject, SubjectKind, condition_at,
};
use crate::case::Case;
use crate::entry::{Entry, EntryKind};
use crate::incident::Incident;
use crate::keys::{self, SPACE};
use crate::ledger::{Head, OpenTrouble, load};

/// Services, sites, lines and shards are ranked by their downtime in this many days.
const RANKED_DAYS: u64 = 30;

/// The criteria that select entries of the timeline.
pub struct EntryFilter {
    pub since_ms: u64,
    pub until_ms: u64,
    /// The kinds of entry to include; all if empty.
    pub kinds: Vec<EntryKind>,
    /// A name that the entries must be about or mention.
    pub subject: Option<String>,
    /// Whether the client may read an entry.
    pub may_read: Box<dyn Fn(&Entry) -> bool + Send + Sync>,
}

impl EntryFilter {
    fn read(&self, key: &str, record: &Record) -> Option<Entry> {
        // Reject entries by their raw text first, because decoding would dominate the time of a filter that matches
        // little.
        let text = str::from_utf8(&record.value).ok()?;
        let has_kind = |kind: &EntryKind| text.contains(&format!(r#""kind":"{kind}""#));
        if !self.kinds.is_empty() && !self.kinds.iter().any(has_kind) {
            return None;
        }
        let plain = self.subject.as_deref().filter(|it| !it.contains(['"', '\\']));
        if plain.is_some_and(|it| !text.to_ascii_lowercase().contains(&it.to_ascii_lowercase())) {
            return None;
        }
        let entry: Entry = decode(key, &record.value).ok()?;
        let is_wanted = (self.since_ms..self.until_ms).contains(&entry.at_ms)
            && (self.kinds.is_empty() || self.kinds.contains(&entry.kind))
            && self.subject.as_ref().is_none_or(|it| entry.mentions(it));
        (is_wanted && (self.may_read)(&entry)).then_some(entry)
    }
}

/// One page of the timeline: the most recent entries that match the query.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct TimelinePage {
    /// The entries, oldest first.
    pub entries: Vec<Entry>,
    /// The value of `before` that fetches the page of earlier entries. Left out if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<String>,
}

/// One page of the list of incidents, newest first.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct IncidentPage {
    /// The incidents, newest first, without their steps.
    pub incidents: Vec<Incident>,
    /// The value of `before` that fetches the page of earlier incidents. Left out if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<u64>,
}

/// Selects the services, sites, lines and shards to include in an availability report.
pub struct AvailabilityFilter<'a> {
    pub kind: Option<SubjectKind>,
    /// Text that the name of the service, site, line or shard must contain, ignoring case.
    pub find: &'a str,
    /// The whole name of the service, site, line or shard, ignoring case.
    pub name: Option<&'a str>,
    pub offset: usize,
    pub limit: usize,
    pub may_read: &'a dyn Fn(&Subject) -> bool,
}

/// The availability of some services, sites, lines and shards.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AvailabilityPage {
    /// The services, sites, lines and shards: first those that are down, and then by their downtime in the last 30
    /// days.
    pub subjects: Vec<Availability>,
    /// How many services, sites, lines and shards match, on all pages.
    pub total: usize,
    /// How many of the matching services, sites, lines and shards are down now.
    pub down: usize,
    /// How many of those that are down have failed over, and wait only for cached answers to expire.
    #[serde(default)]
    pub recovering: usize,
}

/// The timeline as of one revision.
pub struct Timeline(State);

impl Timeline {
    /// The timeline in this member's local state, which may be stale.
    pub async fn of(member: &Member) -> Result<Self, Error> {
        member.state(Consistency::Stale).await.map(Self)
    }

    /// The last `limit` entries that match. `before` is the `earlier` cursor of a previous page.
    pub fn entries(
        &self,
        filter: &EntryFilter,
        before: Option<&str>,
        limit: usize,
    ) -> TimelinePage {
        let (start, mut end) =
            (keys::entries_at(filter.since_ms), keys::entries_at(filter.until_ms));
        if let Some(before) = before {
            end = end.min(format!("{}{before}", keys::ENTRIES));
        }
        let rows = self.0.list(SPACE, keys::ENTRIES).map(|it| it.key);
        let rows = Vec::from_iter(rows.skip_while(|it| **it < *start).take_while(|it| **it < *end));
        let read = rows.iter().rev().filter_map(|key| filter.read(key, &self.0.get(SPACE, key)?));
        let mut entries = Vec::from_iter(read.take(limit + 1));
        let has_more = entries.len() > limit;
        entries.truncate(limit);
        entries.reverse();
        let first = entries.first().filter(|_| has_more);
        let earlier = first.map(|it| keys::entry(it).split_off(keys::ENTRIES.len()));
        TimelinePage { entries, earlier }
    }

    /// Streams the matching entries with a number above `after`, and then each new one, until this member stops.
    pub fn follow(
        self,
        member: Member,
        filter: EntryFilter,
        after: u64,
    ) -> impl Stream<Item = Entry> + Send {
        let (unread, changes) = self.after(&member, after);
        let start = Follower { member, filter, changes, last: after, unread };
        unfold(start, |mut follower| async move { Some((follower.next().await?, follower)) })
    }

    /// The keys of the timeline entries whose sequence number is above `last`, in that order, and a store watch for
    /// later entries.
    fn after(&self, member: &Member, last: u64) -> (VecDeque<(u64, String)>, Watch) {
        let rows = self.0.list(SPACE, keys::ENTRIES);
        let numbered =
            rows.filter_map(|it| Some((keys::number_of_entry(&it.key)?, it.key.to_string())));
        let mut unread = Vec::from_iter(numbered.filter(|it| it.0 > last));
        unread.sort_unstable();
        (unread.into(), member.watch(SPACE, keys::ENTRIES, self.0.revision()))
    }

    /// Returns the last `limit` incidents whose number is below `before`. `only_open` keeps only those that have not
    /// ended. `service` keeps only those that affect that service.
    pub fn incidents(
        &self,
        before: Option<u64>,
        only_open: bool,
        service: Option<&str>,
        limit: usize,
    ) -> IncidentPage {
        let history = service
            .and_then(|it| {
                load::<History>(
                    &self.0,
                    &keys::availability(&Subject(SubjectKind::Service, it.to_owned())),
                )
            })
            .unwrap_or_default();
        let end = keys::incident(before.unwrap_or(u64::MAX));
        let rows = self.0.list(SPACE, keys::INCIDENTS).map(|it| it.key);
        let rows = Vec::from_iter(rows.take_while(|it| **it < *end));
        let read = rows.iter().rev().filter_map(|key| {
            let record = self.0.get(SPACE, key)?;
            let has_ended =
                || str::from_utf8(&record.value).is_ok_and(|it| it.contains(r#""ended_ms":"#));
            let case = (!only_open || !has_ended()).then(|| decode::<Case>(key, &record.value))?;
            Some(Incident { steps: Vec::new(), ..case.ok()?.incident })
                .filter(|it| service.is_none_or(|name| concerns(it, name, &history)))
        });
        let mut incidents = Vec::from_iter(read.take(limit + 1));
        let has_more = incidents.len() > limit;
        incidents.truncate(limit);
        IncidentPage {
            earlier: incidents.last().filter(|_| has_more).map(|it| it.number),
            incidents,
        }
    }

    pub fn incident(&self, number: u64) -> Option<Incident> {
        load::<Case>(&self.0, &keys::incident(number)).map(|it| it.incident)
    }

    /// When a problem began, if the leader has recorded it.
    pub fn since_ms(&self, kind: TroubleKind, subject: &str) -> Option<u64> {
        load::<OpenTrouble>(&self.0, &keys::open(kind, subject)).map(|it| it.since_ms)
    }

    /// Returns one page of availability figures for the matching services, sites, ISP lines and shards. `unobserved_ms`
    /// is set if this member knows no leader, and says since when. The time after that counts as not monitored.
    pub fn availability(
        &self,
        filter: &AvailabilityFilter<'_>,
        unobserved_ms: Option<u64>,
    ) -> AvailabilityPage {
        let mut gaps = load::<Gaps>(&self.0, keys::GAPS).unwrap_or_default();
        let now_ms =
            load::<Head>(&self.0, keys::HEAD).map_or(0, |it| it.written_ms + 1).max(now_ms());
        if let Some(from_ms) = unobserved_ms {
            gaps.add(from_ms.min(now_ms), now_ms);
        }
        let kind = filter.kind.map(|it| format!("{}/", it.name())).unwrap_or_default();
        let (prefix, find) = (format!("{}{kind}", keys::AVAILABILITY), filter.find.to_lowercase());
        let is_named = |name: &str| {
            filter.name.is_none_or(|it| it.eq_ignore_ascii_case(name))
                && (find.is_empty() || name.to_lowercase().contains(&find))
        };
        let ranked = self.0.list(SPACE, &prefix).map(|it| it.key).filter_map(|key| {
            let subject = keys::subject(&key)?;
            let is_wanted = subject.0 == SubjectKind::Shard || is_named(&subject.1);
            let history = (is_wanted && (filter.may_read)(&subject))
                .then(|| load::<History>(&self.0, &key))??;
            let spans = history.spans(&gaps, RANKED_DAYS, now_ms);
            let is_down = condition_at(&spans, now_ms) == Condition::Down;
            let is_stuck = is_down && history.recovers_ms(now_ms).is_none();
            let name = Some(history.label.unwrap_or(subject.1)).filter(|it| is_named(it))?;
            Some((
                Reverse((is_down, is_stuck, Shares::of_last(&spans, RANKED_DAYS, now_ms).down_ms)),
                subject.0,
                name,
                key,
            ))
        });
        let mut ranked = Vec::from_iter(ranked);
        ranked.sort_unstable();
        let (total, down) = (ranked.len(), ranked.partition_point(|it| it.0.0.0));
        let recovering = down - ranked.partition_point(|it| it.0.0.1);
        let shown = ranked.into_iter().skip(filter.offset).take(filter.limit);
        let subjects = shown.filter_map(|(_, kind, name, key)| {
            let history = load::<History>(&self.0, &key)?;
            let mut all =
                Availability::new(kind, name, &history.spans(&gaps, KEPT_DAYS, now_ms), now_ms);
            let expires_ms = history.recovers_ms(now_ms).filter(|_| all.state == Condition::Down);
            all.recovery = expires_ms.map(|expires_ms| Recovery { expires_ms, sites: Vec::new() });
            Some(all)
        });
        AvailabilityPage { subjects: subjects.collect(), total, down, recovering }
    }
}

/// Whether an incident affects a service. An incident may affect too many services to list them all. An unlisted
/// service then counts if it went down between the incident's start and its detection.
fn concerns(incident: &Incident, service: &str, history: &History) -> bool {
    let onset = incident.began_ms..=incident.detected_ms;
    incident.service_names.iter().any(|it| it == service)
        || incident.kind == TroubleKind::ServiceDown
            && incident.subject.split(' ').next() == Some(service)
        || incident.services > incident.service_names.len()
            && history.changes().any(|(at_ms, it)| it == Condition::Down && onset.contains(&at_ms))
}

/// A reader that follows the timeline.
struct Follower {
    member: Member,
    filter: EntryFilter,
    changes: Watch,
    /// The number of the last entry that the follower has examined.
    last: u64,
    unread: VecDeque<(u64, String)>,
}

impl Follower {
    async fn next(&mut self) -> Option<Entry> {
        loop {
            while let Some((number, key)) = self.unread.pop_front() {
                self.last = self.last.max(number);
                let record = self.member.peek(SPACE, &key);
                if let Some(entry) = record.and_then(|it| self.filter.read(&key, &it)) {
                    return Some(entry);
                }
            }
            match self.changes.next().await {
                Ok(change) => {
                    let number = keys::number_of_entry(&change.key).filter(|it| *it > self.last);
                    self.unread.extend(number.map(|it| (it, change.key.to_string())));
                }
                // The watch fell too far behind, so read the missed entries from the store.
                Err(WatchError::Compacted { .. }) => {
                    let timeline = Timeline::of(&self.member).await.ok()?;
                    (self.unread, self.changes) = timeline.after(&self.member, self.last);
                }
                Err(WatchError::Closed) => return None,
            }
        }
    }
}
