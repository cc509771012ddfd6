//! What a policy may choose from for one line. A policy decides for both families at once, because the same clients
//! use both, and a line has one demand.

use std::collections::BTreeMap;

use portolan_dns::{Family, SiteCode};
use portolan_types::Message;

use crate::policy::Proposed;
use crate::service::Tier;

/// Sites with their weights, each from 1 to 100.
pub type Shares = BTreeMap<SiteCode, u32>;

/// The highest weight in [`Shares`], and that of a site that has a line alone.
pub(super) const FULL_WEIGHT: u32 = 100;

/// A healthy site that may serve a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferedSite {
    /// Why it may.
    pub tier: Tier,
    /// Its priority within that tier.
    pub priority: u32,
    pub code: SiteCode,
    /// The families in which it is healthy.
    pub families: Vec<Family>,
    /// As the line's observers measure it.
    pub latency_ms: Option<u32>,
}

/// The choices for a line that has a healthy site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// The best first.
    pub candidates: Vec<OfferedSite>,
    /// Who serves the line now.
    pub owners: Shares,
    /// What the built-in rule would choose, in the first family that has a healthy site.
    pub built_in: Shares,
    /// Whether the hold time keeps the line where it is.
    pub is_pinned: bool,
    /// What the built-in rule would choose in each family that has a healthy site.
    pub(super) by_family: BTreeMap<Family, Shares>,
}

impl Offer {
    /// Adds the offer of a later family.
    pub(super) fn join(mut self, other: Self) -> Self {
        // The policy must see where it has moved the line, even if that concerns only one family.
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

    /// What a policy's choice means in each family. A family follows the built-in rule if the policy does, or if none
    /// of the chosen sites has it.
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
