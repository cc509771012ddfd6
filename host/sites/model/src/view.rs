//! What the API shows of sites, plans and windows.

use std::collections::BTreeSet;

use portolan_types::MemberId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::forecast::{Forecast, Risk};
use crate::plan::{Order, Plan};
use crate::ports::ClusterName;
use crate::resource_state::{Alarm, LossRecord, SiteInstance};
use crate::step::Phase;
use crate::window::Window;

/// A site, with all that stands there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WholeSite")]
pub struct SiteView {
    /// Its code in DNS steering, or the site that nodes name.
    pub name: String,
    /// Whether it is up, and no operator has drained it or forced it down.
    pub is_healthy: bool,
    /// See [`TrafficSite::is_up_itself`](crate::TrafficSite::is_up_itself).
    #[serde(skip)]
    pub is_up_itself: bool,
    /// The lines that it serves now.
    pub lines: Vec<ServedLine>,
    /// The masters and replicas there.
    pub nodes: Vec<SiteNode>,
    /// The instances of site resources there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<SiteInstance>,
    /// The members there.
    pub members: BTreeSet<MemberId>,
    /// Whether it can be lost, as last evaluated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readiness: Option<Readiness>,
    /// Set while it is out of service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evacuation: Option<Evacuation>,
    /// The id of its plan that has begun and not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<u64>,
}

/// A line that a site serves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteServedLine")]
pub struct ServedLine {
    /// The line.
    pub line: String,
    /// For how many services.
    pub services: usize,
}

/// A node at a site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SiteNode {
    /// Its cluster, as `namespace/name`.
    pub cluster: ClusterName,
    /// The index of its shard.
    pub shard: usize,
    /// Its address.
    pub addr: String,
    /// Whether it is its shard's master.
    pub is_master: bool,
    /// Whether it answers.
    pub is_up: bool,
    /// Whether it is out of service.
    pub is_drained: bool,
}

/// Whether a site can be lost.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteReadiness")]
pub struct Readiness {
    /// The site.
    pub site: String,
    /// The number of things that would not recover, or are not proven to.
    pub count: usize,
    /// The first ten of them.
    pub risks: Vec<Risk>,
    /// Since when the site has been safe, or has not. Milliseconds since 1970.
    pub since_ms: u64,
}

/// That a site is out of service, from the start of its evacuation to the end of its return.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Evacuation {
    /// The site.
    pub site: String,
    /// The site that was named to take over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The id of the plan that took it out.
    pub plan: u64,
    /// The order of that plan.
    pub order: Order,
    /// The phases that have begun. A return undoes these.
    pub phases: BTreeSet<Phase>,
    /// Whether that plan is done, and no return has begun. Outages of what has left the site are expected then.
    pub is_complete: bool,
    /// Since when. Milliseconds since 1970.
    pub since_ms: u64,
}

/// A plan with its forecast.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SitePlanView")]
pub struct PlanView {
    /// The plan.
    #[serde(flatten)]
    pub plan: Plan,
    /// What it is expected to do. Left out if it was refused before that was known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Forecast>,
}

/// A window with its runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WindowView {
    /// The window.
    pub window: Window,
    /// When it opens next. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_ms: Option<u64>,
    /// The id of the plan of its last run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_plan: Option<u64>,
}

/// What the status needs to know of sites.
#[derive(Debug, Clone, Default)]
pub struct SitesStatus {
    /// The sites that cannot be lost safely. Empty while there is only one site, or a site is out of service.
    pub at_risk: Vec<Readiness>,
    /// The site that is out of service.
    pub evacuation: Option<Evacuation>,
    /// The members that stand at that site alone.
    pub evacuated_members: BTreeSet<MemberId>,
    /// The plan that has begun and not ended.
    pub plan: Option<Plan>,
    /// The last runs of windows that were refused, missed or have failed.
    pub failed_runs: Vec<Plan>,
    /// The resources that have no active instance, by name.
    pub down_resources: Vec<(String, Alarm)>,
    /// Those with which something else is wrong.
    pub degraded_resources: Vec<(String, Alarm)>,
    /// The hooks that have run for the sites that are down.
    pub losses: Vec<(String, LossRecord)>,
}
