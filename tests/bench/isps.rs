//! How fast one line leaves a site that its ISP no longer reaches. All packets between the two are lost, so each probe
//! takes its whole timeout.

use portolan_tests::{Isp, Isps};
use serde_json::json;

use crate::verdict::{Verdict, at_most};
use crate::{any_moment, largest, may_make_networks, median, progress};

const CUTS: usize = 9;
const GOAL_MS: f64 = 3_000.0;

/// None without the right to make network namespaces.
pub(crate) async fn measure() -> Option<Verdict> {
    if !may_make_networks("isp") {
        return None;
    }
    progress("cutting ISPs from sites");
    let moved_ms = cut_in_turn().await;
    let what = "ISP cut from a site → its line moved, with the default check: slowest, ms";
    let slowest_ms = largest(&moved_ms);
    Some(at_most(what.to_owned(), GOAL_MS, slowest_ms).of_rounds(&moved_ms))
}

/// How long each move takes. It also prints when a resolver follows.
async fn cut_in_turn() -> Vec<f64> {
    let isps = Isps::start().await;
    isps.steer(json!({})).await;
    let (mut moved_ms, mut resolved_ms) = (vec![], vec![]);
    for isp in Isp::ALL.into_iter().cycle().take(CUTS) {
        any_moment().await;
        let [moved, resolved] = isps.time_a_cut(isp).await;
        moved_ms.push(moved.as_secs_f64() * 1e3);
        resolved_ms.push(resolved.as_secs_f64() * 1e3);
        isps.mend(isp, &isp.sites()[..1]);
        isps.all_is_well().await;
    }
    println!("isp: Unbound follows after {:.0} ms, with a TTL of 1 s", median(resolved_ms));
    moved_ms
}
