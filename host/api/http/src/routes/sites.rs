//! The routes of sites, with their evacuation and return plans, hooks, credentials and maintenance windows.

use portolan_access::Scope;
use portolan_api_types::resource::Resource as _;
use portolan_api_types::sites::{
    CHECK, Direction, PLANS, PlanAction, PlanRequest, SITES, SiteResources,
};
use portolan_desired::visit_site_documents;
use serde_json::json;

use crate::resource::{ByGrants, Routes, routes_without_patch};
use crate::route::{Route, route};
use crate::sites;

#[inline]
pub(super) fn all() -> Vec<Route> {
    let mut routes = Routes(vec![
        route(SITES, Scope::Sites).get(sites::list, "List whole sites"),
        of_site("").get(sites::show, "Get a whole site"),
        of_site("/check").get(sites::check, "Forecast the loss of a site"),
        route(CHECK, Scope::Sites).get(sites::check_all, "Forecast the loss of each site"),
        moving(Direction::Evacuate, "Evacuate a site").example(json!({"to": "bj"})),
        moving(Direction::Return, "Return a site").example(json!({"apply": true})),
        route(PLANS, Scope::Sites).get(sites::plans, "List site plans"),
        of_plan("").get(sites::plan, "Get a site plan"),
        acting(PlanAction::Apply, "Apply a site plan"),
        acting(PlanAction::Pause, "Pause a site plan"),
        acting(PlanAction::Resume, "Resume a site plan"),
        acting(PlanAction::Skip, "Skip a failed step"),
        acting(PlanAction::Approve, "Approve a step"),
        acting(PlanAction::Reject, "Reject a step"),
        acting(PlanAction::Rollback, "Roll back a site plan"),
    ]);
    visit_site_documents(&mut routes);
    routes.0.extend(routes_without_patch::<SiteResources, ByGrants>());
    let moves = route(format!("{}/{{name}}/move", SiteResources::PATH), Scope::Sites);
    routes.0.push(moves.post(sites::move_resource, "Move a resource").example(json!({"to": "bj"})));
    routes.0
}

fn of_site(rest: &str) -> Route {
    route(format!("{SITES}/{{site}}{rest}"), Scope::Sites)
}

fn of_plan(rest: &str) -> Route {
    route(format!("{PLANS}/{{id}}{rest}"), Scope::Sites)
}

#[inline]
fn moving(direction: Direction, summary: &str) -> Route {
    let create = move |state, site, request| sites::create_plan(direction, state, site, request);
    of_site(&format!("/{direction}")).post(create, summary).also(|it| it.may_take::<PlanRequest>())
}

#[inline]
fn acting(action: PlanAction, summary: &str) -> Route {
    let act = move |state, client, id, step| sites::act(action, state, client, id, step);
    of_plan(&format!("/{action}")).post(act, summary)
}
