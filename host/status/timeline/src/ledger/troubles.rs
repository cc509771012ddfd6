//! Stores the problems that currently exist, so that each keeps its start when the leader changes.

use std::collections::{BTreeMap, BTreeSet};

use portolan_types::{Document, Message, Trouble, TroubleKind, message};
use serde::{Deserialize, Serialize};

use super::Ledger;
use crate::entry::{Entry, EntryKind, bounded};
use crate::keys;

/// If many problems of one kind begin or end at once, only this many get their own timeline entry. The rest are only
/// counted.
const TOLD_ALONE: usize = 20;

/// A reported problem that has not ended yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTrouble {
    pub kind: TroubleKind,
    pub subject: String,
    /// The problem's message when it began.
    pub message: Message,
    pub since_ms: u64,
    /// The number of the problem's incident, if the problem is a failure that belongs to one (a
    /// [`Fault`](crate::Fault)).
    pub incident: Option<u64>,
}

impl Document for OpenTrouble {}

pub(super) fn resolved(trouble: &Message) -> Message {
    message!("timeline-resolved", "resolved: {trouble}")
}

impl Ledger {
    pub fn open(&self, kind: TroubleKind, subject: &str) -> Option<&OpenTrouble> {
        self.open.get(&(kind, subject.to_owned()))
    }

    /// The current problems of a kind, for the affected things whose names begin with `prefix`.
    pub fn open_of(&self, kind: TroubleKind, prefix: &str) -> impl Iterator<Item = &OpenTrouble> {
        let later = self.open.range((kind, prefix.to_owned())..).map(|it| it.1);
        later.take_while(move |it| it.kind == kind && it.subject.starts_with(prefix))
    }

    /// The current problems that belong to incidents.
    pub fn faults(&self) -> impl Iterator<Item = &OpenTrouble> {
        self.open.values().filter(|it| it.incident.is_some())
    }

    /// Replaces the set of current problems that are not part of an incident. Adds a timeline entry for each one that
    /// has begun or ended.
    pub fn set_troubles<'a>(&mut self, troubles: impl Iterator<Item = &'a Trouble>) {
        let (mut present, mut entries) = (BTreeSet::new(), BTreeMap::<_, Vec<Entry>>::new());
        for trouble in troubles {
            let Trouble { kind, subject, message, .. } = trouble;
            present.insert((*kind, subject.as_str()));
            if self.open(*kind, subject).is_none() {
                let since_ms = self.insert(trouble, None);
                let entry = Entry::new(
                    since_ms,
                    (EntryKind::of(*kind), kind.name()),
                    subject,
                    message.clone(),
                );
                entries.entry((*kind, true)).or_default().push(entry);
            }
        }
        let is_over = |it: &&OpenTrouble| {
            it.incident.is_none() && !present.contains(&(it.kind, &*it.subject))
        };
        for OpenTrouble { kind, subject, message, .. } in
            Vec::from_iter(self.open.values().filter(is_over).cloned())
        {
            self.remove(kind, &subject);
            let entry = Entry::new(
                self.now_ms,
                (EntryKind::of(kind), "resolved"),
                subject,
                resolved(&message),
            );
            entries.entry((kind, false)).or_default().push(entry);
        }
        for mut alike in entries.into_values() {
            let count = alike.len().saturating_sub(TOLD_ALONE);
            alike.truncate(TOLD_ALONE);
            if let Some(last) = alike.last_mut().filter(|_| count > 0) {
                last.text = message!(
                    "timeline-and-more-alike",
                    "{text} (and {count} more like it)",
                    text = last.text
                );
            }
            alike.into_iter().for_each(|entry| self.add(entry));
        }
    }

    /// Records that a problem exists, and returns when it began.
    pub(super) fn insert(&mut self, trouble: &Trouble, incident: Option<u64>) -> u64 {
        let (kind, subject) = (trouble.kind, trouble.subject.clone());
        let (message, since_ms) = (
            bounded(trouble.message.clone()),
            trouble.since_ms.map_or(self.now_ms, |it| self.recorded(it)),
        );
        let open = OpenTrouble { kind, subject: subject.clone(), message, since_ms, incident };
        self.put(keys::open(kind, &subject), &open);
        self.open.insert((kind, subject), open);
        since_ms
    }

    pub(super) fn remove(&mut self, kind: TroubleKind, subject: &str) -> Option<OpenTrouble> {
        let open = self.open.remove(&(kind, subject.to_owned()))?;
        self.writes.push((keys::open(kind, subject), None));
        Some(open)
    }

    /// Removes leftover records of ongoing failures whose incident has already ended. They remain if a leader dies
    /// between closing the incident and removing them.
    pub(super) fn drop_orphans(&mut self) {
        let is_open = |number| self.cases.get(&number).is_some_and(|it| it.is_open());
        let orphans = self.faults().filter(|it| !it.incident.is_some_and(is_open));
        for orphan in Vec::from_iter(orphans.cloned()) {
            self.remove(orphan.kind, &orphan.subject);
        }
    }
}
