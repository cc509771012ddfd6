//! The pages of sites, and of their evacuation and return plans, movable resources (such as databases), hooks and
//! maintenance windows.

use std::time::Duration;

use serde_json::Value;

use super::{Page, Source, page};

const SITES: Source = ("sites", "/api/v1/sites");
const PLANS: Source = ("plans", "/api/v1/site-plans");
const RESOURCES: Source = ("resources", "/api/v1/site-resources");
const PLUGINS: Source = ("plugins", "/api/v1/plugins");
const CREDENTIALS: Source = ("credentials", "/api/v1/site-credentials");

pub(super) static PAGES: &[Page] = &[
    Page { details: open_plan, ..page("/ui/sites", "sites/list.html", &[SITES]) },
    Page {
        details: open_plan,
        ..page(
            "/ui/sites/site",
            "sites/site.html",
            &[
                ("site", "/api/v1/sites/{name}"),
                // This page refreshes itself, so it skips the provider checks, which would use up the providers' API
                // quotas.
                ("forecast", "/api/v1/sites/{name}/check?providers=false"),
                SITES,
                PLANS,
            ],
        )
    },
    Page {
        patience: Duration::from_secs(60),
        ..page("/ui/sites/check", "sites/check.html", &[("forecast", "/api/v1/sites/{name}/check")])
    },
    page("/ui/sites/plans", "sites/plans.html", &[PLANS]),
    page("/ui/sites/plan", "sites/plan.html", &[("plan", "/api/v1/site-plans/{id}")]),
    page("/ui/sites/resources", "sites/resources.html", &[RESOURCES]),
    page("/ui/sites/new-resource", "edit/resource.html", &[RESOURCES, SITES, PLUGINS]),
    page(
        "/ui/sites/resource",
        "edit/resource.html",
        &[("view", "/api/v1/site-resources/{name}"), SITES, PLUGINS],
    ),
    page("/ui/sites/hooks", "sites/hooks.html", &[("hooks", "/api/v1/site-hooks"), CREDENTIALS]),
    page("/ui/sites/new-hook", "edit/hook.html", &[SITES, CREDENTIALS]),
    page(
        "/ui/sites/hook",
        "edit/hook.html",
        &[("hook", "/api/v1/site-hooks/{name}"), SITES, CREDENTIALS],
    ),
    page("/ui/sites/new-credential", "edit/credential.html", &[CREDENTIALS]),
    page(
        "/ui/sites/credential",
        "edit/credential.html",
        &[("credential", "/api/v1/site-credentials/{name}")],
    ),
    page("/ui/sites/windows", "sites/windows.html", &[("windows", "/api/v1/site-windows"), PLANS]),
    page("/ui/sites/new-window", "edit/window.html", &[SITES]),
    page(
        "/ui/sites/window",
        "edit/window.html",
        &[("schedule", "/api/v1/site-windows/{name}"), SITES],
    ),
];

/// Requests the site's evacuation or return plan that is in progress. There is at most one.
fn open_plan(answers: &Value) -> Vec<(String, String)> {
    let mut sites = answers["sites"]["sites"].as_array().into_iter().flatten();
    let id = sites.find_map(|site| site["plan"].as_u64());
    Vec::from_iter(id.map(|id| ("plan".to_owned(), format!("/api/v1/site-plans/{id}"))))
}
