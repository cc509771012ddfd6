//! The routes of webhooks, at `/api/v1/webhooks` and at a deprecated path under `/api/v1/dns`.

use portolan_api_types::resource::Resource as _;
use portolan_api_types::webhooks::WebhookResource;
use portolan_desired::Managed as _;

use crate::resource::routes_at;
use crate::route::{Route, route};
use crate::webhooks;

#[inline]
pub(super) fn all() -> Vec<Route> {
    let current = at("/api/v1/webhooks", "");
    let deprecated = at(WebhookResource::PATH, " under DNS").map(Route::that_is_deprecated);
    current.into_iter().chain(deprecated).collect()
}

#[inline]
fn at(path: &str, suffix: &str) -> [Route; 3] {
    let [all, one] = routes_at::<WebhookResource, crate::resource::ByGrants>(path, suffix);
    let test = route(format!("{path}/{{name}}/test"), WebhookResource::SCOPE)
        .post(webhooks::test, &format!("Test a webhook{suffix}"));
    [all, one, test]
}
