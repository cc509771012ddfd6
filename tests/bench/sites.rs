//! Whole sites: an evacuation under writers, and the forecast for a large installation.
//!
//! Three members with default options run on loopback: one at each site, and a witness.

mod evacuation;
mod forecast;
pub(crate) mod postgres;

use std::path::Path;

use futures_util::{StreamExt as _, stream};
use portolan_tests::{Setup, TwoSites, lacks_kvrocks};
use serde_json::Value;

use crate::verdict::Verdict;

/// Seconds.
const TTL: u64 = 5;
/// How many services or clusters are created at a time.
const AT_ONCE: usize = 8;

pub(crate) async fn measure(directory: &Path, is_quick: bool) -> Vec<Verdict> {
    let setup = Setup { dns: true, below: Some(directory.to_owned()), ..Setup::default() };
    let mut verdicts = vec![];
    if !lacks_kvrocks() {
        verdicts.extend(evacuation::measure(setup.clone(), is_quick).await);
    }
    verdicts.push(forecast::measure(setup, is_quick).await);
    verdicts
}

/// Sets a service for each name.
async fn steer_all(sites: &TwoSites, names: impl IntoIterator<Item = &String>) {
    let names = stream::iter(names);
    names.for_each_concurrent(AT_ONCE, |name| sites.steer(name, TTL, None)).await;
}

/// How many lines of services a forecast moves, and how many masters.
fn moves(forecast: &Value) -> (usize, usize) {
    let list = |field: &str| forecast[field].as_array().expect("a list").iter();
    let lines: u64 = list("lines").filter_map(|it| it["count"].as_u64()).sum();
    (lines as usize, list("masters").len())
}
