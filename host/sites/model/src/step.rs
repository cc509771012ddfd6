//! The steps of a site's move plan, and their order.

use std::collections::BTreeSet;

use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::hook::{Hook, Moment};
use crate::plan::{Direction, Order};

/// A phase of a site's move plan. Hooks can run before and after each phase.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SitePhase")]
pub enum Phase {
    /// The phase of a site's evacuation or return that moves the DNS lines between sites.
    Traffic,
    /// The phase of a site's evacuation or return that moves database masters and site resources (plugin-managed
    /// databases and the like) between sites.
    Data,
    /// The Raft leadership is transferred to a member outside the site that is being evacuated.
    Leadership,
    /// The plan checks that names resolve and that shards accept writes.
    Verify,
}

/// What a step of a site's move plan does.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteStepKind")]
pub enum StepKind {
    /// Predicts again the effects of the site's evacuation or return, and stops the plan if that finds a risk.
    Check,
    /// Moves the DNS lines to their new sites.
    MoveLines,
    /// Waits until the name servers serve the records that the plan has changed. In the phase that moves databases
    /// (`data`), these are the records of services that follow a cluster's masters.
    VerifyAnswers,
    /// Waits until resolvers have dropped the old answers.
    WaitTtl,
    /// Hands the role of database master over to replicas at another site.
    MoveMasters,
    /// Transfers Raft leadership to a voter at another site.
    MoveLeadership,
    /// Queries the DNS names, runs the health checks at their new sites, and tests a write at each shard.
    Verify,
    /// Sends the request of a hook.
    Call,
    /// Waits for a person's approval.
    Approval,
    /// Switches a plugin-managed resource, such as a database, to another server, and waits until that server is seen
    /// to be active.
    MoveResource,
}

/// How far a step of a site's move plan has come.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteStepState")]
pub enum StepState {
    /// The step has not begun, or was interrupted.
    Pending,
    /// The step is running.
    Running,
    /// The step has succeeded.
    Done,
    /// The step has failed.
    Failed,
    /// The step was skipped by an operator, or by a site move that runs with `force`.
    Skipped,
}

/// A step of a site's evacuation or return plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteStep")]
pub struct Step {
    /// What the step does.
    pub kind: StepKind,
    /// The phase that the step belongs to. The initial check has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The operator's hook that this step calls or asks approval for, as it was when the site's move plan was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hook: Option<Hook>,
    /// The name of the site resource (such as a database) that the step moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
    /// How far the step has come.
    pub state: StepState,
    /// How many times the step was begun.
    pub attempts: u32,
    /// When the step first began, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_ms: Option<u64>,
    /// When the step ended, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<u64>,
    /// When the wait for a TTL or an approval ends. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// What the step is waiting for, why it has failed, or what it has found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Message>,
}

impl Step {
    fn new(kind: StepKind, phase: Option<Phase>, hook: Option<&Hook>) -> Self {
        Self {
            kind,
            phase,
            hook: hook.cloned(),
            resource: None,
            state: StepState::Pending,
            attempts: 0,
            started_ms: None,
            ended_ms: None,
            until_ms: None,
            note: None,
        }
    }

    /// The step's name in the event log of a site's move: its hook's name, or its kind and its site resource.
    pub fn name(&self) -> String {
        match (&self.hook, &self.resource) {
            (Some(hook), _) => hook.name.clone(),
            (None, Some(resource)) => format!("{} {resource}", self.kind),
            (None, None) => self.kind.to_string(),
        }
    }

    /// The text for the start of this step in the event log of a site's move.
    pub fn begin_text(&self) -> Message {
        message!("site-begins", "{name} begins", name = self.name())
    }

    /// The text for the successful end of this step in the event log of a site's move.
    pub fn done_text(&self) -> Message {
        message!("site-is-done", "{name} is done", name = self.name())
    }
}

/// The steps of a site's move plan with these phases. Site resources, and hooks at the same point of the plan, keep the
/// order in which they are given.
pub fn steps(
    site: &str,
    direction: Direction,
    order: Order,
    phases: &BTreeSet<Phase>,
    hooks: &[Hook],
    resources: &[String],
) -> Vec<Step> {
    use StepKind::{MoveLeadership, MoveLines, MoveMasters, Verify, VerifyAnswers, WaitTtl};
    let mut all: [(Phase, &[StepKind]); 4] = [
        (Phase::Traffic, &[MoveLines, VerifyAnswers, WaitTtl]),
        (Phase::Data, &[MoveMasters, VerifyAnswers, WaitTtl]),
        (Phase::Leadership, if direction == Direction::Evacuate { &[MoveLeadership] } else { &[] }),
        (Phase::Verify, &[Verify]),
    ];
    if order == Order::DataFirst {
        all.swap(0, 1);
    }
    let mut steps = vec![Step::new(StepKind::Check, None, None)];
    for (phase, kinds) in all.into_iter().filter(|(phase, _)| phases.contains(phase)) {
        let hooks_at = |moment| {
            let due = hooks.iter().filter(move |it| {
                it.runs_for(site, direction) && (it.when, it.phase) == (moment, phase)
            });
            due.map(|hook| Step::new(hook.kind(), Some(phase), Some(hook)))
        };
        steps.extend(hooks_at(Moment::Before));
        for kind in kinds {
            steps.push(Step::new(*kind, Some(phase), None));
            steps.extend(resources.iter().filter(|_| *kind == MoveMasters).map(|name| Step {
                resource: Some(name.clone()),
                ..Step::new(StepKind::MoveResource, Some(phase), None)
            }));
        }
        steps.extend(hooks_at(Moment::After));
    }
    steps
}
