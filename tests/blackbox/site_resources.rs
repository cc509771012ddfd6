//! What plugins move with a site: PostgreSQL under a real Patroni, servers with three URLs, and plugins that misbehave.

mod hooks;
mod postgres;
mod three_urls;
mod wayward;

use portolan_tests::TwoSites;
use serde_json::Value;

use crate::access::{Ran, ran};
use crate::sites::items;

/// Runs a command at the last member, which stands at neither site.
pub(crate) async fn portolan(sites: &TwoSites, line: &str) -> Ran {
    let server = format!("http://{}", sites.portolan.group.members.last().unwrap().address());
    ran(line, &[("PORTOLAN_SERVER", &server)]).await
}

/// Waits until the forecast for the loss of the east has a dependency in this state that says these words.
async fn forecast_has(sites: &TwoSites, state: &str, words: &str) {
    let is_it =
        |it: &Value| it["state"] == state && it["message"].as_str().unwrap().contains(words);
    let forecast =
        sites.until(words, "sites/east/check", |it| items(&it["dependencies"]).any(is_it)).await;
    assert!(state == "proven" || items(&forecast["risks"]).next().is_some());
}

/// Waits until the status has a trouble of this kind that says these words.
async fn has_trouble(sites: &TwoSites, kind: &str, words: &str) {
    let is_it = |it: &Value| it["kind"] == kind && it["message"].as_str().unwrap().contains(words);
    sites.until(words, "status", |it| items(&it["troubles"]).any(is_it)).await;
}
