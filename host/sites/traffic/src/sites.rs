//! The sites, with the lines that they serve.

use std::collections::BTreeMap;

use portolan_dns::{LineCode, SiteCode};
use portolan_lines::Intent;
use portolan_site_model::{ServedLine, TrafficSite};
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_types::now_ms;

pub(crate) fn all(snapshot: &SteeringSnapshot) -> Vec<TrafficSite> {
    let mut served: BTreeMap<&SiteCode, BTreeMap<&LineCode, usize>> = BTreeMap::new();
    for (line, families) in snapshot
        .owners
        .values()
        .flat_map(|it| it.document.lines.iter())
    {
        let mut codes = Vec::from_iter(families.values().flat_map(|owner| &owner.sites));
        codes.sort();
        codes.dedup();
        for code in codes {
            *served.entry(code).or_default().entry(line).or_default() += 1;
        }
    }
    let addresses = snapshot.addresses();
    let health = SnapshotHealth::new(snapshot, &addresses, now_ms());
    let sites = snapshot.sites.values().map(|it| &it.document).map(|site| {
        let lines = served.remove(&site.code).into_iter().flatten();
        TrafficSite {
            name: site.code.to_string(),
            is_healthy: match site.intent {
                Intent::Auto => health.site(site).is_alive(),
                intent => intent == Intent::ForcedUp,
            },
            members: site
                .other_members
                .iter()
                .copied()
                .chain(site.member)
                .collect(),
            lines: lines
                .map(|(line, services)| ServedLine {
                    line: line.to_string(),
                    services,
                })
                .collect(),
        }
    });
    sites.collect()
}
