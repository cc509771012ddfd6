//! The state of sites as this member sees it, reduced to CocoaSyncer's two states: alive or lost.

use std::collections::BTreeMap;

use portolan_lines::{Intent, SiteState};
use portolan_steering::Steering;

use crate::contract_data::key;
use crate::snapshot::DeploymentSnapshot;

/// The state of a site as this member sees it.
#[derive(Debug, Clone)]
pub(crate) struct SiteLiveness {
    pub(crate) state: SiteState,
    /// Whether the site may serve its ISP lines.
    pub(crate) is_live: bool,
    /// When the site last reported, in milliseconds since 1970; none if no member checks it.
    pub(crate) heard_ms: Option<u64>,
}

/// The state of all sites as this member sees them, by site code in lower case.
pub(crate) fn liveness(
    steering: &Steering,
    snapshot: &DeploymentSnapshot,
) -> BTreeMap<String, SiteLiveness> {
    let seen = steering.health.site_reports(snapshot.all_sites());
    let liveness = snapshot.all_sites().filter_map(|site| {
        let seen = seen.get(&site.code)?;
        let liveness = SiteLiveness {
            state: seen.state,
            is_live: is_live(seen.state, site.intent == Intent::ForcedDown),
            heard_ms: seen.heard_ms,
        };
        Some((key(&site.code), liveness))
    });
    liveness.collect()
}

/// Whether a site in this state counts as alive.
fn is_live(state: SiteState, forced_down: bool) -> bool {
    match state {
        SiteState::Up | SiteState::Returning | SiteState::Draining => true,
        SiteState::Forced => !forced_down,
        SiteState::Down | SiteState::Unknown => false,
    }
}
