//! The troubles that are open, so that each keeps its start when the leader changes.

use std::collections::{BTreeMap, BTreeSet};

use portolan_types::{Document, Message, Trouble, TroubleKind, message};
use serde::{Deserialize, Serialize};

use super::Ledger;
use crate::entry::{Entry, EntryKind, bounded};
use crate::keys;

/// If many troubles of one kind begin or end at once, only this many get their own timeline entry. The rest are only
/// counted.
const TOLD_ALONE: usize = 20;

/// A trouble that is open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTrouble {
    pub kind: TroubleKind,
    pub subject: String,
    /// The trouble's message when it began.
    pub message: Message,
    pub since_ms: u64,
    /// The number of the trouble's incident, if the trouble is a [`Fault`](crate::Fault).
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

    /// The open troubles of a kind whose subjects begin with `prefix`.
    pub fn open_of(&self, kind: TroubleKind, prefix: &str) -> impl Iterator<Item = &OpenTrouble> {
        let later = self.open.range((kind, prefix.to_owned())..).map(|it| it.1);
        later.take_while(move |it| it.kind == kind && it.subject.starts_with(prefix))
    }

    /// The open troubles that belong to incidents.
    pub fn faults(&self) -> impl Iterator<Item = &OpenTrouble> {
        self.open.values().filter(|it| it.incident.is_some())
    }

    /// Sets the current troubles that belong to no incident, and adds entries for those that have begun or ended.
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

    /// Records a trouble as open, and returns when it began.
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

    /// Removes the open faults of incidents that have ended. They are left over if a leader died between the two
    /// writes.
    pub(super) fn drop_orphans(&mut self) {
        let is_open = |number| self.cases.get(&number).is_some_and(|it| it.is_open());
        let orphans = self.faults().filter(|it| !it.incident.is_some_and(is_open));
        for orphan in Vec::from_iter(orphans.cloned()) {
            self.remove(orphan.kind, &orphan.subject);
        }
    }
}
