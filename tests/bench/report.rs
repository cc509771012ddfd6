//! The results, as tables and as JSON.

use std::fs;
use std::path::Path;

use serde::Serialize;
use serde_json::json;

use crate::disk::Disk;
use crate::failover::Failover;
use crate::growth::Growth;
use crate::large::Large;
use crate::moves::Move;
use crate::plugins::Plugins;
use crate::probe::Probe;
use crate::queries::Queries;
use crate::restart::Restart;
use crate::rounds::{Numbers, Row};
use crate::secure::Secure;
use crate::steer::Steer;
use crate::system::Operation;
use crate::targets::{PROBES, judge};
use crate::vendors::{Effort, Manners};
use crate::verdict::{Verdict, table};
use crate::watch::{self, Watched};

pub(crate) const MEBIBYTE: f64 = 1_048_576.0;

/// Resident memory of a group's three members.
#[derive(Debug, Serialize)]
pub(crate) struct Memory {
    pub(crate) system: &'static str,
    /// Bytes right after the keys were loaded.
    pub(crate) loaded: u64,
    /// Those of them that no file backs: not the program, and no mapped database.
    pub(crate) loaded_anonymous: u64,
    /// Those of them that are left if a page that the members share counts once.
    pub(crate) loaded_proportional: u64,
    /// Bytes after all rounds.
    pub(crate) after: u64,
}

/// Everything that was measured.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Report {
    pub(crate) keys: u64,
    /// `None` if etcd has not run.
    pub(crate) etcd_version: Option<String>,
    pub(crate) disk: Disk,
    pub(crate) rows: Vec<Row>,
    pub(crate) memory: Vec<Memory>,
    pub(crate) failovers: Vec<Failover>,
    pub(crate) restart: Option<Restart>,
    pub(crate) probe: Option<Probe>,
    pub(crate) steer: Vec<Steer>,
    pub(crate) moves: Vec<Move>,
    pub(crate) vendors: Vec<Manners>,
    pub(crate) plugins: Option<Plugins>,
    pub(crate) watch: Vec<Watched>,
    pub(crate) growth: Option<Growth>,
    pub(crate) large: Option<Large>,
    pub(crate) queries: Vec<Queries>,
    pub(crate) secure: Option<Secure>,
    /// What has no figures but its verdict.
    #[serde(skip)]
    pub(crate) others: Vec<Verdict>,
    /// The parts that have not come to their end.
    pub(crate) failed: Vec<Operation>,
}

impl Report {
    pub(crate) fn new(keys: u64, etcd_version: Option<String>, disk: Disk) -> Self {
        Self { keys, etcd_version, disk, ..Self::default() }
    }

    /// Writes all figures, and the table of goals.
    pub(crate) fn write(&self, directory: &Path) {
        let whole = json!({"measured": self, "targets": judge(self)});
        fs::write(directory.join("etcd.json"), format!("{whole:#}\n")).expect("write the results");
        fs::write(directory.join("goals.md"), self.to_markdown()).expect("write the table");
    }

    pub(crate) fn print(&self) {
        let Disk { per_second, p50_ms } = self.disk;
        println!(
            "disk: {per_second:.0} appends of 512 B with fdatasync per second, p50 {p50_ms:.3} ms"
        );
        if !self.rows.is_empty() {
            self.print_rows();
        }
        self.secure.iter().for_each(print_secure);
        println!();
        for Memory { system, loaded, loaded_anonymous, loaded_proportional, after } in &self.memory
        {
            let [loaded, anonymous, once, after] =
                [loaded, loaded_anonymous, loaded_proportional, after]
                    .map(|it| *it as f64 / MEBIBYTE);
            println!(
                "memory of three members, {system}: {loaded:.0} MiB with {} keys ({anonymous:.0} anonymous, \
                 {once:.0} with shared pages once), {after:.0} MiB after all rounds",
                self.keys
            );
        }
        for Failover { system, median_ms, all_ms } in &self.failovers {
            let all: Vec<String> = all_ms.iter().map(|ms| format!("{ms:.0}")).collect();
            println!("failover, {system}: {median_ms:.0} ms (of {})", all.join(", "));
        }
        if let Some(Restart { keys, stopped_ms, killed_ms, resident_bytes }) = &self.restart {
            let memory = *resident_bytes as f64 / MEBIBYTE;
            println!(
                "restart with {keys} keys: {stopped_ms:.0} ms after SIGTERM, {killed_ms:.0} ms \
                 after kill -9; memory of three members {memory:.0} MiB"
            );
        }
        if let Some(Probe { nodes, per_second }) = &self.probe {
            println!("probe: {per_second:.0} nodes/s per core (goal {PROBES}), of {nodes} nodes");
        }
        self.steer.iter().for_each(print_steer);
        self.moves.iter().for_each(print_move);
        self.print_vendors();
        self.large.iter().for_each(print_large);
        self.plugins.iter().for_each(Plugins::print);
        watch::print(&self.watch);
        self.growth.iter().for_each(Growth::print);
        print_queries(&self.queries);
        println!("\n{}", self.to_markdown());
    }

