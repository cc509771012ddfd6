//! The dry run of a desired-state apply: makes its changes on a scratch copy of the store, and collects every
//! validation error.

use std::collections::{BTreeMap, BTreeSet};

use portolan_api_types::desired::StateProblem;
use portolan_consensus::StoreDraft;
use portolan_dns::{DomainName, InvalidField, ZoneName};
use portolan_steering::SteeringError;
use portolan_types::message;

use crate::commit::edit;
use crate::error::DesiredError;
use crate::plan::{Plan, SetDiff, ZoneChanges};
use crate::section::EntryChange;
use crate::sections::{SECTIONS, domain_of};
use crate::state::Context;
use crate::steps::{Action, ActionGroup, steps};
use crate::wanted::zones_in;

/// The maximum number of invalid record sets that a dry run reports for one batch of writes. Finding each one costs
/// another attempt at the batch.
const MOST_WRONG_SETS: usize = 50;

/// Dry-runs the steps (groups of writes) of an apply on `draft`, a scratch copy of the store that `context` must use.
/// Returns the steps in an order that succeeds, and the errors of the steps that fail in any order.
pub(crate) async fn rehearse<'a>(
    context: &Context<'_>,
    draft: &StoreDraft,
    plan: &'a Plan,
) -> Result<(Vec<ActionGroup<'a>>, Vec<StateProblem>), DesiredError> {
    let mut rehearsal = Rehearsal {
        context,
        plan,
        problems: Vec::new(),
        zones_in_doubt: plan.zones_in_doubt.clone(),
    };
    let (mut taken, mut waiting) = (Vec::new(), steps(plan));
    // Retry the refused steps (groups of writes) until no more of them succeed. The default order cannot satisfy every
    // validation rule, so a step may succeed only after a later one.
    loop {
        let before = taken.len();
        rehearsal.problems.clear();
        for step in std::mem::take(&mut waiting) {
            let savepoint = draft.savepoint();
            if rehearsal.take(&step).await? {
                taken.push(step);
            } else {
                draft.restore(savepoint);
                waiting.push(step);
            }
            // Yield to the runtime explicitly: operations on the scratch copy of the store never suspend, and the dry
            // run may take seconds.
            tokio::task::yield_now().await;
        }
        if waiting.is_empty() || taken.len() == before {
            break;
        }
    }
    if waiting.is_empty() {
        rehearsal.recheck().await?;
    }
    Ok((taken, rehearsal.into_problems()))
}

struct Rehearsal<'a> {
    context: &'a Context<'a>,
    plan: &'a Plan,
    problems: Vec<StateProblem>,
    /// The zones that invalid provider entries in the request list. Those entries are already reported as errors. So
    /// these zones get no second error for having no provider.
    zones_in_doubt: BTreeSet<ZoneName>,
}

