//! Tells the Redis cluster manager which sites are down, so that an unresponsive master at such a site is replaced
//! without the usual wait.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use portolan_shards::SiteHealth;
use portolan_steering::Steering;

use super::sites;

/// DNS steering's verdicts on the health of sites. The handle is weak to avoid a cycle, because steering holds the
/// clusters.
pub struct SiteVerdicts(Weak<Steering>);

impl SiteVerdicts {
    pub fn new(steering: &Arc<Steering>) -> Self {
        Self(Arc::downgrade(steering))
    }
}

#[async_trait]
impl SiteHealth for SiteVerdicts {
    async fn is_lost(&self, site: &str) -> bool {
        let Some(steering) = self.0.upgrade() else {
            return false;
        };
        steering
            .store
            .current_snapshot()
            .await
            .is_ok_and(|snapshot| sites::is_down(&snapshot, site))
    }
}
