//! The status of all clusters as this member sees it. It does not wait for other members.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Consistency;
use portolan_consensus::documents::Stored;
use portolan_types::{Message, now_ms};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Inventory;
use crate::error::ShardsError;
use crate::keys;
use crate::model::Cluster;
use crate::moves::plans::Plans;
use crate::moves::{JobView, Migrations};
use crate::names::ClusterRef;
use crate::restored::yielded;
use crate::spread;
use crate::views::ClusterView;

/// How many clusters are probed at a time. The replies of thousands of nodes at once would take much memory.
const AT_ONCE: usize = 64;
/// The longest time that a cluster waits in the queue to be probed. It is then probed regardless of the concurrency
/// limit. Otherwise the timeouts of hanging nodes would add up and delay the status response.
const LONGEST_QUEUE_TIME: Duration = Duration::from_millis(700);

/// A cluster with the current state of its nodes, and its migrations.
#[derive(Debug, Clone)]
pub struct ClusterStatus {
    /// The cluster's name, as `namespace/cluster`.
    pub name: String,
    /// The cluster, without passwords.
    pub view: ClusterView,
    /// The cluster's migrations, oldest first.
    pub jobs: Vec<JobView>,
    /// Why Portolan has stopped managing a restored cluster in favour of another controller.
    pub yielded: Option<Message>,
    /// What the policy `spread` would mend.
    pub needs_spread: Option<Message>,
    /// Why the cluster's schedule makes no plans for now.
    pub schedule_stop: Option<Message>,
}

impl Inventory {
    /// All clusters that this member has stored, with the current state of their nodes as it sees them.
    pub async fn status(&self) -> Result<Vec<ClusterStatus>, ShardsError> {
        let cluster_refs = self.store.cluster_refs().await?;
        let turns = &Semaphore::new(AT_ONCE);
        let statuses = cluster_refs.iter().map(|cluster_ref| async move {
            let _turn = timeout(LONGEST_QUEUE_TIME, turns.acquire()).await;
            Box::pin(self.cluster_status(cluster_ref)).await
        });
        let statuses = join_all(statuses).await.into_iter();
        statuses.filter_map(Result::transpose).collect()
    }

    /// Whether Portolan only watches the cluster `namespace/name`.
    pub async fn is_watched(&self, cluster: &str) -> bool {
        let Ok(cluster_ref) = cluster.parse() else {
            return false;
        };
        matches!(self.store.here(&cluster_ref).await, Ok(Some(it)) if it.document.is_watched)
    }

    /// What the policy `spread` would mend. The nodes are asked for their settings only if the topology suggests something.
    async fn needs_spread(&self, cluster: &Cluster) -> Option<Message> {
        spread::needs(cluster)
            .filter(|_| !cluster.is_watched && cluster.check_migrates().is_ok())?;
        let mut known = cluster.clone();
        for id in self.nodes.barred(cluster, &self.nodes.probe_all(cluster).await).await {
            known.change_node(&id, |it| it.placement.priority = Some(0));
        }
        spread::needs(&known)
    }

    /// The status of one cluster. `None` if the cluster was deleted meanwhile.
    async fn cluster_status(
        &self,
        cluster_ref: &ClusterRef,
    ) -> Result<Option<ClusterStatus>, ShardsError> {
        let Some(stored) = self.store.here(cluster_ref).await? else {
            return Ok(None);
        };
        let cluster: Cluster = stored.document;
        let key = keys::migrations(cluster_ref);
        let queue: Option<Stored<Migrations>> = self.store.load(&key, Consistency::Stale).await?;
        let jobs = queue.map(|stored| stored.document.jobs).unwrap_or_default();
        let moving = jobs.iter().filter(|job| job.is_running());
        let mut view = ClusterView::of(
            cluster_ref.cluster.as_str(),
            &cluster,
            moving,
            &self.nodes.secrets,
            false,
        )?;
        self.look(cluster_ref, &mut view, &cluster).await?;
        let now_ms = now_ms();
        let mut schedule_stop = None;
        if let Some(schedule) = &cluster.automatic {
            let plans =
                self.store.load::<Plans>(&keys::plans(cluster_ref), Consistency::Stale).await?;
            schedule_stop = plans.and_then(|it| it.document.stop_of(schedule));
        }
        Ok(Some(ClusterStatus {
            needs_spread: self.needs_spread(&cluster).await,
            schedule_stop,
            name: cluster_ref.to_string(),
            yielded: (cluster.is_restored && cluster.is_watched).then(|| yielded(cluster_ref)),
            view,
            jobs: jobs.into_iter().map(|job| JobView::of(job, now_ms)).collect(),
        }))
    }
}
