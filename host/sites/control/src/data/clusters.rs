//! A cache of the stored clusters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_consensus::documents::{DocumentError, Documents, decode};
use portolan_consensus::{Consistency, Member, Revision, Space, Watch};
use portolan_shards::{CLUSTER_PREFIX, Cluster, ClusterRef, Node};
use portolan_site_model::{SitesError, is_same_site};
use portolan_types::{Message, message};
use tokio::sync::Mutex;

/// A snapshot of all stored clusters.
#[derive(Clone, Default)]
pub(crate) struct SitedClusters {
    pub(crate) readable: BTreeMap<ClusterRef, Arc<Cluster>>,
    /// The clusters whose documents cannot be decoded. They may have nodes at any site.
    pub(crate) unreadable: BTreeMap<ClusterRef, DocumentError>,
}

impl SitedClusters {
    /// Updates the entry of one cluster. `stored` is `None` if the cluster was deleted.
    fn set(&mut self, name: &str, stored: Option<Result<Cluster, DocumentError>>) {
        let Ok(cluster_ref) = name.parse() else {
            return;
        };
        self.readable.remove(&cluster_ref);
        self.unreadable.remove(&cluster_ref);
        match stored {
            Some(Ok(cluster)) => {
                self.readable.insert(cluster_ref, Arc::new(cluster));
            }
            Some(Err(error)) => {
                self.unreadable.insert(cluster_ref, error);
            }
            None => {}
        }
    }
}

/// Keeps a decoded copy of the clusters in this member's store. Each cluster is decoded once per change.
pub(crate) struct ClusterCache {
    member: Member,
    known: Mutex<Option<(Watch, Arc<SitedClusters>)>>,
}

impl ClusterCache {
    pub(crate) fn new(member: Member) -> Self {
        Self { member, known: Mutex::default() }
    }

    /// The clusters, including every change that this member has applied.
    pub(crate) async fn current(&self) -> Result<Arc<SitedClusters>, SitesError> {
        let mut known = self.known.lock().await;
        // Apply pending changes. If the watch has fallen behind, it is replaced and all clusters are read again.
        while let Some((changes, clusters)) = &mut *known
            && let Ok(change) = changes.try_next()
        {
            let Some(change) = change else {
                return Ok(Arc::clone(clusters));
            };
            let stored = change.record.map(|it| decode(&change.key, &it.value));
            let name = change.key.strip_prefix(CLUSTER_PREFIX).unwrap_or_default();
            Arc::make_mut(clusters).set(name, stored);
        }
        let changes = self.member.watch(Space::Shards, CLUSTER_PREFIX, Revision::LATEST);
        let documents = Documents::new(self.member.clone(), Space::Shards);
        let mut clusters = SitedClusters::default();
        for (name, stored) in documents.list(CLUSTER_PREFIX, Consistency::Stale).await? {
            clusters.set(&name, Some(stored.map(|it| it.document)));
        }
        Ok(Arc::clone(&known.insert((changes, Arc::new(clusters))).1))
    }
}

/// The sites that host the largest number of the given masters. There are several in case of a tie.
pub(crate) fn main_sites<'a>(masters: impl Iterator<Item = &'a Node>) -> BTreeSet<String> {
    let mut counts: Vec<(&str, usize)> = vec![];
    for site in masters.filter_map(Node::site) {
        match counts.iter_mut().find(|(known, _)| is_same_site(known, site)) {
            Some((_, count)) => *count += 1,
            None => counts.push((site, 1)),
        }
    }
    let most = counts.iter().map(|(_, count)| *count).max();
    counts
        .into_iter()
        .filter(|(_, count)| Some(*count) == most)
        .map(|(site, _)| site.to_owned())
        .collect()
}

/// The phrase that identifies a shard in the risks and errors that are predicted for a site's loss or move.
pub(crate) fn shard_name(cluster: impl std::fmt::Display, index: usize) -> Message {
    message!("site-shard-of", "shard {index} of {cluster}")
}
