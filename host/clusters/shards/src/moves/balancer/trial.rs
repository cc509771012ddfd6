//! Lists the clusters that are balanced automatically, and tries new versions of their balancing policies.

use std::collections::BTreeMap;

use portolan_sandbox::Plugin;
use portolan_types::{Message, ToMessage as _};

use super::Balancer;
use crate::automatic::Automatic;
use crate::error::ShardsError;

impl Balancer {
    /// The settings for automatic balancing of all clusters that have it, by `namespace/cluster`, as this
    /// member knows them.
    async fn automatics(&self) -> Result<BTreeMap<String, Automatic>, ShardsError> {
        let mut automatics = BTreeMap::new();
        for cluster_ref in self.store.cluster_refs().await? {
            let stored = self.store.here(&cluster_ref).await?;
            if let Some(automatic) = stored.and_then(|it| it.document.automatic) {
                automatics.insert(cluster_ref.to_string(), automatic);
            }
        }
        Ok(automatics)
    }

    /// Tries a version of a policy on all clusters that the policy balances automatically. Returns the clusters for
    /// which the version does not work, and why.
    pub async fn try_policy(
        &self,
        version: &Plugin,
    ) -> Result<BTreeMap<String, Message>, ShardsError> {
        let mut broken = BTreeMap::new();
        for (cluster, automatic) in self.automatics().await? {
            if automatic.policy != version.manifest().name {
                continue;
            }
            let policy = version.policy(&cluster);
            let tried = match policy.describe().await {
                Ok(_) => policy.validate(&automatic.settings).await,
                Err(error) => Err(error),
            };
            if let Err(error) = tried {
                broken.insert(cluster, error.to_message());
            }
        }
        Ok(broken)
    }
}