impl Rehearsal<'_> {
    /// Runs one step (a group of writes) of a desired-state apply on the scratch copy of the store, and returns whether
    /// it succeeded.
    async fn take(&mut self, step: &ActionGroup<'_>) -> Result<bool, DesiredError> {
        let mut works = true;
        for action in &step.0 {
            works &= match action {
                Action::SectionEntry(change) => self.write_entry(change).await?,
                Action::Sets(zone, sets) => self.write_sets(zone, sets.clone()).await?,
            };
        }
        Ok(works)
    }

    async fn write_entry(&mut self, change: &EntryChange) -> Result<bool, DesiredError> {
        let mut refusal = match change.section.write(self.context, change).await {
            Ok(()) => return Ok(true),
            Err(DesiredError::Denied(it)) => {
                self.problems.push(StateProblem::denied(&change.path, &it.at, it.message));
                return Ok(false);
            }
            Err(error) => error.into_refusal()?,
        };
        let Some(after) = &change.after else {
            let (noun, name) = (change.section.info().noun, &change.name);
            refusal.message = message!(
                "apply-cannot-prune",
                "cannot prune the {noun} {name}: {message}",
                message = refusal.message
            );
            self.refuse(&change.path, refusal, None);
            return Ok(false);
        };
        self.zones_in_doubt.extend(zones_in(after.fields.get("zones")));
        let domain = domain_of(after);
        let zone = domain.as_ref().map(|it| it.0.clone());
        let zone = zone.or_else(|| ZoneName::parse(&change.name).ok());
        let at = if domain.is_some() { "zone" } else { "" };
        if !zone.is_some_and(|zone| self.is_unserved(&zone, &change.path, at, &refusal)) {
            let name = domain.map(|it| it.1).filter(|_| refusal.at.is_empty());
            self.refuse(&change.path, refusal, name.as_ref());
        }
        Ok(false)
    }

    async fn write_sets(
        &mut self,
        changes: &ZoneChanges,
        mut sets: Vec<&SetDiff>,
    ) -> Result<bool, DesiredError> {
        let (zone, path, count) = (&changes.zone, &changes.path, sets.len());
        let at = |set: &SetDiff| set.after.as_ref().map(|it| it.0.to_string()).unwrap_or_default();
        let written = Vec::from_iter(sets.iter().filter_map(|set| Some(set.after.clone()?.1)));
        let unheld = self.context.state.steering.catalogue.records.unheld(zone, &written).await;
        let unheld = match unheld {
            // If the zone or its provider does not exist, continue with an empty result. The call to `edit` below
            // reports that error.
            Err(SteeringError::NotFound(_)) => BTreeMap::new(),
            unheld => unheld?,
        };
        for set in sets.extract_if(.., |set| unheld.contains_key(&set.key)) {
            self.refuse(path, InvalidField::new(at(set), &unheld[&set.key]), None);
        }
        for _ in 0..MOST_WRONG_SETS {
            let Err(error) = edit(self.context, zone, &sets).await else {
                return Ok(sets.len() == count);
            };
            let refusal = error.into_refusal()?;
            if self.is_unserved(zone, path, "", &refusal) {
                break;
            }
            let index = refusal.at.strip_prefix("edits[").and_then(|it| it.split_once(']'));
            let index = index.and_then(|(index, _)| index.parse::<usize>().ok());
            let Some(index) = index.filter(|index| *index < sets.len()) else {
                self.refuse(path, InvalidField::new("", refusal.message), None);
                break;
            };
            let set = sets.remove(index);
            self.refuse(path, InvalidField::new(at(set), refusal.message), Some(&set.key.name));
        }
        Ok(false)
    }

    async fn recheck(&mut self) -> Result<(), DesiredError> {
        let plan = self.plan;
        for &section in SECTIONS.iter() {
            let is_written = |it: &&EntryChange| {
                it.section.info().key == section.info().key && it.after.is_some()
            };
            let changes: Vec<&EntryChange> = plan.entries.iter().filter(is_written).collect();
            if changes.is_empty() {
                continue;
            }
            for (index, refusal) in section.recheck(self.context, &changes).await? {
                self.refuse(&changes[index].path, refusal, None);
            }
        }
        Ok(())
    }

    /// Whether a validation error says that no provider serves the zone. If so, reports a problem that tells the user
    /// to add the zone to a provider's `zones`.
    fn is_unserved(
        &mut self,
        zone: &ZoneName,
        path: &[String],
        at: &str,
        refusal: &InvalidField,
    ) -> bool {
        let is_unserved = refusal.message == SteeringError::not_served(zone).to_string();
        if is_unserved && !self.zones_in_doubt.contains(zone) {
            let message = message!(
                "apply-no-provider-serves-zone-add",
                "no provider serves the zone {zone}; add it to the `zones` of one"
            );
            self.problems.push(StateProblem::new(path, at, message));
        }
        is_unserved
    }

    /// Adds a validation error to the dry run's list of problems. The DNS name `name` may be taken by a stored record
    /// set or service that the applied files omit. In that case, the message adds that `--prune` would delete that set
    /// or service.
    fn refuse(&mut self, path: &[String], refusal: InvalidField, name: Option<&DomainName>) {
        let mut message = refusal.message;
        if name.is_some_and(|name| self.plan.unpruned.contains(name)) {
            message = message!(
                "apply-group-record-set-service-name",
                "{message}; the group has a record set or a service at this name that the files leave out, and only --prune deletes it"
            );
        }
        self.problems.push(StateProblem::new(path, &refusal.at, message));
    }

    /// Returns the problems that the dry run found. An invalid site entry is reported once: "no such site" errors about
    /// that site are left out.
    fn into_problems(mut self) -> Vec<StateProblem> {
        let all = self.plan.diff.problems.iter().chain(&self.problems);
        let missing = all.filter_map(|problem| match &problem.path[..] {
            [section, code, ..] if section == "sites" => Some(code.clone()),
            _ => None,
        });
        let missing: BTreeSet<String> = missing.collect();
        let places = [
            ("apply-no-site-code-add-sites", "site"),
            ("dns-no-site-code-create-first", "unknown"),
            ("dns-no-site-code-get-api", "code"),
        ];
        self.problems.retain(|it| {
            let code = places.iter().find_map(|(id, name)| it.message.find(id)?.datum(name));
            code.is_none_or(|code| !missing.contains(code))
        });
        self.problems.dedup();
        self.problems
    }
}
