//! `portolan plugin run` and `test` for a migration policy.

mod snapshots;

use std::path::Path;

use portolan_sandbox::migration::{
    Budget, MigrationPolicy, Needs, PastPlan, Plan, PlanOutcome, Role, SlotRange, Snapshot, Source,
};
use portolan_sandbox::{CallError, PolicyError, user_cache_dir};
use serde_json::{Value, json};

use self::snapshots::Model;
use crate::account::{AccountFlags, sandbox};
use crate::error::{AuthorError, BINDING};
use crate::recording::read_json;
use crate::suite::failed;

/// The budget of `portolan rebalance` without flags.
const AMPLE: Budget = Budget { max_moves: 256, max_slots: 16_384, max_bytes: None };
/// Budgets that a policy must keep to.
const TIGHT: [Budget; 2] = [
    Budget { max_moves: 1, max_slots: 5, max_bytes: Some(1 << 20) },
    Budget { max_moves: 0, ..AMPLE },
];
/// How many clusters the suite generates.
const CLUSTERS: u64 = 24;
/// How many plans in a row may change a cluster before the policy counts as restless.
const ROUNDS: usize = 40;

/// Runs a policy on the snapshot in a file, and returns its plan as text and as JSON.
pub(crate) async fn propose(
    account: &AccountFlags,
    file: &Path,
) -> Result<(String, Value), AuthorError> {
    let (policy, settings) = validated(account).await?;
    let snapshot = Snapshot::from_json(read_json(file)?);
    let snapshot = snapshot.map_err(|error| AuthorError::file("read", file)(error.into()))?;
    let plan = policy.plan(&snapshot, &settings, AMPLE).await?;
    let mut lines = vec![format!(
        "the plan is valid; its score goes from {} to {}",
        plan.score_before, plan.score_after
    )];
    lines.extend(
        plan.moves
            .iter()
            .map(|it| format!("slots {}-{}: {}", it.range.first, it.range.last, it.text)),
    );
    lines.extend(plan.node_changes.iter().map(|it| format!("node {}: {}", it.node, it.text)));
    lines.extend(plan.nothing_to_do.clone());
    Ok((lines.join("\n"), json!(plan)))
}

/// Runs the conformance suite. For each generated cluster, the plan must be valid within any budget, be the same in a
/// second call, ask for nothing that the daemon always refuses, and end once it is carried out.
pub(crate) async fn test(account: &AccountFlags) -> Result<(String, Value), AuthorError> {
    let (policy, settings) = validated(account).await?;
    let has_statistics = policy.needs().await? != Needs::Totals;
    let (mut changed, mut unusable, mut last_refusal) = (0, 0, String::new());
    for seed in 0..CLUSTERS {
        let mut model = Model::generate(seed, has_statistics);
        match examine(&policy, &settings, &mut model).await {
            Ok(rounds) => changed += u64::from(rounds > 0),
            Err(Fault::Call(error @ CallError::Policy { error: PolicyError::Unusable(_), .. })) => {
                (unusable, last_refusal) = (unusable + 1, error.to_string());
            }
            Err(fault) => return Err(failed(fault, "propose", &json!(model.snapshot))),
        }
    }
    if unusable == CLUSTERS {
        let text =
            format!("the suite fails: the policy can use none of its snapshots: {last_refusal}");
        return Err(AuthorError::Argument(text));
    }
    let mut text = format!(
        "the plugin passes the conformance suite, and changes {changed} of {CLUSTERS} generated clusters"
    );
    if unusable > 0 {
        text += &format!("\nit cannot use {unusable} of them: {last_refusal}");
    }
    Ok((
        text,
        json!({"passed": true, "clusters": CLUSTERS, "changed": changed, "unusable": unusable}),
    ))
}

async fn validated(account: &AccountFlags) -> Result<(MigrationPolicy, Value), AuthorError> {
    let plugin = account.load(&sandbox(user_cache_dir())?).await?;
    let (settings, policy) = (account.settings(&plugin).into(), plugin.policy(BINDING));
    policy.describe().await?;
    policy.validate(&settings).await?;
    Ok((policy, settings))
}

