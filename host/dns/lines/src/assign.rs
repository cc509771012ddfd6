//! Decides which site serves which ISP line. Pure.
//!
//! Each ISP line and address family of a service is served by one site at a time, its owner. With `spread`, all healthy
//! sites that serve the line own it. Candidate sites are compared in this order:
//!
//! 1. By health on that line. A healthy site comes first, then a recovered site that waits for a manual or scheduled
//!    fail-back, then one that is up again but not yet stable, then a draining site, then the service's `last_resort`
//!    site. A site with fewer than `min_healthy` healthy addresses comes last, and a site without any is no candidate.
//! 2. A site that lists the line comes first, then a site that lists a parent line, then a site that is only a
//!    fallback.
//! 3. The lower priority number wins, then the site code.
//!
//! With `fastest` in a service, an ISP line can go to a healthy site that is not the best-ranked one. This happens if
//! probes from inside the line reach that site faster. With a `policy` plugin, the line goes to the healthy sites that
//! the plugin has proposed.
//!
//! Two rules override the ranking of sites by health and priority. First, a service that follows a cluster uses the
//! site of the cluster's masters. Second, the lines of an evacuated site go to the site that was named to take over. An
//! evacuated site counts as draining.
//!
//! Three rules keep an ISP line at the site that currently serves it (its owner):
//!
//! * An owner that has only just come back keeps its lines without waiting.
//! * An owner whose health is unknown keeps its lines: missing information moves nothing.
//! * If no site can serve a line, it stays as it is: a record that points to a dead site is better than none.
//!
//! A new ISP line stays unassigned while its configured site has no known address. Nothing shows that this site is
//! down, and the zone's existing record may already point to it. A new line also waits for the first health check
//! result of the site that would get it.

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

/// Decides which sites serve each ISP line of a service, without advice from its policy plugin.
pub fn assign(
    service: &Service,
    sites: &[Site],
    view: &impl HealthView,
    before: &Owners,
    now_ms: u64,
) -> Owners {
    assign_with(service, sites, view, before, &Advice::Pending, now_ms)
}

/// Decides which sites serve each ISP line of a service, using the latest advice of its policy plugin.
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

/// For each ISP line that has a healthy site, the sites from which the service's policy plugin may choose.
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

/// The address families (IPv4, IPv6) for which a service publishes records. These are the configured families in which
/// one of its sites has an address. If no site has one, all configured families are used. Sites given by host name
/// count only if no other site has addresses. Otherwise a standby CDN with IPv6 would get all IPv6 clients of an
/// IPv4-only service.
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

/// The lines that a service has records on. `default` is among them even if no site lists it, because it serves the
/// clients that match no other line.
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

/// The sites that could serve an ISP line if all of them were healthy, the best first.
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
