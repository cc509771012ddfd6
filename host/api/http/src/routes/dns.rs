//! The routes of DNS steering.

use portolan_access::{Scope, Verb};
use portolan_api_types::dns::{ROOT, RecordsSpec};
use portolan_api_types::record_sets::EditsSpec;
use serde_json::json;

use crate::dns::{resources, services, sites};
use crate::route::{Download, Route, route};
use crate::{dns, health, v1};

fn at(path: &str) -> Route {
    route(format!("{ROOT}{path}"), Scope::Dns)
}

#[inline]
pub(super) fn native() -> Vec<Route> {
    resources::routes()
        .chain(zones())
        .chain(dns::record_sets::routes())
        .chain(dns::zone_files::routes())
        .chain(dns::adoption::routes())
        .chain(dns::changes::routes())
        .chain(dns::dnssec::routes())
        .chain(lines())
        .chain(crate::dyndns::routes())
        .chain(dns::line_sources::routes())
        .collect()
}

#[inline]
fn zones() -> Vec<Route> {
    vec![
        at("/providers/{name}/check").post(dns::check_provider, "Check a provider"),
        at("/providers/{name}/test")
            .get(dns::provider_test, "Get the test of a provider")
            .post(dns::start_provider_test, "Test a provider")
            .also(|it| it.fails(&[409]))
            .delete(dns::stop_provider_test, "Stop the test of a provider"),
        at("/zones").get(dns::zones, "List zones").with_handler_deciding(&[Verb::Read]),
        at("/zones/{zone}").delete(dns::remove_zone, "Stop serving a zone"),
        at("/zones/{zone}/mode").put(dns::put_mode, "Put the mode of a zone").example(json!({"mode": "manage"})).also(|it| it.fails(&[409])),
at("/zones/{zone}/records")
            .get(dns::records, "Get desired records")
            .that_downloads(Download::Export)
            .put(dns::put_records, "Put desired records")
            .also(|it| it.takes::<RecordsSpec>())
            .example(json!({
                "records": [{"name": "www", "type": "A", "ttl": 60, "values": ["192.0.2.1"]}],
            }))
            .patch(dns::record_sets::edit, "Edit desired records")
            .also(|it| it.takes::<EditsSpec>())
            .example(json!({
                "edits": [{"put": {"name": "ftp", "type": "A", "ttl": 60, "values": ["192.0.2.21"]}}],
            })),
        at("/zones/{zone}/history").get(dns::history, "Get the history of a zone"),
        at("/history").get(dns::histories, "Get the history of all zones"),
        at("/status")
            .get(dns::status, "Get the state of zones").with_handler_deciding(&[Verb::Read])
            .also(|it| it.fails(&[404])),
        at("/plan")
            .get(dns::plan, "Plan zones")
            .also(|it| it.fails(&[404, 409]))
            .of_one_zone(),
        at("/verify")
            .get(dns::verify, "Verify services")
            .also(|it| it.fails(&[404]))
            .of_one_zone(),
        at("/apply")
            .post(dns::apply, "Apply zones now")
            .also(|it| it.fails(&[404]))
            .of_one_zone(),
    ]
}

#[inline]
fn lines() -> Vec<Route> {
    vec![
        at("/sites/{code}/drain").post(sites::drain, "Drain a site"),
        at("/sites/{code}/resume").post(sites::resume, "Resume a site"),
        at("/sites/{code}/force").post(sites::force, "Force a site up or down"),
        at("/services/{name}/fail-back")
            .post(services::fail_back, "Fail back a service")
            .with_handler_deciding(&[Verb::Write]),
        at("/services/{name}/figures")
            .patch(services::report_figures, "Report figures")
            .example(json!({"demand": {"default": 700}, "valid_ms": 300_000}))
            .with_handler_deciding(&[Verb::Write]),
        at("/services/{name}/servers")
            .get(services::servers, "Get the servers of a service")
            .with_handler_deciding(&[Verb::Read]),
        at("/checks").get(dns::lists::checks, "Get the health checks of each voter"),
        at("/health").get(dns::line_health, "Get the health of each line"),
        at("/survivor").get(dns::survivor, "Get the state of survivor mode"),
        at("/events").get(dns::events, "Read the events of sites"),
    ]
}

#[inline]
pub(super) fn contract() -> Vec<Route> {
    vec![
        route("/v1", Scope::Public)
            .get(health::root, "Get the greeting")
            .also(health::describe_root),
        route("/v1/", Scope::Public)
            .get(health::root, "Get the greeting with a slash")
            .also(health::describe_root),
        route("/v1/badge", Scope::Status)
            .get(v1::badge, "Get the badge")
            .also(|it| it.answers_with("image/svg+xml"))
            .that_can_be_public(),
        route("/v1/status", Scope::Status)
            .get(v1::status, "Get the status page")
            .that_can_be_public(),
        // These two routes need no token, because their handlers check the shared secret in the request.
        route("/v1/getClusterInfo", Scope::Public)
            .post(v1::get_cluster_info, "Get cluster info")
            .that_reads()
            .also(v1::describe)
            .example(json!({"cocoaSecret": "the-shared-secret"})),
        route("/v1/updateClusterInfo", Scope::Public)
            .post(v1::update_cluster_info, "Update cluster info")
            .also(v1::describe)
            .example(json!({"cocoaSecret": "the-shared-secret", "cocoaBasic": {}})),
    ]
}
