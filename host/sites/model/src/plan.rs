//! An evacuation or a return, as it is stored.

use portolan_types::{Document, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::SitesError;
use crate::forecast::Scenario;
use crate::names::{check_name, check_range, is_same_site};
use crate::ports::ClusterName;
use crate::step::{Step, StepState};

/// A timeline that grows beyond this loses entries from its middle.
const MAX_TIMELINE: usize = 500;

/// Whether a site leaves service or comes back.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteDirection")]
pub enum Direction {
    /// It leaves.
    Evacuate,
    /// It comes back.
    Return,
}

/// What moves first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteOrder")]
pub enum Order {
    /// The lines, and then the masters.
    TrafficFirst,
    /// The masters, and then the lines.
    DataFirst,
}

impl Order {
    /// The order that undoes this one.
    #[must_use]
    pub fn reversed(self) -> Self {
        match self {
            Self::TrafficFirst => Self::DataFirst,
            Self::DataFirst => Self::TrafficFirst,
        }
    }
}

/// How a site is evacuated, or returns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "SitePlanRequest")]
pub struct PlanRequest {
    /// The site that takes over. If left out, each line and shard goes to its next by priority. Not for a return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// What moves first. If left out, `traffic-first`; for a return, the reverse of its evacuation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    /// Moves only the lines: masters and leadership stay. Not for a return.
    pub traffic_only: bool,
    /// Goes on in spite of risks, leaves what cannot move where it is, and passes hooks that cannot be called. It never gives
    /// up a write.
    pub force: bool,
    /// How long each of Portolan's own steps may take: a second to a day. If left out, five minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step_timeout_ms: Option<u64>,
    /// Carries the plan out at once.
    pub apply: bool,
}

impl PlanRequest {
    /// Checks the values.
    pub fn check(&self, site: &str, direction: Direction) -> Result<(), SitesError> {
        check_name("site", site)?;
        if let Some(to) = &self.to {
            check_name("to", to)?;
            if is_same_site(site, to) {
                return Err(SitesError::invalid(
                    "to",
                    message!("site-itself-name", "is the site itself; name another one"),
                ));
            }
        }
        if direction == Direction::Return && (self.to.is_some() || self.traffic_only) {
            let at = if self.traffic_only { "traffic_only" } else { "to" };
            return Err(SitesError::invalid(
                at,
                message!(
                    "site-evacuation-return",
                    "is for an evacuation: a return restores all that has moved"
                ),
            ));
        }
        check_range("step_timeout_ms", self.step_timeout_ms, 1_000..=86_400_000)
    }
}

/// How far a plan has come.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SitePlanState")]
pub enum PlanState {
    /// It waits to be applied.
    Proposed,
    /// The leader is carrying it out.
    Running,
    /// A person must approve its next step.
    AwaitingApproval,
    /// An operator has paused it.
    Paused,
    /// A step has failed. The plan can be resumed or taken back.
    Failed,
    /// All steps are done.
    Done,
    /// It has changed nothing: its check has failed, or its window was missed.
    Refused,
    /// It was given up, and `undone_by` undoes what it had done.
    RolledBack,
}

/// What an operator does with a plan.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SitePlanAction")]
pub enum PlanAction {
    /// Starts a proposed plan.
    Apply,
    /// Stops it once the handovers and the call that are under way have ended.
    Pause,
    /// Continues a paused plan, or tries its failed step again.
    Resume,
    /// Continues a failed plan after its failed step. Steps that move something cannot be skipped.
    Skip,
    /// Gives the approval that it waits for.
    Approve,
    /// Denies that approval, which fails the step.
    Reject,
    /// Takes it back, with a plan in the other direction.
    Rollback,
}

/// An evacuation or a return.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SitePlan")]
pub struct Plan {
    /// Its number.
    pub id: u64,
    /// The site, and what happens to it.
    #[serde(flatten)]
    pub scenario: Scenario,
    /// What moves first.
    pub order: Order,
    /// Whether it goes on in spite of risks.
    pub force: bool,
    /// How long each of Portolan's own steps may take.
    pub step_timeout_ms: u64,
    /// How far it has come.
    pub state: PlanState,
    /// Why it has failed or was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Message>,
    /// When it was made. Milliseconds since 1970.
    pub created_ms: u64,
    /// The window that has started it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// Whether it is a drill, which is taken back as soon as it fails.
    pub is_drill: bool,
    /// When the site returns by itself. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_at_ms: Option<u64>,
    /// The id of the unfinished plan that this one takes back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolls_back: Option<u64>,
    /// The id of the plan that undoes this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone_by: Option<u64>,
    /// Its steps, in order.
    pub steps: Vec<Step>,
    /// What has happened so far.
    pub report: Report,
}

impl Document for Plan {}

impl Plan {
    /// Whether the site leaves or comes back.
    pub fn direction(&self) -> Direction {
        self.scenario.change.direction()
    }

    /// The first step that is neither done nor skipped, with its index.
    pub fn current(&self) -> Option<(usize, &Step)> {
        let mut steps = self.steps.iter().enumerate();
        steps.find(|(_, it)| !matches!(it.state, StepState::Done | StepState::Skipped))
    }

    /// Adds to the timeline.
    pub fn record(&mut self, at_ms: u64, text: Message) {
        let timeline = &mut self.report.timeline;
        if timeline.len() >= MAX_TIMELINE {
            timeline.remove(MAX_TIMELINE / 2);
        }
        timeline.push(TimelineEntry { at_ms, text });
    }
}

/// What a run has done.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SitePlanReport")]
pub struct Report {
    /// What has happened, oldest first.
    pub timeline: Vec<TimelineEntry>,
    /// The longest time for which a shard or a resource took no writes. Left out if none was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_stall: Option<Stall>,
    /// What has turned out otherwise than the forecast said.
    pub differences: Vec<Message>,
    /// What the plan has relied on without evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unproven: Vec<Message>,
}

/// Something that has happened to a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TimelineEntry {
    /// When. Milliseconds since 1970.
    pub at_ms: u64,
    /// What.
    pub text: Message,
}

/// A time in which a shard or a resource took no writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WriteStall")]
pub struct Stall {
    /// Its cluster, as `namespace/name`. A resource has its name here, without a slash.
    pub cluster: ClusterName,
    /// Its index.
    pub shard: usize,
    /// From the order to stop the old master until the new one had taken over, or for as long as probes found no master
    /// that takes writes.
    pub duration_ms: u64,
}
