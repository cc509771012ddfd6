//! The sites from which a policy plugin may choose for one line. The plugin decides for IPv4 and IPv6 together, because
//! the same clients use both, and a line's traffic is reported as one figure.

use std::collections::BTreeMap;

use portolan_dns::{Family, SiteCode};
use portolan_types::Message;

use crate::policy::Proposed;
use crate::service::Tier;

/// Sites with their weights, each from 1 to 100.
pub type Shares = BTreeMap<SiteCode, u32>;

/// The highest weight in [`Shares`]. A site that serves an ISP line alone has this weight.
pub(super) const FULL_WEIGHT: u32 = 100;

/// A healthy site that a policy plugin may choose to serve an ISP line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferedSite {
    /// Why the site may serve the ISP line: for example, it is configured for the line, or is a fallback.
    pub tier: Tier,
    /// The site's priority number. It ranks the site among those that may serve the ISP line for the same reason (the
    /// same `tier`).
    pub priority: u32,
    pub code: SiteCode,
    /// The address families in which the site is healthy.
    pub families: Vec<Family>,
    /// The site's latency, measured by the members that probe from inside the ISP line.
    pub latency_ms: Option<u32>,
}

/// The sites that a policy plugin may choose from for one ISP line. Exists only if the line has a healthy site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// The healthy sites that may serve the ISP line, the best first.
    pub candidates: Vec<OfferedSite>,
    /// The sites that serve the ISP line now, with their weights.
    pub owners: Shares,
    /// The sites that Portolan's own ranking would choose for the ISP line without the policy plugin. IPv4 and IPv6 are
    /// ranked separately. This is the choice for the first address family that has a healthy site.
    pub built_in: Shares,
    /// Whether the ISP line is locked to its current sites. It is locked for `hold_ms` after the policy plugin has
    /// moved it, and during a site evacuation.
    pub is_pinned: bool,
    /// The sites that the built-in ranking picks for the ISP line, ignoring the policy plugin, for IPv4 and IPv6
    /// separately. A family without a healthy site has no entry.
    pub(super) by_family: BTreeMap<Family, Shares>,
}

impl Offer {
    /// Combines two offers for the same ISP line, one for IPv4 and one for IPv6. An offer lists the sites from which a
    /// policy plugin may choose.
    pub(super) fn join(mut self, other: Self) -> Self {
        // The steering policy plugin sees one list of current sites for both IPv4 and IPv6. Prefer the list that
        // differs from what the built-in ranking would choose. The plugin then sees its own earlier move, even if only
        // one address family moved.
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

    /// Turns the sites that a policy plugin chose for an ISP line into a proposal for each address family (IPv4, IPv6).
    /// Portolan's built-in choice is kept if the plugin chose the same sites. It is also kept in a family in which none
    /// of the chosen sites is healthy.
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
