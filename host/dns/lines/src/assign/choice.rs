//! Chooses the sites that serve one ISP line, in one address family.

mod directed;
mod steered;

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_dns::{Family, LineCode, SiteCode};
use portolan_types::{Message, age_ms, message};

use crate::health::{Health, HealthView};
use crate::left_out::left_out;
use crate::owners::{Owner, Owners};
use crate::policy::Advice;
use crate::service::{Rank, Service, Tier};
use crate::site::{Intent, Site};

/// The inputs for choosing the sites that serve one ISP line in one address family.
pub(super) struct Choice<'a, S> {
    pub(super) service: &'a Service,
    pub(super) sites: &'a [Site],
    pub(super) view: &'a S,
    pub(super) before: &'a Owners,
    /// The sites that get the ISP line back because a site evacuation has ended. If set, the choice of sites treats
    /// them as the line's current sites. It ignores those that served the line during the evacuation.
    pub(super) restored: Option<&'a Owner>,
    pub(super) advice: &'a Advice,
    /// All address families (IPv4, IPv6) for which the service has records.
    pub(super) families: &'a [Family],
    pub(super) line: &'a LineCode,
    pub(super) family: Family,
    pub(super) now_ms: u64,
}

/// How fit a site is to serve an ISP line, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    Healthy,
    /// The site is healthy again, but does not get its ISP lines back until the service's fail-back rule allows it.
    Held,
    Returning,
    Draining,
    DrainingAndReturning,
    LastResort,
    /// The site has healthy addresses, but fewer than `min_healthy`.
    Depleted,
}

/// A site that could serve the ISP line being assigned.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    fitness: Fitness,
    rank: Rank<'a>,
    site: &'a Site,
}

impl<'a, S: HealthView> Choice<'a, S> {
    /// Chooses the sites that serve the ISP line from now on. `None` if the line gets no DNS record.
    pub(super) fn make(&self) -> Option<Owner> {
        let restored = self.restore();
        Choice { restored: restored.as_ref(), ..*self }.decide()
    }

    fn decide(&self) -> Option<Owner> {
        let mut held = self.held();
        let candidates = self.candidates(&held);
        let mut owner = self
            .by_masters(&candidates)
            .or_else(|| self.by_evacuation(&candidates))
            .or_else(|| self.by_policy(&candidates))
            .or_else(|| self.by_rule(&candidates))?;
        owner.before_evacuation = self.remembered(&owner).map(Box::new);
        held.retain(|code| self.would_displace(code, &owner));
        let is_ready = |it: &&Candidate<'_>| it.fitness == Fitness::Held;
        let ready = candidates.iter().filter(is_ready).map(|it| it.rank.code);
        owner.waits_for = ready.filter(|it| held.contains(*it)).cloned().collect();
        owner.held = held;
        self.admit(&mut owner);
        Some(owner)
    }

    /// Chooses the sites that serve the ISP line by the built-in ranking, without a policy plugin.
    fn by_rule(&self, candidates: &[Candidate<'a>]) -> Option<Owner> {
        let faster = self.faster(candidates);
        let mut chosen = match faster {
            Some(site) => vec![site.code.clone()],
            None => self.best(candidates),
        };
        if chosen.is_empty() && self.must_leave_last_resort() {
            let first = self.able().map(|(rank, _)| rank).min();
            let first = first.filter(|rank| rank.tier != Tier::LastResort)?;
            chosen.push(first.code.clone());
        }
        let mut owner = match self.standing() {
            Some(standing) if chosen.is_empty() => standing.clone(),
            Some(standing) if chosen == standing.sites && standing.policy_weights().is_none() => {
                Owner { steered: None, ..standing.clone() }
            }
            None if chosen.is_empty() => return None,
            _ => Owner {
                why: self.why(&chosen, faster.is_some()),
                sites: chosen,
                since_ms: self.now_ms,
                ..Owner::default()
            },
        };
        owner.by_latency = faster.is_some();
        Some(owner)
    }

    fn standing(&self) -> Option<&'a Owner> {
        self.restored.or_else(|| self.before.of(self.line, self.family))
    }

    fn owns(&self, code: &SiteCode) -> bool {
        self.standing().is_some_and(|owner| owner.sites.contains(code))
    }

    fn health(&self, site: &Site) -> Health {
        self.view.health_on(self.line, self.service, site, self.family)
    }

    fn addresses(&self, site: &Site) -> Vec<(IpAddr, Health)> {
        self.view.addresses_on(self.line, self.service, site, self.family)
    }

