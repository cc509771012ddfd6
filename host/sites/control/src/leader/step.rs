//! Runs one step of a site's move plan, and retries until the step succeeds, fails permanently, or is stopped.

use std::time::Duration;

use portolan_consensus::Revision;
use portolan_site_model::{
    Dependency, Direction, Effort, LineMove, Phase, Plan, Proof, Services, SitesError, Step,
    StepKind,
};
use portolan_types::{Message, ToMessage as _, age_ms, message, now_ms};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{follow, leadership, until};
use crate::caller::Attempt;
use crate::forecaster::{effort_of, objection, sentence, with_others};
use crate::progress::{Findings, StepEnd, millis};
use crate::sites::Sites;
use crate::{resources, stalls};

/// The first and the longest pause between two attempts of a built-in step of a site's move plan. The pause doubles
/// after each attempt. `CALL_PAUSES` is the same for hook calls.
const OWN_PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
pub(super) const CALL_PAUSES: (Duration, Duration) =
    (Duration::from_secs(1), Duration::from_secs(30));
pub(super) const CALL_ATTEMPTS: u32 = 3;
/// How long the check step of an evacuation waits for a risk to clear. A new leader does not have all information at
/// once.
const CHECK_PATIENCE: Duration = Duration::from_secs(20);
/// Before a site is moved, a dry run and then the move's first step both test the DNS providers. That step skips its
/// test if the dry run's test is at most this many milliseconds old.
const FRESH_MS: u64 = 10_000;
/// An extra second on top of the TTL: resolvers count whole seconds, and may serve an answer during the second in which
/// its TTL is 0.
const TTL_ROUNDING: Duration = Duration::from_secs(1);
/// How often a step of a site's move plan stores a note about what it is waiting for.
const NOTE_EVERY: Duration = Duration::from_secs(2);

/// The execution of one step of a site's move plan.
pub(super) struct StepRun<'a> {
    pub(super) sites: &'a Sites,
    pub(super) plan: &'a Plan,
    pub(super) index: usize,
    /// The store revision at which the start of the step was recorded. Hooks get it as their fencing token.
    pub(super) fence: Revision,
    pub(super) stop: &'a CancellationToken,
    pub(super) findings: Findings,
}

