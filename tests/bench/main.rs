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
//! `--operations steer` measures one of them alone.

#![forbid(unsafe_code)]
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a benchmark that cannot go on says why and stops"
)]

mod disk;
mod everyday;
mod failover;
mod growth;
mod idle;
mod isps;
mod joining;
mod large;
mod line_data;
mod masters;
mod moves;
mod name_servers;
mod pauses;
mod plugin_calls;
mod plugins;
mod probe;
mod queries;
mod report;
mod restart;
mod rounds;
mod secure;
mod sentinel;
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

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use portolan_tests::{Etcd, Process};

use crate::report::{Memory, Report};
use crate::system::{Name, Operation, System};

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
    #[arg(long, default_value_t = 5.0)]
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
    /// A first look: one short round, few keys, one failover.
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
            "growth", "isp", "verify", "lines", "everyday", "idle", "sentinel", "sites",
        ],
    )]
    operations: Vec<Operation>,
    /// What grows; everything by default.
    #[arg(long, value_delimiter = ',')]
    growth: Vec<growth::Part>,
    /// How long `pause` goes on.
    #[arg(long, default_value_t = 60)]
    minutes: u64,
    /// How long each writer of `pause` waits between two writes.
    #[arg(long, default_value_t = 0)]
    rest_ms: u64,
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
            arguments.seconds = 2.0;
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

    fn needs_etcd(&self) -> bool {
        let has_workloads = self.workloads().next().is_some();
        (has_workloads && self.systems.contains(&Name::Etcd))
            || self.operations.contains(&Operation::Secure)
            || self.operations.contains(&Operation::Watch)
    }
}

/// Lets background work (checkpoints, compactions) finish before something else is measured.
const SETTLE: Duration = Duration::from_secs(3);

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() {
    if cfg!(debug_assertions) {
        eprintln!("note: this is a debug build; its numbers mean nothing. Use `make bench`.");
    }
    let arguments = Arguments::parsed();
    if let Some(address) = &arguments.webhook {
        return plugin_calls::serve_webhook(address).await;
    }
    fs::create_dir_all(&arguments.output).expect("create the output directory");
    let directory = arguments
        .output
        .canonicalize()
        .expect("the output directory's path");

    let etcd_version = arguments.needs_etcd().then(Etcd::version);

    progress("measuring the disk");
    let disk = disk::measure(&directory);

    let probe = if arguments.operations.contains(&Operation::Probe) {
        progress("probing twins");
        Some(probe::measure(&directory).await)
    } else {
        None
    };

    let steer = if arguments.operations.contains(&Operation::Steer) {
        progress("steering many zones");
        steer::measure(&directory).await
    } else {
        vec![]
    };

    let moves = if arguments.operations.contains(&Operation::Move) {
        progress("moving lines");
        moves::measure(&directory).await
    } else {
        vec![]
    };

    let vendors = if arguments.operations.contains(&Operation::Vendor) {
        vendors::measure(&directory).await
    } else {
        vec![]
    };

    let large = if arguments.operations.contains(&Operation::Large) {
        progress("steering one large zone");
        Some(large::measure(&directory).await)
    } else {
        None
    };

    let queries = if arguments.operations.contains(&Operation::Query) {
        progress("asking nameservers");
        queries::measure(&directory).await
    } else {
        vec![]
    };

    let secure = if arguments.operations.contains(&Operation::Secure) {
        Some(secure::measure(&directory, &arguments).await)
    } else {
        None
    };

    let plugins = if arguments.operations.contains(&Operation::Plugin) {
        Some(plugins::measure(&directory).await)
    } else {
        None
    };

    let mut others = vec![];
    let watch = if arguments.operations.contains(&Operation::Watch) {
        watch::measure(&directory, &arguments, &mut others).await
    } else {
        vec![]
    };

    let growth = if arguments.operations.contains(&Operation::Growth) {
        Some(growth::measure(&directory, &arguments).await)
    } else {
        None
    };

    if arguments.operations.contains(&Operation::Query) {
        others.push(signed::measure(&directory).await);
    }
    if arguments.operations.contains(&Operation::Verify) {
        others.push(verify::measure(&directory).await);
    }
    if arguments.operations.contains(&Operation::Isp) {
        others.extend(isps::measure().await);
    }
    if arguments.operations.contains(&Operation::Lines) {
        others.extend(line_data::measure(&directory, arguments.quick).await);
    }
    if arguments.operations.contains(&Operation::Everyday) {
        others.extend(everyday::measure(&directory, arguments.quick).await);
    }
    if arguments.operations.contains(&Operation::Idle) {
        others.extend(idle::measure(&directory).await);
    }
    if arguments.operations.contains(&Operation::Sentinel) {
        others.extend(sentinel::measure(&directory, arguments.quick).await);
    }
    if arguments.operations.contains(&Operation::Sites) {
        others.extend(sites::measure(&directory, arguments.quick).await);
    }
    if arguments.operations.contains(&Operation::Pause) {
        others.push(pauses::measure(&directory, &arguments).await);
    }

    let mut systems = vec![];
    if arguments.workloads().next().is_some() {
        progress("starting the groups");
        for name in &arguments.systems {
            systems.push(System::start(*name, false, &directory).await);
        }
    }

    let mut memory = vec![];
    for system in &systems {
        progress(&format!(
            "loading {} keys into {}",
            arguments.keys,
            system.name()
        ));
        system.load(0..arguments.keys).await;
        tokio::time::sleep(SETTLE).await;
        memory.push(Memory {
            system: system.name(),
            loaded: system.resident_bytes(),
            loaded_anonymous: system.bytes(Process::anonymous_bytes),
            loaded_proportional: system.bytes(Process::proportional_bytes),
            after: 0,
        });
    }

    let rows = rounds::run(&systems, &arguments).await;
    for (memory, system) in memory.iter_mut().zip(&systems) {
        memory.after = system.resident_bytes();
    }

    let mut failovers = vec![];
    for system in &mut systems {
        progress(&format!("killing the leader of {}", system.name()));
        failovers.push(failover::measure(system, arguments.failovers).await);
    }

    let restart = match systems.pop() {
        Some(System::Portolan(cluster)) if arguments.restart_keys > 0 => {
            let keys = arguments.restart_keys.max(arguments.keys);
            let at_etcd = match systems.pop() {
                Some(System::Etcd(etcd)) => {
                    Some(joining::at_etcd(etcd, arguments.keys..keys).await)
                }
                _ => None,
            };
            progress(&format!("restarting a member with {keys} keys"));
            let (restart, cluster) = restart::measure(cluster, arguments.keys..keys).await;
            others.push(joining::measure(cluster, keys, at_etcd).await);
            Some(restart)
        }
        _ => None,
    };

    let report = Report {
        etcd_version,
        disk,
        rows,
        memory,
        failovers,
        restart,
        probe,
        steer,
        moves,
        vendors,
        large,
        queries,
        secure,
        plugins,
        watch,
        growth,
        others,
        keys: arguments.keys,
    };
    report.print();
    let file = directory.join("etcd.json");
    fs::write(&file, report.to_json()).expect("write the results");
    fs::write(directory.join("goals.md"), report.to_markdown()).expect("write the table");
    println!("written to {}", directory.display());
}

/// A line on stderr, so that stdout holds the tables alone.
fn progress(doing: &str) {
    eprintln!("… {doing}");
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
