//! Starts, pauses, resumes and cancels a rebalancing plan as a whole.

use portolan_consensus::documents::{PutDocument as _, until_settled};
use portolan_consensus::{Space, Txn};
use portolan_types::{Joined as _, Message, message, now_ms};

use super::Balancer;
use super::{PlanInputs, no_plan};
use crate::error::ShardsError;
use crate::events::EventKind;
use crate::keys;
use crate::moves::plans::{Effect, Plan, PlanState, PlanView};
use crate::moves::{Circumstances, JobAction, JobState, Scheduled, Terms};

impl Balancer {
    /// Queues the slot moves of a rebalancing plan as migrations. Each move is checked again first. `max_bytes_per_s`
    /// replaces the plan's rate limit.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] if the plan was already applied, has no moves, or is based on an older
    /// topology. Nothing is queued then.
    pub async fn apply_plan(
        &self,
        namespace: &str,
        name: &str,
        id: u64,
        max_bytes_per_s: Option<u64>,
    ) -> Result<PlanView, ShardsError> {
        Terms { max_bytes_per_s, ..Terms::default() }.check()?;
        until_settled(|| async {
            let mut inputs = self.inputs(namespace, name).await?;
            let cluster_ref = inputs.cluster_ref.clone();
            let (revision, mut plans) = self.stored_plans(&cluster_ref).await?;
            let plan = plans.get_mut(id).ok_or_else(|| no_plan(id))?;
            inputs.stored.document.check_managed()?;
            check_proposed(plan, &inputs).map_err(ShardsError::Conflict)?;
            plan.terms.max_bytes_per_s = max_bytes_per_s.or(plan.terms.max_bytes_per_s);
            self.queue_moves(plan, &mut inputs).await.map_err(ShardsError::Conflict)?;
            plan.applied_at_ms = Some(now_ms());
            let text = message!(
                "cluster-plan-applied",
                "plan {id} of {policy} ({trigger}) has started: {count} moves",
                trigger = Message::word(plan.trigger.clone()),
                policy = plan.policy,
                count = plan.accepted().count()
                    + plan.node_changes.iter().filter(|it| it.state.is_some()).count()
            );
            let view = PlanView::of(plan, &inputs.stored.document, &inputs.queue);
            let txn = Txn::new()
                .guard(Space::Shards, keys::cluster(&cluster_ref), inputs.stored.modified)
                .put_if(Space::Shards, &keys::plans(&cluster_ref), revision, &plans)
                .put_if(
                    Space::Shards,
                    &keys::migrations(&cluster_ref),
                    inputs.queue_revision,
                    &inputs.queue,
                );
            self.store.commit_with(&cluster_ref, txn, &[(EventKind::Plan, text)]).await?;
            Ok(view)
        })
        .await
    }

    /// Adds a migration for each move that still passes the checks. Fails if none does.
    async fn queue_moves(&self, plan: &mut Plan, inputs: &mut PlanInputs) -> Result<(), Message> {
        let cluster = &inputs.stored.document;
        let cool_down_ms = self.cool_down(cluster, &plan.trigger);
        let mut bookings = self.nodes.bookings(cluster, &inputs.queue).await;
        for planned in plan.moves.iter_mut().filter(|it| it.refused.is_none()) {
            let ends = cluster.index_of(planned.from_shard).zip(cluster.index_of(planned.to_shard));
            let mut book = || bookings.book(ends?, planned.size()?).err();
            planned.refused = inputs
                .checks(cool_down_ms)
                .refuse(planned)
                .or_else(|| planned.loses_copy(cluster, &plan.terms))
                .or_else(&mut book);
            if planned.refused.is_some() {
                plan.effect.iter_mut().for_each(Effect::withdraw);
                continue;
            }
            let id = inputs.queue.add(planned.slots, planned.to_shard, false);
            planned.migration = Some(id);
            if let Some(job) = inputs.queue.get_mut(id) {
                (job.plan, job.size, job.terms) =
                    (Some(plan.id), planned.size(), plan.terms.clone());
                job.schedule = plan.is_scheduled.then_some(Scheduled::WithinHours);
            }
        }
        for at in 0..plan.node_changes.len() {
            let (earlier, [change, ..]) = plan.node_changes.split_at_mut(at) else { break };
            if change.refused.is_none() {
                change.refused = inputs.checks(0).refuse_change(change, earlier);
                match change.refused {
                    None => change.state = Some(JobState::Queued),
                    Some(_) => plan.effect.iter_mut().for_each(Effect::withdraw),
                }
            }
        }
        if plan.has_work() {
            return Ok(());
        }
        let reasons = plan
            .moves
            .iter()
            .map(|it| &it.refused)
            .chain(plan.node_changes.iter().map(|it| &it.refused));
        let reasons = Vec::from_iter(reasons.flatten());
        Err(message!(
            "cluster-no-move-plan-can-made",
            "no move of plan {id} can be made any more: {reasons}",
            id = plan.id,
            reasons = reasons.joined("; ")
        ))
    }

