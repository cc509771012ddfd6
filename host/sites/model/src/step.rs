//! The steps of a plan, and their order.

use std::collections::BTreeSet;

use portolan_types::Message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::hook::{Hook, Moment};
use crate::plan::{Direction, Order};

/// A part of a plan. Hooks run before and after each.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SitePhase")]
pub enum Phase {
    /// The lines move.
    Traffic,
    /// The masters and the site resources move.
    Data,
    /// The group's leadership leaves the site.
    Leadership,
    /// Names must resolve, and shards take writes.
    Verify,
}

/// What a step does.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteStepKind")]
pub enum StepKind {
    /// Makes the forecast again, and stops at a risk.
    Check,
    /// Gives the lines their new owners.
    MoveLines,
    /// Waits until the name servers give the new answers. In the phase `data`, those of services that follow clusters.
    VerifyAnswers,
    /// Waits until resolvers have dropped the old answers.
    WaitTtl,
    /// Hands the masters over.
    MoveMasters,
    /// Has a voter elsewhere lead the group.
    MoveLeadership,
    /// Asks for the names, runs the checks at their new sites, and tries a write at each shard.
    Verify,
    /// Sends the request of a hook.
    Call,
    /// Waits for a person.
    Approval,
    /// Has the plugin of a site resource make another instance active, and waits until that is observed.
    MoveResource,
}

/// How far a step has come.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteStepState")]
pub enum StepState {
    /// It has not begun, or was interrupted.
    Pending,
    /// It is under way.
    Running,
    /// It has succeeded.
    Done,
    /// It has failed.
    Failed,
    /// An operator has skipped it, or a forced plan has.
    Skipped,
}

/// A step of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteStep")]
pub struct Step {
    /// What it does.
    pub kind: StepKind,
    /// Its phase. The check has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The hook of a call or an approval, as it was when the plan was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hook: Option<Hook>,
    /// The name of the resource that it moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
    /// How far it has come.
    pub state: StepState,
    /// How often it was begun.
    pub attempts: u32,
    /// When it first began. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_ms: Option<u64>,
    /// When it ended. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<u64>,
    /// When the wait for a TTL or an approval ends. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// What it waits for, why it has failed, or what it has found.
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

    /// Its name in the timeline: that of its hook, or its kind and its resource.
    pub fn name(&self) -> String {
        match (&self.hook, &self.resource) {
            (Some(hook), _) => hook.name.clone(),
            (None, Some(resource)) => format!("{} {resource}", self.kind),
            (None, None) => self.kind.to_string(),
        }
    }
}

/// The steps of a plan with these phases. Hooks at the same place, and resources, are in the order in which they are given.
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
