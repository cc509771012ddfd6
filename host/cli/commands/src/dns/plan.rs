//! `portolan dns preview` and `portolan dns sync`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::Args;
use portolan_api_types::client::Reply;
use portolan_api_types::dns::{
    self, ActionView, ChangeError, PlanView, ZonePlans, ZoneState, is_settled,
};
use portolan_steering::RecordTroubleKind;
use tokio::time::sleep;

use super::plan_text::plans_text;
use super::zone_filter::ZoneFilter;
use crate::table::count;
use crate::terminal::for_display;
use crate::{ClientError, Run, Session};

/// The first pause between two polls of a zone's pending changes. The pauses grow, because every poll reads the zone
/// from its provider.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// The longest pause between two polls of a zone's pending changes.
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// How long writing a zone to its DNS provider may keep failing before `--wait` gives up. This leaves the daemon time
/// to retry a temporary or earlier failure.
const FAILING_LIMIT: Duration = Duration::from_secs(30);

/// The arguments of `portolan dns sync`, which sends pending changes to the providers.
#[derive(Debug, Args)]
pub struct Apply {
    #[command(flatten)]
    zone: ZoneFilter,
    /// Wait until all changes are made; the exit code is 1 if one fails or is refused
    #[arg(long)]
    wait: bool,
}

/// Prints the pending changes to the DNS records at the providers.
pub(super) async fn show(session: &Session, zone: &ZoneFilter) -> Result<(), ClientError> {
    let reply = session.api.call(dns::plan(&zone.query())).await?;
    print(session, &reply)
}

fn print(session: &Session, reply: &Reply<ZonePlans>) -> Result<(), ClientError> {
    if session.json() {
        return session.show_json(reply.json());
    }
    let plans = reply.map(for_display).read()?.zones;
    session.print_text(plans_text(&plans, console::colors_enabled()))
}

impl Run for Apply {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let reply = session.api.call(dns::apply(&self.zone.query())).await?;
        print(session, &reply)?;
        let plans = reply.read()?.zones;
        if self.wait {
            return wait(session, &self.zone, plans).await;
        }
        let changes = plans.iter().map(changes_left).sum::<usize>();
        if !session.json() && changes > 0 {
            session.note("requested; `portolan dns preview` shows what is left to do");
        }
        Ok(())
    }
}

/// Waits until all pending changes of the zones have been made at their providers.
///
/// Polls the pending changes rather than the zones' status, because a Raft follower only knows the status that the
/// leader last stored.
async fn wait(
    session: &Session,
    zone: &ZoneFilter,
    mut plans: Vec<PlanView>,
) -> Result<(), ClientError> {
    let began = Instant::now();
    let mut pause = FIRST_PAUSE;
    let mut lost = None;
    // Ignore DNS changes that the provider rejected before this sync request: the cause may have been fixed since.
    let rejected_before = last_rejection(&plans);
    // Wait only for the zones that the server agreed to sync. Zones in watch mode are not among them, because Portolan
    // never changes those.
    let requested = BTreeSet::from_iter(plans.iter().map(|it| it.zone.clone()));
    while !plans.iter().all(is_done) {
        let is_rejected = last_rejection(&plans) > rejected_before;
        let is_all_tried = plans.iter().all(|plan| changes_left(plan) == failed(plan).count());
        if (is_rejected && is_all_tried || began.elapsed() > FAILING_LIMIT)
            && let Some((action, error)) = plans.iter().flat_map(failed).next()
        {
            let reason = format!("{}: {}", action.key, error.message);
            return Err(ClientError::Failed(reason));
        }
        if began.elapsed() > FAILING_LIMIT
            && let Some(reason) = failure(session, zone, &plans).await?
        {
            return Err(ClientError::Failed(reason));
        }
        sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
        match session.api.call(dns::plan(&zone.query())).await {
            Ok(reply) => {
                (plans, lost) = (reply.read()?.zones, None);
                plans.retain(|it| requested.contains(&it.zone));
            }
            Err(error) if error.is_transient() => {
                if lost.get_or_insert_with(Instant::now).elapsed() > FAILING_LIMIT {
                    return Err(error.into());
                }
            }
            Err(error) => return Err(error.into()),
        }
    }
    let refused: usize = plans.iter().map(|plan| plan.refused.len()).sum();
    match refused {
        0 if session.json() => Ok(()),
        0 => session.line("done"),
        refused => {
            let sets = count(refused, "record set");
            let sentence = format!(
                "all other changes are made, but {sets} refused; see `portolan dns preview`"
            );
            Err(ClientError::Failed(sentence))
        }
    }
}

fn changes_left(plan: &PlanView) -> usize {
    let actions = plan.actions.iter();
    actions.filter(|it| !is_settled(it)).count()
}

/// The pending DNS changes whose last attempt at the provider has failed.
fn failed(plan: &PlanView) -> impl Iterator<Item = (&ActionView, &ChangeError)> {
    let actions = plan.actions.iter();
    actions.filter_map(|action| Some((action, action.error.as_deref()?)))
}

fn last_rejection(plans: &[PlanView]) -> Option<u64> {
    let errors = plans.iter().flat_map(failed);
    errors.filter_map(|(_, error)| error.rejected_ms).max()
}

fn is_done(plan: &PlanView) -> bool {
    plan.error.is_none() && !plan.provisional && changes_left(plan) == 0
}

/// The error of a zone that still has pending changes, if the server reports one.
async fn failure(
    session: &Session,
    zone: &ZoneFilter,
    plans: &[PlanView],
) -> Result<Option<String>, ClientError> {
    let unplanned = |plan: &PlanView| Some(format!("{}: {}", plan.zone, plan.error.as_ref()?));
    if let Some(reason) = plans.iter().find_map(unplanned) {
        return Ok(Some(reason));
    }
    let is_unfinished = |zone| plans.iter().any(|it| it.zone == zone && !is_done(it));
    let mut zones = session.fetch(dns::status(&zone.at())).await?.zones.into_iter();
    let failing = zones.find(|it| it.state == ZoneState::Failing && is_unfinished(it.zone.clone()));
    Ok(failing.map(|zone| {
        let mut troubles = zone.troubles.iter();
        let first = troubles.find(|it| it.kind == RecordTroubleKind::Failing);
        let first = first.map(|it| format!("{}: {}", it.key, it.reason));
        let reason = zone.error.map(|it| it.to_string()).or(first);
        let reason = reason.as_deref().unwrap_or("it cannot be changed");
        format!("{}: {reason}", zone.zone)
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn a_zone_is_done_when_nothing_is_left_even_if_something_is_refused() {
        let key = json!({"name": "a.example", "type": "A", "line": "default", "set_id": ""});
        let plan = |kind: &str, reason: &str, error: Value| -> PlanView {
            let action = json!({"action": kind, "key": key, "reason": reason});
            let refusal = json!({"key": key, "reason": "not ours"});
            let plan = json!({"zone": "a.example", "actions": [action], "error": error,
                              "refused": [refusal], "warnings": [], "unmanaged": 0});
            from_value(plan).unwrap()
        };
        assert!(is_done(&plan("none", "as wanted", Value::Null)));
        let unchanged = plan("none", "as wanted", Value::Null);
        assert!(!is_done(&PlanView { provisional: true, ..unchanged }));
        assert!(!is_done(&plan("create", "not there", Value::Null)));
        let waiting = "waiting: the last change may not show yet";
        assert!(!is_done(&plan("none", waiting, Value::Null)));
        assert!(!is_done(&plan("none", "as wanted", json!("no answer"))));
    }
}
