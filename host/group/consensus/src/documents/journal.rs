//! Journals: the latest events of one kind, stored in one transaction with the changes that they describe.

use std::collections::VecDeque;

use futures_util::stream::{Stream, unfold};
use portolan_types::messages::json::text_with_id;
use portolan_types::{Message, now_ms};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::documents::{
    Contention, Document, DocumentError, Documents, Stored, encode, revision_of,
};
use crate::{Consistency, Error, Revision, Txn, Watch, WatchError};

/// How many events a journal keeps.
const MAX_EVENTS: usize = 500;

/// The kind of an event.
pub trait Kind: Copy + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<K: Copy + Serialize + DeserializeOwned + Send + Sync + 'static> Kind for K {}

/// One event in a journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EventOf{K}")]
pub struct JournalEvent<K> {
    /// The event's sequence number, which grows by one with each event of the journal.
    pub number: u64,
    /// When the event was recorded, in milliseconds since 1970 by the clock of the member that wrote it.
    pub at_ms: u64,
    /// The kind of the event.
    pub kind: K,
    /// What happened, in a sentence.
    #[serde(flatten, with = "text_with_id")]
    #[schemars(with = "text_with_id::Fields")]
    pub text: Message,
}

/// The latest events of one kind, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Journal<K> {
    next: u64,
    /// The events, oldest first; at most 500.
    pub entries: VecDeque<JournalEvent<K>>,
}

impl<K> Default for Journal<K> {
    fn default() -> Self {
        Self { next: 0, entries: VecDeque::new() }
    }
}

impl<K: Serialize + DeserializeOwned> Document for Journal<K> {}

impl<K> Journal<K> {
    /// Adds an event, and drops the oldest one if there are too many.
    pub fn push(&mut self, kind: K, text: Message) {
        self.entries.push_back(JournalEvent { number: self.next, at_ms: now_ms(), kind, text });
        self.next += 1;
        while self.entries.len() > MAX_EVENTS {
            self.entries.pop_front();
        }
    }
}

impl Documents {
    /// The journal at `key`, if it was ever written to.
    pub async fn journal<K: Kind>(
        &self,
        key: &str,
        consistency: Consistency,
    ) -> Result<Option<Stored<Journal<K>>>, DocumentError> {
        self.load(key, consistency).await
    }

    /// Commits a change, and appends its events to the journal at `key` in the same transaction. If only the journal
    /// was changed concurrently, this retries with the same change.
    ///
    /// # Errors
    /// As [`Documents::commit`].
    pub async fn commit_with<K: Kind>(
        &self,
        change: Txn,
        key: &str,
        events: &[(K, Message)],
    ) -> Result<Revision, DocumentError> {
        if events.is_empty() {
            return self.commit(change).await;
        }
        if let Some(draft) = self.member.own_draft() {
            let revision = self.commit(change).await?;
            for (kind, text) in events {
                draft.add_event(self.space, key, serde_json::json!(kind), text.clone());
            }
            return Ok(revision);
        }
        let mut contention = Contention::default();
        loop {
            let stored = self.journal(key, Consistency::Linearizable).await?;
            let revision = revision_of(&stored);
            let mut journal = stored.map(|it| it.document).unwrap_or_default();
            for (kind, text) in events {
                journal.push(*kind, text.clone());
            }
            let txn = change.clone().guard(self.space, key, revision).put(
                self.space,
                key,
                encode(&journal),
            );
            let committed = self.commit(txn).await;
            // Retry only a conflict on the journal's key. A conflict on another key needs a new decision by the caller.
            let has_lost = matches!(
                &committed,
                Err(DocumentError::Store(Error::GuardFailed { key: lost, .. })) if **lost == *key
            );
            if !has_lost || !contention.may_retry().await {
                return committed;
            }
        }
    }

    /// Streams the events of the journal at `key`. The stored events after the number `after` come first, or all of
    /// them if it is `None`. New events follow until the journal is deleted or this member stops. `from` is the
    /// revision of an earlier read of the journal.
    pub fn follow<K: Kind>(
        &self,
        key: String,
        from: Revision,
        after: Option<u64>,
    ) -> impl Stream<Item = JournalEvent<K>> + Send + use<K> {
        let start = Follower {
            changes: self.member.watch(self.space, key.clone(), from),
            documents: self.clone(),
            next: after.map_or(0, |after| after.saturating_add(1)),
            ready: VecDeque::new(),
            is_first: true,
            key,
        };
        unfold(start, |mut follower| async move {
            let event = follower.next().await?;
            Some((event, follower))
        })
    }
}

/// A reader that follows a journal.
struct Follower<K> {
    documents: Documents,
    key: String,
    changes: Watch,
    /// The number of the next event to return.
    next: u64,
    ready: VecDeque<JournalEvent<K>>,
    is_first: bool,
}

impl<K: Kind> Follower<K> {
    async fn next(&mut self) -> Option<JournalEvent<K>> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                self.next = event.number + 1;
                return Some(event);
            }
            if !std::mem::take(&mut self.is_first) {
                match self.changes.next().await {
                    // The watch covers every key that has the journal's key as a prefix, so skip other keys.
                    Ok(change) if *change.key != *self.key => continue,
                    Ok(change) if change.record.is_none() => return None,
                    Ok(_) => {}
                    Err(WatchError::Closed) => return None,
                    // The watch of the journal's key has missed changes. Restart the watch; the stored journal still
                    // has the missed events.
                    Err(WatchError::Compacted { oldest }) => {
                        let (space, key) = (self.documents.space, self.key.clone());
                        self.changes = self.documents.member.watch(space, key, oldest);
                    }
                }
            }
            let stored = self.documents.journal(&self.key, Consistency::Stale);
            let stored: Option<Stored<Journal<K>>> = stored.await.ok()?;
            let entries = stored.map(|stored| stored.document.entries);
            let entries = entries.unwrap_or_default().into_iter();
            self.ready = entries.filter(|event| event.number >= self.next).collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_journal_keeps_its_newest_events_with_their_numbers() {
        let mut journal = Journal::default();
        for _ in 0..MAX_EVENTS + 3 {
            journal.push((), "up".into());
        }
        assert_eq!(journal.entries.len(), MAX_EVENTS);
        let numbers: Vec<u64> = journal.entries.iter().map(|event| event.number).collect();
        assert_eq!((numbers[0], numbers[MAX_EVENTS - 1]), (3, MAX_EVENTS as u64 + 2));
    }
}
