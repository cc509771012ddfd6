//! Decides which site serves which line. Pure.
//!
//! For each line and family of a service there is one owner at a time. With `spread`, all healthy sites that
//! serve the line own it. Candidates are compared in this order:
//!
//! 1. A healthy site comes before one that waits for a fail-back, then comes one that is up again, but not yet for long
//!    enough, then a draining site, then the last resort. A site with fewer than `min_healthy` addresses comes last, and
//!    one without any is no candidate. Health is that on the line.
//! 2. A site that lists the line comes before one that lists a line above it, and that before one that takes it over.
//! 3. The lower priority number wins, then the code.
//!
//! With `fastest`, another healthy site gets the line if the line's observers reach it faster. With a `policy`, those
//! healthy sites get it that the policy has proposed.
//!
//! Before all that come the site of the masters that the service follows, and then the site that takes over from an
//! evacuated one. An evacuated site counts as draining.
//!
//! Three rules keep lines where they are:
//!
//! * An owner that has only just come back keeps its lines without waiting.
//! * An owner whose health is unknown keeps its lines: missing information moves nothing.
//! * If no site can serve a line, it stays as it is: a record that points to a dead site is better than none.
//!
//! A line whose own site has no address yet waits for it: nobody has reported that site down, and the record
//! in the zone may be its own. A new line also waits for the first verdict on a site that would be chosen.

mod choice;
mod offer;

use std::collections::BTreeMap;

use portolan_dns::{Family, LineCode};

use self::choice::Choice;
pub use self::offer::{Offer, OfferedSite, Shares};
use crate::health::HealthView;
use crate::owners::Owners;
use crate::policy::Advice;
use crate::service::Service;
use crate::site::{Intent, Site};

/// Decides the owners of a service's lines from now on, without a word from its policy.
pub fn assign(
    service: &Service,
    sites: &[Site],
    view: &impl HealthView,
    before: &Owners,
    now_ms: u64,
) -> Owners {
    assign_with(service, sites, view, before, &Advice::Pending, now_ms)
}

/// Decides the owners of a service's lines from now on, with the last word of its policy.
pub fn assign_with(
    service: &Service,
    sites: &[Site],
    view: &impl HealthView,
    before: &Owners,
    advice: &Advice,
    now_ms: u64,
) -> Owners {
    if !sites.iter().any(|site| service.runs_at(&site.code)) {
        return before.clone();
    }
    let mut after = Owners::default();
    let families = service_families(service, sites, view);
    for line in service_lines(service, sites) {
        for family in families.iter().copied() {
            let choice = Choice {
                service,
                sites,
                view,
                before,
                restored: None,
                advice,
                families: &families,
                line: &line,
                family,
                now_ms,
            };
            if let Some(owner) = choice.make() {
                after.set(&line, family, owner);
            }
        }
    }
    after
}

/// What a service's policy may choose from, for each line that has a healthy site.
pub fn offers(
    service: &Service,
    sites: &[Site],
    view: &impl HealthView,
    before: &Owners,
    now_ms: u64,
) -> BTreeMap<LineCode, Offer> {
    let families = service_families(service, sites, view);
    let offer = |line: LineCode| {
        let each = families.iter().filter_map(|&family| {
            let choice = Choice {
                service,
                sites,
                view,
                before,
                restored: None,
                advice: &Advice::Pending,
                families: &families,
                line: &line,
                family,
                now_ms,
            };
            choice.offer()
        });
        let offer = each.reduce(Offer::join)?;
        Some((line, offer))
    };
    let lines = service_lines(service, sites).into_iter();
    lines.filter_map(offer).collect()
}

/// The families that a service has records in: those that its sites have, or else all that it asks for. Host names count
/// only without other sites, or a spare CDN would get all clients of a family that the others lack.
pub(crate) fn service_families(
    service: &Service,
    sites: &[Site],
    view: &impl HealthView,
) -> Vec<Family> {
    let asked = service.types.iter().map(|rtype| rtype.family());
    let those = |has: &dyn Fn(&Site, Family) -> bool| {
        let runs = || sites.iter().filter(|site| service.is_regular(&site.code));
        let found = asked.clone().filter(|it| runs().any(|site| has(site, *it)));
        Some(found.collect::<Vec<_>>()).filter(|found| !found.is_empty())
    };
    those(&|site, it| site.host.is_none() && (site.detects(it) || !site.fixed(it).is_empty()))
        .or_else(|| those(&|site, it| view.has_address(site, it)))
        .unwrap_or_else(|| asked.clone().collect())
}

/// The lines that a service has records on. `default` is among them even if no site lists it, because all
/// other clients depend on it.
pub fn service_lines(service: &Service, sites: &[Site]) -> Vec<LineCode> {
    if let Some(lines) = &service.lines {
        return lines.iter().cloned().collect();
    }
    let runs = sites.iter().filter(|site| service.is_regular(&site.code));
    let mut lines: Vec<LineCode> = runs
        .flat_map(|site| service.lines_at(site).iter().map(|own| own.line.clone()))
        .chain([LineCode::default_line()])
        .collect();
    lines.sort();
    lines.dedup();
    lines
}

/// The sites that can have a line if all of them are healthy, the best first.
pub fn in_order<'s>(
    service: &Service,
    sites: &'s [Site],
    line: &LineCode,
    reached: impl Fn(&Site) -> bool,
) -> Vec<&'s Site> {
    let able = sites.iter().filter(|site| {
        let in_use = matches!(site.intent, Intent::Auto | Intent::ForcedUp);
        in_use && service.rank(line, site).is_some() && reached(site)
    });
    let mut order: Vec<&Site> = able.collect();
    order.sort_by_key(|site| service.rank(line, site));
    order
}

#[cfg(test)]
mod tests;
