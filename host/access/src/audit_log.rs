//! Writes the audit: to the log at once, and to the store a moment later, so that no request waits for it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use portolan_consensus::documents::encode;
use portolan_consensus::{Error as StoreError, Space, Txn, now_ms};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{sleep, timeout};

use crate::access::Access;
use crate::audit::{AuditEntry, PREFIX, REFUSED};
use crate::token;

/// Entries that wait to be written. Further ones are only in the log, and counted.
const WAITING: usize = 4_096;
/// Entries in one transaction.
const AT_ONCE: usize = 500;
/// How long entries gather.
const GATHER: Duration = Duration::from_millis(100);
/// The pause before the next try after the store has failed.
const RETRY: Duration = Duration::from_secs(1);
/// How long a member that stops may take for the last entries.
const FLUSHED_WITHIN: Duration = Duration::from_secs(3);
/// The longest path that is kept. Bytes.
const MAX_PATH: usize = 512;

/// The entries on their way to the store.
pub(crate) struct AuditLog {
    sender: mpsc::Sender<AuditEntry>,
    unwritten: Mutex<Unwritten>,
    /// Entries that found no room.
    dropped: AtomicU64,
    /// Tells entries of one millisecond apart.
    number: AtomicU64,
}

struct Unwritten {
    receiver: mpsc::Receiver<AuditEntry>,
    /// Taken from the receiver, and not yet in the store.
    batch: Vec<AuditEntry>,
}

impl Default for AuditLog {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(WAITING);
        Self {
            sender,
            unwritten: Mutex::new(Unwritten {
                receiver,
                batch: Vec::new(),
            }),
            dropped: AtomicU64::default(),
            number: AtomicU64::default(),
        }
    }
}

impl Unwritten {
    /// Takes over what has arrived.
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
    /// Records a request. The id and the time are set here.
    pub fn record(&self, entry: AuditEntry) {
        let entry = self.stamped(AuditEntry {
            path: shown(&entry.path),
            ..entry
        });
        tracing::info!(
            target: "portolan::audit",
            who = entry.who,
            role = entry.role,
            address = entry.address.map(tracing::field::display),
            method = entry.method,
            path = entry.path,
            note = entry.note,
            status = entry.status,
            code = entry.code,
            "request"
        );
        // Refusals leave room for changes.
        let has_room = !entry.is_refusal() || self.audit.sender.capacity() > WAITING / 2;
        if !has_room || self.audit.sender.try_send(entry).is_err() {
            self.audit.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn stamped(&self, entry: AuditEntry) -> AuditEntry {
        let at_ms = now_ms();
        let number = self.audit.number.fetch_add(1, Ordering::Relaxed) % 1_000_000;
        let end = if entry.is_refusal() { REFUSED } else { "" };
        AuditEntry {
            id: format!("{at_ms:013}-{}-{number:06}{end}", self.member.id()),
            at_ms,
            ..entry
        }
    }

    /// Writes what is recorded to the store, for ever.
    pub(crate) async fn write_audit(&self) {
        let mut unwritten = self.audit.unwritten.lock().await;
        loop {
            if unwritten.batch.is_empty() {
                let Some(entry) = unwritten.receiver.recv().await else {
                    return;
                };
                unwritten.batch.push(entry);
                sleep(GATHER).await;
            }
            unwritten.gather();
            if let Err(error) = self.store(&mut unwritten.batch).await {
                tracing::debug!(%error, "the audit was not written to the store; trying again");
                sleep(RETRY).await;
            }
        }
    }

    /// Writes the last entries, after [`Access::run`] has ended.
    pub async fn flush(&self) {
        let flush = async {
            let mut unwritten = self.audit.unwritten.lock().await;
            unwritten.gather();
            while !unwritten.batch.is_empty() {
                self.store(&mut unwritten.batch).await?;
                unwritten.gather();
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

    /// Stores entries and clears the batch. Trying again after an error writes none twice.
    async fn store(&self, batch: &mut Vec<AuditEntry>) -> Result<(), StoreError> {
        let dropped = self.audit.dropped.swap(0, Ordering::Relaxed);
        if dropped > 0 {
            let note = format!("{dropped} entries found no room, and are only in the log");
            batch.push(self.stamped(AuditEntry {
                who: "portolan".to_owned(),
                note: Some(note),
                ..AuditEntry::default()
            }));
        }
        let txn = batch.iter().fold(Txn::new(), |txn, entry| {
            txn.put(
                Space::System,
                format!("{PREFIX}{}", entry.id),
                encode(entry),
            )
        });
        match self.member.txn(txn).await {
            Ok(_) => {}
            Err(error @ StoreError::TooLarge { .. }) => {
                tracing::error!(%error, "audit entries cannot be stored, and are only in the log");
            }
            Err(error) => return Err(error),
        }
        batch.clear();
        Ok(())
    }
}

/// A path for the audit: short, and without anything that looks like a token. People paste one where its name
/// belongs.
fn shown(path: &str) -> String {
    let parts = path
        .split('/')
        .map(|part| match part.contains(token::PREFIX) {
            true => "***",
            false => part,
        });
    let mut shown = parts.collect::<Vec<_>>().join("/");
    if shown.len() > MAX_PATH {
        let end = (0..=MAX_PATH).rev().find(|it| shown.is_char_boundary(*it));
        shown.truncate(end.unwrap_or(0));
        shown.push('…');
    }
    shown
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
