//! What watchers cost the writers: the same writes, in turns with and without them.
//!
//! All watchers have one prefix and are at the leader. They read on the cores of the members, and neither decompress
//! nor parse what they get.

mod bare;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use portolan_tests::{Cluster, Connection, Etcd, KeyWatch, Load, Rng, Setup};
use serde::Serialize;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;

use crate::steal::undisturbed;
use crate::system::{Name, Operation, System, VALUE_BYTES};
use crate::verdict::{Verdict, figure, ratios};
use crate::{Arguments, SETTLE, median, progress};

const KEYS: u64 = 100_000;
const CLIENTS: usize = 64;
const WARM_UP: Duration = Duration::from_secs(1);
/// The number of watchers, and the share of all writes that they get, as a power of ten.
const CASES: [(usize, u32); 3] = [(1_000, 2), (1_000, 1), (10_000, 3)];
/// The case that etcd is measured in, too.
const OF_ALL: (usize, u32) = (1_000, 0);

#[derive(Clone, Copy)]
enum Encoding {
    Plain,
    Gzip,
}

/// One case, with a value for each round.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Watched {
    system: &'static str,
    keys: u64,
    watchers: usize,
    percent_of_writes: f64,
    writes_alone_per_s: Vec<f64>,
    writes_watched_per_s: Vec<f64>,
    delivered_mb_per_s: Vec<f64>,
    /// Watchers whose stream has ended, in all rounds.
    cut_off: usize,
}

impl Watched {
    /// The writes beside the watchers ÷ those without, round by round.
    fn shares(&self) -> Vec<f64> {
        ratios(&self.writes_watched_per_s, &self.writes_alone_per_s)
    }
}

pub(crate) async fn measure(
    directory: &Path,
    arguments: &Arguments,
    verdicts: &mut Vec<Verdict>,
) -> Vec<Watched> {
    let (ours, mut all) = (group_for_watchers(directory).await, vec![]);
    progress("loading keys for watchers");
    ours.load(0..KEYS).await;
    sleep(SETTLE).await;
    for case in CASES {
        all.push(in_turns(&ours, case, Encoding::Plain, arguments).await);
    }
    let plain = in_turns(&ours, OF_ALL, Encoding::Plain, arguments).await;
    let gzip = in_turns(&ours, OF_ALL, Encoding::Gzip, arguments).await;
    drop(ours);
    let bound =
        bare::megabytes_per_second(OF_ALL.0, Duration::from_secs_f64(arguments.seconds)).await;
    println!("a bare sender to {} readers: {bound:.0} MB/s", OF_ALL.0);

    let etcd = System::start(Name::Etcd, false, directory).await;
    etcd.load(0..KEYS).await;
    let rival = in_turns(&etcd, OF_ALL, Encoding::Plain, arguments).await;
    for (case, how) in [(&plain, ""), (&gzip, ", gzip")] {
        let what = format!("writes beside {} watchers of all of them ÷ without{how}", OF_ALL.0);
        let verdict = figure(what, median(case.shares())).of_rounds(&case.shares());
        verdicts.push(verdict.beside([(rival.system, median(rival.shares()))]));
    }
    all.extend([plain, gzip, rival]);
    all
}

async fn in_turns(
    system: &System,
    (watchers, rarity): (usize, u32),
    encoding: Encoding,
    arguments: &Arguments,
) -> Watched {
    let time = Duration::from_secs_f64(arguments.seconds);
    let percent_of_writes = 100.0 / f64::from(10_u32.pow(rarity));
    progress(&format!("{watchers} watchers of {percent_of_writes} % of the writes"));
    // Keys are `key-` and 16 digits.
    let prefix = format!("key-{}", "0".repeat((16 - KEYS.ilog10() + rarity) as usize));
    let (name, prefix) = match encoding {
        Encoding::Plain => (system.name(), prefix),
        Encoding::Gzip => ("gzip", prefix + "&gzip=true"),
    };
    let mut case =
        Watched { system: name, keys: KEYS, watchers, percent_of_writes, ..Watched::default() };
    for _ in 0..arguments.rounds {
        let endpoint = system.endpoint(system.leader().await);
        let make = system.requests(Operation::Write, &endpoint);
        let load = Load::new(&endpoint, CLIENTS, move |rng| match encoding {
            Encoding::Plain => make(rng.below(KEYS)),
            Encoding::Gzip => with_random_value(make(rng.below(KEYS)), rng),
        });
        let write = || block_in_place(|| load.measure(WARM_UP, time, || 0.0)).per_second();
        case.writes_alone_per_s.push(undisturbed(write));
        let (mut readers, bytes) = watch(system, &prefix, watchers).await;
        let (writes, sent) = undisturbed(|| (write(), bytes.swap(0, Ordering::Relaxed)));
        case.writes_watched_per_s.push(writes);
        let megabytes = sent as f64 / 1e6;
        case.delivered_mb_per_s.push(megabytes / (WARM_UP + time).as_secs_f64());
        case.cut_off += std::iter::from_fn(|| readers.try_join_next()).count();
        readers.shutdown().await;
        sleep(WARM_UP).await;
    }
    case
}