    fn print_rows(&self) {
        println!("\nper system: operations/s (p50/p99 ms; CPU seconds per 10,000 operations)");
        for row in &self.rows {
            print!("{:<6}{:>4}", row.operation, row.clients);
            for numbers in &row.systems {
                print!("   {} {:<30}", numbers.system, rate(numbers));
            }
            println!();
        }
    }

    fn print_vendors(&self) {
        let Some(Manners { record_sets, changes, .. }) = self.vendors.first() else {
            return;
        };
        println!(
            "\nper provider, {changes} of {record_sets} record sets changed: requests (× the fewest \
             that its API allows), KiB sent and received, µs in the sandbox per set or change"
        );
        for manners in &self.vendors {
            let (plan, apply) = (cell(&manners.plan), cell(&manners.apply));
            println!("  {:<18} plan {plan}   apply {apply}", manners.provider);
        }
    }

    /// The table of goals.
    fn to_markdown(&self) -> String {
        let failure = |part| format!("| the part `{part}` | | | | **failed** | |\n");
        let mut table = table(&judge(self), &self.disk);
        table.extend(self.failed.iter().map(failure));
        match &self.etcd_version {
            Some(version) => format!("Beside etcd {version}, over gRPC. {table}"),
            None => table,
        }
    }
}

fn rate(numbers: &Numbers) -> String {
    format!(
        "{:.0} ({:.2}/{:.2}; {:.2})",
        numbers.per_second, numbers.p50_ms, numbers.p99_ms, numbers.cpu_per_10k
    )
}

fn print_secure(secure: &Secure) {
    println!(
        "\nin clear and over TLS: operations/s (p50/p99 ms; CPU seconds per 10,000 operations)"
    );
    for row in &secure.rows {
        for numbers in &row.systems {
            println!("{:<10}   {:<14} {}", row.name(), numbers.system, rate(numbers));
        }
    }
    for storm in &secure.storms {
        println!(
            "{} new connections, {}: {:.2} s, {:.2} CPU seconds, {} failed",
            storm.connections,
            storm.system,
            storm.seconds(),
            storm.cpu_seconds(),
            storm.failures.len()
        );
        if let Some(first) = storm.failures.first() {
            println!("  the first failure: {first}");
        }
    }
}

fn cell(effort: &Effort) -> String {
    const KIBIBYTE: f64 = 1_024.0;
    let times = effort.requests as f64 / effort.fewest_requests as f64;
    let [sent, received] = [effort.sent, effort.received].map(|bytes| bytes as f64 / KIBIBYTE);
    format!(
        "{:>5} (× {times:.1}) {sent:>6.0} and {received:>6.0} KiB {:>6.1} µs",
        effort.requests, effort.compute_us_each
    )
}

fn print_move(moved: &Move) {
    let all: Vec<String> = moved.all_ms.iter().map(|ms| format!("{ms:.0}")).collect();
    println!(
        "move, {}: min {:.0} ms, median {:.0} ms, max {:.0} ms (of {})",
        moved.what,
        moved.min_ms(),
        moved.median_ms,
        moved.max_ms(),
        all.join(", ")
    );
}

fn print_large(large: &Large) {
    let all: Vec<String> = large.moves_ms.iter().map(|ms| format!("{ms:.0}")).collect();
    let [first, last, whole] = large.cpu_s;
    println!(
        "\none zone with {} services and {} record sets: made in {:.0} s, stands after {:.0} s; CPU \
         {first:.1} s for the first tenth, {last:.1} s for the last, {whole:.0} s until all stood; a dead \
         site's line moves in {} ms (gdnsd: {:.0?}); memory {:.0} MiB",
        large.services,
        large.record_sets,
        large.made_s,
        large.stands_s,
        all.join(", "),
        large.gdnsd_ms,
        large.resident_bytes as f64 / MEBIBYTE,
    );
}

fn print_queries(queries: &[Queries]) {
    let Some((ours, others)) = queries.split_first() else {
        return;
    };
    println!("\n{}: {:.0} DNS queries/s", ours.server, ours.per_second);
    for other in others {
        let ratio = ours.per_second / other.per_second;
        println!("  {:<24} {:.0}   × {ratio:.2}", other.server, other.per_second);
    }
}

fn print_steer(steer: &Steer) {
    let [empty, loaded, after] = steer.resident_bytes.map(|bytes| bytes as f64 / MEBIBYTE);
    println!(
        "steering, {}: plan of {} record sets p50 {:.0} ms, max {:.0} ms; first apply {:.0} ms; \
         {} rounds without a write; memory {empty:.0} MiB, with them {loaded:.0} MiB, after a restart \
         and plans {after:.0} MiB",
        steer.provider,
        steer.record_sets,
        steer.plan_p50_ms,
        steer.plan_max_ms,
        steer.first_apply_ms,
        steer.quiet_rounds,
    );
    match steer.bare_read_p50_ms {
        Some(read_ms) => println!(
            "  a bare read of the same zones: p50 {read_ms:.0} ms; plan ÷ read × {:.2}",
            steer.plan_p50_ms / read_ms
        ),
        None => println!("  its zones are in the store: there is nothing to compare a plan with"),
    }
}
