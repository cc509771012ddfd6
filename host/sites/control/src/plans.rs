//! Makes the plans that evacuate or return a site, and applies operators' actions to them.

use std::collections::BTreeSet;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::documents::{decode, encode, until_settled};
use portolan_consensus::{Revision, Txn};
use portolan_site_model::{
    Direction, Effort, Order, Phase, Plan, PlanAction, PlanRequest, PlanState, PlanView, Report,
    Scenario, SiteChange, SitesError, steps,
};
use portolan_types::{Message, message, now_ms};

use crate::catalogue::all_hooks;
use crate::forecaster::{Forecaster, objection};
use crate::progress::{Progress, not_possible};
use crate::store::{PLANS, SPACE, SiteStore, forecast_key, plan_key};

const STEP_TIMEOUT_MS: u64 = 300_000;
/// How many executed plans for moving a site are kept. Plans that were only proposed have a separate limit, so they
/// never push out an executed plan's report.
const KEPT_RUNS: usize = 90;
const KEPT_PROPOSALS: usize = 10;
const LATEST: usize = 4;

/// The evacuation and return plans of all sites.
pub struct Plans {
    pub(crate) store: SiteStore,
    pub(crate) forecaster: Forecaster,
}

/// A site's evacuation or return plan that is not stored yet.
pub(crate) struct PlanDraft {
    pub(crate) progress: Progress,
    /// The revision of the stored state shared by all sites, as it was read when this draft of a move plan was made.
    read: Revision,
    /// The site move plan that this draft undoes, if any.
    undone: Option<Plan>,
}

impl PlanDraft {
    pub(crate) fn start(&mut self, by: &Message) -> Result<(), SitesError> {
        self.progress.start(by, self.undone.as_mut())
    }
}

impl Plans {
    /// The site move plans that are kept, newest first.
    pub async fn list(&self) -> Result<Vec<Plan>, SitesError> {
        let all = self.store.list(PLANS, Linearizable).await?;
        Ok(all.into_iter().rev().map(|it| it.document).collect())
    }

    /// The few most recently changed site move plans with their revisions, from this member's copy of the store. This
    /// is cheap enough to be polled.
    pub async fn latest(&self) -> Result<Vec<(Plan, Revision)>, SitesError> {
        let state = self.store.member.state(Stale).await?;
        let mut all = Vec::from_iter(state.range(SPACE, PLANS, ""));
        all.sort_by_key(|(_, record)| record.modified);
        let latest = all.iter().rev().take(LATEST);
        latest.map(|(key, record)| Ok((decode(key, &record.value)?, record.modified))).collect()
    }

    /// A site's evacuation or return plan, with the forecast of its effects.
    pub async fn show(&self, id: u64) -> Result<PlanView, SitesError> {
        self.store.state(Linearizable).await?;
        Ok(PlanView { plan: self.store.plan(id).await?, forecast: self.store.forecast(id).await? })
    }

    /// Makes a plan to evacuate or return a site, and stores it as proposed or as running. If the site has an
    /// unfinished plan in the opposite direction, the new plan rolls that one back.
    pub async fn create(
        &self,
        site: &str,
        direction: Direction,
        request: &PlanRequest,
    ) -> Result<PlanView, SitesError> {
        request.check(site, direction)?;
        let first = self.draft(site, direction, request).await?.progress;
        self.forecaster.check_known(&first.plan.scenario, &first.state).await?;
        first.admit()?;
        self.forecaster.check_successor(&first.plan.scenario).await?;
        let forecast = &self.forecaster.one(&first.plan.scenario, Effort::Full).await?;
        // A site that was just switched on has risks until its servers have caught up. The plan's first step waits for that.
        let waits = direction == Direction::Return && first.plan.rolls_back.is_none();
        if let Some(objection) =
            objection(&first.plan, forecast).filter(|_| request.apply && !waits)
        {
            return Err(SitesError::Conflict(message!(
                "site-nothing-changed",
                "{objection}; nothing was changed: remove the cause, or force the plan with `--force`"
            )));
        }
        let id = until_settled(|| async move {
            let mut draft = self.draft(site, direction, request).await?;
            match request.apply {
                true => draft.start(&self.author())?,
                false => draft.progress.record(message!(
                    "site-proposed-by",
                    "proposed by {author}",
                    author = self.author()
                )),
            }
            let txn = self.store.put_forecast(draft.progress.plan.id, forecast.clone());
            self.save(txn, draft).await
        });
        self.show(id.await?).await
    }