    /// Pauses, resumes or cancels all migrations of a plan. `max_bytes_per_s` replaces their rate limit.
    ///
    /// # Errors
    /// [`ShardsError::Conflict`] if the plan has not been applied, or is over.
    pub async fn change_plan(
        &self,
        namespace: &str,
        name: &str,
        id: u64,
        action: JobAction,
        max_bytes_per_s: Option<u64>,
    ) -> Result<PlanView, ShardsError> {
        Terms { max_bytes_per_s, ..Terms::default() }.check()?;
        until_settled(|| async {
            let (cluster_ref, stored) = self.store.find(namespace, name).await?;
            let cluster = &stored.document;
            if action == JobAction::Resume {
                cluster.check_managed()?;
            }
            let (revision, mut plans) = self.stored_plans(&cluster_ref).await?;
            let plan = plans.get_mut(id).ok_or_else(|| no_plan(id))?;
            let around = Circumstances::of(cluster, self.store.group.now_ms());
            let (queue_revision, mut queue) = self.store.queue(&cluster_ref).await?;
            match (plan.state(cluster, &queue), action) {
                (PlanState::Cancelling | PlanState::Cancelled, JobAction::Cancel) => {}
                (
                    PlanState::Applying
                    | PlanState::Pausing
                    | PlanState::Paused
                    | PlanState::Failed,
                    _,
                ) => {}
                (state, _) => {
                    return Err(ShardsError::Conflict(message!(
                        "cluster-plan-is-not-under-way",
                        "plan {id} is not under way: its state is {state}",
                        state = Message::word(state.to_string())
                    )));
                }
            }
            let (ids, before) = (plan.migrations(), (queue.clone(), plan.node_changes.clone()));
            plan.node_changes.iter_mut().for_each(|it| it.obey(action));
            queue.obey_all(&ids, action, &around).map_err(ShardsError::Conflict)?;
            if max_bytes_per_s.is_some() {
                plan.terms.max_bytes_per_s = max_bytes_per_s;
                let jobs = queue.jobs.iter_mut().filter(|job| ids.contains(&job.id));
                jobs.for_each(|job| job.terms.max_bytes_per_s = max_bytes_per_s);
            }
            let view = PlanView::of(plan, cluster, &queue);
            if (&queue, &plan.node_changes) != (&before.0, &before.1) {
                let text = match action {
                    JobAction::Pause => message!("cluster-plan-paused", "plan {id} was paused"),
                    JobAction::Resume => message!("cluster-plan-resumed", "plan {id} was resumed"),
                    JobAction::Cancel => message!(
                        "cluster-plan-cancelled",
                        "plan {id} was cancelled; slots that have moved stay where they are"
                    ),
                };
                let txn = Txn::new()
                    .put_if(Space::Shards, &keys::plans(&cluster_ref), revision, &plans)
                    .put_if(Space::Shards, &keys::migrations(&cluster_ref), queue_revision, &queue);
                self.store.commit_with(&cluster_ref, txn, &[(EventKind::Plan, text)]).await?;
            }
            Ok(view)
        })
        .await
    }
}

/// Fails unless a plan is waiting to be applied.
fn check_proposed(plan: &Plan, inputs: &PlanInputs) -> Result<(), Message> {
    let (id, cluster) = (plan.id, &inputs.stored.document);
    Err(match plan.state(cluster, &inputs.queue) {
        PlanState::Proposed => return Ok(()),
        PlanState::NothingToDo => message!("cluster-plan-no-moves", "plan {id} has no moves"),
        PlanState::Stale => message!(
            "cluster-plan-version-topology-version-now",
            "plan {id} is for version {version} of the topology, which has version {cluster_version} now: ask for a new plan",
            version = plan.version,
            cluster_version = cluster.version
        ),
        _ => message!("cluster-plan-applied-already", "plan {id} was applied already"),
    })
}
