//! What a manual failover waits for before it touches the master: things that are about to end by themselves.

use std::time::Duration;

use futures_util::future::join_all;
use portolan_engine::{NodeError, NodeId, Role};
use tokio::time::{Instant, sleep};

use super::{FailoverRequest, Failovers, PushReport};
use crate::error::ShardsError;
use crate::model::{Cluster, Shard};

/// How long a replica may take to ask for its first copy. Servers try to connect once a second.
const ASK_FOR_COPY: Duration = Duration::from_secs(3);
/// The longest wait for a first copy. A master delays it by `repl-diskless-sync-delay`, which is 5 s by default.
const FIRST_COPY: Duration = Duration::from_secs(30);
/// The longest wait for a migration from or to the shard.
const MIGRATION: Duration = Duration::from_secs(5);
/// The ids of the refusals that end with a migration or with its step.
const FOR_MIGRATIONS: [&str; 3] = [
    "cluster-migration-shard-under-way",
    "cluster-just-sent-slots-nothing-changed",
    "cluster-just-got-slots",
];
const LOOK_AGAIN: Duration = Duration::from_millis(100);

impl Failovers {
    /// Makes a replica the master, once it has all writes of the old one. Returns the id of the new master.
    /// After an error, the master is unchanged.
    pub async fn fail_over(
        &self,
        namespace: &str,
        name: &str,
        index: usize,
        request: &FailoverRequest,
    ) -> Result<(NodeId, PushReport), ShardsError> {
        request.check()?;
        let cluster = self.store.find_managed(namespace, name).await?.1.document;
        let shard = cluster.shard(index)?;
        if !request.force {
            self.await_first_copy(&cluster, shard, request.preferred.as_deref()).await;
        }
        let deadline = Instant::now() + MIGRATION;
        loop {
            match Box::pin(self.fail_over_now(namespace, name, index, request)).await {
                Err(ShardsError::Conflict(reason))
                    if reason.id().is_some_and(|id| FOR_MIGRATIONS.contains(&id))
                        && Instant::now() < deadline =>
                {
                    sleep(LOOK_AGAIN).await;
                }
                answer => return answer,
            }
        }
    }

    /// Waits while no replica that could take over is linked, and a full copy is on its way to one.
    async fn await_first_copy(&self, cluster: &Cluster, shard: &Shard, preferred: Option<&str>) {
        let replicas = shard.nodes.iter().filter(|it| it.role == Role::Slave && !it.is_barred());
        let replicas =
            Vec::from_iter(replicas.filter(|it| preferred.is_none_or(|id| it.is_named(id))));
        let Some(master) = shard.master() else {
            return;
        };
        let began = Instant::now();
        let mut deadline = began + ASK_FOR_COPY;
        while let Ok(ours) = self.nodes.probe(cluster, master).await {
            let theirs =
                join_all(Vec::from_iter(replicas.iter().map(|it| self.nodes.probe(cluster, it))))
                    .await;
            let is_loading = theirs.contains(&Err(NodeError::Loading));
            let is_expected = is_loading || theirs.iter().flatten().any(|it| !it.is_held);
            if !is_expected || theirs.iter().flatten().any(|it| it.is_linked) {
                return;
            }
            if ours.is_sending_copy || is_loading {
                deadline = (Instant::now() + ASK_FOR_COPY).min(began + FIRST_COPY);
            }
            if Instant::now() > deadline {
                return;
            }
            sleep(LOOK_AGAIN).await;
        }
    }
}
