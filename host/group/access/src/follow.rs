//! Follows the store: every member keeps all tokens and roles in memory.

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{Consistency, Page, Revision, Scan, Space};
use tokio::time::{sleep, timeout};

use crate::access::Access;
use crate::cache::{AccessCache, PREFIX};
use crate::error::AccessError;

/// The pause before loading the tokens and roles again, after a store error.
const RETRY: Duration = Duration::from_secs(1);
/// How long a change of tokens or roles waits to reach this member's cache. That normally takes milliseconds.
const COPIED_WITHIN: Duration = Duration::from_secs(5);

impl Access {
    /// Keeps the cache of tokens and roles in sync with the store, until it is dropped.
    pub(crate) async fn follow(&self) {
        loop {
            if let Err(error) = self.load().await {
                tracing::debug!(%error, "the tokens of the group could not be read");
            }
            sleep(RETRY).await;
        }
    }

    /// Loads all tokens and roles, and then applies each change, until the watch falls too far behind.
    async fn load(&self) -> Result<(), AccessError> {
        // Load the tokens from this member's own copy of the store first, so that known clients are admitted even
        // without a leader.
        let was_current = self.cache.borrow().is_current;
        let page = self.read(Consistency::Stale).await?;
        self.publish(AccessCache::new(&page, was_current));
        self.take_first_token().await?;
        let page = self.read(Consistency::Linearizable).await?;
        self.publish(AccessCache::new(&page, true));
        if !was_current {
            self.warn_if_nobody_can_administer();
        }
        let mut watch = self.member.watch(Space::System, PREFIX, page.revision);
        // An error means that the watch of tokens and roles has missed changes, or that the member is stopping.
        while let Ok(event) = watch.next().await {
            let mut cache = AccessCache::clone(&self.cache.borrow());
            cache.revision = event.revision;
            cache.take(&event.key, event.record.as_ref());
            self.publish(cache);
        }
        Ok(())
    }

    async fn read(&self, consistency: Consistency) -> Result<Page, AccessError> {
        let scan = Scan::prefix(PREFIX);
        Ok(self.member.scan(Space::System, scan, consistency).await?)
    }

    fn publish(&self, cache: AccessCache) {
        self.cache.send_replace(Arc::new(cache));
    }

    /// Waits until this member's cache includes the change at `revision`, so that the change applies to the next
    /// request.
    pub(crate) async fn copied(&self, revision: Revision) {
        let Some(mut caches) = self.member.side_effect(|| self.cache.subscribe()) else {
            return;
        };
        let copied = caches.wait_for(|cache| cache.revision >= revision);
        let in_time = timeout(COPIED_WITHIN, copied).await.is_ok();
        if !in_time {
            tracing::warn!("a change of tokens or roles does not hold on this member yet");
        }
    }

    fn warn_if_nobody_can_administer(&self) {
        let cache = Arc::clone(&self.cache.borrow());
        let has_administrator = cache.holders().any(|known| known.holder.role == "admin");
        if !self.lets_all_in() && self.file.is_none() && !has_administrator {
            tracing::warn!(
                "requests need a token, and no token of an administrator exists: write one into a file, and \
                 name the file in access.admin_token_file"
            );
        }
    }
}
