//! Copies entries that other subsystems have stored to the timeline: events, DNS records sent to providers, plans and
//! the audit log.

use std::collections::{BTreeMap, BTreeSet};

use portolan_access::{AUDIT_PREFIX, AuditEntry};
use portolan_consensus::documents::{Document, decode};
use portolan_consensus::{Journal, JournalEvent, Member, Revision, Space, State, Watch};
use portolan_shards::{
    EVENTS_PREFIX, Event, EventKind as ClusterEvent, is_mishap, may_have_lost_writes,
};
use portolan_site_model::{Plan, SiteEvent};
use portolan_sites::PLANS_PREFIX;
use portolan_steering::{EventKind, HistoryEntry};
use portolan_steering_store::{History, keys};
use portolan_timeline::{Entry, EntryKind, Fault, Ledger, StepKind};
use portolan_types::{Joined as _, Message, Trouble, TroubleKind, message};

use super::changes::sentence;

/// One update of the timeline stops copying from other subsystems' event logs once it has this many entries. The
/// remaining logs wait for the next update.
const AT_ONCE: usize = 1_000;
/// An event that is older than this many milliseconds when it is copied into the timeline is treated as past history,
/// and is not attached to any incident.
const RECENT_MS: u64 = 600_000;
/// The maximum number of record sets named in one timeline entry.
const NAMED: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Steering,
    Clusters,
    Records,
    Plans,
    /// Events of site resources, and of the hooks that run when a site is lost.
    Sites,
    /// The audit log, which stores each entry under its own key.
    Audit,
}

impl Source {
    const ALL: [Self; 6] =
        [Self::Steering, Self::Clusters, Self::Records, Self::Plans, Self::Sites, Self::Audit];

    fn keys(self) -> (Space, &'static str) {
        match self {
            Self::Steering => (Space::Steering, keys::EVENTS),
            Self::Clusters => (Space::Shards, EVENTS_PREFIX),
            Self::Records => (Space::Steering, keys::HISTORIES),
            Self::Plans => (Space::System, PLANS_PREFIX),
            Self::Sites => (Space::System, portolan_sites::EVENTS_PREFIX),
            Self::Audit => (Space::System, AUDIT_PREFIX),
        }
    }
}

#[derive(Default)]
pub(super) struct Journals {
    /// One store watch per kind of event log, to learn which logs have new events. While a watch is `None`, changes may
    /// have been missed, so all logs of that kind must be scanned.
    watches: [Option<Watch>; Source::ALL.len()],
    /// The keys of the event logs that have changed and are not copied to the timeline yet, each with the revision of
    /// the change.
    changed: BTreeMap<(Source, String), Revision>,
}

impl Journals {
    /// Copies the other subsystems' new events to the timeline. Returns the new what-if events: the record changes that
    /// Portolan would have made in zones that it only watches.
    pub(super) fn copy(
        &mut self,
        ledger: &mut Ledger,
        member: &Member,
    ) -> Vec<JournalEvent<EventKind>> {
        let mut what_ifs = Vec::new();
        let state = ledger.state().clone();
        self.find_changes(ledger, member, &state);
        let (mut entries, mut audit) = (Vec::new(), Vec::new());
        self.changed.retain(|(source, key), revision| {
            if *revision > state.revision() || entries.len() >= AT_ONCE {
                return true;
            }
            match source {
                Source::Audit => audit.push(key.clone()),
                _ => entries.extend(
                    unread(ledger, &state, *source, key, &mut what_ifs).unwrap_or_default(),
                ),
            }
            false
        });
        entries.extend(changes(ledger, &state, &audit));
        entries.sort_by_key(|it| it.at_ms);
        entries.into_iter().for_each(|entry| ledger.add(entry));
        what_ifs
    }

    fn find_changes(&mut self, ledger: &mut Ledger, member: &Member, state: &State) {
        let mut deleted = BTreeSet::new();
        for (source, watch) in Source::ALL.into_iter().zip(&mut self.watches) {
            let (space, prefix) = source.keys();
            while let Some(next) = watch.as_mut().and_then(|it| it.try_next().transpose()) {
                match next {
                    Ok(change) if change.record.is_none() => drop(deleted.insert(source)),
                    Ok(change) => {
                        self.changed.insert((source, change.key.to_string()), change.revision);
                    }
                    Err(_) => *watch = None,
                }
            }
            if watch.is_none() {
                let all =
                    state.list(space, prefix).map(|it| ((source, it.key.to_string()), it.modified));
                self.changed.extend(all);
                deleted.insert(source);
                *watch = Some(member.watch(space, prefix, state.revision()));
            }
        }
        for (space, prefix) in
            deleted.into_iter().filter(|it| *it != Source::Audit).map(Source::keys)
        {
            ledger.forget_deleted(space, prefix);
        }
    }
}

