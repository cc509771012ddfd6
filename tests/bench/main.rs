//! `make bench`: three members of Portolan against three members of etcd, in one run.
//!
//! Both groups run side by side on loopback and on the same disk, hold the same keys, and take the
//! same operations, sent to the leader by the same load generator, in alternating turns. Each gets them as its own
//! clients send them: etcd over gRPC, with one connection for all, and Portolan as JSON, both over HTTP/2 in the same way
//! and over HTTP/1.1 with a connection for each client. The printed values are medians over the rounds.
//!
//! Beside that: what TLS and tokens cost, how many nodes of sharded clusters one core probes in a second, how
//! DNS steering does with many zones and with a large one, how fast it moves a line, how many requests its
//! providers make of their services, and how many DNS queries the embedded server answers beside BIND, gdnsd, Knot and
//! PowerDNS, and what plugins and watchers cost.
//! `--operations steer` measures one of them alone. The results are written after each part, and one that fails does not
//! stop the others.

#![forbid(unsafe_code)]
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a benchmark that cannot go on says why and stops"
)]

mod counts;
mod disk;
mod everyday;
mod failover;
mod growth;
mod idle;
mod isps;
mod joining;
mod keys;
mod large;
mod line_data;
mod masters;
mod moves;
mod name_servers;
mod outage;
mod packaged;
mod pauses;
mod plugin_calls;
mod plugins;
mod probe;
mod queries;
mod report;
mod resharding;
mod restart;
mod rounds;
mod secure;
mod sentinel;
mod servers;
mod signed;
mod sites;
mod steal;
mod steer;
mod subnet_query;
mod system;
mod targets;
mod vendors;
mod verdict;
mod verify;
mod watch;

use std::borrow::Borrow;
use std::fs;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use futures_util::FutureExt as _;
use portolan_tests::Etcd;

use crate::report::Report;
use crate::system::{Name, Operation};

/// The daemon's, for its parts that run in this process.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Compares Portolan with etcd and says which targets are met.
#[derive(Parser)]
#[command(name = "bench")]
struct Arguments {
    /// Rounds per workload; their median counts.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Measured seconds per round and workload, after a warm-up.
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    /// Numbers of clients.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64, 256])]
    clients: Vec<usize>,
    /// Keys that both groups hold while they are measured.
    #[arg(long, default_value_t = 100_000)]
    keys: u64,
    /// How often each group's leader is killed.
    #[arg(long, default_value_t = 5)]
    failovers: usize,
    /// Keys that a member of Portolan restarts with; 0 leaves the restart out.
    #[arg(long, default_value_t = 1_000_000)]
    restart_keys: u64,
    /// A first look: one round, few keys, one failover.
    #[arg(long)]
    quick: bool,
    /// Which systems are measured; ratios need both.
    #[arg(long, value_delimiter = ',', default_values = ["etcd", "portolan"])]
    systems: Vec<Name>,
    /// What is measured; only `write` and `read` are requests to both groups.
    #[arg(
        long, value_delimiter = ',',
        default_values = [
            "write", "read", "secure", "probe", "steer", "move", "vendor", "large", "query", "plugin", "watch",
            "growth", "isp", "verify", "lines", "everyday", "history", "idle", "sentinel", "sites", "postgres",
            "outage", "servers", "resharding", "counts", "packaged",
        ],
    )]
    operations: Vec<Operation>,
    /// What grows; everything by default.
    #[arg(long, value_delimiter = ',')]
    growth: Vec<growth::Part>,
    /// How long `pause` and `stall` go on.
    #[arg(long, default_value_t = 60)]
    minutes: u64,
    /// How long each writer of `pause` waits between two writes.
    #[arg(long, default_value_t = 0)]
    rest_ms: u64,
    /// The program of the packages, which the part `packaged` compares with the installed one.
    #[arg(long, default_value = "target/packaged/portolan")]
    packaged: PathBuf,
    /// Where data and the results go.
    #[arg(long, default_value = "target/bench")]
    output: PathBuf,
    /// Be the webhook provider that plugins are compared with, at this address.
    #[arg(long, hide = true)]
    webhook: Option<String>,
}

impl Arguments {
    fn parsed() -> Self {
        let mut arguments = Self::parse();
        if arguments.quick {
            arguments.rounds = 1;
            arguments.keys = 10_000;
            arguments.failovers = 1;
            arguments.restart_keys = 100_000;
        }
        arguments
    }

    /// The operations that clients of a group do.
    fn workloads(&self) -> impl Iterator<Item = Operation> {
        let operations = self.operations.iter().copied();
        operations.filter(|operation| matches!(operation, Operation::Write | Operation::Read))
    }

    /// What is measured, in order. The workloads share their groups, so the first one stands for both.
    fn parts(&self) -> impl Iterator<Item = Operation> {
        let mut is_first = true;
        let operations = self.operations.iter().copied();
        operations.filter(move |part| {
            !self.workloads().any(|it| it == *part) || std::mem::take(&mut is_first)
        })
    }

