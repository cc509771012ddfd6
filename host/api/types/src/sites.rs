//! API calls for whole sites: forecasts of a site's outage, the plans that evacuate a site and bring it back into
//! service, and the hooks and maintenance windows of those plans.

use http::Method;
pub use portolan_site_model::{
    Credential, CredentialView, Direction, Forecast, Hook, MoveRequest, Plan, PlanAction,
    PlanRequest, PlanView, ResourceView, SiteResource, SiteView, Window, WindowView,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Call;
use crate::resource::{NamedByPath, NoOptions, Resource as _, list, resource, segment, with_query};

/// The path of the list of sites.
pub const SITES: &str = "/api/v1/sites";
/// The path of the forecasts of what each site's outage would cause.
pub const CHECK: &str = "/api/v1/site-check";
/// The path of the list of sites' evacuation and return plans.
pub const PLANS: &str = "/api/v1/site-plans";

resource! {
    /// Hooks: custom steps that an operator adds to the plans that evacuate a site or return it to service.
    HookResource: "hook" at "/api/v1/site-hooks" by "name",
    list: HookList as "SiteHooks" { hooks: [Hook] },
    put: NamedByPath<Hook>, NoOptions,
    delete: NoOptions,
}

resource! {
    /// The credentials of hooks (custom steps of a site's evacuation or return), without their values.
    CredentialResource: "credential" at "/api/v1/site-credentials" by "name",
    list: CredentialList as "HookCredentials" { credentials: [CredentialView] },
    put: NamedByPath<Credential>, NoOptions,
    delete: NoOptions,
}

resource! {
    /// Maintenance windows: the scheduled evacuations, drains and drills of sites.
    WindowResource: "window" at "/api/v1/site-windows" by "name",
    list: WindowList as "SiteWindows" { windows: [WindowView] },
    put: NamedByPath<Window>, NoOptions,
    delete: NoOptions,
}

resource! {
    /// Site resources, such as databases, that plugins move between sites. Secrets are not shown.
    SiteResources: "resource" at "/api/v1/site-resources" by "name",
    list: ResourceList as "SiteResources" { resources: [ResourceView] },
    put: NamedByPath<SiteResource>, NoOptions,
    delete: NoOptions,
}

list! {
    /// The sites, each with everything that is located there.
    WholeSiteList as "WholeSites" { sites: [SiteView] }
}

list! {
    /// For each site, a forecast of what its outage would cause.
    ForecastList as "SiteForecasts" { forecasts: [Forecast] }
}

list! {
    /// The last 100 evacuation and return plans of sites, newest first.
    SitePlanList as "SitePlans" { plans: [Plan] }
}

/// The query of a request that forecasts what a site's outage would cause.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CheckOptions {
    /// With `?providers=false`, the providers' credentials are not tested; the result of their last calls is used
    /// instead.
    pub providers: Option<bool>,
}

/// The URL query parameters of a request that acts on a site's evacuation plan or return plan.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ExpectedStep {
    /// Refuses the action unless the current step of the site's evacuation or return plan has this index, counted from
    /// 0.
    pub step: Option<usize>,
}

/// Lists the sites.
pub fn list() -> Call<WholeSiteList> {
    Call::new(Method::GET, SITES)
}

/// Reads one site.
pub fn get(site: &str) -> Call<SiteView> {
    Call::new(Method::GET, path(site))
}

/// Builds the API call that predicts what would happen if this site were lost.
pub fn check(site: &str, asks_providers: bool) -> Call<Forecast> {
    Call::new(Method::GET, format!("{}/check?providers={asks_providers}", path(site)))
}

/// Forecasts the loss of each site.
pub fn check_all(asks_providers: bool) -> Call<ForecastList> {
    Call::new(Method::GET, format!("{CHECK}?providers={asks_providers}"))
}

/// Creates a plan that evacuates a site or returns it to service. The response has status 201, and does not wait for
/// any of the plan's steps.
pub fn create_plan(site: &str, direction: Direction, request: &PlanRequest) -> Call<PlanView> {
    Call::new(Method::POST, format!("{}/{direction}", path(site))).with(request)
}

/// Lists the plans that evacuate sites or return them to service.
pub fn plans() -> Call<SitePlanList> {
    Call::new(Method::GET, PLANS)
}

/// Reads a site's evacuation or return plan, with the forecast of its effects.
pub fn plan(id: u64) -> Call<PlanView> {
    Call::new(Method::GET, format!("{PLANS}/{id}"))
}

/// Runs an action, such as pause or rollback, on a site's evacuation or return plan. For a rollback, the response is
/// the new plan that undoes this one.
pub fn act(id: u64, action: PlanAction, step: Option<usize>) -> Call<PlanView> {
    let path = format!("{PLANS}/{id}/{action}");
    Call::new(Method::POST, with_query(&path, &ExpectedStep { step }))
}

/// Requests that a site resource, such as a database, moves to another site. The response does not wait for the move.
pub fn move_resource(name: &str, request: &MoveRequest) -> Call<ResourceView> {
    Call::new(Method::POST, format!("{}/{}/move", SiteResources::PATH, segment(name))).with(request)
}

fn path(site: &str) -> String {
    format!("{SITES}/{}", segment(site))
}
