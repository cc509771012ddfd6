//! The events of a cluster.

use futures_util::stream::Stream;
use portolan_consensus::{Consistency, Journal};

use super::Inventory;
use crate::error::ShardsError;
use crate::events::{Event, EventKind};
use crate::keys;
use crate::names::ClusterRef;

impl Inventory {
    /// The events of a cluster, oldest first.
    pub async fn events(&self, namespace: &str, name: &str) -> Result<Vec<Event>, ShardsError> {
        let (cluster_ref, _) = self.store.find(namespace, name).await?;
        self.stored_events(&cluster_ref, Consistency::Linearizable).await
    }

    pub(super) async fn stored_events(
        &self,
        cluster_ref: &ClusterRef,
        consistency: Consistency,
    ) -> Result<Vec<Event>, ShardsError> {
        let events =
            self.store.load::<Journal<EventKind>>(&keys::events(cluster_ref), consistency).await?;
        Ok(events.map_or_else(Vec::new, |stored| stored.document.entries.into()))
    }

    /// The stored events of a cluster after the number `after` (all of them if it is none), followed by new
    /// events as they happen, until the cluster is deleted or this member stops.
    pub async fn follow_events(
        &self,
        namespace: &str,
        name: &str,
        after: Option<u64>,
    ) -> Result<impl Stream<Item = Event> + Send + use<>, ShardsError> {
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let group = &self.store.group;
        Ok(group.follow(&cluster_ref, stored.modified, after))
    }
}
