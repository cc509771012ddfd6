//! The health of targets as seen from each ISP line, and the checks that the members inside those lines (observers)
//! run.

use std::collections::BTreeMap;

use portolan_dns::LineCode;
use portolan_health::{LineVerdict, Verdict};
use portolan_types::Document;
use serde::{Deserialize, Serialize};

use crate::service::Service;
use crate::site::{Site, SiteAddresses};
use crate::targets::{self, Target};

/// Whether one target is up, as decided for each ISP line that has members probing from inside it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineVerdicts {
    /// The target's health verdict for each ISP line. There is at least one.
    pub lines: BTreeMap<LineCode, LineVerdict>,
}

impl Document for LineVerdicts {}

impl LineVerdicts {
    /// The health verdicts for a checked target, as seen from an ISP line. The line's own verdict comes first, then
    /// those of the ever wider lines that contain it.
    pub fn along(&self, line: &LineCode) -> impl Iterator<Item = &LineVerdict> {
        line.lineage().filter_map(|line| self.lines.get(&line))
    }

    /// Whether the health check target is up for an ISP line. The members that probe from inside that line decide, or
    /// else those in its nearest parent line. `None` if none of them has decided. The Raft voters' verdict then
    /// applies.
    pub fn verdict(&self, line: &LineCode) -> Option<&Verdict> {
        self.along(line).find_map(LineVerdict::in_force)
    }

    /// The latency of the checked server, as measured by members on the ISP line `line`. If that line has neither a
    /// health verdict nor a latency, the nearest parent line with one of the two is used.
    pub fn latency_ms(&self, line: &LineCode) -> Option<u32> {
        let has_say = |it: &&LineVerdict| it.in_force().is_some() || it.latency_ms.is_some();
        self.along(line).find(has_say)?.latency_ms
    }
}

/// The checks of a service at a site or, if `service` is `None`, the site's own checks. The liveness of the site's
/// member is not included, because members may reach one another over other paths than clients do.
pub fn checks_at(site: &Site, service: Option<&Service>, known: &SiteAddresses) -> Vec<Target> {
    let Some(service) = service else {
        let mut own = targets::of_site(site, known);
        own.retain(|target| matches!(target, Target::Server { .. }));
        return own;
    };
    if !service.runs_at(&site.code) {
        return Vec::new();
    }
    let families = service.types.iter().map(|rtype| rtype.family());
    families
        .flat_map(|family| targets::addresses(site, family, known))
        .filter_map(|address| targets::of_service_at(service, site, *address))
        .collect()
}
