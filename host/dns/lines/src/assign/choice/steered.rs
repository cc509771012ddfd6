//! The role of a service's policy plugin in choosing the sites that serve an ISP line: which sites it is offered, and
//! how its advice is applied.
//!
//! A policy plugin's advice may be stale, so it is applied only to sites that are healthy now. If the advised sites
//! fail, the line fails over without waiting for new advice.

use std::collections::BTreeMap;

use portolan_dns::SiteCode;
use portolan_types::{Message, age_ms, message};

use super::{Candidate, Choice, Fitness};
use crate::assign::offer::{FULL_WEIGHT, Offer, OfferedSite, Shares};
use crate::health::HealthView;
use crate::owners::Owner;
use crate::policy::{Advice, Proposed, Steered};

fn healthy<'c, 'a>(candidates: &'c [Candidate<'a>]) -> impl Iterator<Item = &'c Candidate<'a>> {
    let candidates = candidates.iter();
    candidates.filter(|it| it.fitness == Fitness::Healthy)
}

impl<S: HealthView> Choice<'_, S> {
    /// Builds the list of healthy sites from which the policy plugin may choose for this ISP line and address family.
    /// Returns `None` if no site is healthy.
    pub(in crate::assign) fn offer(&self) -> Option<Offer> {
        let candidates = self.candidates(&self.held());
        healthy(&candidates).next()?;
        let offered = healthy(&candidates).map(|it| OfferedSite {
            tier: it.rank.tier,
            priority: it.rank.priority,
            code: it.site.code.clone(),
            families: vec![self.family],
            latency_ms: self.latency_ms(it.site),
        });
        let built_in = self.own_shares(&self.best(&candidates));
        let owners = self.standing().map(|it| match it.policy_weights() {
            Some(weights) => weights.clone(),
            None => self.own_shares(&it.sites),
        });
        Some(Offer {
            candidates: offered.collect(),
            owners: owners.unwrap_or_default(),
            by_family: [(self.family, built_in.clone())].into(),
            built_in,
            is_pinned: self.is_intact(&candidates)
                && (self.is_recent() || self.by_evacuation(&candidates).is_some()),
        })
    }

    /// The sites that serve the ISP line according to the policy plugin. `None` if the built-in ranking of sites
    /// decides.
    pub(super) fn by_policy(&self, candidates: &[Candidate<'_>]) -> Option<Owner> {
        let plugin = &self.service.policy.as_ref()?.plugin;
        let (standing, is_intact) = (self.standing(), self.is_intact(candidates));
        if is_intact && self.is_recent() {
            return standing.cloned();
        }
        let proposed = match self.advice {
            Advice::Failed => return None,
            Advice::Pending => None,
            Advice::Given(lines) => lines.get(self.line).and_then(|it| it.get(&self.family)),
        };
        let kept = standing.and_then(|it| {
            Some(Proposed {
                weights: it.steered.as_ref()?.weights.clone(),
                sites: it.sites.iter().cloned().collect(),
                reason: Message::default(),
            })
        });
        let mut wishes = proposed.into_iter().chain(&kept);
        let (wish, (sites, weights)) =
            wishes.find_map(|it| Some((it, self.usable(it, candidates)?)))?;
        if let Some(standing) = standing
            && is_intact
            && sites.len() == standing.sites.len()
            && sites.iter().all(|code| self.owns(code))
            && standing.policy_weights().map_or(weights.is_empty(), |it| *it == weights)
        {
            let mut confirmed = standing.clone();
            confirmed.steered.get_or_insert_default();
            return Some(confirmed);
        }
        // A move forced by a site failure does not start the `hold_ms` waiting time. The policy plugin may then move
        // the ISP line again at once.
        let moved_ms = is_intact.then_some(self.now_ms);
        Some(Owner {
            why: match is_intact {
                true => {
                    message!("line-policy", "the policy {plugin}: {reason}", reason = wish.reason)
                }
                false => self.why(&sites, false),
            },
            sites,
            since_ms: self.now_ms,
            steered: Some(Steered { weights, moved_ms }),
            ..Owner::default()
        })
    }

    /// The sites proposed by the policy plugin that can serve the ISP line now, the best first, with their weights.
    /// `None` if no such site exists.
    fn usable(
        &self,
        wish: &Proposed,
        candidates: &[Candidate<'_>],
    ) -> Option<(Vec<SiteCode>, Shares)> {
        let codes = healthy(candidates).map(|it| it.rank.code);
        let mut sites = Vec::from_iter(codes.filter(|it| wish.sites.contains(*it)).cloned());
        if !self.service.spread {
            sites.truncate(1);
        }
        let mut weights = wish.weights.clone();
        weights.retain(|code, _| sites.len() > 1 && sites.contains(code));
        (!sites.is_empty()).then_some((sites, weights))
    }

    /// Whether the ISP line is served and all sites that serve it are healthy, so that nothing forces it to another
    /// site.
    fn is_intact(&self, candidates: &[Candidate<'_>]) -> bool {
        let is_healthy = |code| healthy(candidates).any(|it| it.rank.code == code);
        self.standing().is_some_and(|it| {
            it.sites.iter().all(is_healthy) && (self.service.spread || it.sites.len() == 1)
        })
    }

    /// Whether the policy plugin moved the ISP line to other sites less than `hold_ms` ago. Allows for a former leader
    /// whose clock was ahead.
    fn is_recent(&self) -> bool {
        let moved_ms = self.standing().and_then(|it| it.steered.as_ref()?.moved_ms);
        let both = moved_ms.zip(self.service.policy.as_ref());
        both.is_some_and(|(moved_ms, policy)| age_ms(moved_ms, self.now_ms) < policy.hold_ms)
    }

    /// The weights that these sites have without a policy plugin, scaled down to at most 100 so that they are
    /// comparable with a plugin's weights.
    fn own_shares(&self, codes: &[SiteCode]) -> Shares {
        let sites = self.sites.iter();
        let of_sites: BTreeMap<_, _> =
            sites.filter_map(|it| Some((it.code.clone(), it.weight?))).collect();
        let weight = |code| match codes.len() {
            1 => u64::from(FULL_WEIGHT),
            _ => self.service.weight(code, &of_sites).unwrap_or(1).into(),
        };
        let full = u64::from(FULL_WEIGHT);
        let largest = codes.iter().map(weight).fold(full, u64::max);
        let scaled = |code| (weight(code) * full / largest).max(1) as u32;
        codes.iter().map(|code| (code.clone(), scaled(code))).collect()
    }
}