/// The entries of a subsystem's event log that were not copied to the timeline yet.
fn unread(
    ledger: &mut Ledger,
    state: &State,
    source: Source,
    key: &str,
    what_ifs: &mut Vec<JournalEvent<EventKind>>,
) -> Option<Vec<Entry>> {
    let (space, prefix) = source.keys();
    let (record, name) = (state.get(space, key)?, &key[prefix.len()..]);
    let copied = ledger.copied(space, key, record.created);
    let is_new = |position: u64| Some(position) > copied;
    fn read<D: Document>(key: &str, value: &[u8]) -> Option<D> {
        decode(key, value).ok()
    }
    let entries: Vec<(u64, Entry)> = match source {
        Source::Steering => {
            let events = read::<Journal<EventKind>>(key, &record.value)?.entries.into_iter();
            let each = events.filter(|it| is_new(it.number)).map(|it| {
                what_ifs.extend((it.kind == EventKind::WhatIf).then(|| it.clone()));
                let kind =
                    if it.kind == EventKind::Line { EntryKind::Line } else { EntryKind::Site };
                (it.number, Entry::new(it.at_ms, (kind, it.kind), "", it.text))
            });
            each.collect()
        }
        Source::Clusters => {
            let events = read::<Journal<ClusterEvent>>(key, &record.value)?.entries.into_iter();
            let each = events.filter(|it| is_new(it.number)).map(|it| {
                let incident = tell_incident(ledger, name, &it);
                (
                    it.number,
                    Entry {
                        incident,
                        ..Entry::new(it.at_ms, (EntryKind::Database, it.kind), name, it.text)
                    },
                )
            });
            each.collect()
        }
        Source::Records => {
            let sent = Vec::from(read::<History>(key, &record.value)?.entries);
            let rounds = sent.chunk_by(|one, other| one.at_ms == other.at_ms);
            // Find the last copied batch of record changes by its position rather than by comparing times, because the
            // clock may have been set back.
            let last = rounds.clone().position(|it| Some(it[0].at_ms) == copied);
            let rounds = rounds.skip(last.map_or(0, |it| it + 1));
            rounds.map(|it| (it[0].at_ms, records_sent(name, it))).collect()
        }
        Source::Plans => {
            let (plan, mut position) = (read::<Plan>(key, &record.value)?, 0);
            let (id, site) = (plan.id, &plan.scenario.site);
            // The event log of a site's move drops entries from its middle when it gets long, so derive each entry's
            // position from its time, not its index.
            let each = plan.report.timeline.iter().filter_map(|it| {
                position = (it.at_ms * 1_000).max(position + 1);
                let text =
                    message!("timeline-plan", "plan {id} for site {site}: {text}", text = it.text);
                is_new(position).then(|| {
                    (position, Entry::new(it.at_ms, (EntryKind::Plan, "step"), site, text))
                })
            });
            each.collect()
        }
        Source::Sites => {
            let events = read::<Journal<SiteEvent>>(key, &record.value)?.entries.into_iter();
            events
                .filter(|it| is_new(it.number))
                .map(|it| (it.number, of_site(ledger, name, it)))
                .collect()
        }
        Source::Audit => return None,
    };
    ledger.note_copied(space, key, record.created, entries.last()?.0);
    Some(entries.into_iter().map(|it| it.1).collect())
}

/// Adds a cluster event to its incident, and returns that incident's number. The event is a failover, a loss of writes,
/// or an action that Portolan would have taken in a cluster that it only watches.
fn tell_incident(ledger: &mut Ledger, name: &str, event: &Event) -> Option<u64> {
    if event.at_ms + RECENT_MS < ledger.clock_ms() {
        return None;
    }
    let index = event.text.number("index");
    let known = ledger.incident_of(name, index);
    if !is_mishap(event) && (event.kind != ClusterEvent::WhatIf || known.is_none()) {
        return known;
    }
    let text = message!("status-cluster", "cluster {name}: {text}", text = event.text);
    let (kind, step) = match event.kind {
        ClusterEvent::WritesLost => (TroubleKind::WritesLost, StepKind::Loss),
        _ => (TroubleKind::ShardUnwritable, StepKind::Action),
    };
    let number = known.unwrap_or_else(|| {
        let index = index.unwrap_or(0) as usize;
        let trouble = Trouble::new(kind, format!("{name} shard {index}"), text.clone());
        let shard = Some((name.to_owned(), index));
        ledger.open_incident(&Fault {
            trouble,
            detected_ms: event.at_ms,
            place: name.to_owned(),
            shard,
        })
    });
    ledger.act(number, event.at_ms, step, text);
    if may_have_lost_writes(event) {
        ledger.fail_over(number, name, event.at_ms);
    }
    Some(number)
}

