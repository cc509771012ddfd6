//! What the API shows of sites, their move plans and their maintenance windows.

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

/// A site, with its ISP lines, database nodes, site resources and members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WholeSite")]
pub struct SiteView {
    /// The site's name: its code in DNS steering, or the site name set on its database nodes.
    pub name: String,
    /// Whether the site is up, and no operator has drained it or forced it down.
    pub is_healthy: bool,
    /// Whether the site passes its own check, as in [`TrafficSite::is_up_itself`](crate::TrafficSite::is_up_itself).
    #[serde(skip)]
    pub is_up_itself: bool,
    /// The ISP lines that the site currently serves.
    pub lines: Vec<ServedLine>,
    /// The masters and replicas at the site.
    pub nodes: Vec<SiteNode>,
    /// The instances of site resources at the site.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<SiteInstance>,
    /// The members at the site.
    pub members: BTreeSet<MemberId>,
    /// Whether services and data would recover from the loss of this site, as last evaluated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readiness: Option<Readiness>,
    /// Set while the site is out of service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evacuation: Option<Evacuation>,
    /// The id of the site's evacuation or return plan that has begun and not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<u64>,
}

/// An ISP line whose DNS answers point to a site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteServedLine")]
pub struct ServedLine {
    /// The code of the ISP line.
    pub line: String,
    /// For how many DNS services the site serves the ISP line.
    pub services: usize,
}

/// A node at a site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SiteNode {
    /// The node's cluster, as `namespace/name`.
    pub cluster: ClusterName,
    /// The index of the node's shard.
    pub shard: usize,
    /// The node's address.
    pub addr: String,
    /// Whether the node is its shard's master.
    pub is_master: bool,
    /// Whether the node answers.
    pub is_up: bool,
    /// Whether the node is out of service.
    pub is_drained: bool,
}

/// Whether services and data would recover from the loss of a site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteReadiness")]
pub struct Readiness {
    /// The name of the site.
    pub site: String,
    /// The number of services, shards and other components that would not recover from the loss of the site, or whose
    /// recovery is unverified.
    pub count: usize,
    /// The first ten risks of losing the site, or fewer if over 100 sites are at risk. Each names a service, shard or
    /// other component that would not recover, or whose recovery is unverified.
    pub risks: Vec<Risk>,
    /// Since when the site has been safe to lose, or unsafe to lose, in milliseconds since 1970.
    pub since_ms: u64,
}

/// The record that a site is out of service, from the start of its evacuation to the end of its return.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Evacuation {
    /// The evacuated site.
    pub site: String,
    /// The site that was chosen to take over from the evacuated site, if the evacuation names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The id of the plan that took the site out of service.
    pub plan: u64,
    /// Whether the evacuation moved the DNS lines or the masters first.
    pub order: Order,
    /// The phases of the evacuation that have begun, such as traffic and data. The site's return undoes these.
    pub phases: BTreeSet<Phase>,
    /// Whether the evacuation is done and no return has begun. Outages of the evacuated parts of the site are then
    /// expected.
    pub is_complete: bool,
    /// Since when the site is out of service, in milliseconds since 1970.
    pub since_ms: u64,
}

/// A site's evacuation or return plan, with the forecast of its effects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SitePlanView")]
pub struct PlanView {
    /// The site's move plan, with its steps and its report.
    #[serde(flatten)]
    pub plan: Plan,
    /// What the site's move plan is expected to do. Left out if the plan was refused before a forecast was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Forecast>,
}

/// A maintenance window of a site, with its next and its last run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WindowView {
    /// The maintenance window as the operator has defined it.
    pub window: Window,
    /// When the maintenance window opens next, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_ms: Option<u64>,
    /// The id of the site move plan that the maintenance window last started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_plan: Option<u64>,
}

/// What the status needs to know of sites.
#[derive(Debug, Clone, Default)]
pub struct SitesStatus {
    /// The sites whose loss could cause an outage that a service or a shard would not recover from. Empty if there is
    /// only one site, and while any site is out of service.
    pub at_risk: Vec<Readiness>,
    /// The site that is out of service.
    pub evacuation: Option<Evacuation>,
    /// The members that belong only to the evacuated site.
    pub evacuated_members: BTreeSet<MemberId>,
    /// The site move plan that has begun and not ended.
    pub plan: Option<Plan>,
    /// The maintenance windows whose last run was refused, was missed or has failed.
    pub failed_runs: Vec<Plan>,
    /// The site resources (such as databases) that have no active instance, by name.
    pub down_resources: Vec<(String, Alarm)>,
    /// The site resources (such as databases) that have a problem other than an outage, by name.
    pub degraded_resources: Vec<(String, Alarm)>,
    /// For each site that is down: its name, and a record of the hooks that were called for that outage.
    pub losses: Vec<(String, LossRecord)>,
}
