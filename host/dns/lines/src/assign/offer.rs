//! What a policy may choose from for one line. A policy decides for both families at once, because the same clients
//! use both, and a line has one demand.

use std::collections::BTreeMap;

use portolan_dns::{Family, SiteCode};
use portolan_types::Message;

use crate::policy::Proposed;
use crate::service::Tier;

/// Sites with their weights, each from 1 to 100.
pub type Shares = BTreeMap<SiteCode, u32>;

/// The highest weight in [`Shares`]. A site that serves a line alone has this weight.
pub(super) const FULL_WEIGHT: u32 = 100;

/// A healthy site that may serve a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferedSite {
    /// Why the site may serve the line: for example, it lists the line, or is a fallback.
    pub tier: Tier,
    /// The site's priority within its tier.
    pub priority: u32,
    pub code: SiteCode,
    /// The address families in which the site is healthy.
    pub families: Vec<Family>,
    /// The site's latency, as the line's observers measure it.
    pub latency_ms: Option<u32>,
}

/// The sites that a policy plugin may choose from for one line. Exists only if the line has a healthy site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// The healthy sites that may serve the line, the best first.
    pub candidates: Vec<OfferedSite>,
    /// The sites that serve the line now, with their weights.
    pub owners: Shares,
    /// What the built-in rule would choose, in the first family that has a healthy site.
    pub built_in: Shares,
    /// Whether the line cannot be moved now, because of the policy's hold time or an evacuation.
    pub is_pinned: bool,
    /// What the built-in rule would choose in each family that has a healthy site.
    pub(super) by_family: BTreeMap<Family, Shares>,
}

impl Offer {
    /// Merges the offer for the same line in another address family into this one.
    pub(super) fn join(mut self, other: Self) -> Self {
        // Show the policy the owners that differ from the built-in rule, so that it sees its own move even if that
        // affected only one family.
        if self.owners == self.built_in && other.owners != other.built_in {
            self.owners = other.owners;
        }
        self.is_pinned |= other.is_pinned;
        self.by_family.extend(other.by_family);
        for site in other.candidates {
            match self.candidates.iter_mut().find(|it| it.code == site.code) {
                Some(known) => known.families.extend(site.families),
                None => self.candidates.push(site),
            }
        }
        self.candidates.sort_by_key(|it| (it.tier, it.priority, it.code.clone()));
        self
    }

    /// Translates a policy's choice into a proposal for each address family. A family follows the built-in rule if the
    /// policy chose the same, or if none of the chosen sites is healthy in that family.
    pub fn resolve(&self, chosen: &Shares, reason: &str) -> BTreeMap<Family, Proposed> {
        let is_built_in = match chosen.len() {
            1 => chosen.keys().eq(self.built_in.keys()),
            _ => *chosen == self.built_in,
        };
        let resolve = |(family, built_in): (&Family, &Shares)| {
            let able = self.candidates.iter().filter(|it| it.families.contains(family));
            let mut weights = chosen.clone();
            weights.retain(|code, _| !is_built_in && able.clone().any(|it| it.code == *code));
            let sites = match weights.is_empty() {
                true => built_in.keys().cloned().collect(),
                false => weights.keys().cloned().collect(),
            };
            let reason = reason.to_owned();
            (*family, Proposed { sites, weights, reason: Message::verbatim(reason) })
        };
        self.by_family.iter().map(resolve).collect()
    }
}
