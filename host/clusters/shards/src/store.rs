//! The documents of sharded clusters in the group's store.

use std::sync::Arc;

use portolan_consensus::documents::{
    Document, DocumentError, PutDocument as _, Stored, decode, until_settled,
};
use portolan_consensus::{Consistency, Revision, Space, Txn};
use portolan_engine::NodeId;
use portolan_types::message;

use crate::error::ShardsError;
use crate::events::NewEvent;
use crate::group::Group;
use crate::keys;
use crate::metrics::ClusterMetrics;
use crate::model::{Cluster, Namespace};
use crate::moves::{Job, Migrations};
use crate::names::{ClusterRef, Name};
use crate::service::parse_cluster;

/// The error for a cluster that does not exist.
pub(crate) fn no_cluster(ClusterRef { namespace, cluster }: &ClusterRef) -> ShardsError {
    ShardsError::NotFound(message!(
        "cluster-in-namespace",
        "cluster {cluster} in namespace {namespace}"
    ))
}

/// Reads and changes the stored documents of database clusters. Clones share the same handle to the Raft group.
#[derive(Clone)]
pub(crate) struct ClusterStore {
    pub(crate) group: Arc<dyn Group>,
    pub(crate) metrics: Arc<ClusterMetrics>,
}

impl ClusterStore {
    pub(crate) fn new(group: Arc<dyn Group>, metrics: ClusterMetrics) -> Self {
        Self { group, metrics: Arc::new(metrics) }
    }

    pub(crate) async fn load<D: Document>(
        &self,
        key: &str,
        consistency: Consistency,
    ) -> Result<Option<Stored<D>>, DocumentError> {
        let Some(record) = self.group.read(key, consistency).await? else {
            return Ok(None);
        };
        Ok(Some(Stored {
            document: decode(key, &record.value)?,
            created: record.created,
            modified: record.modified,
        }))
    }

    /// A document and its revision, read linearizably; the default at revision zero if there is none.
    pub(crate) async fn load_or_default<D: Document + Default>(
        &self,
        key: &str,
    ) -> Result<(Revision, D), ShardsError> {
        let stored = self.load::<D>(key, Consistency::Linearizable).await?;
        Ok(match stored {
            Some(stored) => (stored.modified, stored.document),
            None => (Revision::ZERO, D::default()),
        })
    }

    /// A cluster, read linearizably.
    pub(crate) async fn cluster(
        &self,
        cluster_ref: &ClusterRef,
    ) -> Result<Stored<Cluster>, ShardsError> {
        let key = keys::cluster(cluster_ref);
        let stored = self.load(&key, Consistency::Linearizable).await?;
        stored.ok_or_else(|| no_cluster(cluster_ref))
    }