/// Fills the value of a write with hexadecimal digits, which no compressor more than halves.
fn with_random_value(mut request: Vec<u8>, rng: &mut Rng) -> Vec<u8> {
    let end = request.len() - r#""}}"#.len();
    request[end - VALUE_BYTES..end].fill_with(|| b"0123456789abcdef"[rng.below(16) as usize]);
    request
}

/// A group that admits enough streams.
pub(crate) async fn group_for_watchers(directory: &Path) -> System {
    let setup = Setup {
        config: "[access.limits]\nstreams = 20000\n".to_owned(),
        below: Some(directory.to_owned()),
        ..Setup::default()
    };
    System::Portolan(Cluster::start_with(setup).await)
}

/// Watchers at the leader, each with a connection of its own, that count the bytes that they get.
pub(crate) async fn watch(
    system: &System,
    prefix: &str,
    count: usize,
) -> (JoinSet<()>, Arc<AtomicU64>) {
    const OPENS: &str = "a watch; is `ulimit -n` high enough?";
    let (mut readers, bytes) = (JoinSet::new(), Arc::new(AtomicU64::new(0)));
    let leader = system.leader().await;
    for _ in 0..count {
        let bytes = Arc::clone(&bytes);
        match system {
            System::Portolan(cluster) => {
                let opened = KeyWatch::open(&cluster.members[leader].address(), prefix, "").await;
                let KeyWatch { status, body } = opened.expect(OPENS);
                assert_eq!(status, 200);
                readers.spawn(count_bytes(body, bytes))
            }
            System::Etcd(etcd) => {
                let connection = Connection::open(&etcd.endpoint(leader)).await.expect(OPENS);
                let mut replies =
                    connection.stream(&Etcd::watch_request(prefix)).await.expect(OPENS);
                readers.spawn(async move {
                    while let Some(data) = replies.next().await {
                        bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
                    }
                })
            }
        };
    }
    (readers, bytes)
}

async fn count_bytes(mut reader: impl AsyncBufRead + Unpin, bytes: Arc<AtomicU64>) {
    while let Ok(read @ 1..) = reader.fill_buf().await.map(<[u8]>::len) {
        reader.consume(read);
        bytes.fetch_add(read as u64, Ordering::Relaxed);
    }
}

pub(crate) fn print(all: &[Watched]) {
    let Some(first) = all.first() else { return };
    println!("\nWrites of {CLIENTS} clients to {} keys, beside watchers of one prefix", first.keys);
    println!(
        "         watchers  their share   alone/s  watched/s  ratio (least, most)  sent MB/s  cut off"
    );
    for case in all {
        let ratios = case.shares().into_iter();
        println!(
            "{:8} {:8} {:10} % {:9.0} {:10.0} {:6.2} ({:5.2}, {:4.2}) {:10.0} {:8}",
            case.system,
            case.watchers,
            case.percent_of_writes,
            median(case.writes_alone_per_s.clone()),
            median(case.writes_watched_per_s.clone()),
            median(ratios.clone().collect()),
            ratios.clone().fold(f64::INFINITY, f64::min),
            crate::largest(ratios),
            median(case.delivered_mb_per_s.clone()),
            case.cut_off,
        );
    }
}
