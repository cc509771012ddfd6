//! Drains nodes for maintenance, and puts them back into service.

use std::time::Duration;

use portolan_engine::{NodeId, Role};
use portolan_types::{Message, message};
use tokio::time::{Instant, sleep};

use super::{FailoverRequest, Failovers};
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::model::{Cluster, Outage};
use crate::names::ClusterRef;

/// How long a replica may take to catch up with a master that is being drained, in milliseconds.
const CATCH_UP_MS: u64 = 4_000;
/// The longest time that a request may wait for a resumed node to become ready.
const MAX_WAIT: Duration = Duration::from_secs(60);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

impl Failovers {
    /// Drains a node for maintenance. It then takes no part in failovers, raises no alarms, and leaves the DNS record
    /// for read-only clients. A master first hands its role to a replica without losing data. `node` is an id or an
    /// address.
    ///
    /// # Errors
    /// The errors of [`Self::fail_over`], unless `force` is set: a master that cannot hand over is then drained and
    /// stays master.
    pub async fn drain_node(
        &self,
        namespace: &str,
        name: &str,
        node: &str,
        force: bool,
    ) -> Result<(), ShardsError> {
        let (cluster_ref, stored) = self.store.find_managed(namespace, name).await?;
        let (index, node) = stored.document.find_node(node)?;
        if node.role == Role::Master {
            let request =
                FailoverRequest { sync_timeout_ms: CATCH_UP_MS, ..FailoverRequest::default() };
            if let Err(error) = self.fail_over(namespace, name, index, &request).await
                && !force
            {
                return Err(error);
            }
        }
        let drained = self.store.update(&cluster_ref, |cluster| {
            let (index, now) = cluster.find_node(node.id.as_str())?;
            if now.role == Role::Master && !force {
                return Err(ShardsError::Conflict(message!(
                    "cluster-become-master-meanwhile",
                    "{addr} has become the master meanwhile: try again",
                    addr = now.addr
                )));
            }
            let event = (!now.is_drained).then(|| {
                (
                    EventKind::NodeDrained,
                    message!("cluster-is-drained", "{addr} is drained", addr = now.addr),
                )
            });
            cluster.change_node(&node.id, |node| node.set_drained(true));
            cluster.fit_min_replicas(index);
            Ok(Vec::from_iter(event))
        });
        self.announce(&cluster_ref, &drained.await?, &node.id).await;
        Ok(())
    }

    /// Ends the drain of a node once it has caught up, or at once with `force`.
    ///
    /// # Errors
    /// [`ShardsError::Unavailable`] with the reason if the node has not caught up within `timeout`. The node then stays
    /// drained.
    pub async fn resume_node(
        &self,
        namespace: &str,
        name: &str,
        node: &str,
        timeout: Duration,
        force: bool,
    ) -> Result<(), ShardsError> {
        if timeout > MAX_WAIT {
            return Err(ShardsError::invalid(
                "timeout_ms",
                message!(
                    "cluster-timeout-too-long",
                    "{ms} is more than {most}",
                    ms = timeout.as_millis(),
                    most = MAX_WAIT.as_millis()
                ),
            ));
        }
        let (cluster_ref, stored) = self.store.find(namespace, name).await?;
        let (_, node) = stored.document.find_node(node)?;
        if !node.is_drained {
            return Ok(());
        }
        if !force {
            let deadline = Instant::now() + timeout;
            self.wait_until_ready(&cluster_ref, &node.id, deadline).await?;
            // The node may have restarted unnoticed, and must not be promoted until the leader knows. So the leader
            // must probe it before it returns to service. To ensure that, mark the node as lagging and wait for the
            // leader to clear the mark.
            let doubted = self.store.update(&cluster_ref, |cluster| {
                cluster.change_node(&node.id, |node| node.outage = Some(Outage::Behind));
                Ok(vec![])
            });
            let options = self.nodes.options.with(&doubted.await?.settings);
            let round = (2 * (options.probe_interval() + options.probe_timeout())).min(MAX_WAIT);
            self.wait_until_ready(&cluster_ref, &node.id, deadline.max(Instant::now() + round))
                .await?;
        }
        let resumed = self.store.update(&cluster_ref, |cluster| {
            let (_, now) = cluster.find_node(node.id.as_str())?;
            let event = now.is_drained.then(|| {
                (
                    EventKind::NodeResumed,
                    message!(
                        "cluster-is-in-service-again",
                        "{addr} is in service again",
                        addr = now.addr
                    ),
                )
            });
            cluster.change_node(&node.id, |node| node.set_drained(false));
            Ok(Vec::from_iter(event))
        });
        self.announce(&cluster_ref, &resumed.await?, &node.id).await;
        Ok(())
    }

