//! The targets. Ratios compare with etcd in the same run.

use crate::plugins::Plugins;
use crate::report::{MEBIBYTE, Report};
use crate::rounds::{Numbers, Row};
use crate::secure::Secure;
use crate::system::Operation;
use crate::verdict::{Verdict, at_least, at_most, figure, ratios};
use crate::{largest, median};

/// Clients, and how many times etcd's writes per second.
const WRITES: [(usize, f64); 4] = [(1, 1.8), (16, 3.0), (64, 3.0), (256, 3.5)];
/// Clients, and how many times etcd's linearizable reads per second.
const READS: [(usize, f64); 4] = [(1, 3.5), (16, 4.0), (64, 4.0), (256, 4.0)];
/// CPU per operation, as a share of etcd's, from this many clients on.
const CPU: (usize, f64) = (256, 0.22);
/// The 99th percentile, as a share of etcd's, at this many clients.
const P99: (usize, f64) = (64, 0.5);
/// One write at one client, in `fdatasync`s of the same disk: two fsyncs and two hops are in it.
const WRITE_IN_SYNCS: f64 = 4.0;
/// Median failover in milliseconds, and how many times faster than etcd's.
const FAILOVER: (f64, f64) = (500.0, 1.5);
/// Memory of three members, as a share of etcd's.
const MEMORY: f64 = 0.5;
/// Milliseconds until a member with a million keys is ready.
const RESTART_MS: f64 = 1_500.0;
/// Nodes that one core probes in a second.
pub(crate) const PROBES: f64 = 10_000.0;
/// Milliseconds of the slowest plan over all zones.
const PLAN_MS: f64 = 1_000.0;
/// A plan, in bare reads of the same zones.
const PLAN_IN_READS: f64 = 1.5;
/// Milliseconds until all members answer with another site once one is dead that is checked each second.
pub(crate) const SITE_MOVES_MS: f64 = 2_000.0;
/// Milliseconds until a shard has another master, if the old one was killed.
pub(crate) const MASTER_REPLACED_MS: f64 = 2_500.0;
/// Milliseconds until all members answer with a shard's new master once the store has it.
pub(crate) const MASTER_MOVES_MS: f64 = 2_000.0;
/// Milliseconds until a dead site's lines have moved in a zone of a hundred thousand record sets.
const LARGE_MOVES_MS: f64 = 2_000.0;

/// Operations per second over TLS with a token, as a share of those in clear.
const OVER_TLS: f64 = 0.85;

fn of_plugins(plugins: &Plugins) -> Vec<Verdict> {
    let (rust, python) = (&plugins.languages["rust"], &plugins.languages["python"]);
    let slowest = largest(plugins.reads.iter().map(|it| it.attacked_us[0] / it.quiet_us[0]));
    let (one, many) = (&plugins.calls[0], &plugins.calls[1]);
    vec![
        at_most("call of a small plugin in Rust, µs".into(), 40.0, rust.call_seconds * 1e6),
        at_most(
            "call of a small plugin in Go, ms".into(),
            5.0,
            plugins.languages["go"].call_seconds * 1e3,
        ),
        at_least("webhook ÷ plugin, one record set".into(), 5.0, one.webhook_us / one.plugin_us),
        at_least("the same, 100 record sets".into(), 1.0, many.webhook_us / many.plugin_us)
            .beside([("plugin, µs", many.plugin_us), ("webhook, µs", many.webhook_us)]),
        at_most("cached load, Rust, ms".into(), 5.0, rust.cached_load_seconds * 1e3),
        at_most("cached load, Python, ms".into(), 60.0, python.cached_load_seconds * 1e3),
        at_most("a member with 100 idle plugins, MB".into(), 100.0, plugins.idle_mb[1]),
        at_most("ready with a cold cache, ms".into(), 1_000.0, plugins.ready_ms),
        at_most("median read beside hostile plugins ÷ quiet".into(), 2.0, slowest),
    ]
}

/// The goal for a workload's rate, as a ratio to etcd's.
fn rate_goal(operation: Operation, clients: usize) -> Option<f64> {
    let goals = match operation {
        Operation::Write => WRITES,
        Operation::Read => READS,
        _ => return None,
    };
    goals.into_iter().find(|(at, _)| *at == clients).map(|(_, goal)| goal)
}

