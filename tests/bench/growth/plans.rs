//! One plan over more and more zones of the provider `local`, whose record sets are in the member's memory, too.

use std::path::Path;
use std::pin::pin;
use std::time::{Duration, Instant};

use portolan_tests::{Daemon, Load};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use super::plot::Plot;
use crate::name_servers::Zones;
use crate::queries::serves;
use crate::report::MEBIBYTE;
use crate::verdict::{Verdict, at_most};
use crate::{SETTLE, median, progress};

const SIZES: [u64; 3] = [10_000, 100_000, 1_000_000];
const SETS_PER_ZONE: u64 = 100;
/// No regular round is to fall into a plan.
const CONFIG: &str = "[steering]\ninterval_ms = 600000\n";
const GIVES_UP: Duration = Duration::from_secs(600);
const SAMPLE_EVERY: Duration = Duration::from_millis(20);

pub(super) async fn measure(directory: &Path, verdicts: &mut Vec<Verdict>) -> [Plot; 2] {
    let of = "record sets in zones of 100";
    let mut time = Plot::new("All zones, seconds", of, &SIZES);
    let mut memory = Plot::new("Memory of the member, MiB", of, &SIZES);
    for sets in SIZES {
        progress(&format!("planning {sets} record sets"));
        let home = TempDir::new_in(directory).expect("create the daemon's home");
        let mut daemon = Daemon::new(home.path(), 1)
            .config(CONFIG)
            .with_dns()
            .variable("PORTOLAN_LOG_LEVEL", "warn");
        daemon.start_ready().await;
        let names = Vec::from_iter((0..sets / SETS_PER_ZONE).map(|it| format!("zone-{it}.test")));
        time.add("created", create(&daemon, names.clone()).await);
        let zones = Zones { below: home.path(), names: &names, hosts: SETS_PER_ZONE as usize };
        serves(daemon.dns_address(), &names, zones.hosts).await;
        let knot = zones.at_knot(1).await;
        sleep(SETTLE).await;
        let (resident, mut plans) = (daemon.running().resident_bytes() as f64, vec![]);
        let mut most = resident;
        for _ in 0..3 {
            let (began, client) = (Instant::now(), daemon.client());
            let mut planning = pin!(client.get("/api/v1/dns/plan"));
            let plan = loop {
                most = most.max(daemon.running().resident_bytes() as f64);
                if let Ok(reply) = timeout(SAMPLE_EVERY, &mut planning).await {
                    break reply.body;
                }
            };
            plans.push(began.elapsed().as_secs_f64());
            assert_eq!(plan.matches("as wanted").count() as u64, sets);
        }
        let plan = median(plans.clone());
        let live = daemon.sum("portolan_store_live_bytes", "").await;
        assert!(live > 0.0, "the size of the store is not reported");
        time.add("planned", plan);
        memory.add("resident", resident / MEBIBYTE);
        memory.add("at most, during a plan", most / MEBIBYTE);
        memory.add("documents as text", live / MEBIBYTE);
        let at_knot = knot.process.resident_bytes() as f64;
        memory.add("Knot", at_knot / MEBIBYTE);
        if sets == SIZES[2] {
            let what = "memory of the member that stores and serves them, bytes a set";
            let [ours, knots] = [resident, at_knot].map(|bytes| bytes / sets as f64);
            verdicts.extend([
                at_most(format!("plan of {sets} record sets, s"), 20.0, plan).of_rounds(&plans),
                at_most(what.into(), 600.0, ours).beside([("Knot", knots)]),
            ]);
        }
    }
    [time, memory]
}

/// Returns the seconds until all zones have their record sets.
async fn create(daemon: &Daemon, names: Vec<String>) -> f64 {
    let (began, client, endpoint) = (Instant::now(), daemon.client(), daemon.endpoint());
    let zones = names.len();
    let reply =
        client.put("/api/v1/dns/providers/here", &json!({"plugin": "local", "zones": names})).await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    // Equal addresses would compress better than real ones.
    let record = |it| json!({"name": format!("host-{it}"), "type": "A", "ttl": 300, "values": [any_address()]});
    let put = move |zone| {
        let body = json!({"records": Vec::from_iter((0..SETS_PER_ZONE).map(record))}).to_string();
        endpoint.request("PUT", &format!("/api/v1/dns/zones/{zone}/records"), &body)
    };
    Load::send_all(&daemon.endpoint(), 4, names.into_iter().map(put)).await;
    while client.get("/api/v1/dns/status").await.body.matches("in-sync").count() < zones {
        assert!(began.elapsed() < GIVES_UP, "the zones are not in sync");
        sleep(began.elapsed() / 20).await;
    }
    began.elapsed().as_secs_f64()
}

/// In the network for benchmarks (RFC 2544).
fn any_address() -> String {
    format!("198.18.{}.{}", rand::random::<u8>(), rand::random::<u8>())
}
