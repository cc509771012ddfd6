//! What watchers cost the writers: the same writes to a large store, in turns with and without them.
//!
//! All watchers have one prefix and are at the leader. They read on the cores of the members.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use portolan_tests::{Cluster, KeyWatch, Load, Setup};
use serde::Serialize;
use tokio::io::AsyncBufReadExt as _;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;

use crate::steal::undisturbed;
use crate::system::{Operation, System};
use crate::{Arguments, SETTLE, median, progress};

const CLIENTS: usize = 64;
const WARM_UP: Duration = Duration::from_secs(1);
/// The number of watchers, and the share of all writes that they get, as a power of ten.
const CASES: [(usize, u32); 5] = [(1_000, 3), (1_000, 2), (1_000, 1), (1_000, 0), (10_000, 3)];

/// One case, with a value for each round.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Watched {
    keys: u64,
    watchers: usize,
    percent_of_writes: f64,
    writes_alone_per_s: Vec<f64>,
    writes_watched_per_s: Vec<f64>,
    delivered_mb_per_s: Vec<f64>,
    /// Watchers whose stream has ended, in all rounds.
    cut_off: usize,
}

pub(crate) async fn measure(directory: &Path, arguments: &Arguments) -> Vec<Watched> {
    let digits = if arguments.quick { 4 } else { 6 };
    let keys = 10_u64.pow(digits);
    let (system, addresses) = group_for_watchers(directory).await;
    progress(&format!("loading {keys} keys for watchers"));
    system.load(0..keys).await;
    sleep(SETTLE).await;
    let time = Duration::from_secs_f64(arguments.seconds);
    let mut all = vec![];
    for (watchers, rarity) in CASES {
        let percent_of_writes = 100.0 / f64::from(10_u32.pow(rarity));
        progress(&format!(
            "{watchers} watchers of {percent_of_writes} % of the writes"
        ));
        // Keys are `key-` and 16 digits.
        let prefix = format!("key-{}", "0".repeat((16 - digits + rarity) as usize));
        let mut case = Watched {
            keys,
            watchers,
            percent_of_writes,
            ..Watched::default()
        };
        for _ in 0..arguments.rounds {
            let leader = system.leader().await;
            let endpoint = system.endpoint(leader);
            let make = system.requests(Operation::Write, &endpoint);
            let load = Load::new(&endpoint, CLIENTS, move |rng| make(rng.below(keys)));
            let write = || block_in_place(|| load.measure(WARM_UP, time, || 0.0)).per_second();
            case.writes_alone_per_s.push(undisturbed(write));
            let (mut readers, bytes) = watch(&addresses[leader], &prefix, watchers).await;
            let (writes, sent) = undisturbed(|| (write(), bytes.swap(0, Ordering::Relaxed)));
            case.writes_watched_per_s.push(writes);
            let megabytes = sent as f64 / 1e6;
            case.delivered_mb_per_s
                .push(megabytes / (WARM_UP + time).as_secs_f64());
            case.cut_off += std::iter::from_fn(|| readers.try_join_next()).count();
            readers.shutdown().await;
            sleep(WARM_UP).await;
        }
        all.push(case);
    }
    all
}

/// A group that admits enough streams, and the addresses of its members.
pub(crate) async fn group_for_watchers(directory: &Path) -> (System, Vec<String>) {
    let setup = Setup {
        config: "[access.limits]\nstreams = 20000\n".to_owned(),
        below: Some(directory.to_owned()),
        ..Setup::default()
    };
    let cluster = Cluster::start_with(setup).await;
    let addresses = cluster.addresses();
    (System::Portolan(cluster), addresses)
}

/// Watchers that count the bytes that they get.
pub(crate) async fn watch(
    address: &str,
    prefix: &str,
    count: usize,
) -> (JoinSet<()>, Arc<AtomicU64>) {
    let (mut readers, bytes) = (JoinSet::new(), Arc::new(AtomicU64::new(0)));
    for _ in 0..count {
        let opened = KeyWatch::open(address, prefix, "").await;
        let KeyWatch { status, mut body } = opened.expect("a watch; is `ulimit -n` high enough?");
        assert_eq!(status, 200);
        let bytes = Arc::clone(&bytes);
        readers.spawn(async move {
            while let Ok(read @ 1..) = body.fill_buf().await.map(<[u8]>::len) {
                body.consume(read);
                bytes.fetch_add(read as u64, Ordering::Relaxed);
            }
        });
    }
    (readers, bytes)
}

pub(crate) fn print(all: &[Watched]) {
    let Some(first) = all.first() else { return };
    println!(
        "\nWrites of {CLIENTS} clients to {} keys, beside watchers of one prefix (target: 0.8)",
        first.keys
    );
    println!("watchers  their share   alone/s  watched/s  ratio (least, most)  sent MB/s  cut off");
    for case in all {
        let rounds = case
            .writes_watched_per_s
            .iter()
            .zip(&case.writes_alone_per_s);
        let ratios = rounds.map(|(watched, alone)| watched / alone);
        println!(
            "{:8} {:10} % {:9.0} {:10.0} {:6.2} ({:5.2}, {:4.2}) {:10.0} {:8}",
            case.watchers,
            case.percent_of_writes,
            median(case.writes_alone_per_s.clone()),
            median(case.writes_watched_per_s.clone()),
            median(ratios.clone().collect()),
            ratios.clone().fold(f64::INFINITY, f64::min),
            ratios.fold(0.0, f64::max),
            median(case.delivered_mb_per_s.clone()),
            case.cut_off,
        );
    }
}