    /// Updates the servers after a node was drained or resumed, before the request returns. The node leaves or joins
    /// the cluster's own elections, and its master gets a new `min-replicas-to-write`. The leader retries if this
    /// fails.
    async fn announce(&self, cluster_ref: &ClusterRef, cluster: &Cluster, id: &NodeId) {
        let has_fence = cluster.min_replicas.is_some();
        self.nodes
            .push_to(cluster_ref, cluster, false, |it| match it.role {
                Role::Master => has_fence,
                Role::Slave => it.id == *id && cluster.uses_gossip(),
            })
            .await;
    }

    async fn wait_until_ready(
        &self,
        cluster_ref: &ClusterRef,
        id: &NodeId,
        deadline: Instant,
    ) -> Result<(), ShardsError> {
        let mut goal = None;
        loop {
            let cluster = self.store.cluster(cluster_ref).await?.document;
            match self.check_ready(&cluster, id, &mut goal).await {
                Err(ShardsError::Unavailable(_)) if Instant::now() < deadline => {
                    sleep(LOOK_AGAIN).await
                }
                result => return result,
            }
        }
    }

    /// Fails unless a drained node is ready to serve again. The replica must have reached the sequence number `goal`.
    /// That was its master's number when the replica was first seen to follow it. The goal is fixed, because under load
    /// a replica never has all writes.
    async fn check_ready(
        &self,
        cluster: &Cluster,
        id: &NodeId,
        goal: &mut Option<u64>,
    ) -> Result<(), ShardsError> {
        let (index, node) = cluster.find_node(id.as_str())?;
        let shard = &cluster.shards[index];
        let waits = |reason: Message| {
            ShardsError::Unavailable(message!(
                "cluster-stays-drained",
                "{addr} stays drained: {reason}",
                addr = node.addr
            ))
        };
        let master = self.nodes.probe(cluster, shard.master().unwrap_or(node)).await;
        let probe = self
            .nodes
            .probe(cluster, node)
            .await
            .map_err(|error| waits(message!("cluster-it", "it {error}")))?;
        let master =
            master.map_err(|error| waits(message!("cluster-its-master", "its master {error}")))?;
        if node.role == Role::Slave {
            if !probe.is_linked || !shard.is_followed_by(&probe) || probe.is_cluster_down {
                return Err(waits(message!(
                    "cluster-not-follow-master-yet",
                    "it does not follow its master yet"
                )));
            }
            let lag = goal.get_or_insert(master.sequence).saturating_sub(probe.sequence);
            if lag > 0 && probe.sequence < master.sequence {
                return Err(waits(message!(
                    "cluster-it-is-behind-its-master",
                    "it is {lag} {unit_of_lag} behind its master",
                    unit_of_lag = cluster.engine.unit_of_lag()
                )));
            }
        }
        match node.outage.is_none()
            && (node.role == Role::Master || node.has_synced && !node.needs_resync)
        {
            true => Ok(()),
            false => Err(waits(message!(
                "cluster-leader-not-seen-shard-data",
                "the leader has not seen it with its shard's data yet"
            ))),
        }
    }
}
