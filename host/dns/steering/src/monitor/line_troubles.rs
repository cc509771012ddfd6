//! Reports the problems that are visible only from one ISP line, as seen by the members that run health checks from
//! that line.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use portolan_dns::LineCode;
use portolan_health::{LineBasis, LineVerdict};
use portolan_lines::targets::TargetId;
use portolan_lines::{HealthView as _, Site, checks_at};
use portolan_steering_store::{SnapshotHealth, SteeringSnapshot};
use portolan_types::{Joined as _, Message, Trouble, TroubleKind, message};

use crate::monitor::matrix::{SiteChecks, services_by_site};

/// How many checks or services a message names.
const MAX_NAMED: usize = 3;

/// Reports two problems. One is a site that the Raft voters reach but that is unreachable from an ISP line. The other
/// is a line from which nothing is reachable. A target that is also down for the voters is reported elsewhere.
pub(crate) fn line_troubles(health_view: &SnapshotHealth<'_>) -> Vec<Trouble> {
    let snapshot = health_view.snapshot;
    let all = snapshot.line_verdicts.values();
    let all = all.flat_map(|stored| &stored.document.lines);
    let lines: BTreeSet<&LineCode> = all
        .filter(|(_, it)| it.basis == LineBasis::Isolated || down_since_ms(it).is_some())
        .map(|(line, _)| line)
        .collect();
    if lines.is_empty() {
        return Vec::new();
    }
    let (checks, mut open) = (SiteChecks::of(snapshot), Vec::new());
    for line in lines {
        let (served, mut unreached) = (services_by_site(snapshot, line), Vec::new());
        let sites = snapshot.sites.values().map(|it| &it.document);
        for site in sites.filter(|it| !health_view.is_evacuated(&it.code)) {
            let up_for_voters = checks.at(site);
            let found = up_for_voters.filter(|(id, _)| snapshot.verdict(id).is_none_or(|it| it.up));
            let found = found.filter_map(|(id, target)| Some((target, on(snapshot, id, line)?)));
            let found: Vec<_> = found.collect();
            if found.iter().any(|(_, it)| it.basis == LineBasis::Isolated) {
                unreached.push(&site.code);
            }
            let down = found.iter().filter_map(|(target, it)| Some((*target, down_since_ms(it)?)));
            let (targets, times): (Vec<_>, Vec<u64>) = down.unzip();
            let Some(since_ms) = times.into_iter().min() else {
                continue;
            };
            let (code, targets) = (&site.code, some_of(&targets));
            let gets = stranded(health_view, line, site, served.get(code));
            let message = message!(
                "dns-observers-cannot-reach-site-though",
                "the observers of {line} cannot reach the site {code} ({targets}), though the voters can; {gets}"
            );
            let subject = format!("{code} on {line}");
            open.push(Trouble::new(TroubleKind::SiteDown, subject, message).since(since_ms));
        }
        if !unreached.is_empty() {
            let message = message!(
                "dns-observers-cannot-reach-though-voters",
                "the observers of {line} cannot reach {unreached}, though the voters can, and reach no other site that could \
                 take over, so nothing moves: either their uplink is broken, or clients of {line} cannot reach what \
                 they get; `portolan dns health` shows the lines",
                unreached = some_of(&unreached)
            );
            let subject = format!("all on {line}");
            open.push(Trouble::new(TroubleKind::SiteDown, subject, message));
        }
    }
    open
}

fn on<'a>(
    snapshot: &'a SteeringSnapshot,
    id: &TargetId,
    line: &LineCode,
) -> Option<&'a LineVerdict> {
    snapshot.observed(id)?.lines.get(line)
}

fn down_since_ms(found: &LineVerdict) -> Option<u64> {
    found.in_force().filter(|it| !it.up).map(|it| it.since_ms)
}

/// Describes whether the clients of a line are still sent to a site that they cannot reach, and what to do about it.
fn stranded(
    health_view: &SnapshotHealth<'_>,
    line: &LineCode,
    site: &Site,
    served: Option<&BTreeMap<&str, &LineCode>>,
) -> Message {
    let snapshot = health_view.snapshot;
    // List only the services that have no DNS record for this particular ISP line. The other services move the line to
    // another site, or are reported as `service-unserved` if they cannot.
    let without_line = served.into_iter().flatten().filter(|(_, got)| **got != line);
    let failing = without_line.map(|(name, _)| *name).filter(|name| {
        let service = snapshot.services.get(*name).map(|it| &it.document);
        let checks = [None, service].map(|it| checks_at(site, it, health_view.addresses));
        let mut found = checks.iter().flatten();
        found.any(|it| on(snapshot, &it.id(), line).and_then(down_since_ms).is_some())
    });
    match failing.collect::<Vec<_>>().as_slice() {
        [] => message!(
            "dns-uses-other-sites-where-can",
            "{line} uses other sites where it can, at providers that have lines; check the path between the two"
        ),
        names => message!(
            "dns-clients-still-get-no-record",
            "clients of {line} still get it from {names}, which has no record for {line}; let one of its sites list the line, \
             or add it to its `lines`",
            names = some_of(names)
        ),
    }
}

fn some_of(items: &[impl Display]) -> Message {
    Vec::from_iter(items.iter().map(Message::verbatim)).first_few(MAX_NAMED, ", ")
}