/// Converts an event of the journal `resource/NAME` or `site/NAME` to a timeline entry. Resource failovers and hooks
/// are also recorded as actions in an incident.
fn of_site(ledger: &mut Ledger, journal: &str, event: JournalEvent<SiteEvent>) -> Entry {
    let (owner, name) = journal.split_once('/').unwrap_or_default();
    let (kind, text, mut incident) = match owner {
        "site" => {
            let incident = ledger.open(TroubleKind::SiteDown, name).and_then(|it| it.incident);
            (
                EntryKind::Plan,
                message!("timeline-site-lost", "site {name} is lost: {text}", text = event.text),
                incident,
            )
        }
        _ => (
            EntryKind::Database,
            message!("timeline-resource", "resource {name}: {text}", text = event.text),
            ledger.incident_of(name, None),
        ),
    };
    if event.at_ms + RECENT_MS < ledger.clock_ms() {
        incident = None;
    } else if event.kind == SiteEvent::Failover && incident.is_none() {
        let trouble = Trouble::new(TroubleKind::ResourceDown, name, text.clone());
        let (place, shard) = (name.to_owned(), Some((name.to_owned(), 0)));
        incident =
            Some(ledger.open_incident(&Fault { trouble, detected_ms: event.at_ms, place, shard }));
    }
    if let Some(number) =
        incident.filter(|_| !matches!(event.kind, SiteEvent::Health | SiteEvent::Order))
    {
        ledger.act(number, event.at_ms, StepKind::Action, text.clone());
        if event.kind == SiteEvent::Failover {
            ledger.fail_over(number, name, event.at_ms);
        }
    }
    Entry { incident, ..Entry::new(event.at_ms, (kind, event.kind), name, text) }
}

/// The timeline entry for one batch of record changes that was sent to the DNS provider. `sent` must not be empty.
fn records_sent(zone: &str, sent: &[HistoryEntry]) -> Entry {
    let each = sent.iter().take(NAMED).map(|it| match &it.after {
        Some(data) => Message::verbatim(format!("{} → {data}", it.key)),
        None => message!("timeline-record-deleted", "{key} is deleted", key = it.key),
    });
    // End a long list of records with "and others" instead of a number. The true number is unknown, because the zone's
    // history truncates large batches.
    let more = (sent.len() > NAMED).then(|| message!("timeline-and-others", "and others"));
    let records = Vec::from_iter(each.chain(more)).joined("; ");
    let text = message!("timeline-records-sent", "sent to the provider: {records}");
    Entry::new(sent[0].at_ms, (EntryKind::Record, Entry::RECORDS_SENT), zone, text)
}

/// Converts the audit entries at `keys` to timeline entries, if they record an operator's change. Skips those that were
/// already copied to the timeline. Progress is tracked by store revision and not by time, because members store audit
/// entries with a delay.
fn changes(ledger: &mut Ledger, state: &State, keys: &[String]) -> Vec<Entry> {
    let (space, prefix) = Source::Audit.keys();
    let copied = (!keys.is_empty()).then(|| ledger.copied(space, prefix, Revision::ZERO)).flatten();
    let records = keys.iter().filter_map(|key| Some((key, state.get(space, key)?)));
    let new = records.filter(|(_, record)| Some(record.modified.0) > copied);
    let read = new.filter_map(|(key, record)| {
        Some((record.modified.0, decode::<AuditEntry>(key, &record.value).ok()?))
    });
    let changes = Vec::from_iter(read.filter(|(_, it)| it.is_change()));
    if let Some(last) = changes.iter().map(|it| it.0).max() {
        ledger.note_copied(space, prefix, Revision::ZERO, last);
    }
    let entries = changes.into_iter().map(|(_, it)| {
        let text = sentence(&it);
        Entry::new(it.at_ms, (EntryKind::Change, it.method.to_lowercase()), it.who, text)
    });
    entries.collect()
}
