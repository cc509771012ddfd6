//! When each token was last used: written once an hour at most.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use portolan_consensus::documents::{Documents, encode};
use portolan_consensus::{Revision, Space, Txn};
use tokio::sync::Notify;

use crate::cache::{CachedHolder, TOKENS, USES};
use crate::holder::LastUse;

/// The minimum interval between two writes of a token's last use: an hour, in milliseconds.
const WRITTEN_EVERY_MS: u64 = 3_600_000;

/// The last-use times of tokens that have not been written to the store yet.
#[derive(Debug, Default)]
pub(crate) struct PendingUses {
    /// For each token's name, the revision of its document and the time of its use.
    waiting: Mutex<BTreeMap<Arc<str>, (Revision, u64)>>,
    noted: Notify,
}

impl PendingUses {
    /// Notes that a token is used now, unless that was noted within the hour.
    pub(crate) fn note(&self, known: &CachedHolder, now_ms: u64) {
        let last = known.used_ms.load(Ordering::Relaxed);
        if now_ms.saturating_sub(last) < WRITTEN_EVERY_MS {
            return;
        }
        // Several requests may use the token at once. Only the one that wins the compare-and-swap queues the token's
        // last-used time to be stored.
        let noted =
            known.used_ms.compare_exchange(last, now_ms, Ordering::Relaxed, Ordering::Relaxed);
        if noted.is_ok() {
            let use_of = (known.modified, now_ms);
            self.waiting.lock().insert(Arc::clone(&known.name), use_of);
            self.noted.notify_one();
        }
    }

    /// Keeps writing the queued times of last use of API tokens to the store, and never returns. A time that cannot be
    /// written is dropped, because a later use of the token will be recorded.
    pub(crate) async fn write(&self, documents: &Documents) {
        loop {
            self.noted.notified().await;
            let waiting = std::mem::take(&mut *self.waiting.lock());
            for (name, (token, at_ms)) in waiting {
                // Write the time of last use only if the token's document is unchanged, so that none is written for a
                // token that was revoked meanwhile.
                let txn = Txn::new().guard(Space::System, format!("{TOKENS}{name}"), token).put(
                    Space::System,
                    format!("{USES}{name}"),
                    encode(&LastUse { at_ms }),
                );
                if let Err(error) = documents.commit(txn).await {
                    tracing::debug!(%name, %error, "the use of a token was not written");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU64;

    use super::*;
    use crate::holder::{Credential, Holder};

    #[test]
    fn the_use_of_a_token_is_queued_at_most_once_an_hour() {
        let known = CachedHolder {
            name: "ops".into(),
            holder: Holder {
                credential: Credential::Certificate("ops".into()),
                role: "reader".into(),
                created_ms: 0,
                created_by: "admin".into(),
                expires_ms: None,
            },
            modified: Revision(7),
            used_ms: AtomicU64::new(0),
        };
        let uses = PendingUses::default();
        let noted = |now_ms| {
            uses.note(&known, now_ms);
            std::mem::take(&mut *uses.waiting.lock()).into_values().next()
        };
        let hour = WRITTEN_EVERY_MS;
        assert_eq!(noted(5 * hour), Some((Revision(7), 5 * hour)));
        assert_eq!(noted(6 * hour - 1), None);
        assert_eq!(noted(6 * hour), Some((Revision(7), 6 * hour)));
    }
}
