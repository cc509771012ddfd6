//! Under mixed work that leaves the same data behind, memory, descriptors and disk level off.

use std::time::{Duration, Instant};
use std::{env, fs};

use futures_util::future::join_all;
use portolan_tests::{Client, Cluster, Daemon, KeyWatch, Setup, bytes_on_disk};
use serde_json::json;
use tokio::time::sleep;

use super::{MIB, inputs, put};
use crate::dns::{bind, want};

const PARTS: u32 = 6;

/// Keys, leases, lists, watches, records, backups and refused requests.
async fn work(client: &Client, turn: usize) {
    let from = put(client, "large", MIB / 2).await.json()["revision"].to_string();
    let small =
        (0..20).map(async |it| put(client, &format!("k/{}", (20 * turn + it) % 2_000), 200).await);
    join_all(small).await;
    let lease = client.post("/api/v1/leases", &json!({"ttl_s": 5})).await.json();
    put(client, &format!("leased/{turn}?lease={}", lease["id"].as_str().unwrap_or_default()), 10)
        .await;
    if let Ok(mut watch) = KeyWatch::open(client.address(), "k/", &from).await {
        let _ = watch.next().await;
    }
    client.get("/api/v1/kv?prefix=k/&limit=500").await;
    if turn.is_multiple_of(20) {
        let value = format!("192.0.2.{}", turn / 20 % 250);
        let set = |it| json!({"name": format!("h{it}"), "type": "A", "ttl": 60, "values": [value]});
        want(client, "example.com", (0..20).map(set).collect()).await;
        for path in ["/api/v1/status", "/api/v1/snapshot", "/read-all", "/metrics"] {
            let _ = client.send("GET", path, &[], "").await;
        }
        let _ =
            client.send("POST", "/api/v1/desired-state/diff", &[], inputs::nested_objects()).await;
    }
}

/// MiB of memory that no file backs, descriptors, and MiB on disk.
fn usage(member: &Daemon) -> [usize; 3] {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", member.running().id())).unwrap().count();
    let [memory, disk] = [member.running().anonymous_bytes(), bytes_on_disk(member.data())];
    [memory as usize / MIB, descriptors, disk as usize / MIB]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "it takes an hour: `make faults PART=soak SECONDS=3600`"]
async fn memory_descriptors_and_disk_level_off() {
    let seconds = env::var("PORTOLAN_FAULTS_SECONDS").map_or(3_600, |it| it.parse().unwrap());
    let setup = Setup { dns: true, ..Setup::default() };
    let cluster = Cluster::start_with(setup).await;
    bind(&cluster.client(0), "here", &json!({"plugin": "local", "zones": ["example.com"]})).await;
    let (mut turn, mut peaks) = (0, Vec::new());
    for part in 1..=PARTS {
        let (end, mut peak) = (Instant::now() + Duration::from_secs(seconds) / PARTS, [0; 3]);
        while Instant::now() < end {
            turn += 1;
            work(&cluster.client(turn % 3), turn).await;
            for now in cluster.members.iter().map(usage) {
                peak = [0, 1, 2].map(|it| peak[it].max(now[it]));
            }
            sleep(Duration::from_millis(500)).await;
        }
        let [memory, descriptors, disk] = peak;
        eprintln!(
            "part {part}, {turn} turns: at most {memory} MiB of memory, {descriptors} descriptors, {disk} MiB on disk"
        );
        peaks.push(peak);
    }
    // The histories fill in the first parts.
    let (early, late) = peaks.split_at(peaks.len() / 2);
    for (index, what) in ["memory", "descriptors", "disk"].iter().enumerate() {
        let [early, late] =
            [early, late].map(|parts| parts.iter().map(|it| it[index]).max().unwrap());
        assert!(late <= early + early / 5 + 8, "{what} grows from {early} to {late}");
    }
}
