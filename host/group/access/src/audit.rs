//! The audit, as it is stored and read: who changed what, from where, and how it ended.

use std::collections::VecDeque;
use std::net::IpAddr;

use futures_util::stream::{Stream, unfold};
use portolan_consensus::documents::{Document, decode};
use portolan_consensus::{
    Consistency, Key, Member, Record, Revision, Scan, Space, Watch, WatchError,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::access::Access;
use crate::error::AccessError;
use crate::summary::AuditChange;

/// Each entry is a key of its own below this one.
pub const PREFIX: &str = "audit/";
/// How the ids of refused requests end. Like the next four kinds they have a share of their own in the audit: otherwise
/// somebody who may change nothing could push out what others have changed.
pub(crate) const REFUSED: &str = "-refused";
/// The same for reads of many keys or records.
pub(crate) const EXPORT: &str = "-export";
/// The same for downloads of backups and passwords.
pub(crate) const DOWNLOAD: &str = "-download";
/// The same for the addresses that routers push.
pub(crate) const PUSH: &str = "-push";
/// The same for requests that have succeeded without changing anything.
pub(crate) const UNCHANGED: &str = "-unchanged";
pub(crate) const SHARES: [&str; 5] = [REFUSED, EXPORT, DOWNLOAD, PUSH, UNCHANGED];

/// One request that changed or downloaded something, or was refused. It never has a secret or the value of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    /// Orders entries by their time: `1795292134123-1-000042`.
    #[serde(default)]
    pub id: String,
    /// Milliseconds since 1970, by the clock of the member that answered.
    #[serde(default)]
    pub at_ms: u64,
    /// The client's name.
    pub who: String,
    /// The name of its role.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub role: String,
    /// The address that the request came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// The HTTP method.
    pub method: String,
    /// The path, without its query.
    pub path: String,
    /// The query, decoded. `***` stands for options that the API does not have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query: Option<String>,
    /// What it has changed, up to 2 KiB of it. Of a request that failed: what it may have changed, or asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<AuditChange>,
    /// At least so many further changes found no room.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub changes_left_out: u64,
    /// What the path does not say, such as the name of a new token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The HTTP status of the answer.
    pub status: u16,
    /// The error's code, if it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

impl Document for AuditEntry {}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl AuditEntry {
    /// Whether it tells of an operator's change that was made.
    pub fn is_change(&self) -> bool {
        let has_own_share = SHARES.iter().any(|it| self.id.ends_with(it));
        self.status < 400 && !has_own_share
    }

    /// Whether the request was refused, and so has changed nothing. The contract `/v1` refuses with status 200.
    pub(crate) fn is_refusal(&self) -> bool {
        let has_failed = self.status >= 400 || self.code.is_some();
        has_failed && self.status < 500
    }
}

/// Entries of the audit, oldest first.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AuditPage {
    /// The entries.
    pub entries: Vec<AuditEntry>,
    /// Whether there are later ones.
    pub more: bool,
}

impl Access {
    /// The first entries after the one with the id `after`; without it, the last ones.
    ///
    /// # Errors
    /// If the store does not answer.
    pub async fn audit(&self, after: Option<&str>, limit: usize) -> Result<AuditPage, AccessError> {
        let scan = Scan {
            prefix: PREFIX.to_owned(),
            after: after.map(key_of),
            limit: after.map(|_| limit),
        };
        let scan = self.member.scan(Space::System, scan, Consistency::Linearizable);
        let mut page = scan.await?;
        let surplus = page.items.len().saturating_sub(limit);
        let items = page.items.split_off(surplus);
        Ok(AuditPage {
            entries: items.iter().filter_map(|it| read(&it.0, &it.1)).collect(),
            more: page.more,
        })
    }

    /// The entries that were stored after the one with the id `last` (without it, all that are kept), and then
    /// each new one, until this member stops.
    ///
    /// # Errors
    /// If the store does not answer.
    pub async fn follow_audit(
        &self,
        last: Option<&str>,
    ) -> Result<impl Stream<Item = AuditEntry> + Send + use<>, AccessError> {
        let mut last_seen = Position::default();
        if let Some(key) = last.map(key_of) {
            let record = self.member.get(Space::System, &key, Consistency::Linearizable);
            let record = record.await?;
            // An entry that is gone was among the oldest.
            if let Some(record) = record {
                last_seen = (record.created, Some(key));
            }
        }
        let mut follower = Follower {
            // Replaced by the first read.
            changes: self.member.watch(Space::System, PREFIX, Revision::ZERO),
            member: self.member.clone(),
            last: last_seen,
            ready: VecDeque::new(),
        };
        follower.read_again().await?;
        Ok(unfold(follower, |mut follower| async move {
            let entry = follower.next().await?;
            Some((entry, follower))
        }))
    }
}

fn key_of(id: &str) -> Key {
    format!("{PREFIX}{id}").into()
}

pub(crate) fn read(key: &str, record: &Record) -> Option<AuditEntry> {
    match decode(key, &record.value) {
        Ok(entry) => Some(entry),
        Err(error) => {
            tracing::warn!(%error, "an entry of the audit cannot be read");
            None
        }
    }
}

/// The order in which entries were stored. Members write theirs with a delay, so an entry with an earlier id
/// may come later.
type Position = (Revision, Option<Key>);

/// A reader that follows the audit.
struct Follower {
    member: Member,
    changes: Watch,
    last: Position,
    ready: VecDeque<(Position, AuditEntry)>,
}

impl Follower {
    async fn next(&mut self) -> Option<AuditEntry> {
        loop {
            if let Some((position, entry)) = self.ready.pop_front() {
                self.last = position;
                return Some(entry);
            }
            match self.changes.next().await {
                Ok(event) => {
                    let record = event.record.as_ref();
                    let entry = record.and_then(|record| read(&event.key, record));
                    let position = (event.revision, Some(event.key));
                    self.ready.extend(entry.map(|entry| (position, entry)));
                }
                // Too many changes were missed: the entries themselves are still there.
                Err(WatchError::Compacted { .. }) => self.read_again().await.ok()?,
                Err(WatchError::Closed) => return None,
            }
        }
    }

    /// Reads what was stored after the last entry that was returned, and watches from there.
    async fn read_again(&mut self) -> Result<(), AccessError> {
        let scan = Scan::prefix(PREFIX);
        let page = self.member.scan(Space::System, scan, Consistency::Stale);
        let page = page.await?;
        let items = page.items.into_iter();
        let later = items.filter_map(|(key, record)| {
            let position = (record.created, Some(key.clone()));
            let entry = (position > self.last).then(|| read(&key, &record))??;
            Some((position, entry))
        });
        let mut later: Vec<(Position, AuditEntry)> = later.collect();
        later.sort_by(|one, other| one.0.cmp(&other.0));
        self.ready = later.into();
        self.changes = self.member.watch(Space::System, PREFIX, page.revision);
        Ok(())
    }
}