/// Compares a report with every target that it has numbers for.
pub(crate) fn judge(report: &Report) -> Vec<Verdict> {
    let mut verdicts = vec![];
    for row in &report.rows {
        if let [etcd, portolan, multiplexed] = &row.systems[..] {
            // The better protocol counts.
            let (protocol, ours) = match multiplexed.per_second > portolan.per_second {
                true => ("HTTP/2", multiplexed),
                false => ("HTTP/1.1", portolan),
            };
            judge_row(&format!("{}, {protocol}", row.name()), row, etcd, ours, &mut verdicts);
            if row.operation == Operation::Write && row.clients == 1 {
                let syncs = portolan.p50_ms / report.disk.p50_ms;
                verdicts.push(at_most("one write, in fdatasyncs".into(), WRITE_IN_SYNCS, syncs));
            }
        }
    }
    if let Some(secure) = &report.secure {
        judge_secure(secure, &mut verdicts);
    }
    if let [etcd, portolan] = &report.memory[..] {
        let share = portolan.loaded as f64 / etcd.loaded as f64;
        let what = format!("memory with {} keys ÷ etcd's", report.keys);
        let mebibytes = [portolan, etcd].map(|it| (it.system, it.loaded as f64 / MEBIBYTE));
        verdicts.push(at_most(what, MEMORY, share).beside(mebibytes));
    }
    if let [etcd, portolan] = &report.failovers[..] {
        let (goal_ms, goal_ratio) = FAILOVER;
        verdicts.push(
            at_most("failover, ms".into(), goal_ms, portolan.median_ms)
                .of_rounds(&portolan.all_ms)
                .beside([(etcd.system, etcd.median_ms)]),
        );
        let ratio = etcd.median_ms / portolan.median_ms;
        verdicts.push(at_least("etcd's failover ÷ ours".into(), goal_ratio, ratio));
    }
    if let Some(restart) = &report.restart {
        let what = format!("ready with {} keys, ms", restart.keys);
        verdicts.push(at_most(what, RESTART_MS, restart.killed_ms.max(restart.stopped_ms)));
    }
    if let Some(probe) = &report.probe {
        let what = "probe: nodes/s per core".into();
        verdicts.push(at_least(what, PROBES, probe.per_second));
    }
    for steer in &report.steer {
        let what = format!("slowest plan, {}, ms", steer.provider);
        verdicts.push(at_most(what, PLAN_MS, steer.plan_max_ms));
        if !steer.in_bare_reads.is_empty() {
            let what = format!("plan ÷ bare read, {}", steer.provider);
            let verdict = at_most(what, PLAN_IN_READS, median(steer.in_bare_reads.clone()));
            verdicts.push(verdict.of_rounds(&steer.in_bare_reads));
        }
    }
    for moved in &report.moves {
        let what = format!("{}, ms", moved.what);
        verdicts.push(at_most(what, moved.goal_ms, moved.median_ms).of_rounds(&moved.all_ms));
    }
    verdicts.extend(report.plugins.iter().flat_map(of_plugins));
    if let Some(large) = &report.large {
        let what = format!("slowest move of {} record sets, ms", large.record_sets);
        let slowest = largest(&large.moves_ms);
        verdicts.push(at_most(what, LARGE_MOVES_MS, slowest).of_rounds(&large.moves_ms));
        let [ours, gdnsd] = [&large.moves_ms, &large.gdnsd_ms].map(|it| median(it.clone()));
        let verdict = at_most("the median move ÷ gdnsd's".into(), 1.0, ours / gdnsd);
        verdicts.push(verdict.beside([("portolan", ours), ("gdnsd", gdnsd)]));
    }
    if let [ours, others @ ..] = &report.queries[..]
        && let Some(fastest) =
            others.iter().max_by(|one, other| one.per_second.total_cmp(&other.per_second))
    {
        let what = "queries/s ÷ the fastest other server's".into();
        let verdict = figure(what, ours.per_second / fastest.per_second);
        verdicts.push(verdict.beside([ours, fastest].map(|it| (it.server, it.per_second))));
    }
    verdicts.extend(report.growth.iter().flat_map(|it| it.verdicts.clone()));
    verdicts.extend(report.others.clone());
    verdicts
}

fn judge_secure(secure: &Secure, verdicts: &mut Vec<Verdict>) {
    for row in &secure.rows {
        let [_, in_clear, _, over_tls] = &row.systems[..] else {
            continue;
        };
        let name = row.name();
        let share = over_tls.per_second / in_clear.per_second;
        let what = format!("{name}: over TLS ÷ in clear");
        verdicts.push(at_least(what, OVER_TLS, share));
    }
    if let [_, ours] = &secure.storms[..] {
        let failed = ours.failures.len() as f64;
        verdicts.push(at_most("new connections that failed".into(), 0.0, failed));
    }
}

fn judge_row(
    name: &str,
    row: &Row,
    etcd: &Numbers,
    portolan: &Numbers,
    verdicts: &mut Vec<Verdict>,
) {
    if let Some(goal) = rate_goal(row.operation, row.clients) {
        let ratio = portolan.per_second / etcd.per_second;
        verdicts.push(
            at_least(format!("{name}: rate ÷ etcd's"), goal, ratio)
                .of_rounds(&ratios(&portolan.rounds, &etcd.rounds))
                .beside([portolan, etcd].map(|it| (it.system, it.per_second))),
        );
    }
    let (from_clients, share) = CPU;
    if row.clients >= from_clients {
        let measured = portolan.cpu_per_10k / etcd.cpu_per_10k;
        verdicts.push(
            at_most(format!("{name}: CPU ÷ etcd's"), share, measured)
                .of_rounds(&ratios(&portolan.cpu_rounds, &etcd.cpu_rounds)),
        );
    }
    let (at_clients, share) = P99;
    if row.clients == at_clients {
        let measured = portolan.p99_ms / etcd.p99_ms;
        verdicts.push(at_most(format!("{name}: p99 ÷ etcd's"), share, measured));
    }
}
