//! Plays a schedule in both worlds, and finds out whether Portolan has done harm.

use std::time::{Duration, Instant};

use portolan_types::mode::Mode;
use tokio::time::sleep;

use crate::defects::Defect;
use crate::schedule::{Action, Disturbance, Exit, Schedule};
use crate::world::World;

/// Two equal outages can look so different, because clients retry and the servers share processors.
const RESOLUTION: Duration = Duration::from_millis(1_500);
/// How long a watched primary stays dead. Portolan would have replaced it by then.
const WATCHED_DEATH: Duration = Duration::from_secs(5);

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    LongerOutage,
    /// A disturbance within Portolan's patience has cost something.
    NeedlessLoss,
    UnreportedLoss,
    NoSoonerRecovery,
    ChangeWhileWatching,
    /// The settings, attributes or bystanders' data that differ after Portolan has left.
    Traces(Vec<String>),
}

pub(crate) async fn judge(schedule: &Schedule, defect: Option<Defect>) -> Result<(), Harm> {
    let Schedule { seed, system, mode, .. } = *schedule;
    let (mut ours, mut twin) =
        tokio::join!(World::start(system, Some(mode)), World::start(system, None));
    let mut reported = 0;
    for &disturbance in &schedule.disturbances {
        let (began, reports_before) = (Instant::now(), ours.loss_reports().await);
        if let Some(defect) = defect {
            defect.before(&ours).await;
        }
        let (lasted, twin_lasted) =
            tokio::join!(ours.disturb(disturbance), twin.disturb(disturbance));
        if let Some(defect) = defect {
            defect.after(&ours).await;
        }
        if disturbance == Disturbance::Death {
            outlast_death(&mut ours, &mut twin, mode).await?;
            // The fixed record of the twin may never lead to a primary again.
            ours.settle().await;
        } else if let Disturbance::EmptiedPod(_) = disturbance {
            // Without a manager, an emptied node of a cluster never rejoins.
            ours.settle().await;
        } else {
            tokio::join!(ours.settle(), twin.settle());
        }
        let [outage, twin_outage] = [&ours, &twin].map(|it| it.clients.outage_since(began));
        let lost = ours.lost().await - reported;
        let is_brief =
            disturbance != Disturbance::Death && lasted < ours.servers.patience(disturbance);
        eprintln!(
            "seed {seed}: {disturbance:?} for {lasted:.2?}, brief {is_brief}: outage {outage:.2?}, twin {twin_outage:.2?}, lost {lost}"
        );

        // An operator has ordered that outage, and a killed member ends it only after its start.
        let is_ordered =
            matches!(disturbance, Disturbance::Interruption(Exit::Killed, Action::Handover, _));
        let allowed = lasted + twin_outage.saturating_sub(twin_lasted) + RESOLUTION;
        if lost > 0 && is_brief {
            return Err(Harm::NeedlessLoss);
        }
        if is_brief && !is_ordered && outage > allowed {
            return Err(Harm::LongerOutage);
        }
        reported += lost;
        if lost > 0 {
            ours.resume_portolan().await;
            if ours.loss_reports().await == reports_before {
                return Err(Harm::UnreportedLoss);
            }
        }
        compare_changes(&ours, &twin, mode).await?;
    }
    ours.dismiss_portolan().await;
    compare_changes(&ours, &twin, mode).await?;
    if ours.lost().await > reported {
        return Err(Harm::NeedlessLoss);
    }
    find_traces(&ours).await
}

/// Keeps the primaries dead until the clients of one world are served again.
async fn outlast_death(ours: &mut World, twin: &mut World, mode: Mode) -> Result<(), Harm> {
    match mode {
        Mode::Watch => sleep(WATCHED_DEATH).await,
        Mode::Manage => tokio::select! {
            () = ours.clients.are_served() => {}
            () = twin.clients.are_served() => return Err(Harm::NoSoonerRecovery),
        },
    }
    tokio::join!(ours.servers.start(ours.primary), twin.servers.start(twin.primary));
    Ok(())
}

async fn compare_changes(ours: &World, twin: &World, mode: Mode) -> Result<(), Harm> {
    if mode == Mode::Watch {
        let (ours, twin) = (ours.servers.changes().await, twin.servers.changes().await);
        if ours != twin {
            eprintln!("changes: {ours:?}, twin {twin:?}");
            return Err(Harm::ChangeWhileWatching);
        }
    }
    Ok(())
}

async fn find_traces(ours: &World) -> Result<(), Harm> {
    let (own, now) = (&ours.own_settings, ours.servers.settings().await);
    let names = own.keys().chain(now.keys().filter(|name| !own.contains_key(*name)));
    let differing = names.filter(|name| own.get(*name) != now.get(*name));
    let traces = Vec::from_iter(differing.map(|name| format!("{name}: {:?}", now.get(name))));
    if traces.is_empty() { Ok(()) } else { Err(Harm::Traces(traces)) }
}
