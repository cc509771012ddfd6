//! The page that imports and exports the records of a zone.

use serde_json::Value;

use super::{Page, page};
use crate::url::encode;

pub(super) static PAGES: &[Page] = &[Page {
    details: proposals,
    ..page(
        "/ui/dns/import",
        "dns/import.html",
        &[("records", "/api/v1/dns/zones/{zone}/record-sets?limit=1")],
    )
}];

/// After a zone file is imported, requests the zone's DNS names that could become services (names whose records follow
/// health checks).
fn proposals(answers: &Value) -> Vec<(String, String)> {
    let zone = answers["records"]["zone"].as_str();
    let zone = zone.filter(|_| answers["result"]["dry_run"] == false);
    let path = zone.map(|zone| format!("/api/v1/dns/zones/{}/proposals", encode(zone)));
    Vec::from_iter(path.map(|path| ("proposals".to_owned(), path)))
}
