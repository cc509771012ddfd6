//! The order of a service's sites for each line: what the sites say, unless the service says otherwise.

use std::collections::BTreeMap;

use portolan_dns::{LineCode, SiteCode};
use portolan_health::Check;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::{Service, SiteChoice, SitesTarget, Target};
use crate::site::{Site, SiteLine};

/// What a service uses in place of a site's own fields. Those that are left out stay the site's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteOverride {
    /// The lines that the site serves, with their priorities. They replace the site's whole list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<Vec<SiteLine>>,
    /// The priority with which the site takes over other lines. `null` if it never does.
    #[serde(default, deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    #[allow(clippy::option_option, reason = "left out differs from null")]
    pub fallback: Option<Option<u32>>,
    /// The site's weight where several sites serve a line at the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
}

/// Reads a field that is there, even if it is `null`.
fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

/// Why a site may serve a line. From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// It lists the line (0), or the line that is so many levels above it. The primary lists all lines.
    Lists(usize),
    /// It takes lines over: it has a `fallback`, or is a spare.
    TakesOver,
    /// It serves only while no other site is healthy.
    LastResort,
}

/// A site's place in the order of a line. The lowest is the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank<'a> {
    pub(crate) tier: Tier,
    pub(crate) priority: u32,
    pub(crate) code: &'a SiteCode,
}

impl Service {
    /// Whether its records may point to a site, if only as the last resort.
    pub fn runs_at(&self, code: &SiteCode) -> bool {
        self.is_regular(code) || self.is_last_resort(code)
    }

    /// Whether a site serves the service itself. The last resort does not.
    pub fn is_regular(&self, code: &SiteCode) -> bool {
        let is_chosen = |primary| primary == code || self.spares.contains(code);
        self.is_in_target(code)
            && !self.is_last_resort(code)
            && self.primary.as_ref().is_none_or(is_chosen)
    }

    pub(crate) fn is_last_resort(&self, code: &SiteCode) -> bool {
        self.last_resort.as_ref() == Some(code)
    }

    pub(super) fn is_in_target(&self, code: &SiteCode) -> bool {
        match &self.target {
            Target::Sites(target) => match &target.sites {
                SiteChoice::All(_) => true,
                SiteChoice::Some(codes) => codes.contains(code),
            },
            Target::Cluster(_) | Target::Resource(_) => false,
        }
    }

    /// The sites that it names by their codes, each with the field that does.
    pub fn named_sites(&self) -> impl Iterator<Item = (&'static str, &SiteCode)> {
        let listed = match &self.target {
            Target::Sites(SitesTarget { sites: SiteChoice::Some(codes) }) => Some(codes),
            _ => None,
        };
        let listed = listed.into_iter().flatten().map(|it| ("target.sites", it));
        let sized = self.policy.iter().flat_map(|it| it.capacity.keys());
        listed
            .chain(self.primary.iter().map(|it| ("primary", it)))
            .chain(self.spares.iter().map(|it| ("spares", it)))
            .chain(self.overrides.keys().map(|it| ("overrides", it)))
            .chain(self.last_resort.iter().map(|it| ("last_resort", it)))
            .chain(sized.map(|it| ("policy.capacity", it)))
    }

    /// Whether it names this site by its code, which running at all sites does not.
    pub fn names(&self, code: &SiteCode) -> bool {
        self.named_sites().any(|(_, named)| named == code)
    }

    /// Its check at a site. The last resort serves something else, so only the site's own check runs there.
    pub fn check_at(&self, code: &SiteCode) -> Option<&Check> {
        self.check.as_ref().filter(|_| !self.is_last_resort(code))
    }

    /// The weight of a site for this service. `of_sites` are the sites' own.
    pub(crate) fn weight(
        &self,
        code: &SiteCode,
        of_sites: &BTreeMap<SiteCode, u32>,
    ) -> Option<u32> {
        let own = self.overrides.get(code).and_then(|it| it.weight);
        own.or_else(|| of_sites.get(code).copied())
    }

    /// The lines that a site lists for this service.
    pub(crate) fn lines_at<'a>(&'a self, site: &'a Site) -> &'a [SiteLine] {
        let own = self.overrides.get(&site.code);
        own.and_then(|it| it.lines.as_ref()).unwrap_or(&site.lines)
    }

    /// Whether a site lists this very line for this service.
    pub fn is_listed(&self, line: &LineCode, site: &Site) -> bool {
        let rank = self.rank(line, site);
        rank.is_some_and(|rank| rank.tier == Tier::Lists(0))
    }

    /// Whether one of its sites lists `default`. `default_sites` are those that do so for other services.
    pub(crate) fn lists_default(&self, default_sites: &[&Site]) -> bool {
        let default = LineCode::default_line();
        let mut overridden = self.overrides.values().flat_map(|it| &it.lines).flatten();
        self.primary.is_some()
            || overridden.any(|own| own.line == default)
            || default_sites.iter().any(|it| self.is_listed(&default, it))
    }

    /// A site's place in the order of a line. None if it never serves the line.
    pub(crate) fn rank<'a>(&self, line: &LineCode, site: &'a Site) -> Option<Rank<'a>> {
        let code = &site.code;
        let (tier, priority) = if self.is_last_resort(code) {
            (Tier::LastResort, 0)
        } else if !self.is_regular(code) {
            return None;
        } else if self.primary.is_some() {
            let spare = (0..).zip(&self.spares).find(|(_, spare)| *spare == code);
            spare.map_or((Tier::Lists(0), 0), |(index, _)| (Tier::TakesOver, index))
        } else {
            let own = self.overrides.get(code).and_then(|it| it.fallback);
            let takes_over = own.unwrap_or(site.fallback).map(|it| (Tier::TakesOver, it));
            nearest(line, self.lines_at(site)).or(takes_over)?
        };
        Some(Rank { tier, priority, code })
    }
}

/// The tier and the priority of the nearest of the `listed` lines that contains `line`.
///
/// `default` counts only for provinces, countries and continents. For the other lines, `fallback` alone says which site
/// takes them over.
fn nearest(line: &LineCode, listed: &[SiteLine]) -> Option<(Tier, u32)> {
    let mut levels = line.lineage().enumerate();
    levels.find_map(|(level, above)| {
        let own = listed.iter().find(|own| own.line == above)?;
        let counts = level == 0 || !above.is_default() || line.is_nested();
        counts.then_some((Tier::Lists(level), own.priority))
    })
}
