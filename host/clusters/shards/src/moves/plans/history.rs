//! A cluster's last plans, and what they mean for the next.

use std::collections::VecDeque;

use portolan_consensus::documents::Document;
use portolan_sandbox::migration::{PastPlan, PlanOutcome};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use super::{Effect, Plan, PlanState};
use crate::automatic::Automatic;
use crate::model::Cluster;
use crate::moves::Migrations;

/// How many plans are kept for a cluster, beside those that still matter.
pub(crate) const KEPT_PLANS: usize = 50;

/// A cluster's last rebalancing plans, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Plans {
    next: u64,
    pub(crate) entries: VecDeque<Plan>,
    /// When the cluster was last balanced automatically, in milliseconds since 1970.
    #[serde(default)]
    pub(crate) automatic_at_ms: u64,
}

impl Document for Plans {}

impl Plans {
    /// Adds a rebalancing plan and returns it with its id.
    pub(crate) fn add(&mut self, mut plan: Plan, queue: &Migrations) -> Plan {
        plan.id = self.next;
        self.next += 1;
        let stale = self
            .entries
            .iter_mut()
            .filter(|it| it.applied_at_ms.is_none() && it.version != plan.version);
        stale.filter_map(|it| it.effect.as_mut()).for_each(Effect::shelve);
        self.entries.push_back(plan.clone());
        // A plan stays while it can be paused or cancelled, and while it keeps a useless one from being repeated.
        let is_over = |it: &Plan| {
            it.jobs(queue).iter().all(|job| job.state().is_over())
                && it.node_changes.iter().filter_map(|it| it.state).all(|it| it.is_over())
                && !it.effect.as_ref().is_some_and(Effect::awaits_change)
        };
        if let Some(oldest) =
            self.entries.iter().position(is_over).filter(|_| self.entries.len() > KEPT_PLANS)
        {
            self.entries.remove(oldest);
        }
        plan
    }

    pub(crate) fn get_mut(&mut self, id: u64) -> Option<&mut Plan> {
        self.entries.iter_mut().find(|plan| plan.id == id)
    }

    /// The applied plans of a policy that have an effect, the newest first.
    fn applied<'a>(&'a self, policy: &'a str) -> impl Iterator<Item = (&'a Plan, &'a Effect)> {
        let plans = self
            .entries
            .iter()
            .rev()
            .filter(move |it| it.policy == policy && it.applied_at_ms.is_some());
        plans.filter_map(|it| Some((it, it.effect.as_ref()?)))
    }

    /// What a policy is told about its last plan for each goal.
    pub(crate) fn past_of(
        &self,
        policy: &str,
        cluster: &Cluster,
        queue: &Migrations,
    ) -> Vec<PastPlan> {
        let (mut goals, mut past) = (vec![], vec![]);
        for (plan, effect) in self.applied(policy) {
            let outcome = match effect.has_gained {
                _ if goals.contains(&effect.evens_out) => continue,
                _ if effect.awaits_change() => Some(PlanOutcome::NoGain),
                Some(true) => Some(PlanOutcome::Gain),
                _ if plan.state(cluster, queue) == PlanState::Failed => None,
                _ => plan.awaits_measurement().then_some(PlanOutcome::Pending),
            };
            goals.push(effect.evens_out);
            let evens_out = effect.evens_out.map(Into::into);
            past.extend(outcome.map(|outcome| PastPlan { evens_out, outcome }));
        }
        past
    }

    /// Why a schedule makes no plans: its last one has brought no gain, and the load has not changed since.
    pub(crate) fn stop_of(&self, schedule: &Automatic) -> Option<Message> {
        let mut own =
            self.applied(&schedule.policy).filter(|(plan, _)| plan.settings == schedule.settings);
        let (plan, effect) = own.next().filter(|(_, effect)| effect.awaits_change())?;
        Some(message!(
            "cluster-schedule-has-stopped",
            "{verdict}. The schedule waits until the load has changed",
            verdict = plan.verdict(effect)
        ))
    }
}

impl Plan {
    /// What the measurement after the plan has found, as a sentence.
    pub(crate) fn verdict(&self, effect: &Effect) -> Message {
        let (id, policy) = (self.id, &self.policy);
        let verdict = match effect.has_gained {
            Some(true) => message!("cluster-plan-has-gained", "plan {id} of {policy} has helped"),
            Some(false) => {
                message!("cluster-plan-has-not-gained", "plan {id} of {policy} has brought no gain")
            }
            None => message!(
                "cluster-plan-was-measured",
                "the cluster was measured after plan {id} of {policy}"
            ),
        };
        match effect.outcome() {
            Some(outcome) => message!("cluster-plan-verdict", "{verdict}: {outcome}"),
            None => verdict,
        }
    }
}