    /// Applies an operator's action to a site's move plan. Fails if `step` is given and is not the index of the current
    /// step. A rollback returns the new plan that carries it out.
    pub async fn act(
        &self,
        id: u64,
        action: PlanAction,
        step: Option<usize>,
    ) -> Result<PlanView, SitesError> {
        let by = &self.author();
        let id = match action {
            PlanAction::Apply => until_settled(|| self.apply(id, by)).await?,
            PlanAction::Rollback => {
                until_settled(|| self.roll_back(id, by, |plan| check_step(plan, step))).await?
            }
            _ => {
                let acted = self
                    .store
                    .update(id, |it| check_step(&it.plan, step).and_then(|()| it.act(action, by)));
                acted.await?.1.id
            }
        };
        tracing::info!(plan = id, %action, by = by.as_str(), "an operator acts on the plan of a site");
        self.show(id).await
    }

    async fn apply(&self, id: u64, by: &Message) -> Result<u64, SitesError> {
        let (read, state) = self.store.state(Linearizable).await?;
        let plan = self.store.plan(id).await?;
        if plan.state != PlanState::Proposed {
            return Err(not_possible(&plan, PlanAction::Apply));
        }
        let fresh = self.draft(&plan.scenario.site, plan.direction(), &request_of(&plan)).await?;
        fresh.progress.admit()?;
        if (&fresh.progress.plan.steps, fresh.progress.plan.rolls_back)
            != (&plan.steps, plan.rolls_back)
        {
            return Err(SitesError::Conflict(message!(
                "site-plan-out-date-because-hooks",
                "plan {id} is out of date, because hooks or other plans have changed: make a new one"
            )));
        }
        self.forecaster.check_successor(&plan.scenario).await?;
        let mut draft = PlanDraft { progress: Progress::new(state, plan, now_ms()), read, ..fresh };
        draft.start(by)?;
        self.save(Txn::new(), draft).await
    }

    /// Starts the plan that undoes the site move plan `id`, if `check` allows it, and returns the new plan's id.
    /// Returns `id` itself if there is nothing to undo.
    pub(crate) async fn roll_back(
        &self,
        id: u64,
        by: &Message,
        check: impl FnOnce(&Plan) -> Result<(), SitesError>,
    ) -> Result<u64, SitesError> {
        let (read, state) = self.store.state(Linearizable).await?;
        let plan = self.store.plan(id).await?;
        check(&plan)?;
        let is_open = state.open_plan == Some(id);
        let has_no_effect = is_open && plan.rolls_back.is_none() && begun_phases(&plan).is_empty();
        if has_no_effect || plan.state == PlanState::Proposed {
            let mut progress = Progress::new(state, plan, now_ms());
            progress.abandon(by);
            return self.store.save(Txn::new(), read, &progress).await.map(|_| id);
        }
        let evacuation = state.evacuation.filter(|it| is_open || it.plan == id);
        let evacuation = evacuation.ok_or_else(|| not_possible(&plan, PlanAction::Rollback))?;
        let (direction, request) = match plan.direction() {
            Direction::Evacuate => {
                (Direction::Return, PlanRequest { force: plan.force, ..PlanRequest::default() })
            }
            Direction::Return => {
                (Direction::Evacuate, request_of(&self.store.plan(evacuation.plan).await?))
            }
        };
        let mut draft =
            PlanDraft { read, ..self.draft(&evacuation.site, direction, &request).await? };
        draft.progress.plan.window = plan.window;
        draft.start(by)?;
        self.save(Txn::new(), draft).await
    }

