//! The health checks, with the current result of each Raft voter and of each member that checks from an ISP line.

use portolan_dns::{LineCode, TextFilter};
use portolan_health::TargetState;
use portolan_lines::targets::TargetId;
use portolan_types::{MemberId, Message, ToMessage as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::monitor::HealthMonitor;
use crate::monitor::observations::MemberView;
use crate::monitor::polling::MemberViews;

/// One health check.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct CheckView {
    /// The target of the check, and how it is checked.
    pub target: Message,
    /// The sites and services that depend on this check.
    pub purposes: Vec<Message>,
    /// The result of each voter, and of each responding learner that checks from an ISP line, sorted by member id.
    pub members: Vec<CheckVote>,
}

impl CheckView {
    /// Whether the check's target, or one of its purposes, matches the search text.
    pub fn matches(&self, filter: &TextFilter) -> bool {
        filter.matches(&self.target) || self.purposes.iter().any(|it| filter.matches(it))
    }

    /// Whether any member sees the check's target down.
    pub fn is_seen_down(&self) -> bool {
        let mut votes = self.members.iter();
        votes.any(|vote| matches!(vote.state, CheckState::Down))
    }
}

/// One member's result for a health check.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct CheckVote {
    pub member: MemberId,
    /// The ISP line from which the member runs its checks, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<LineCode>,
    pub state: CheckState,
    /// Why the member does not see the target up. May be empty.
    pub reason: Message,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CheckState {
    Up,
    Down,
    /// The member has no result yet, or cannot run the check.
    Unknown,
    /// The voter does not answer.
    Silent,
}

impl HealthMonitor {
    /// Asks all members for their current health check results. This works without a leader.
    pub async fn checks(&self) -> Vec<CheckView> {
        let mut members = MemberViews::default();
        members.poll(self).await;
        let mut views = Vec::new();
        for (id, (target, purposes)) in self.store.snapshot().purposes().iter() {
            let votes = members.checking().map(|(member, view)| vote(member, view, id));
            views.push(CheckView {
                target: target.to_message(),
                purposes: purposes.clone(),
                members: votes.collect(),
            });
        }
        views.sort_by(|one, other| one.purposes.cmp(&other.purposes));
        views
    }
}

fn vote(member: MemberId, view: &MemberView, id: &TargetId) -> CheckVote {
    let reported = view.observations();
    let seen = reported.and_then(|reported| reported.get(id));
    let state = match seen.map(|seen| seen.state) {
        Some(TargetState::Up) => CheckState::Up,
        Some(TargetState::Down) => CheckState::Down,
        _ if reported.is_none() => CheckState::Silent,
        _ => CheckState::Unknown,
    };
    CheckVote {
        member,
        line: view.line().cloned(),
        state,
        reason: seen.map(|seen| seen.reason.clone()).unwrap_or_default(),
    }
}
