//! Shows what the shards and slots of a cluster hold and carry.

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Inventory;
use crate::error::ShardsError;
use crate::load::{LoadView, ShardUsage};
use crate::model::Cluster;
use crate::names::ClusterRef;
use crate::nodes::Purpose;

/// When a request for the load of a cluster has its keys scanned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Measure {
    /// Scans nothing.
    #[default]
    Never,
    /// Answers at once. If this member has never measured the cluster, it begins to.
    Once,
    /// Measures, and answers afterwards. A measurement is reused for nine times as long as its scan has taken.
    Now,
}

impl Inventory {
    /// The load of a cluster, with the names of the keys that stand out if `reveal` is set.
    pub async fn load(
        &self,
        namespace: &str,
        name: &str,
        measure: Measure,
        reveal: bool,
    ) -> Result<LoadView, ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (cluster, last) = (&stored.document, &self.nodes.last_loads);
        let usages = cluster.shards.iter().map(|shard| async move {
            let master = self.nodes.statistics(cluster, shard.master()?).await?;
            Some(ShardUsage::of(cluster.engine, &master))
        });
        let usages = join_all(Vec::from_iter(usages)).await;
        if measure == Measure::Now {
            cluster.check_sharded()?;
            let purpose = if reveal { Purpose::HotKeys } else { Purpose::Request };
            self.measure(&cluster_ref, cluster, purpose).await;
        } else if measure == Measure::Once
            && cluster.mode.is_sharded()
            && last.claim_first(&cluster_ref)
        {
            let (this, cluster_ref, cluster) = (self.clone(), cluster_ref.clone(), cluster.clone());
            tokio::spawn(
                async move { this.measure(&cluster_ref, &cluster, Purpose::Request).await },
            );
        }
        let found = last.of(&cluster_ref).map(|(found, _)| found);
        Ok(LoadView {
            shards: usages.into_iter().map(Option::unwrap_or_default).collect(),
            measurement: found.map(|it| if reveal { it } else { it.without_names() }),
        })
    }

    /// Measures a cluster, unless its last measurement is recent and answers the question.
    async fn measure(&self, cluster_ref: &ClusterRef, cluster: &Cluster, purpose: Purpose) {
        let last = &self.nodes.last_loads;
        let turn = last.turn(cluster_ref).await;
        let answers = last.of(cluster_ref).is_some_and(|(found, made_for)| {
            found.version == cluster.version
                && made_for.has_rates()
                && (purpose != Purpose::HotKeys || made_for == purpose)
        });
        if !answers || !last.is_resting(cluster_ref) {
            Box::pin(self.nodes.measure_load(cluster_ref, cluster, purpose, turn)).await;
        }
    }
}
