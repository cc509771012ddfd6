//! The leader's cleanup of long-expired tokens and old audit entries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::documents::DocumentError;
use portolan_consensus::{Consistency, Space, Txn};
use portolan_types::{group_clock, now_ms};
use tokio::time::sleep;

use crate::access::Access;
use crate::audit;
use crate::cache::{TOKENS, USES};

const EVERY: Duration = Duration::from_secs(30);
/// How long an expired token is still listed, and refused as expired: a week, in milliseconds.
const EXPIRED_KEPT_MS: u64 = 7 * 24 * 3_600_000;
/// The maximum number of deletions in one transaction.
const AT_ONCE: usize = 1_000;

impl Access {
    /// Periodically removes long-expired tokens and old audit entries while this member is the leader. Never returns.
    pub(crate) async fn tidy(&self) {
        loop {
            sleep(EVERY).await;
            let leads = self.member.leadership().borrow().is_self;
            if !leads {
                continue;
            }
            let tidied = async {
                if group_clock::is_settled() {
                    self.remove_expired().await?;
                }
                self.trim_audit().await
            };
            if let Err(error) = tidied.await {
                tracing::debug!(%error, "old tokens and audit entries were not removed");
            }
        }
    }

    async fn remove_expired(&self) -> Result<(), DocumentError> {
        let cache = Arc::clone(&self.cache.borrow());
        let long_ago = now_ms().saturating_sub(EXPIRED_KEPT_MS);
        for known in cache.holders().filter(|it| it.holder.has_expired(long_ago)) {
            let name = &known.name;
            let key = format!("{TOKENS}{name}");
            let txn = Txn::new()
                .guard(Space::System, key.as_str(), known.modified)
                .delete(Space::System, key)
                .delete(Space::System, format!("{USES}{name}"));
            self.documents.commit(txn).await?;
            tracing::info!(%name, "an expired token was removed");
        }
        Ok(())
    }

    pub(crate) async fn trim_audit(&self) -> Result<(), DocumentError> {
        let names = self.documents.names(audit::PREFIX, Consistency::Stale);
        let (ids, _) = names.await?;
        let mut shares = BTreeMap::<_, Vec<String>>::new();
        for id in ids {
            let share = audit::SHARES.iter().position(|end| id.ends_with(end));
            shares.entry(share).or_default().push(id);
        }
        for ids in shares.into_values() {
            let surplus = ids.len().saturating_sub(self.options.audit_keep);
            for old in ids[..surplus].chunks(AT_ONCE) {
                let txn = old.iter().fold(Txn::new(), |txn, id| {
                    txn.delete(Space::System, format!("{}{id}", audit::PREFIX))
                });
                self.documents.commit(txn).await?;
            }
        }
        Ok(())
    }
}
