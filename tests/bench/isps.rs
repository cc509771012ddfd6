//! How fast one line leaves a site that its ISP no longer reaches. All packets between the two are lost, so each probe
//! takes its whole timeout.

use std::os::unix::fs::MetadataExt as _;

use portolan_tests::{Isp, Isps};
use serde_json::{Value, json};

use crate::verdict::{Verdict, at_most};
use crate::{any_moment, median, progress};

const CUTS: usize = 9;
const GOAL_MS: f64 = 3_000.0;

/// None without the right to make network namespaces.
pub(crate) async fn measure() -> Option<Verdict> {
    if !std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0) {
        println!("isps: left out, because network namespaces need root");
        return None;
    }
    progress("cutting ISPs from sites");
    let slowest_ms =
        cut_in_turn("a check each 500 ms with a timeout of 400 ms", Isps::brisk()).await;
    cut_in_turn("the default check", json!({})).await;
    let what = "ISP cut from a site → its line moved, with a timeout of 400 ms: slowest, ms";
    Some(at_most(what.to_owned(), GOAL_MS, slowest_ms))
}

/// Prints how long the moves take with a check of this pace. Returns the longest time.
async fn cut_in_turn(check: &str, pace: Value) -> f64 {
    let isps = Isps::start().await;
    isps.steer(pace).await;
    let (mut moved_ms, mut resolved_ms) = (vec![], vec![]);
    for isp in Isp::ALL.into_iter().cycle().take(CUTS) {
        any_moment().await;
        let [moved, resolved] = isps.time_a_cut(isp).await;
        moved_ms.push(moved.as_secs_f64() * 1e3);
        resolved_ms.push(resolved.as_secs_f64() * 1e3);
        isps.mend(isp, &isp.sites()[..1]);
        isps.all_is_well().await;
    }
    let slowest_ms = moved_ms.iter().copied().fold(0.0, f64::max);
    println!(
        "isps: with {check}, a line moves after {:.0} ms (median of {CUTS}; at most {slowest_ms:.0} ms), and Unbound \
         answers so after {:.0} ms with a TTL of 1 s",
        median(moved_ms),
        median(resolved_ms)
    );
    slowest_ms
}