    /// Drafts the evacuation or return plan that a request would lead to in the current state.
    pub(crate) async fn draft(
        &self,
        site: &str,
        direction: Direction,
        request: &PlanRequest,
    ) -> Result<PlanDraft, SitesError> {
        let (read, mut state) = self.store.state(Linearizable).await?;
        let change = match direction {
            Direction::Return => SiteChange::Return,
            Direction::Evacuate if request.traffic_only => SiteChange::Drain,
            Direction::Evacuate => SiteChange::Evacuation,
        };
        let scenario = Scenario { site: site.to_owned(), change, to: request.to.clone() };
        let scenario = self.forecaster.spell(scenario).await?;
        let out = state.evacuation.as_ref();
        let open = self.store.plan_if(state.open_plan).await?;
        let opposed =
            open.filter(|it| it.direction() != direction && it.scenario.site == scenario.site);
        let (mut phases, order) = match (change, out) {
            (SiteChange::Return, Some(out)) => (out.phases.clone(), out.order.reversed()),
            (SiteChange::Drain, _) => ([Phase::Traffic].into(), Order::TrafficFirst),
            _ => ([Phase::Traffic, Phase::Data, Phase::Leadership].into(), Order::TrafficFirst),
        };
        phases.insert(Phase::Verify);
        let mut hooks = all_hooks(&self.store).await?;
        if let (Direction::Evacuate, Some(out)) = (direction, out) {
            // An earlier evacuation of this site may already have run the hooks of some phases. Leave those hooks out,
            // so that nothing is moved twice. Keep them if their phase has since been undone.
            let returned = opposed.as_ref().map(begun_phases).unwrap_or_default();
            hooks.retain(|it| {
                it.phase == Phase::Verify
                    || !out.phases.contains(&it.phase)
                    || returned.contains(&it.phase)
            });
        }
        let (order, rolls_back) =
            (request.order.unwrap_or(order), opposed.as_ref().map(|it| it.id));
        let ended = out.filter(|_| direction == Direction::Return).map(|it| it.plan);
        let undone = self.store.plan_if(rolls_back.or(ended)).await?;
        state.last_plan += 1;
        let plan = Plan {
            id: state.last_plan,
            steps: steps(
                site,
                direction,
                order,
                &phases,
                &hooks,
                &crate::resources::step::of_site(&self.store, site).await?,
            ),
            scenario,
            order,
            force: request.force,
            step_timeout_ms: request.step_timeout_ms.unwrap_or(STEP_TIMEOUT_MS),
            state: PlanState::Proposed,
            reason: None,
            created_ms: now_ms(),
            window: None,
            is_drill: false,
            return_at_ms: None,
            rolls_back,
            undone_by: None,
            report: Report::default(),
        };
        Ok(PlanDraft { progress: Progress::new(state, plan, now_ms()), read, undone })
    }

    /// Stores a site's move plan together with a transaction, and drops the oldest plans. Returns its id.
    pub(crate) async fn save(&self, mut txn: Txn, draft: PlanDraft) -> Result<u64, SitesError> {
        let Progress { state, plan, .. } = &draft.progress;
        let needed = [
            Some(plan.id),
            plan.rolls_back,
            state.open_plan,
            state.evacuation.as_ref().map(|it| it.plan),
        ];
        let all = self.store.list::<Plan>(PLANS, Stale).await?;
        let others = all.iter().rev().map(|it| &it.document).filter(|it| it.id != plan.id);
        let (proposals, runs): (Vec<_>, Vec<_>) =
            [plan].into_iter().chain(others).partition(|it| it.state == PlanState::Proposed);
        for old in proposals.iter().skip(KEPT_PROPOSALS).chain(runs.iter().skip(KEPT_RUNS)) {
            if !needed.contains(&Some(old.id)) {
                txn = txn.delete(SPACE, plan_key(old.id)).delete(SPACE, forecast_key(old.id));
            }
        }
        if let Some(undone) = draft.undone.filter(|it| it.undone_by == Some(plan.id)) {
            txn = txn.put(SPACE, plan_key(undone.id), encode(&undone));
        }
        self.store.save(txn, draft.read, &draft.progress).await?;
        Ok(plan.id)
    }

    pub(crate) fn author(&self) -> Message {
        self.store.member.author().map_or_else(
            || message!("site-operator", "an operator"),
            |it| Message::verbatim(it.name),
        )
    }
}

fn begun_phases(plan: &Plan) -> BTreeSet<Phase> {
    plan.steps.iter().filter(|it| it.attempts > 0).filter_map(|it| it.phase).collect()
}

fn request_of(plan: &Plan) -> PlanRequest {
    PlanRequest {
        to: plan.scenario.to.clone(),
        order: Some(plan.order),
        traffic_only: plan.scenario.change == SiteChange::Drain,
        force: plan.force,
        step_timeout_ms: Some(plan.step_timeout_ms),
        apply: true,
    }
}

/// Fails unless the site's move plan is at the `expected` step, so that an approval that is sent twice does not count
/// for the next step.
fn check_step(plan: &Plan, expected: Option<usize>) -> Result<(), SitesError> {
    match expected.filter(|it| Some(*it) != plan.current().map(|(index, _)| index)) {
        Some(step) => Err(SitesError::Conflict(message!(
            "site-plan-not-step-look-again",
            "plan {id} is not at step {step}: look at it again",
            id = plan.id
        ))),
        None => Ok(()),
    }
}
