//! The overview page and the search page.

use serde_json::Value;

use super::clusters::clusters_of;
use super::{PROVIDERS, Page, STATUS, page};
use crate::url::encode;

/// The maximum number of clusters whose events the overview shows.
const CLUSTERS_WITH_EVENTS: usize = 16;

pub(super) static PAGES: &[Page] = &[
    Page {
        details: overview,
        ..page(
            "/ui/",
            "overview.html",
            &[
                STATUS,
                ("availability", "/api/v1/availability?kind=service&limit=6"),
                ("incidents", "/api/v1/incidents?limit=3"),
            ],
        )
    },
    Page {
        on_request: &[("find", "/api/v1/search?find={find}&limit={limit?}")],
        ..page("/ui/search", "search.html", &[])
    },
];

/// Builds the further API requests of the console's overview page. They fetch the clusters' events, what each site
/// holds, and the data for the getting-started steps.
fn overview(answers: &Value) -> Vec<(String, String)> {
    let status = &answers["status"];
    if status["group"]["leader"].is_null() {
        // Send no follow-up requests while the Raft group has no leader: unlike the status request, they need one.
        return Vec::new();
    }
    let clusters = status["clusters"].as_object().into_iter().flatten();
    let events = clusters.take(CLUSTERS_WITH_EVENTS).filter_map(|(name, _)| {
        let (namespace, cluster) = name.split_once('/')?;
        let path = format!("{}/{}/events", clusters_of(namespace), encode(cluster));
        Some((name.clone(), path))
    });
    let dns = [("services", "/api/v1/dns/services?limit=1"), PROVIDERS, ("whole", "/api/v1/sites")];
    events.chain(dns.map(|(name, path)| (name.to_owned(), path.to_owned()))).collect()
}
