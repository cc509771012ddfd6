//! Compares the predicted effects of losing a site with each service's recovery objectives (its limits on downtime and
//! data loss). This module does no I/O.

use std::collections::HashMap;

use portolan_site_model::{Dependency, DependencyKind, LineMove, MasterMove, Proof};
use portolan_steering_store::SteeringSnapshot;
use portolan_types::{Message, message};

/// One day, in milliseconds: the longest acceptable recovery time for a service that sets no `max_recovery_ms`.
const DAY_MS: u64 = 86_400_000;

pub(super) fn dependencies(
    snapshot: &SteeringSnapshot,
    lines: &[LineMove],
    masters: &[MasterMove],
) -> Vec<Dependency> {
    let mut longest: HashMap<&str, u64> = HashMap::new();
    let has_objective = snapshot.services.values().any(|it| it.document.max_recovery_ms.is_some());
    for moved in lines.iter().filter(|it| has_objective || it.old_answer_ms() >= DAY_MS) {
        for name in &moved.services {
            let known = longest.entry(name).or_default();
            *known = moved.old_answer_ms().max(*known);
        }
    }
    let mut of_clusters: HashMap<&str, Vec<&MasterMove>> = HashMap::new();
    for moved in masters {
        of_clusters.entry(&moved.cluster).or_default().push(moved);
    }
    let mut all = Vec::new();
    for (name, service) in snapshot.services.iter().map(|(name, it)| (name, &it.document)) {
        let mut add = |is_met, message| {
            let state = if is_met { Proof::Proven } else { Proof::Failed };
            all.push(Dependency::new(
                DependencyKind::Objective,
                Message::verbatim(name),
                state,
                message,
            ));
        };
        let shards = service.cluster().and_then(|it| of_clusters.get(it.as_str()));
        let shards = shards.map_or(&[][..], Vec::as_slice);
        let takes_ms = shards
            .iter()
            .map(|it| it.detection_ms)
            .chain(longest.get(name.as_str()).copied())
            .max();
        match (takes_ms.map(|it| (it, it.div_ceil(1_000))), service.max_recovery_ms) {
            (Some((takes_ms, seconds)), Some(most_ms)) => add(
                takes_ms <= most_ms,
                message!(
                    "site-service-recover-within-objective",
                    "the service {name} would recover within {seconds} s, and its objective is {most_ms} s",
                    most_ms = most_ms / 1_000
                ),
            ),
            (Some((DAY_MS.., seconds)), None) => add(
                false,
                message!(
                    "site-clients-service-keep-dead-answer",
                    "clients of the service {name} would keep a dead answer for {seconds} s: lower its TTL, or set `max_recovery_ms`"
                ),
            ),
            _ => {}
        }
        if let Some((worst, most)) =
            shards.iter().max_by_key(|it| it.lag).zip(service.max_data_loss)
        {
            let (lag, unit) = (worst.lag, Message::word(&worst.lag_unit));
            add(
                lag <= most,
                message!(
                    "site-service-lose-objective",
                    "the service {name} would lose {lag} {unit}, and its objective is {most}"
                ),
            );
        }
    }
    all
}
