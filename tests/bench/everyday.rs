//! Everyday work in a large installation: each page of the console, one record's change, and `portolan diff`.
//!
//! One member serves the zones with its provider `local`. The services are in the large zone, which is the worst case.
//! A client on loopback takes the times, so they are a little longer than those at the server.

pub(crate) mod crawl;
pub(crate) mod history;
mod installation;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use portolan_tests::{Daemon, PATIENCE, binary, dig};
use serde_json::json;
use tempfile::TempDir;

use self::installation::{Installation, LARGE, SMALL, SMALL_SETS, put};
use crate::verdict::{Verdict, at_most, number};
use crate::{median, progress};

const REQUEST_GOAL_MS: f64 = 200.0;
const DIFF_GOAL_S: f64 = 3.0;
const CHANGES: usize = 9;
const DIFFS: usize = 3;

/// Pages that no link leads to, but a form: searches and filters that match much, little and nothing.
const FILTERED: [&str; 10] = [
    "/ui/search?find=host",
    "/ui/search?find=10.0.1.7",
    "/ui/search?find=nowhere",
    "/ui/dns?find=shop-1",
    "/ui/dns/zone?zone=large.test&find=10.0.1.7",
    "/ui/dns/zone?zone=large.test&find=host",
    "/ui/dns/zone?zone=large.test&type=TXT",
    "/ui/dns/line-lookup?address=203.0.113.7",
    "/ui/audit?find=nowhere",
    "/v1/status",
];

/// The pages that grow with the number of troubles.
const TROUBLED: [&str; 3] = ["/ui/", "/ui/dns", "/ui/dns/health"];

/// `is_quick` chooses a size that a debug build can carry.
pub(crate) async fn measure(directory: &Path, is_quick: bool) -> Vec<Verdict> {
    let (sets, services) = if is_quick { (1_000, 40) } else { (100_000, 2_000) };
    progress(&format!("loading {sets} record sets and {services} services"));
    let home = TempDir::new_in(directory).expect("create the daemon's home");
    let mut installation = Installation::load(home.path(), sets, services).await;
    let (daemon, mut verdicts) = (&installation.daemon, Vec::new());
    let client = daemon.client();

    progress("opening the console's pages");
    for (path, page) in crawl::slowest_by_path(&client, &FILTERED).await {
        println!("everyday: {:>6} ms  {}", number(page.ms), page.address);
        let verdict = at_most(format!("the page `{path}`, ms"), REQUEST_GOAL_MS, page.ms);
        verdicts.push(verdict.of_rounds(&page.rounds));
    }

    progress("changing one record");
    let (large, large_seen) = change(daemon, LARGE).await;
    let (small, small_seen) = change(daemon, SMALL).await;
    let (large_ms, small_ms) = (median(large.clone()), median(small));
    println!(
        "everyday: a change takes {} ms among {sets} record sets and {} ms among {SMALL_SETS}, a ratio of {}; \
         `dig` gets it after {} and {} ms",
        number(large_ms),
        number(small_ms),
        number(large_ms / small_ms),
        number(median(large_seen)),
        number(median(small_seen)),
    );
    let what = format!("changing one of {sets} record sets, ms");
    verdicts.push(at_most(what, REQUEST_GOAL_MS, large_ms).of_rounds(&large));

    progress("comparing the export");
    let diffs = diff(daemon, &home.path().join("portolan.yaml"));
    let what = format!("`portolan diff` of {sets} record sets and {services} services, s");
    verdicts.push(at_most(what, DIFF_GOAL_S, median(diffs.clone())).of_rounds(&diffs));

    progress("opening pages while a site is down");
    installation.lose_a_site().await;
    for path in TROUBLED {
        let (page, _) = crawl::open(&client, path, "zh").await;
        let what = format!("the page `{path}` while a site is down, in Chinese, ms");
        verdicts.push(at_most(what, REQUEST_GOAL_MS, page.ms).of_rounds(&page.rounds));
    }
    verdicts
}

/// Milliseconds of each change until its answer, and until a DNS client gets it.
async fn change(daemon: &Daemon, zone: &str) -> (Vec<f64>, Vec<f64>) {
    let (client, mut answered, mut seen) = (daemon.client(), Vec::new(), Vec::new());
    for number in 0..CHANGES {
        let address = format!("198.51.100.{number}");
        let path = format!("/api/v1/dns/zones/{zone}/record-sets/host-{number}/A");
        let began = Instant::now();
        put(&client, &path, &json!({"ttl": 300, "values": [address]})).await;
        answered.push(began.elapsed().as_secs_f64() * 1e3);
        let name = format!("host-{number}.{zone}");
        while dig(daemon.dns_address(), &name, "A") != [address.as_str()] {
            assert!(began.elapsed() < PATIENCE, "{name} does not change");
        }
        seen.push(began.elapsed().as_secs_f64() * 1e3);
    }
    (answered, seen)
}

/// Seconds of each `portolan diff` on what `portolan export` has printed. Drift would be an exit code.
fn diff(daemon: &Daemon, file: &Path) -> Vec<f64> {
    let run = |arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.args(arguments).args(["--server", &daemon.address()]);
        let output = command.output().expect("run portolan");
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{arguments:?}: {complaint}");
        output.stdout
    };
    let export = String::from_utf8(run(&["export"])).expect("text");
    assert!(export.contains("host-999") && export.contains("shop-39"));
    fs::write(file, export).expect("write the export");
    let once = |_| {
        let began = Instant::now();
        run(&["diff", &file.to_string_lossy()]);
        began.elapsed().as_secs_f64()
    };
    (0..DIFFS).map(once).collect()
}
