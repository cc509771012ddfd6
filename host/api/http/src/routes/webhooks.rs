//! The routes of webhooks.

use portolan_api_types::resource::Resource as _;
use portolan_api_types::webhooks::WebhookResource;
use portolan_desired::Managed as _;

use crate::resource::{ByGrants, routes_without_patch};
use crate::route::{Route, route};
use crate::webhooks;

#[inline]
pub(super) fn all() -> Vec<Route> {
    let [all, one] = routes_without_patch::<WebhookResource, ByGrants>();
    let test = route(format!("{}/{{name}}/test", WebhookResource::PATH), WebhookResource::SCOPE)
        .post(webhooks::test, "Test a webhook");
    vec![all, one, test]
}