#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("within a budget of {} moves and {} slots, {error}", .budget.max_moves, .budget.max_slots)]
    Budget { budget: Budget, error: Box<CallError> },
    #[error("two calls with the same input give different plans")]
    Varies,
    #[error("the daemon would refuse the plan, because {0}")]
    Refused(&'static str),
    #[error("the plan promises a gain in a metric of which only the averages are known")]
    Promises,
    #[error(
        "it does not settle: after {ROUNDS} of its own plans were carried out, it proposes another"
    )]
    Restless,
}

/// Returns how many plans have changed the cluster. After a fault, `model` has the snapshot that shows it.
async fn examine(
    policy: &MigrationPolicy,
    settings: &Value,
    model: &mut Model,
) -> Result<usize, Fault> {
    let mut plan = policy.plan(&model.snapshot, settings, AMPLE).await?;
    if plan != policy.plan(&model.snapshot, settings, AMPLE).await? {
        return Err(Fault::Varies);
    }
    for budget in TIGHT {
        policy
            .plan(&model.snapshot, settings, budget)
            .await
            .map_err(|error| Fault::Budget { budget, error: Box::new(error) })?;
    }
    for round in 0..=ROUNDS {
        if !plan.nothing_to_do.is_empty() {
            return Ok(round);
        }
        if let Some(rule) = refusal(&plan, &model.snapshot) {
            return Err(Fault::Refused(rule));
        }
        let mut figures = model
            .snapshot
            .shards
            .iter()
            .filter(|it| !it.slots.is_empty())
            .flat_map(|it| &it.figures);
        let is_trial =
            figures.any(|it| Some(it.metric) == plan.evens_out && it.source == Source::Average);
        if is_trial && plan.score_after < plan.score_before {
            return Err(Fault::Promises);
        }
        model.carry_out(&plan);
        let outcome = if is_trial { PlanOutcome::NoGain } else { PlanOutcome::Gain };
        model.snapshot.past_plans = vec![PastPlan { evens_out: plan.evens_out, outcome }];
        plan = policy.plan(&model.snapshot, settings, AMPLE).await?;
    }
    Err(Fault::Restless)
}

/// What a valid plan asks for that the daemon never does.
fn refusal(plan: &Plan, snapshot: &Snapshot) -> Option<&'static str> {
    let answers = |shard| {
        snapshot.nodes.iter().any(|it| it.shard == shard && it.role == Role::Master && it.reachable)
    };
    let now_ms = snapshot.sampled_at_ms + snapshot.sample_age_ms;
    let cools_down = |range: SlotRange| {
        let mut recent = snapshot
            .recent
            .iter()
            .filter(|it| it.ended_at_ms + snapshot.limits.cool_down_ms > now_ms);
        recent.any(|it| it.range.first <= range.last && range.first <= it.range.last)
    };
    let of_moves = plan.moves.iter().flat_map(|it| {
        [
            (
                !answers(it.from_shard) || !answers(it.to_shard),
                "the master of a move's source or target does not answer",
            ),
            (
                snapshot.shards.iter().any(|to| to.id == it.to_shard && to.draining),
                "a move's target is draining",
            ),
            (cools_down(it.range), "some of its slots are cooling down"),
        ]
    });
    let of_changes = plan.node_changes.iter().flat_map(|change| {
        let node = snapshot.nodes.iter().find(|it| it.id == change.node);
        let is_fit = node.is_some_and(|it| it.in_sync && !it.drained && answers(it.shard));
        let stays = |id: &String| {
            !plan.node_changes.iter().any(|it| it.node == *id && it.to_shard.is_some())
        };
        let mut others = snapshot
            .nodes
            .iter()
            .filter(|it| Some(it.shard) == node.map(|it| it.shard) && stays(&it.id));
        let keeps_one = others.any(|it| it.in_sync && !it.drained && it.priority > 0);
        [
            (!is_fit, "it changes a replica that is drained or not in sync"),
            (
                change.to_shard.is_none() && node.is_some_and(|it| it.priority == 0),
                "a node with the priority 0 takes over",
            ),
            (
                change.to_shard.is_some() && !keeps_one,
                "it leaves a shard without a replica that can take over",
            ),
        ]
    });
    of_moves.chain(of_changes).find_map(|(is_broken, rule)| is_broken.then_some(rule))
}
