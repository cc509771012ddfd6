//! The order of a service's sites for each line. It follows the sites' own lines and priorities, unless the service
//! overrides them.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{LineCode, SiteCode};
use portolan_health::Check;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::{Service, SiteChoice, SitesTarget, Target};
use crate::site::{Site, SiteLine};

/// The values that one service uses in place of a site's own fields. A field that is left out keeps the site's value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SiteOverride {
    /// The lines that the site serves, with their priorities. They replace the site's whole list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<Vec<SiteLine>>,
    /// The priority with which the site takes over ISP lines whose own sites cannot serve them. `null` if it never
    /// does.
    #[serde(default, deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    #[allow(clippy::option_option, reason = "left out differs from null")]
    pub fallback: Option<Option<u32>>,
    /// The site's weight where several sites serve a line at the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
}

/// Deserializes a field that is present as `Some`, even if it is `null`, to tell `null` from an absent field.
fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(field: D) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

/// Why a site may serve an ISP line. From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// The site is configured to serve this ISP line. The number is the distance of the match: 0 if the site lists the
    /// line itself, 1 if it lists the parent line (`CT` for `CT-gd`), and so on. A primary site matches all lines.
    Lists(usize),
    /// The site takes over the lines of other sites: it has a `fallback`, or is a spare.
    TakesOver,
    /// The site serves the ISP line only while no other site is healthy.
    LastResort,
}

/// A site's place in the order of preference for serving an ISP line. The lowest is the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank<'a> {
    pub(crate) tier: Tier,
    pub(crate) priority: u32,
    pub(crate) code: &'a SiteCode,
}

impl Service {
    /// Whether the service's records may point to a site, even if only while no other site is healthy (`last_resort`).
    pub fn runs_at(&self, code: &SiteCode) -> bool {
        self.is_regular(code) || self.is_last_resort(code)
    }

    /// The only sites that can matter to the service: those that it names. `None` if it runs at every site.
    pub fn own_sites(&self) -> Option<BTreeSet<&SiteCode>> {
        let is_everywhere = self.primary.is_none()
            && matches!(&self.target, Target::Sites(SitesTarget { sites: SiteChoice::All(_) }));
        (!is_everywhere).then(|| self.named_sites().map(|(_, code)| code).collect())
    }

    /// Whether the service runs at a site normally, rather than only while no other site is healthy (`last_resort`).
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

    /// The sites that the service refers to by code, each with the name of the field that refers to it.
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

    /// Whether the service refers to this site by its code. Running at `all` sites does not count.
    pub fn names(&self, code: &SiteCode) -> bool {
        self.named_sites().any(|(_, named)| named == code)
    }

    /// The service's health check at a site. `None` at its `last_resort` site (such as a maintenance page), which
    /// serves different content, so only the site's own check runs there.
    pub fn check_at(&self, code: &SiteCode) -> Option<&Check> {
        self.check.as_ref().filter(|_| !self.is_last_resort(code))
    }

    /// The weight of a site for this service: its override, or else the site's own weight from `of_sites`.
    pub(crate) fn weight(
        &self,
        code: &SiteCode,
        of_sites: &BTreeMap<SiteCode, u32>,
    ) -> Option<u32> {
        let own = self.overrides.get(code).and_then(|it| it.weight);
        own.or_else(|| of_sites.get(code).copied())
    }

    /// The ISP lines that a site is configured to serve for this service.
    pub(crate) fn lines_at<'a>(&'a self, site: &'a Site) -> &'a [SiteLine] {
        let own = self.overrides.get(&site.code);
        own.and_then(|it| it.lines.as_ref()).unwrap_or(&site.lines)
    }

    /// Whether a site is configured to serve exactly this ISP line for this service, rather than a wider line that
    /// contains it.
    pub fn is_listed(&self, line: &LineCode, site: &Site) -> bool {
        let rank = self.rank(line, site);
        rank.is_some_and(|rank| rank.tier == Tier::Lists(0))
    }

    /// Whether any of the service's sites is configured to serve the ISP line `default`. `default_sites` are the sites
    /// whose own configuration has that line. The service can override this.
    pub(crate) fn lists_default(&self, default_sites: &[&Site]) -> bool {
        let default = LineCode::default_line();
        let mut overridden = self.overrides.values().flat_map(|it| &it.lines).flatten();
        self.primary.is_some()
            || overridden.any(|own| own.line == default)
            || default_sites.iter().any(|it| self.is_listed(&default, it))
    }

    /// A site's place in the order of preference for serving an ISP line. `None` if it never serves the line.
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

/// Finds the most specific of a site's ISP lines (`listed`) that equals or contains `line`. Lines are nested: `CT`
/// contains `CT-gd`, for example. Returns the number of levels between the match and `line`, as a `Tier`, and the
/// match's priority.
///
/// The line `default` matches province, country and continent lines, but not carrier lines such as `CT` (China
/// Telecom). A site that lists only `default` serves a carrier line only if it has a `fallback` priority.
fn nearest(line: &LineCode, listed: &[SiteLine]) -> Option<(Tier, u32)> {
    let mut levels = line.lineage().enumerate();
    levels.find_map(|(level, above)| {
        let own = listed.iter().find(|own| own.line == above)?;
        let counts = level == 0 || !above.is_default() || line.is_nested();
        counts.then_some((Tier::Lists(level), own.priority))
    })
}
