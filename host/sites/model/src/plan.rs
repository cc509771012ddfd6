//! The stored plan for evacuating a site or returning it to service.

use portolan_types::{Document, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::SitesError;
use crate::forecast::Scenario;
use crate::names::{check_name, check_range, is_same_site};
use crate::ports::ClusterName;
use crate::step::{Step, StepState};

/// The most entries in the event log of a site's move plan. Beyond that, entries are dropped from its middle.
const MAX_TIMELINE: usize = 500;

/// Whether a site leaves service or comes back.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteDirection")]
pub enum Direction {
    /// The site leaves service.
    Evacuate,
    /// The site comes back into service.
    Return,
}

/// Whether a plan moves a site's DNS lines or its masters first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteOrder")]
pub enum Order {
    /// The DNS lines move first, and then the masters.
    TrafficFirst,
    /// The masters move first, and then the DNS lines.
    DataFirst,
}

impl Order {
    /// The opposite order of moving traffic and data, which a plan uses to undo a site move.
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
    /// The site that takes over. If left out, each DNS line and shard goes to its next site by priority. Not allowed
    /// for a return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Whether the site's DNS lines or the masters move first. If left out, `traffic-first`, or for a return the
    /// reverse of its evacuation's order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
    /// Moves only the site's DNS lines: database masters and Raft leadership stay. Not for a return.
    pub traffic_only: bool,
    /// Evacuates or returns the site even if risks are predicted. Whatever cannot move stays in place, and hooks that
    /// cannot be called are skipped. Even a forced move never discards a database write.
    pub force: bool,
    /// How long each step of the site's move, other than hooks, may take: a second to a day. If left out, five minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step_timeout_ms: Option<u64>,
    /// Carries the evacuation or return out at once, instead of only proposing it.
    pub apply: bool,
}

impl PlanRequest {
    /// Validates the request for this site and direction.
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

/// How far a site's evacuation or return plan has come.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SitePlanState")]
pub enum PlanState {
    /// The site's move plan is only proposed, and waits for an operator to start it.
    Proposed,
    /// The leader is carrying out the site's move plan.
    Running,
    /// A person must approve the next step of the site's move plan.
    AwaitingApproval,
    /// An operator has paused the site's move plan.
    Paused,
    /// A step of the site's move plan has failed. The plan can be resumed or rolled back.
    Failed,
    /// All steps of the site's move plan are done.
    Done,
    /// The site's move plan has ended without changing anything: its initial check has failed, or its maintenance
    /// window was missed.
    Refused,
    /// The site's move plan was rolled back. The plan in `undone_by` undoes what it had done.
    RolledBack,
}

/// What an operator does with a site's evacuation or return plan.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SitePlanAction")]
pub enum PlanAction {
    /// Starts a proposed site move plan.
    Apply,
    /// Pauses a site's move plan once the running handovers and hook calls have ended.
    Pause,
    /// Continues a paused site move plan, or tries its failed step again.
    Resume,
    /// Continues a failed site move plan after its failed step. Steps that move something cannot be skipped.
    Skip,
    /// Gives the approval that a site's move plan is waiting for.
    Approve,
    /// Denies the approval that a site's move plan is waiting for, which fails the step.
    Reject,
    /// Rolls a site's move plan back, with a new plan in the other direction.
    Rollback,
}

/// The steps and the progress of one evacuation of a site, or of its return to service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SitePlan")]
pub struct Plan {
    /// The number of the site's move plan.
    pub id: u64,
    /// The site, and what happens to it.
    #[serde(flatten)]
    pub scenario: Scenario,
    /// Whether the site's DNS lines or the masters move first.
    pub order: Order,
    /// Whether the site's evacuation or return goes ahead even if Portolan predicts risks.
    pub force: bool,
    /// How long each step of the site's move, other than hooks, may take.
    pub step_timeout_ms: u64,
    /// How far the site's move plan has come.
    pub state: PlanState,
    /// Why the site's move plan has failed or was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Message>,
    /// When the plan was made, in milliseconds since 1970.
    pub created_ms: u64,
    /// The maintenance window that started this site move plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// Whether the plan is a drill: a practice evacuation of a site, which is rolled back as soon as it fails.
    pub is_drill: bool,
    /// When the evacuated site returns to service automatically. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_at_ms: Option<u64>,
    /// The id of the unfinished site move plan that this one rolls back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolls_back: Option<u64>,
    /// The id of the site move plan that undoes this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone_by: Option<u64>,
    /// The plan's steps, in order.
    pub steps: Vec<Step>,
    /// The report of what the site's move has done so far.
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

    /// Adds an entry to the event log of the site's move plan.
    pub fn record(&mut self, at_ms: u64, text: Message) {
        let timeline = &mut self.report.timeline;
        if timeline.len() >= MAX_TIMELINE {
            timeline.remove(MAX_TIMELINE / 2);
        }
        timeline.push(TimelineEntry { at_ms, text });
    }
}

/// The report of what a site's move plan has done.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SitePlanReport")]
pub struct Report {
    /// What has happened, oldest first.
    pub timeline: Vec<TimelineEntry>,
    /// The longest time for which a shard or a site resource took no writes. Left out if none was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_stall: Option<Stall>,
    /// How the outcome of the site's move differs from what was predicted before it.
    pub differences: Vec<Message>,
    /// The preconditions that the site's move relied on although they had not been verified.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unproven: Vec<Message>,
}

/// Something that has happened to a site's move plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TimelineEntry {
    /// When the event happened, in milliseconds since 1970.
    pub at_ms: u64,
    /// What happened.
    pub text: Message,
}

/// A time in which a shard or a site resource took no writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WriteStall")]
pub struct Stall {
    /// The shard's cluster, as `namespace/name`. For a site resource, this is the resource's name, without a slash.
    pub cluster: ClusterName,
    /// The shard's index in its cluster.
    pub shard: usize,
    /// How long the shard accepted no writes, measured in one of two ways. One is from the order to stop the old master
    /// until the new master had taken over. The other is the time during which probes found no writable master.
    pub duration_ms: u64,
}
