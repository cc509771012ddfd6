//! The stored form of the audit log, and reading it: who changed what, from where, and with what result.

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

/// The key prefix of the audit log. Each entry is a separate key.
pub const PREFIX: &str = "audit/";
/// The id suffix of audit entries for refused requests. Entries with each suffix have their own retention quota, so
/// that a read-only client cannot push real changes out of the audit log with its refused requests.
pub(crate) const REFUSED: &str = "-refused";
/// The id suffix of audit entries that record a read of many keys or records. The audit log has a separate retention
/// limit for each suffix, so these entries cannot push out others.
pub(crate) const EXPORT: &str = "-export";
/// The suffix of the ids of audit entries that record a download of a backup or of passwords. These entries have their
/// own limit on how many are kept.
pub(crate) const DOWNLOAD: &str = "-download";
/// The id suffix of audit entries for dyndns updates from routers, which have their own retention quota.
pub(crate) const PUSH: &str = "-push";
/// The id suffix of audit entries for requests that succeeded without changing anything, which have their own retention
/// quota.
pub(crate) const UNCHANGED: &str = "-unchanged";
pub(crate) const SHARES: [&str; 5] = [REFUSED, EXPORT, DOWNLOAD, PUSH, UNCHANGED];

/// One request that changed or downloaded something, or was refused. It never contains a secret or the value of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    /// The entry's id, such as `1795292134123-1-000042`. Ids sort by time.
    #[serde(default)]
    pub id: String,
    /// When the request was recorded, in milliseconds since 1970 by the clock of the member that answered.
    #[serde(default)]
    pub at_ms: u64,
    /// The client's name.
    pub who: String,
    /// The name of the client's role.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub role: String,
    /// The address that the request came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// The HTTP method.
    pub method: String,
    /// The path, without its query.
    pub path: String,
    /// The request's decoded query string. `***` replaces parameters that the audit log does not know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query: Option<String>,
    /// The changes that the request made, up to 2 KiB. For a failed request, the changes that it asked for or may have
    /// made.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<AuditChange>,
    /// The minimum number of further changes that did not fit into `changes`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub changes_left_out: u64,
    /// Details that the request's path does not show, such as the name of a new token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The HTTP status of the answer.
    pub status: u16,
    /// The error code, if the request failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
}

impl Document for AuditEntry {}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl AuditEntry {
    /// Whether the entry records a successful change by an operator.
    pub fn is_change(&self) -> bool {
        let has_own_share = SHARES.iter().any(|it| self.id.ends_with(it));
        self.status < 400 && !has_own_share
    }

    /// Whether the request was refused, and so changed nothing. The `/v1` routes refuse with status 200 and an error
    /// code.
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
    /// Whether there are later entries than these.
    pub more: bool,
}

impl Access {
    /// Reads up to `limit` audit entries: the first ones after the id `after`, or the latest ones if it is `None`.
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

    /// Streams the audit entries that were stored after the id `last`, or all that are kept if it is `None`, and then
    /// each new entry until this member stops.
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
            // The stream resumes after the audit entry `last`. If that entry has been removed, all remaining entries
            // are newer, so start from the beginning.
            if let Some(record) = record {
                last_seen = (record.created, Some(key));
            }
        }
        let mut follower = Follower {
            // This watch of the audit log's keys is only a placeholder: `read_again` replaces it before it is used.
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

/// An audit entry's position in storage order. This differs from id order, because members write their entries with a
/// delay.
type Position = (Revision, Option<Key>);

/// A reader that streams the entries of the audit log as they are added.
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
                // The watch of the audit log has fallen too far behind. The missed entries are still in the store, so
                // read them from there.
                Err(WatchError::Compacted { .. }) => self.read_again().await.ok()?,
                Err(WatchError::Closed) => return None,
            }
        }
    }

    /// Reads the audit entries that were stored after the last one returned, and restarts the watch for new entries
    /// from there.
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
