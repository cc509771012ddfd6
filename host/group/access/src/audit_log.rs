//! Writes audit entries: to the log at once, and to the store asynchronously, so that no request waits for the write.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use portolan_consensus::documents::encode;
use portolan_consensus::{Error as StoreError, Space, Txn};
use portolan_types::now_ms;
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, timeout};

use crate::access::Access;
use crate::audit::{AuditEntry, DOWNLOAD, EXPORT, PREFIX, PUSH, REFUSED, UNCHANGED};
use crate::role::SITE_ROLE;
use crate::summary::{MASK, cut, without_secrets};
use crate::token;

/// The maximum number of audit entries that wait to be stored. Further entries are only logged and counted.
const WAITING: usize = 4_096;
/// The maximum number of audit entries in one transaction.
const AT_ONCE: usize = 200;
/// How long audit entries are collected before they are stored as a batch.
const GATHER: Duration = Duration::from_millis(100);
/// The pause before the next try after the store has failed.
const RETRY: Duration = Duration::from_secs(1);
/// How long a stopping member may take to store its last audit entries.
const FLUSHED_WITHIN: Duration = Duration::from_secs(3);
/// The maximum length in bytes of the path, and of the query, in an audit entry.
const MAX_PATH: usize = 512;
/// An export is a read of many keys or records. An identical export within `REPEATED_AFTER` gets no second audit entry.
/// `REMEMBERED` is how many exports are remembered for this comparison.
const REPEATED_AFTER: Duration = Duration::from_secs(60);
const REMEMBERED: usize = 1_024;

/// The queue of audit entries that have not been stored yet.
pub(crate) struct AuditLog {
    sender: mpsc::Sender<AuditEntry>,
    pending: Mutex<PendingEntries>,
    /// The number of entries that were dropped because the queue was full.
    dropped: AtomicU64,
    /// A counter that distinguishes the ids of entries from the same millisecond.
    number: AtomicU64,
    /// When each export (a read of many keys or records) was last recorded in the audit log.
    exports: parking_lot::Mutex<HashMap<String, Instant>>,
}

struct PendingEntries {
    receiver: mpsc::Receiver<AuditEntry>,
    /// The audit entries that were taken from the queue but are not in the store yet.
    batch: Vec<AuditEntry>,
}

impl Default for AuditLog {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(WAITING);
        Self {
            sender,
            pending: Mutex::new(PendingEntries { receiver, batch: Vec::new() }),
            dropped: AtomicU64::default(),
            number: AtomicU64::default(),
            exports: parking_lot::Mutex::default(),
        }
    }
}

impl PendingEntries {
    /// Moves queued entries into the batch, up to its size limit.
    fn gather(&mut self) {
        while self.batch.len() < AT_ONCE {
            match self.receiver.try_recv() {
                Ok(entry) => self.batch.push(entry),
                Err(_) => return,
            }
        }
    }
}

impl Access {
    /// Records a request in the audit log. The entry's id and time are set here.
    pub fn record(&self, entry: AuditEntry) {
        let share = match entry.method.as_str() {
            _ if entry.role.starts_with(SITE_ROLE) => PUSH,
            "GET" | "HEAD" => DOWNLOAD,
            _ => "",
        };
        self.queue(bounded(entry), share);
    }

    /// Records a write request that succeeded without changing anything.
    pub fn record_unchanged(&self, entry: AuditEntry) {
        self.queue(bounded(entry), UNCHANGED);
    }

    /// Records a read of many keys or records, unless the same client made an identical request within the last minute.
    pub fn record_export(&self, entry: AuditEntry) {
        let entry = bounded(entry);
        let request = format!("{entry:?}");
        let is_recent = |at: &Instant| at.elapsed() < REPEATED_AFTER;
        let mut exports = self.audit.exports.lock();
        if exports.get(&request).is_some_and(is_recent) {
            return;
        }
        if exports.len() >= REMEMBERED {
            exports.clear();
        }
        exports.insert(request, Instant::now());
        drop(exports);
        self.queue(entry, EXPORT);
    }

