//! The pages of services: the DNS names that clients connect to.

use std::collections::BTreeSet;

use serde_json::Value;

use super::clusters::clusters_of;
use super::editors::SERVICE;
use super::{PROVIDERS, Page, SITES, page};
use crate::url::encode;

/// How many sites the table of a service's lines has room for, as `most` in `parts/lines.html`.
const SITE_COLUMNS: usize = 8;

pub(super) static PAGES: &[Page] = &[
    Page {
        details: uptimes,
        ..page(
            "/ui/services",
            "dns/services.html",
            &[
                (
                    "services",
                    "/api/v1/dns/services?find={find}&troubled_first=true&offset={offset?}&limit=20",
                ),
                SITES,
                PROVIDERS,
            ],
        )
    },
    Page {
        details: dependencies,
        ..page(
            "/ui/dns/service",
            "dns/service.html",
            &[
                SERVICE,
                PROVIDERS,
                ("servers", "/api/v1/dns/services/{name}/servers"),
                ("availability", "/api/v1/availability?kind=service&name={name}"),
                ("incidents", "/api/v1/incidents?service={name}&limit=10"),
                ("states", "/api/v1/dns/status"),
            ],
        )
    },
];

fn uptimes(answers: &Value) -> Vec<(String, String)> {
    let services = answers["services"]["services"].as_array().into_iter().flatten();
    let names = services.filter_map(|it| it["name"].as_str());
    names
        .map(|it| (it.to_owned(), format!("/api/v1/availability?kind=service&name={}", encode(it))))
        .collect()
}

/// A DNS service may point to or follow a database cluster or a site resource (such as a database that moves between
/// sites). Returns the API requests that fetch these.
fn dependencies(answers: &Value) -> Vec<(String, String)> {
    let service = &answers["service"];
    let cluster = [&service["target"], &service["follow"]].into_iter().find_map(|it| {
        let (namespace, name) = it["namespace"].as_str().zip(it["cluster"].as_str())?;
        Some((
            "cluster".to_owned(),
            format!("{}/{}?status=true", clusters_of(namespace), encode(name)),
        ))
    });
    let resource = service["target"]["resource"].as_str().or(service["follow_resource"].as_str());
    let resource = resource
        .map(|it| ("resource".to_owned(), format!("/api/v1/site-resources/{}", encode(it))));
    let sites = shown_sites(service)
        .map(|it| (format!("site {it}"), format!("/api/v1/dns/sites/{}", encode(it))));
    cluster.into_iter().chain(resource).chain(sites).collect()
}

/// The sites that can get a column on a service's page: all of them, or of many only those that serve a line.
fn shown_sites(service: &Value) -> impl Iterator<Item = &str> {
    fn values(map: &Value) -> impl Iterator<Item = &Value> {
        map.as_object().into_iter().flat_map(|it| it.values())
    }
    let owners =
        values(&service["served_by"]).flat_map(values).filter_map(|it| it["sites"].as_array());
    let serving = BTreeSet::from_iter(owners.flatten().filter_map(Value::as_str));
    let all = Vec::from_iter(service["health"].as_object().into_iter().flat_map(|it| it.keys()));
    let are_few = all.len() <= SITE_COLUMNS;
    all.into_iter().map(String::as_str).filter(move |it| are_few || serving.contains(it))
}
