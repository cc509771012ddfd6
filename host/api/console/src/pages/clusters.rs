//! The pages of clusters.

use std::time::Duration;

use serde_json::Value;

use super::{PLUGINS, Page, STATUS, Source, page};
use crate::url::encode;

macro_rules! cluster {
    ($rest:literal) => {
        concat!("/api/v1/namespaces/{namespace}/clusters/{cluster}", $rest)
    };
}

const CLUSTER: Source = ("topology", cluster!("?status=true"));
const MIGRATIONS: Source = ("migrations", cluster!("/migrations"));

pub(super) static PAGES: &[Page] = &[
    Page {
        details: namespaces,
        ..page(
            "/ui/clusters",
            "clusters/list.html",
            &[("namespaces", "/api/v1/namespaces"), STATUS],
        )
    },
    page("/ui/clusters/new", "clusters/new.html", &[]),
    page(
        "/ui/clusters/cluster",
        "clusters/cluster.html",
        &[
            CLUSTER,
            MIGRATIONS,
            PLUGINS,
            ("plans", cluster!("/plans")),
            ("events", cluster!("/events")),
            ("lag", cluster!("/lag")),
            ("usage", cluster!("/load?measure=once")),
            ("schedule", cluster!("/automatic")),
        ],
    ),
    Page {
        // A measurement watches the load for some seconds, and then scans the keys for up to 25.
        patience: Duration::from_secs(60),
        ..page(
            "/ui/clusters/load",
            "clusters/load.html",
            &[("usage", cluster!("/load?measure=now&secrets={secrets}"))],
        )
    },
    page(
        "/ui/clusters/settings",
        "clusters/settings.html",
        &[("settings", cluster!("/settings")), ("topology", cluster!(""))],
    ),
    page(
        "/ui/clusters/takeover",
        "clusters/takeover.html",
        &[("takeover", cluster!("/mode")), ("topology", cluster!(""))],
    ),
    page(
        "/ui/clusters/node",
        "clusters/node.html",
        &[("found", cluster!("/nodes/{node}")), ("topology", cluster!(""))],
    ),
    page("/ui/clusters/failover", "clusters/failover.html", &[CLUSTER]),
    page(
        "/ui/clusters/plan",
        "clusters/plan.html",
        &[("proposal", cluster!("/plans/{id}")), ("topology", cluster!("")), MIGRATIONS],
    ),
];

fn namespaces(answers: &Value) -> Vec<(String, String)> {
    let names = answers["namespaces"]["data"]["namespaces"].as_array();
    let names = names.into_iter().flatten().filter_map(Value::as_str);
    names.map(|name| (name.to_owned(), clusters_of(name))).collect()
}

pub(super) fn clusters_of(namespace: &str) -> String {
    format!("/api/v1/namespaces/{}/clusters", encode(namespace))
}
