//! Carries out the parts of a plan that give a replica another role or another shard.

use portolan_consensus::documents::{PutDocument as _, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_types::{Message, ToMessage as _, message};

use super::{Balancer, PlanInputs, no_plan};
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::keys;
use crate::model::Cluster;
use crate::moves::plans::{NodeChange, Plan};
use crate::moves::{FillRule, Incoming, JobState, ShardFill};
use crate::names::ClusterRef;
use crate::service::FailoverRequest;

/// How long a replica may take to catch up with its paused master, in milliseconds.
const CATCH_UP_MS: u64 = 4_000;

impl Balancer {
    /// Refuses the changes of a new plan whose replica could not serve its new shard.
    pub(super) async fn assess_changes(&self, plan: &mut Plan, inputs: &PlanInputs) {
        for change in plan.node_changes.iter_mut().filter(|it| it.refused.is_none()) {
            change.refused = self.check_newcomer(&inputs.stored.document, change).await.err();
        }
    }

    /// Fails unless a replica that joins another shard can log in to its master, and can load and hold its data.
    async fn check_newcomer(&self, cluster: &Cluster, change: &NodeChange) -> Result<(), Message> {
        let target = change.to_shard.and_then(|id| cluster.shards[cluster.index_of(id)?].master());
        let (Some(master), Ok((_, node))) = (target, cluster.find_node(change.node.as_str()))
        else {
            return Ok(());
        };
        let login = |node| self.nodes.secrets.open(node).map_err(|error| error.to_message());
        if login(node)? != login(master)? {
            return Err(message!(
                "cluster-replica-has-other-password",
                "{addr} has another password than {master}, and could not replicate from it",
                addr = node.addr,
                master = master.addr
            ));
        }
        let found = self.nodes.suitability(cluster, master, node).await;
        found.map_err(|error| error.to_message())?.refusal.map_or(Ok(()), Err)?;
        let capacity = async |node| {
            let (engine, access) = self.nodes.reach(cluster, node)?;
            self.nodes.in_time(cluster, engine.capacity(&access)).await
        };
        let (theirs, ours) = tokio::try_join!(capacity(master), capacity(node))
            .map_err(|error| error.to_message())?;
        let more = theirs.data_bytes.saturating_sub(ours.data_bytes);
        // A replica evicts nothing by itself.
        let rule = FillRule { accepts_evictions: false, ..self.nodes.fill_rule(cluster) };
        let is_alike =
            ours.limits.iter().map(|it| it.total).eq(theirs.limits.iter().map(|it| it.total));
        let fill = ShardFill(vec![(node.addr.clone(), ours)]);
        let refusal = fill.refusal(Incoming::from(None, more), rule, false);
        refusal.filter(|_| !(is_alike && cluster.uses_gossip())).map_or(Ok(()), Err)
    }

    /// Makes one change of an applied plan, and records how it has ended.
    pub(crate) async fn make_change(
        &self,
        cluster_ref: &ClusterRef,
        id: u64,
        at: usize,
    ) -> Result<(), ShardsError> {
        let begin = |it: &mut NodeChange| {
            if it.state == Some(JobState::Queued) {
                it.state = Some(JobState::Running);
            }
        };
        let change = self.update_change(cluster_ref, (id, at), begin).await?;
        if change.state != Some(JobState::Running) {
            return Ok(());
        }
        let failure =
            Box::pin(self.try_change(cluster_ref, &change)).await.err().map(|it| it.to_message());
        let end = |it: &mut NodeChange| {
            it.state = Some(if failure.is_some() { JobState::Failed } else { JobState::Done });
            it.failure.clone_from(&failure);
        };
        self.update_change(cluster_ref, (id, at), end).await.map(drop)
    }

    async fn try_change(
        &self,
        cluster_ref: &ClusterRef,
        change: &NodeChange,
    ) -> Result<(), ShardsError> {
        let (namespace, name) = (cluster_ref.namespace.as_str(), cluster_ref.cluster.as_str());
        let checked = async || {
            let inputs = self.inputs(namespace, name).await?;
            inputs.stored.document.check_managed()?;
            if change.is_made(&inputs.stored.document) {
                return Ok(None);
            }
            match inputs.checks(0).refuse_change(change, &[]) {
                Some(reason) => Err(ShardsError::Conflict(reason)),
                None => Ok(Some(inputs.stored)),
            }
        };
        let Some(to) = change.to_shard else {
            let Some(stored) = checked().await? else { return Ok(()) };
            let (index, _) = stored.document.find_node(change.node.as_str())?;
            let request = FailoverRequest {
                preferred: Some(change.node.to_string()),
                sync_timeout_ms: CATCH_UP_MS,
                ..FailoverRequest::default()
            };
            return self.failovers.fail_over(namespace, name, index, &request).await.map(drop);
        };
        until_settled(|| async {
            let Some(stored) = checked().await? else { return Ok(()) };
            let mut after = stored.document.clone();
            self.check_newcomer(&after, change).await.map_err(ShardsError::Conflict)?;
            let event = (EventKind::NodeAdded, change.action(&after));
            after.reassign_replica(&change.node, to)?;
            let after = self.store.amend(cluster_ref, &stored, after, &[event]).await?.document;
            self.nodes.push_to_all(cluster_ref, &after, false).await;
            Ok(())
        })
        .await
    }

    /// Changes the stored state of a plan's change, and returns it. A failure becomes an event.
    async fn update_change(
        &self,
        cluster_ref: &ClusterRef,
        (id, at): (u64, usize),
        update: impl Fn(&mut NodeChange) + Send + Sync,
    ) -> Result<NodeChange, ShardsError> {
        until_settled(|| async {
            let (revision, mut plans) = self.stored_plans(cluster_ref).await?;
            let change = plans
                .get_mut(id)
                .and_then(|it| it.node_changes.get_mut(at))
                .ok_or_else(|| no_plan(id))?;
            update(change);
            let change = change.clone();
            let failure = change.failure.iter().filter(|_| change.state == Some(JobState::Failed));
            let events = Vec::from_iter(failure.map(|reason| {
                let text = message!(
                    "cluster-node-change-failed",
                    "plan {id} could not change {addr}: {reason}",
                    addr = change.addr
                );
                (EventKind::PlanFailed, text)
            }));
            let txn = Txn::new().put_if(Space::Shards, &keys::plans(cluster_ref), revision, &plans);
            self.store.commit_with(cluster_ref, txn, &events).await?;
            Ok(change)
        })
        .await
    }
}