    /// All sites that are eligible for the ISP line and have an address of this family, with their ranks. Health is
    /// ignored.
    fn able(&self) -> impl Iterator<Item = (Rank<'a>, &'a Site)> {
        let sites = self.sites.iter();
        sites
            .filter_map(|site| Some((self.service.rank(self.line, site)?, site)))
            .filter(|(_, site)| self.view.has_address(site, self.family))
    }

    /// The sites that can serve the ISP line now, the best first.
    fn candidates(&self, held: &BTreeSet<SiteCode>) -> Vec<Candidate<'a>> {
        let candidate = |(rank, site): (Rank<'a>, &'a Site)| {
            let fitness = match self.fitness(site)? {
                _ if rank.tier == Tier::LastResort => Fitness::LastResort,
                Fitness::Healthy if held.contains(&site.code) => Fitness::Held,
                fitness => fitness,
            };
            Some(Candidate { fitness, rank, site })
        };
        let mut candidates: Vec<Candidate<'a>> = self.able().filter_map(candidate).collect();
        candidates.retain(|it| it.fitness != Fitness::LastResort || self.needs_last_resort());
        if let Some(awaited) = self.awaited() {
            candidates.retain(|it| it.rank.tier <= awaited);
        }
        // If all candidate sites are draining, the site that serves the ISP line keeps it.
        let leaves =
            |it: &Candidate<'_>| it.fitness >= Fitness::Draining && !self.owns(it.rank.code);
        candidates.sort_by_key(|it| (it.fitness, leaves(it), it.rank));
        if candidates.first().is_some_and(|best| self.is_early(best)) {
            candidates.clear();
        }
        candidates
    }

    /// Returns the best site for the ISP line, or several sites if the service sets `spread`. For spreading, the best
    /// site must be healthy and configured for this line. The other sites must be equally healthy and configured for
    /// the same line.
    fn best(&self, candidates: &[Candidate<'_>]) -> Vec<SiteCode> {
        let Some(first) = candidates.first() else {
            return Vec::new();
        };
        let is_shared = self.is_spread(first.rank.tier) && first.fitness <= Fitness::Held;
        let shares = |it: &&Candidate<'_>| {
            is_shared && (it.fitness, it.rank.tier) == (first.fitness, first.rank.tier)
        };
        let all = std::iter::once(first).chain(candidates.iter().skip(1).filter(shares));
        all.map(|it| it.rank.code.clone()).collect()
    }

    fn is_spread(&self, tier: Tier) -> bool {
        self.service.spread && matches!(tier, Tier::Lists(_))
    }

    fn fitness(&self, site: &Site) -> Option<Fitness> {
        self.fitness_with(self.view.intent(site), site)
    }

    fn fitness_with(&self, intent: Intent, site: &Site) -> Option<Fitness> {
        let owns = self.owns(&site.code);
        match (intent, self.health(site)) {
            (Intent::ForcedUp, _) | (Intent::Auto, Health::Up) => Some(Fitness::Healthy),
            (Intent::ForcedDown, _) => None,
            (_, Health::Down) => {
                let has_one = self.addresses(site).iter().any(|(_, it)| it.is_alive());
                has_one.then_some(Fitness::Depleted)
            }
            (Intent::Auto, _) if owns => Some(Fitness::Healthy),
            (Intent::Auto, Health::Returning { .. }) => Some(Fitness::Returning),
            (Intent::Draining, Health::Up) => Some(Fitness::Draining),
            (Intent::Draining, _) if owns => Some(Fitness::Draining),
            (Intent::Draining, Health::Returning { .. }) => Some(Fitness::DrainingAndReturning),
            (_, Health::Pending | Health::Unknown) => None,
        }
    }

    /// An ISP line that nobody serves yet is reserved for a configured site that has no address yet. Returns the rank
    /// tier of the best such site. Sites of a worse tier must not take the line. `None` if there is no such site, or
    /// the line is already served.
    fn awaited(&self) -> Option<Tier> {
        let is_awaited = |site: &&Site| {
            let has_address = |family: &Family| self.view.has_address(site, *family);
            self.standing().is_none()
                && self.view.intent(site) == Intent::Auto
                && !Family::ALL.iter().any(has_address)
        };
        let sites = self.sites.iter().filter(is_awaited);
        let tiers = sites.filter_map(|site| Some(self.service.rank(self.line, site)?.tier));
        tiers.min().filter(|tier| matches!(tier, Tier::Lists(_)))
    }

    /// Whether it is too early to give a new ISP line to the site `best`, because a better-ranked site has no health
    /// check result yet.
    fn is_early(&self, best: &Candidate<'_>) -> bool {
        let may_beat = |(rank, site): (Rank<'_>, &Site)| {
            (Fitness::Healthy, rank) < (best.fitness, best.rank)
                && rank.tier != Tier::LastResort
                && self.view.intent(site) == Intent::Auto
                && self.health(site) == Health::Pending
        };
        self.standing().is_none() && self.able().any(may_beat)
    }

    /// Whether the ISP line must go to the service's `last_resort` site. That is so only if no regular site can serve
    /// the line over either IPv4 or IPv6. One failed family is not enough, because dual-stack clients switch to the
    /// working family only when their connection fails.
    fn needs_last_resort(&self) -> bool {
        let mut families = self.families.iter();
        !families.any(|&family| Self { family, restored: None, ..*self }.has_regular_site())
    }

    fn has_regular_site(&self) -> bool {
        let mut regular = self.able().filter(|it| it.0.tier != Tier::LastResort);
        regular.any(|(_, site)| match self.fitness(site) {
            Some(fitness) => fitness < Fitness::LastResort,
            // For a new ISP line, count a site that has no health check result yet as usable: the existing DNS record
            // may point to it, and it may well work.
            None => {
                !self.before.lines.contains_key(self.line)
                    && self.view.intent(site) == Intent::Auto
                    && self.health(site) != Health::Down
            }
        })
    }

    fn must_leave_last_resort(&self) -> bool {
        let last_resort = self.service.last_resort.as_ref();
        last_resort.is_some_and(|code| self.owns(code)) && !self.needs_last_resort()
    }

    /// The sites that have had an outage and must wait for a manual or scheduled fail-back before they get the ISP line
    /// back. A site that is new, or that an operator has just ranked first for the line, does not have to wait.
    fn held(&self) -> BTreeSet<SiteCode> {
        if self.service.fail_back.is_open(self.now_ms) {
            return BTreeSet::new();
        }
        let is_held = |site: &&Site| {
            let is_out = match (site.intent, self.health(site)) {
                (Intent::ForcedUp, _) => false,
                // Do not make an evacuated site wait for a manual or scheduled fail-back (the return of its ISP lines).
                // Its outages are expected, and ending the evacuation counts as its fail-back.
                (Intent::Auto, _) if self.view.is_evacuated(&site.code) => false,
                (Intent::Draining | Intent::ForcedDown, _) | (_, Health::Down) => true,
                (_, Health::Returning { .. }) => !self.owns(&site.code),
                _ => false,
            };
            is_out || self.standing().is_some_and(|it| it.held.contains(&site.code))
        };
        let held = self.able().map(|(_, site)| site).filter(is_held);
        held.map(|site| site.code.clone()).collect()
    }

    /// Whether the site `code` would take over or share the ISP line that `owner` serves now. Assumes that both are
    /// healthy.
    fn would_displace(&self, code: &SiteCode, owner: &Owner) -> bool {
        let rank = |code: &SiteCode| self.able().map(|it| it.0).find(|it| it.code == code);
        let best = owner.sites.iter().filter_map(rank).min();
        let displaces = |own: Rank<'_>| {
            self.successor() == Some(code)
                || best.is_none_or(|best| {
                    own < best || own.tier == best.tier && self.is_spread(own.tier)
                })
        };
        !owner.sites.contains(code) && rank(code).is_some_and(displaces)
    }

    /// The site that gets the ISP line because it has the lowest latency, if that is not the best-ranked site anyway.
    fn faster(&self, candidates: &[Candidate<'a>]) -> Option<&'a Site> {
        let fastest = self.service.fastest?;
        let healthy = candidates.iter().filter(|it| it.fitness == Fitness::Healthy);
        let healthy: Vec<&Site> = healthy.map(|it| it.site).collect();
        let latencies_ms: Vec<_> = healthy.iter().map(|it| self.latency_ms(it)).collect();
        let owner = healthy.iter().position(|site| self.owns(&site.code));
        let standing = self.standing();
        let current = owner.filter(|_| standing.is_some_and(|it| it.by_latency));
        let current = current.unwrap_or(0);
        let is_recent = |it: &Owner| age_ms(it.since_ms, self.now_ms) < fastest.hold_ms;
        let chosen = match owner == Some(current) && standing.is_some_and(is_recent) {
            true => current,
            false => fastest.choose(&latencies_ms, current),
        };
        healthy.get(chosen).copied().filter(|_| chosen > 0)
    }

    fn latency_ms(&self, site: &Site) -> Option<u32> {
        self.view.latency_ms(self.line, self.service, site)
    }

    /// Decides which addresses of the sites that serve the ISP line go into the line's DNS record.
    fn admit(&self, owner: &mut Owner) {
        let (mut out, mut admitted) = (BTreeSet::new(), Vec::new());
        let sites = self.sites.iter();
        for site in sites.filter(|it| owner.sites.contains(&it.code)) {
            let each = self.addresses(site);
            let all: Vec<IpAddr> = each.iter().map(|(address, _)| *address).collect();
            let before = self.standing().filter(|_| self.owns(&site.code)).map(|before| {
                let held = before.holds(&all);
                all.iter().copied().filter(|it| !held.contains(it)).collect()
            });
            out.extend(left_out(site, &each, before.as_ref()));
            if self.service.check_at(&site.code).is_some() || site.check.is_some() {
                admitted.extend(all.into_iter().filter(|it| !out.contains(it)));
            }
        }
        (owner.left_out, owner.admitted) = (out, admitted);
    }

    /// The reason to record for moving the ISP line to the `chosen` sites.
    fn why(&self, chosen: &[SiteCode], is_faster: bool) -> Message {
        let Some(standing) = self.standing() else {
            return message!("line-first-served", "first served");
        };
        let left = standing.sites.iter().find(|code| !chosen.contains(code));
        let failure = left.and_then(|left| self.failure(left));
        let joins = chosen.iter().find(|code| !standing.sites.contains(code));
        let is_last_resort = |code: &SiteCode| self.service.is_last_resort(code);
        match (failure, joins) {
            (Some(failure), Some(joins)) if is_last_resort(joins) => {
                message!(
                    "line-only-last-resort-left",
                    "{failure}, and only the last resort is left"
                )
            }
            (Some(failure), _) => failure,
            (None, Some(_)) if left.is_some_and(is_last_resort) => {
                message!("line-last-resort-no-longer-needed", "the last resort is no longer needed")
            }
            (None, _) if standing.steered.is_some() => {
                message!("line-built-rule-decides-again", "the built-in rule decides again")
            }
            (None, Some(joins)) => {
                let by_latency = left.filter(|_| is_faster || standing.by_latency);
                let compared = by_latency.and_then(|left| self.comparison(joins, left));
                compared.unwrap_or_else(|| message!("line-is-back", "{joins} is back"))
            }
            (None, None) => message!("line-order-sites-changed", "the order of the sites changed"),
        }
    }

    /// Why a site cannot keep serving the ISP line. `None` if it could.
    fn failure(&self, code: &SiteCode) -> Option<Message> {
        let Some(site) = self.sites.iter().find(|site| site.code == *code) else {
            return Some(message!("line-is-gone", "{code} is gone"));
        };
        if !self.able().any(|(rank, _)| rank.code == code) {
            return Some(message!("line-no-longer-serves", "{code} no longer serves it"));
        }
        let fails_for_all = self.view.health(self.service, site, self.family) == Health::Down;
        let line = self.line;
        Some(match (site.intent, self.fitness(site)) {
            _ if self.view.is_evacuated(code) => {
                message!("line-is-evacuated", "{code} is evacuated")
            }
            (Intent::ForcedDown | Intent::Draining, _) => {
                message!("line-is", "{code} is {intent}", intent = site.intent)
            }
            (_, None) if fails_for_all => message!("line-is-down", "{code} is down"),
            (_, None) => {
                message!("line-cannot-be-reached-from", "{code} cannot be reached from {line}")
            }
            (_, Some(Fitness::Depleted)) if fails_for_all => {
                message!("line-too-few-healthy-addresses", "{code} has too few healthy addresses")
            }
            (_, Some(Fitness::Depleted)) => {
                message!(
                    "line-too-few-addresses-can-reached",
                    "{code} has too few addresses that can be reached from {line}"
                )
            }
            _ => return None,
        })
    }

    fn comparison(&self, joins: &SiteCode, left: &SiteCode) -> Option<Message> {
        let latency_ms = |code: &SiteCode| {
            let site = self.sites.iter().find(|site| site.code == *code)?;
            self.latency_ms(site)
        };
        let (new_ms, old_ms, line) = (latency_ms(joins)?, latency_ms(left)?, self.line);
        Some(message!(
            "line-reaches-ms-ms",
            "{line} reaches {joins} in {new_ms} ms, and {left} in {old_ms} ms"
        ))
    }
}