impl<'a> StepRun<'a> {
    fn step(&self) -> &'a Step {
        &self.plan.steps[self.index]
    }

    pub(super) async fn until_ended(&mut self) -> StepEnd {
        let end = self.attempts().await;
        let step = self.step();
        if matches!(step.kind, StepKind::MoveMasters | StepKind::Verify) && self.moves_masters() {
            self.add_stalls().await;
        }
        // A forced site move skips a failed hook only if its server cannot be reached. A refusal from a server that
        // answers still fails the step.
        if let (StepEnd::Failed(_), Some(hook), true) = (&end, &step.hook, self.plan.force)
            && let Err(reason) = self.sites.forecaster.witness.try_hook(hook).await
        {
            return StepEnd::Passed(reason);
        }
        end
    }

    fn moves_masters(&self) -> bool {
        self.plan.steps.iter().any(|it| it.kind == StepKind::MoveMasters)
    }

    async fn add_stalls(&mut self) {
        let (longest, is_whole) = stalls::longest(self.sites, self.plan).await.unwrap_or_default();
        self.findings.stalls.extend(longest);
        if !is_whole {
            let text = message!(
                "site-no-member-watched-writes-all",
                "no member has watched the writes all the time, so they may have stalled for longer"
            );
            self.findings.unproven.push(text.to_owned());
        }
    }

    fn note_unproven<'d>(&mut self, all: impl Iterator<Item = &'d Dependency>) {
        self.findings.unproven = all.map(|it| sentence(&it.subject, &it.message)).collect();
    }

    async fn attempts(&mut self) -> StepEnd {
        let (kind, stop, began) = (self.step().kind, self.stop, Instant::now());
        let (mut pause, longest_pause) =
            if kind == StepKind::Call { CALL_PAUSES } else { OWN_PAUSES };
        let (mut attempts, mut noted) = (0, (began, Message::default()));
        loop {
            attempts += 1;
            let result = match kind {
                // An attempt that changes something is never cancelled halfway, or its effect might arrive after the
                // step that undoes it.
                StepKind::MoveLines
                | StepKind::MoveMasters
                | StepKind::MoveResource
                | StepKind::Call => Some(self.attempt().await),
                _ => stop.run_until_cancelled(self.attempt()).await,
            };
            let error = match result {
                Some(Ok(())) => return StepEnd::Done,
                Some(Err(error)) if !stop.is_cancelled() => error,
                _ => return StepEnd::Interrupted,
            };
            let reason = error.to_message();
            if !error.is_transient() || self.is_spent(attempts, began.elapsed()) {
                return StepEnd::Failed(reason);
            }
            if noted.0.elapsed() >= NOTE_EVERY && noted.1 != reason {
                let note = self.sites.store.change(self.plan.id, |it| {
                    it.plan.steps[self.index].note = Some(reason.clone())
                });
                // If the progress note cannot be stored, the step of the site's move plan goes on without it.
                let _ = note.await;
                noted = (Instant::now(), reason);
            }
            if stop.run_until_cancelled(sleep(pause)).await.is_none() {
                return StepEnd::Interrupted;
            }
            pause = longest_pause.min(2 * pause);
        }
    }

    fn is_spent(&self, attempts: u32, elapsed: Duration) -> bool {
        let (step, timeout) = (self.step(), Duration::from_millis(self.plan.step_timeout_ms));
        match step.hook.as_ref().and_then(|it| it.call.as_ref()) {
            Some(call) => attempts >= call.attempts.unwrap_or(CALL_ATTEMPTS),
            None if step.kind == StepKind::Check
                && self.plan.direction() == Direction::Evacuate =>
            {
                elapsed >= timeout.min(CHECK_PATIENCE)
            }
            None => elapsed >= timeout,
        }
    }

    async fn attempt(&mut self) -> Result<(), SitesError> {
        let (forecaster, scenario) = (&self.sites.forecaster, &self.plan.scenario);
        match self.step().kind {
            StepKind::Check => self.check().await,
            StepKind::MoveLines => {
                self.check_successor().await?;
                forecaster.traffic.move_lines(scenario).await
            }
            StepKind::VerifyAnswers => self.verify_answers().await,
            StepKind::WaitTtl => self.wait_ttl().await,
            StepKind::MoveMasters => self.move_masters().await,
            StepKind::MoveResource => {
                self.check_successor().await?;
                let name = self.step().resource.as_deref().unwrap_or_default();
                Box::pin(resources::step::attempt(self.sites, self.plan, name, &mut self.findings))
                    .await
            }
            StepKind::MoveLeadership => {
                self.findings.note = Some(
                    leadership::leave(self.sites, &scenario.site, scenario.to.as_deref()).await?,
                );
                Ok(())
            }
            StepKind::Verify => self.verify().await,
            StepKind::Call | StepKind::Approval => self.call().await,
        }
    }

    /// Checks again that a healthy site can take over: the other sites may have failed while the plan was paused or
    /// waited for an approval.
    async fn check_successor(&self) -> Result<(), SitesError> {
        match self.sites.forecaster.check_successor(&self.plan.scenario).await {
            Err(SitesError::Conflict(reason)) => Err(SitesError::Unavailable(reason)),
            result => result,
        }
    }

    async fn check(&mut self) -> Result<(), SitesError> {
        let Self { sites, plan, .. } = *self;
        self.check_successor().await?;
        let shown = sites.store.forecast(plan.id).await?;
        let is_fresh = shown.as_ref().is_some_and(|it| {
            it.risks.is_empty()
                && it.unproven().next().is_none()
                && age_ms(it.at_ms, now_ms()) < FRESH_MS
        });
        let forecast = sites.forecaster.one(&plan.scenario, effort_of(!is_fresh)).await?;
        self.note_unproven(forecast.unproven());
        let objection = objection(plan, &forecast);
        // A plan to move a site has a stored prediction of its effects. Store the new prediction only if there is none
        // yet, or if the stored one's risks have cleared. Otherwise keep the prediction that the operator saw, because
        // the plan's final report is compared with it.
        if shown.is_none_or(|it| !it.risks.is_empty() && objection.is_none()) {
            sites.store.commit(sites.store.put_forecast(plan.id, forecast)).await?;
        }
        objection.map_or(Ok(()), |it| Err(SitesError::Unavailable(it)))
    }

    async fn verify_answers(&mut self) -> Result<(), SitesError> {
        let services = match self.step().phase {
            Some(Phase::Data) => follow::exchange(self.sites).await.map(|_| Services::Following)?,
            _ => Services::Independent,
        };
        let ttl = self
            .sites
            .forecaster
            .traffic
            .verify(&self.plan.scenario, services, self.plan.force)
            .await?;
        let ttl = ttl.max(self.lingering().await?);
        self.findings.ttl = Some(if ttl.is_zero() { ttl } else { ttl + TTL_ROUNDING });
        Ok(())
    }

    /// How much longer resolvers may cache DNS answers that point to the evacuated site. Zero for a site's return.
    async fn lingering(&self) -> Result<Duration, SitesError> {
        match self.plan.direction() {
            Direction::Evacuate => {
                self.sites.forecaster.traffic.lingering(&self.plan.scenario.site).await
            }
            Direction::Return => Ok(Duration::ZERO),
        }
    }

    async fn wait_ttl(&self) -> Result<(), SitesError> {
        let step = self.step();
        let until_ms = match step.until_ms {
            Some(until_ms) => {
                // The wait began when the step before it ended, perhaps by a clock that was ahead.
                let began_ms = self.plan.steps[..self.index].last().and_then(|it| it.ended_ms);
                until_ms.saturating_sub(began_ms.unwrap_or(0).saturating_sub(now_ms()))
            }
            // The step that verifies the DNS answers was skipped, so it set no time for resolvers' caches to expire.
            // Derive that time from the TTLs in the stored prediction for this site move.
            None => {
                let lines = self.sites.store.forecast(self.plan.id).await?.map(|it| it.lines);
                let longest_ms = lines.iter().flatten().map(|it| it.old_answer_ms()).max();
                let forecast_ms =
                    step.started_ms.unwrap_or(u64::MAX).min(now_ms()) + longest_ms.unwrap_or(0);
                forecast_ms.max(now_ms() + millis(self.lingering().await?))
            }
        };
        sleep(until(until_ms)).await;
        Ok(())
    }

    async fn move_masters(&mut self) -> Result<(), SitesError> {
        self.check_successor().await?;
        let data = &self.sites.forecaster.data;
        let moved = data.move_masters(&self.plan.scenario, self.plan.force, self.stop).await;
        self.findings.stalls.extend(moved.stalls);
        let Some(worst) = moved.errors.iter().min_by_key(|it| it.is_transient()) else {
            return match self.stop.is_cancelled() {
                true => Err(SitesError::Unavailable("stopped".into())),
                false => Ok(()),
            };
        };
        let reason = with_others(&worst.to_message(), moved.errors.len() - 1);
        Err(if worst.is_transient() {
            SitesError::Unavailable(reason)
        } else {
            SitesError::Conflict(reason)
        })
    }

    async fn verify(&mut self) -> Result<(), SitesError> {
        let (traffic, data) = (&self.sites.forecaster.traffic, &self.sites.forecaster.data);
        let (scenario, force) = (&self.plan.scenario, self.plan.force);
        let lines = traffic.verify(scenario, Services::Independent, force);
        if self.moves_masters() {
            let followers = traffic.verify(scenario, Services::Following, force);
            tokio::try_join!(lines, followers, data.verify(scenario, force))?;
        } else {
            lines.await?;
        }
        if let Some(forecast) = self.sites.store.forecast(self.plan.id).await? {
            let began_ms = self.plan.steps[0].started_ms.unwrap_or(0);
            let lines = traffic.differences(&forecast.lines).await?;
            let masters = data.differences(&forecast.masters, began_ms).await?;
            let moved =
                resources::step::verify(&self.sites.store, self.plan, &forecast.resources).await?;
            let failed = self.try_services(&forecast.lines).await?;
            if let Some(first) = failed.first().filter(|_| !force) {
                return Err(SitesError::Unavailable(with_others(first, failed.len() - 1)));
            }
            self.findings.differences = [failed, lines, masters, moved].concat();
        }
        Ok(())
    }

    /// Runs the health checks of the sites that have taken over the DNS lines. Returns the failures.
    async fn try_services(&mut self, lines: &[LineMove]) -> Result<Vec<Message>, SitesError> {
        let forecaster = &self.sites.forecaster;
        let (needs, own) =
            (forecaster.traffic.spares(lines).await?, [forecaster.member.id()].into());
        let tried = forecaster.witness.hear(needs, &own, &own, Effort::Afresh).await.dependencies;
        let in_state = |state| tried.iter().filter(move |it| it.state == state);
        self.note_unproven(in_state(Proof::Unproven));
        Ok(in_state(Proof::Failed).map(|it| sentence(&it.subject, &it.message)).collect())
    }

    async fn call(&self) -> Result<(), SitesError> {
        let Self { sites, plan, index, fence, .. } = *self;
        let hook = self.step().hook.as_ref();
        let Some((hook, call)) = hook.and_then(|hook| Some((hook, hook.call.as_ref()?))) else {
            return Err(SitesError::Conflict(message!(
                "site-step-no-call",
                "the step has no call"
            )));
        };
        let credential = sites.credentials().of(call).await?;
        sites.store.member.confirm_leadership().await?;
        let description = serde_json::json!({
            "plan": plan.id,
            "direction": plan.direction(),
            "site": plan.scenario.site,
            "to": plan.scenario.to,
            "window": plan.window,
            "hook": hook.name,
            "when": hook.when,
            "phase": self.step().phase,
        });
        let key = format!("{}-{}-{index}", plan.created_ms, plan.id);
        let attempt = Attempt { key, description, fence, timeout: hook.timeout(), credential };
        sites.hooks().send(hook, call, attempt).await
    }
}