    fn needs_etcd(&self) -> bool {
        let has_workloads = self.workloads().next().is_some();
        let compares =
            |part| matches!(part, &(Operation::Secure | Operation::Watch | Operation::Idle));
        (has_workloads && self.systems.contains(&Name::Etcd))
            || self.operations.iter().any(compares)
    }
}

/// Lets background work (checkpoints, compactions) finish before something else is measured.
const SETTLE: Duration = Duration::from_secs(3);

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> ExitCode {
    // So a debug build checks and lints all of the benchmark, and makes no code of it.
    if cfg!(debug_assertions) {
        eprintln!("the numbers of a debug build would mean nothing: use `make bench`");
        return ExitCode::FAILURE;
    }
    let arguments = Arguments::parsed();
    if let Some(address) = &arguments.webhook {
        plugin_calls::serve_webhook(address).await;
        return ExitCode::SUCCESS;
    }
    fs::create_dir_all(&arguments.output).expect("create the output directory");
    let directory = arguments.output.canonicalize().expect("the output directory's path");

    progress("measuring the disk");
    let etcd_version = arguments.needs_etcd().then(Etcd::version);
    let mut report = Report::new(arguments.keys, etcd_version, disk::measure(&directory));
    for part in arguments.parts() {
        let measured = measure(part, &directory, &arguments, &mut report);
        // The panic has said why. What the part had started has ended with it.
        if AssertUnwindSafe(measured).catch_unwind().await.is_err() {
            report.failed.push(part);
        }
        report.write(&directory);
    }
    report.print();
    println!("written to {}", directory.display());
    ExitCode::from(u8::from(!report.failed.is_empty()))
}

/// Adds one part to the report.
async fn measure(part: Operation, directory: &Path, arguments: &Arguments, report: &mut Report) {
    progress(&format!("the part {part}"));
    let (others, quick) = (&mut report.others, arguments.quick);
    match part {
        Operation::Write | Operation::Read => keys::measure(directory, arguments, report).await,
        Operation::Probe => report.probe = Some(probe::measure(directory).await),
        Operation::Steer => report.steer = steer::measure(directory).await,
        Operation::Move => report.moves = moves::measure(directory).await,
        Operation::Vendor => report.vendors = vendors::measure(directory).await,
        Operation::Large => report.large = Some(large::measure(directory).await),
        Operation::Query => {
            report.queries = queries::measure(directory).await;
            others.push(signed::measure(directory).await);
        }
        Operation::Secure => report.secure = Some(secure::measure(directory, arguments).await),
        Operation::Plugin => report.plugins = Some(plugins::measure(directory).await),
        Operation::Watch => report.watch = watch::measure(directory, arguments, others).await,
        Operation::Growth => report.growth = Some(growth::measure(directory, arguments).await),
        Operation::Isp => others.extend(isps::measure().await),
        Operation::Verify => others.push(verify::measure(directory).await),
        Operation::Lines => others.extend(line_data::measure(directory, quick).await),
        Operation::Everyday => others.extend(everyday::measure(directory, quick).await),
        Operation::History => others.extend(everyday::history::measure(directory, quick).await),
        Operation::Idle => others.extend(idle::measure(directory).await),
        Operation::Sentinel => others.extend(sentinel::measure(directory, quick).await),
        Operation::Postgres => others.push(sites::postgres::measure(directory, quick).await),
        Operation::Sites => others.extend(sites::measure(directory, quick).await),
        Operation::Outage => others.extend(outage::measure(directory, quick).await),
        Operation::Servers => others.extend(servers::measure(directory, quick).await),
        Operation::Resharding => others.extend(resharding::measure(quick, arguments.rounds).await),
        Operation::Counts => others.extend(counts::measure(directory).await),
        Operation::Packaged => others.extend(packaged::measure(directory, arguments).await),
        Operation::Stall => {
            others.extend(outage::stalls::measure(directory, arguments.minutes).await)
        }
        Operation::Pause => others.push(pauses::measure(directory, arguments).await),
    }
}

/// A line on stderr, so that stdout holds the tables alone.
fn progress(doing: &str) {
    eprintln!("… {doing}");
}

/// Whether this process may make network namespaces. If not, it says that a part is left out.
fn may_make_networks(part: &str) -> bool {
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        progress(&format!("leaving out {part}, which needs root"));
    }
    is_root
}

/// Waits for up to a second, so that a failure comes at any point between two probes.
async fn any_moment() {
    tokio::time::sleep(Duration::from_secs_f64(rand::random())).await;
}

/// The middle one of the values.
fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    match values.len() {
        0 => f64::NAN,
        count if count % 2 == 1 => values[count / 2],
        count => f64::midpoint(values[count / 2 - 1], values[count / 2]),
    }
}

fn largest(values: impl IntoIterator<Item: Borrow<f64>>) -> f64 {
    values.into_iter().map(|it| *it.borrow()).fold(0.0, f64::max)
}