    /// The cluster that a request names.
    pub(crate) async fn find(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<(ClusterRef, Stored<Cluster>), ShardsError> {
        let cluster_ref = parse_cluster(namespace, name, "cluster")?;
        let stored = self.cluster(&cluster_ref).await?;
        Ok((cluster_ref, stored))
    }

    /// The cluster that a request names, for a request that will change its nodes. Fails if the cluster is only
    /// watched.
    pub(crate) async fn find_managed(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<(ClusterRef, Stored<Cluster>), ShardsError> {
        let found = self.find(namespace, name).await?;
        found.1.document.check_managed().map(|()| found)
    }

    pub(crate) async fn namespace(&self, name: &Name) -> Result<Stored<Namespace>, ShardsError> {
        self.find_namespace(name)
            .await?
            .ok_or_else(|| ShardsError::NotFound(message!("cluster-namespace", "namespace {name}")))
    }

    pub(crate) async fn find_namespace(
        &self,
        name: &Name,
    ) -> Result<Option<Stored<Namespace>>, ShardsError> {
        let key = keys::namespace(name);
        Ok(self.load(&key, Consistency::Linearizable).await?)
    }

    /// Reads a cluster from this member's local copy of the store. On the Raft leader, that copy is at least as new as
    /// any topology that the database nodes have received.
    pub(crate) async fn here(
        &self,
        cluster_ref: &ClusterRef,
    ) -> Result<Option<Stored<Cluster>>, ShardsError> {
        let key = keys::cluster(cluster_ref);
        Ok(self.load(&key, Consistency::Stale).await?)
    }

    /// Whether this member knows that a cluster no longer exists, or is only watched.
    pub(crate) async fn is_let_go(&self, cluster_ref: &ClusterRef) -> bool {
        self.here(cluster_ref).await.is_ok_and(|it| it.is_none_or(|it| it.document.is_watched))
    }

    /// The revision of a cluster in this member's copy of the store. This is much cheaper than decoding the cluster.
    pub(crate) async fn revision(
        &self,
        cluster_ref: &ClusterRef,
    ) -> Result<Option<Revision>, ShardsError> {
        let key = keys::cluster(cluster_ref);
        let record = self.group.read(&key, Consistency::Stale).await?;
        Ok(record.map(|record| record.modified))
    }

    /// The names of all clusters in this member's copy of the store.
    pub(crate) async fn cluster_refs(&self) -> Result<Vec<ClusterRef>, ShardsError> {
        let names = self.group.names(keys::CLUSTERS, Consistency::Stale).await?;
        Ok(names.iter().filter_map(|key| key.parse().ok()).collect())
    }

    /// The queue of migrations and its revision, read linearizably.
    pub(crate) async fn queue(
        &self,
        cluster_ref: &ClusterRef,
    ) -> Result<(Revision, Migrations), ShardsError> {
        self.load_or_default(&keys::migrations(cluster_ref)).await
    }

    /// The running migrations of a cluster, from this member's copy of the store.
    pub(crate) async fn under_way(
        &self,
        cluster_ref: &ClusterRef,
    ) -> Result<Vec<Job>, ShardsError> {
        Ok(self.jobs(cluster_ref).await?.into_iter().filter(Job::is_running).collect())
    }

    /// All migrations of a cluster, from this member's copy of the store.
    pub(crate) async fn jobs(&self, cluster_ref: &ClusterRef) -> Result<Vec<Job>, ShardsError> {
        let queue =
            self.load::<Migrations>(&keys::migrations(cluster_ref), Consistency::Stale).await?;
        Ok(queue.into_iter().flat_map(|stored| stored.document.jobs).collect())
    }

    pub(crate) async fn commit(&self, change: Txn) -> Result<Revision, DocumentError> {
        self.group.commit(change, "", &[]).await
    }

    /// Stores events.
    pub(crate) async fn record(
        &self,
        cluster_ref: &ClusterRef,
        events: &[NewEvent],
    ) -> Result<(), ShardsError> {
        self.commit_with(cluster_ref, Txn::new(), events).await.map(drop)
    }

    /// Commits a changed cluster together with events, unless the cluster has changed since `stored`. Returns
    /// the new state.
    pub(crate) async fn amend(
        &self,
        cluster_ref: &ClusterRef,
        stored: &Stored<Cluster>,
        after: Cluster,
        events: &[NewEvent],
    ) -> Result<Stored<Cluster>, ShardsError> {
        let key = keys::cluster(cluster_ref);
        let txn = Txn::new().put_if(Space::Shards, &key, stored.modified, &after);
        Ok(Stored {
            modified: self.commit_with(cluster_ref, txn, events).await?,
            document: after,
            created: stored.created,
        })
    }

    /// Applies a change to the current cluster, retries after a write conflict, and returns the result. `change`
    /// returns its events, and must not add or remove addresses.
    pub(crate) async fn update(
        &self,
        cluster_ref: &ClusterRef,
        change: impl Fn(&mut Cluster) -> Result<Vec<NewEvent>, ShardsError> + Send + Sync,
    ) -> Result<Cluster, ShardsError> {
        let change = &change;
        until_settled(|| async move {
            let stored = self.cluster(cluster_ref).await?;
            let mut after = stored.document.clone();
            let events = change(&mut after)?;
            if after == stored.document && events.is_empty() {
                return Ok(after);
            }
            Ok(self.amend(cluster_ref, &stored, after, &events).await?.document)
        })
        .await
    }

    /// Forgets the nodes in `ids`, once they have been detached. Until then, removed nodes are kept in the cluster's
    /// `leaving` list.
    pub(crate) async fn clear_leaving(
        &self,
        cluster_ref: &ClusterRef,
        ids: &[NodeId],
    ) -> Result<(), ShardsError> {
        let cleared = self.update(cluster_ref, |cluster| {
            cluster.leaving.retain(|node| !ids.contains(&node.id));
            Ok(vec![])
        });
        cleared.await.map(drop)
    }

    /// Commits a change together with its events, and logs them.
    pub(crate) async fn commit_with(
        &self,
        cluster_ref: &ClusterRef,
        change: Txn,
        events: &[NewEvent],
    ) -> Result<Revision, ShardsError> {
        let key = keys::events(cluster_ref);
        let filled =
            |(kind, text): &NewEvent| (*kind, text.clone().filled(&[("NS/NAME", cluster_ref)]));
        let events = &Vec::from_iter(events.iter().map(filled));
        let modified = self.group.commit(change, &key, events).await?;
        self.group.side_effect(&|| {
        for (kind, text) in events {
            self.metrics.event(cluster_ref, *kind);
            if kind.is_trouble() {
                tracing::warn!(namespace = %cluster_ref.namespace, cluster = %cluster_ref.cluster, "{text}");
            } else {
                tracing::info!(namespace = %cluster_ref.namespace, cluster = %cluster_ref.cluster, "{text}");
            }
        }
        });
        Ok(modified)
    }
}