    /// Logs an audit entry and queues it for the store. `share` names the entry's category and is appended to its id.
    /// The audit log has a separate limit for each category. A refused request always goes into the category `REFUSED`.
    fn queue(&self, entry: AuditEntry, share: &str) {
        let share = if entry.is_refusal() { REFUSED } else { share };
        let entry = self.stamped(entry, share);
        tracing::info!(
            target: "portolan::audit",
            who = entry.who,
            role = entry.role,
            address = entry.address.map(tracing::field::display),
            method = entry.method,
            path = entry.path,
            query = entry.query,
            note = entry.note,
            changes = entry.summary(),
            status = entry.status,
            code = entry.code,
            "request"
        );
        // Audit entries that record no change, such as refusals, may fill only half of the queue, so that those for
        // changes always find room.
        let has_room = share.is_empty() || self.audit.sender.capacity() > WAITING / 2;
        if !has_room || self.audit.sender.try_send(entry).is_err() {
            self.audit.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn stamped(&self, entry: AuditEntry, share: &str) -> AuditEntry {
        let at_ms = now_ms();
        let number = self.audit.number.fetch_add(1, Ordering::Relaxed) % 1_000_000;
        AuditEntry {
            id: format!("{at_ms:013}-{}-{number:06}{share}", self.member.id()),
            at_ms,
            ..entry
        }
    }

    /// Writes queued audit entries to the store in batches, until it is dropped.
    pub(crate) async fn write_audit(&self) {
        let mut pending = self.audit.pending.lock().await;
        loop {
            if pending.batch.is_empty() {
                let Some(entry) = pending.receiver.recv().await else {
                    return;
                };
                pending.batch.push(entry);
                sleep(GATHER).await;
            }
            pending.gather();
            if let Err(error) = self.store(&mut pending.batch).await {
                tracing::debug!(%error, "the audit was not written to the store; trying again");
                sleep(RETRY).await;
            }
        }
    }

    /// Stores the remaining audit entries. Call it after [`Access::run`] has ended.
    pub async fn flush(&self) {
        let flush = async {
            let mut pending = self.audit.pending.lock().await;
            pending.gather();
            while !pending.batch.is_empty() {
                self.store(&mut pending.batch).await?;
                pending.gather();
            }
            Ok::<_, StoreError>(())
        };
        match timeout(FLUSHED_WITHIN, flush).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the last audit entries are only in the log"),
            Err(_) => {
                tracing::warn!("the last audit entries are only in the log: no leader in time")
            }
        }
    }

    /// Writes the batch of pending audit entries to the store, and clears the batch. A retry after an error writes no
    /// entry twice.
    async fn store(&self, batch: &mut Vec<AuditEntry>) -> Result<(), StoreError> {
        let dropped = self.audit.dropped.swap(0, Ordering::Relaxed);
        if dropped > 0 {
            let note = format!("{dropped} entries found no room, and are only in the log");
            let entry = AuditEntry {
                who: "portolan".to_owned(),
                note: Some(note),
                ..AuditEntry::default()
            };
            batch.push(self.stamped(entry, ""));
        }
        let txn = batch.iter().fold(Txn::new(), |txn, entry| {
            txn.put(Space::System, format!("{PREFIX}{}", entry.id), encode(entry))
        });
        match self.member.txn(txn).await {
            Ok(_) => {}
            Err(error @ StoreError::TooLarge { limit, .. }) => {
                if shorten(batch, limit) {
                    return Err(error);
                }
                tracing::error!(%error, "audit entries cannot be stored, and are only in the log");
            }
            Err(error) => return Err(error),
        }
        batch.clear();
        Ok(())
    }
}

fn bounded(entry: AuditEntry) -> AuditEntry {
    AuditEntry {
        path: shown(&entry.path),
        query: entry.query.map(|it| cut(without_secrets(&it), MAX_PATH)),
        ..entry
    }
}

/// Drops listed changes from audit entries that exceed the store's size limit for values. Returns whether any entry was
/// shortened.
fn shorten(batch: &mut [AuditEntry], limit: u64) -> bool {
    let mut is_shorter = false;
    for entry in batch {
        while encode(entry).len() as u64 > limit && entry.changes.pop().is_some() {
            entry.changes_left_out += 1;
            is_shorter = true;
        }
    }
    is_shorter
}

/// Shortens a path for the audit, and masks anything that looks like a token. People sometimes paste a token where its
/// name belongs.
fn shown(path: &str) -> String {
    let parts = path.split('/').map(|part| match part.contains(token::PREFIX) {
        true => MASK,
        false => part,
    });
    cut(parts.collect::<Vec<_>>().join("/"), MAX_PATH)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::token::Token;

    #[test]
    fn a_token_in_a_path_is_not_kept() {
        let token = Token::random();
        let path = format!("/api/v1/access/tokens/{}", token.expose());
        assert_eq!(shown(&path), "/api/v1/access/tokens/***");
        assert_eq!(shown("/api/v1/dns/sites/sh"), "/api/v1/dns/sites/sh");
        assert!(shown(&"é".repeat(1000)).len() < MAX_PATH + 4);
    }
}
