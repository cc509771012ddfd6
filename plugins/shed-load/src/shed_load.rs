//! The load-shedding policy: its settings, and the reasons and warnings in its proposals.

use portolan_plugin::steering::{Assignment, Error, Proposal, Snapshot, SteeringPolicy};
use serde::Deserialize;

use crate::placement::{PlacedLine, Placement};

/// The maximum number of warnings in a proposal, as set by the policy interface.
const MOST_WARNINGS: usize = 16;

/// The settings, as `manifest.json` describes them.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// The most load that a site may carry, in percent of its capacity.
    pub max_percent: u8,
    /// Clients return to a site only while its load stays this many percentage points below `max_percent`.
    pub margin_percent: u8,
}

impl Default for Settings {
    fn default() -> Self {
        Self { max_percent: 100, margin_percent: 10 }
    }
}

/// The steering policy that moves traffic away from sites whose load is too high for their capacity.
pub struct ShedLoad(Settings);

impl SteeringPolicy for ShedLoad {
    type Settings = Settings;

    fn new(settings: Settings) -> Result<Self, Error> {
        match settings.margin_percent < settings.max_percent {
            true => Ok(Self(settings)),
            false => Err(Error::Invalid(
                "`margin_percent` must be less than `max_percent`, or no line could return".into(),
            )),
        }
    }

    fn steer(&self, snapshot: &Snapshot) -> Result<Proposal, Error> {
        let mut placement = Placement::new(snapshot, self.0)?;
        placement.settle();
        let assignments = placement.lines.iter().map(|it| Assignment {
            line: it.line.code.clone(),
            owners: it.owners(),
            reason: reason(it),
        });
        let overloaded = placement.overloaded().map(|code| {
            format!("{code} is over its capacity, and nothing more can be moved away from it now")
        });
        let mut warnings = Vec::from_iter(overloaded.take(MOST_WARNINGS - 2));
        if snapshot.sites.iter().all(|it| it.capacity.is_none()) {
            warnings.push("no site has a capacity, so nothing is shed".into());
        }
        if snapshot.lines.iter().all(|it| it.demand.is_none()) {
            warnings.push("no line has a demand, so nothing is shed".into());
        }
        Ok(Proposal { assignments: assignments.collect(), warnings })
    }
}

fn reason(placed: &PlacedLine<'_>) -> String {
    match (placed.displaced_from(), placed.shed_by) {
        (None, _) if placed.line.demand.is_none() => "its demand is not known".into(),
        (None, _) => "its usual sites have room for it".into(),
        (Some(_), Some(site)) => format!("{site} is over its capacity"),
        (Some(site), None) => format!("{site} has no room for more of it"),
    }
}
