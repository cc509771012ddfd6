//! Whatever happens to its nodes, a cluster keeps the writes that it acknowledged, or an event counts them.
//!
//! A seed is a schedule of incidents ([`plan`]), played on a new cluster of real servers under three real
//! members ([`testbed`]). Writers note what was acknowledged, by which node and when ([`writers`]). After each
//! incident ([`incidents`]) the cluster must become whole without an operator, and all writes are read back
//! ([`audit`]). The [`oracle`] decides about those that are missing.
//!
//! Without `PORTOLAN_FAULTS_SECONDS`, one short schedule is played, which has each kind of fault at most once. With
//! it, each test takes a third of that time, and two run at once.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

mod audit;
mod damage;
mod incidents;
mod oracle;
mod plan;
mod tally;
mod testbed;
mod values;
mod writers;

use std::env;
use std::time::{Duration, Instant};

use plan::{Fault, Schedule};
use portolan_engine::ClusterMode;
use portolan_tests::{Flavour, lacks_kvrocks};
use portolan_types::now_ms;
use tally::Tally;
use testbed::Testbed;

/// The seed of the short schedule, unless `PORTOLAN_FAULTS_SEED` names another.
const SHORT_SEED: u64 = 1;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn kvrocks_keeps_what_it_acknowledged_or_an_event_counts_it() {
    if lacks_kvrocks() {
        return;
    }
    run(&[Flavour::Kvrocks], ClusterMode::Sharded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn valkey_keeps_what_it_acknowledged_or_an_event_counts_it() {
    run(&[Flavour::Valkey9], ClusterMode::Sharded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_replica_set_of_kvrocks_keeps_what_it_acknowledged_or_an_event_counts_it() {
    if lacks_kvrocks() {
        return;
    }
    run(&[Flavour::Kvrocks], ClusterMode::ReplicaSet).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_replica_set_of_valkey_keeps_what_it_acknowledged_or_an_event_counts_it() {
    run(&[Flavour::Valkey9], ClusterMode::ReplicaSet).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn redis_keeps_what_it_acknowledged_or_an_event_counts_it() {
    run(&Flavour::redis_releases(), ClusterMode::Sharded).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_replica_set_of_redis_keeps_what_it_acknowledged_or_an_event_counts_it() {
    run(&Flavour::redis_releases(), ClusterMode::ReplicaSet).await;
}

/// In a long run, the seed chooses among the `releases` of a server. A short one is played on each.
async fn run(releases: &[Flavour], mode: ClusterMode) {
    let seed = number_in("PORTOLAN_FAULTS_SEED");
    if let Some(seconds) = number_in("PORTOLAN_FAULTS_SECONDS") {
        let end = Instant::now() + Duration::from_secs(seconds) / 3;
        let first = seed.unwrap_or(now_ms() / 1_000 % 1_000_000);
        let mut tally = Tally::default();
        for seed in first.. {
            let flavour = releases[seed as usize % releases.len()];
            let schedule = Schedule::long(seed, flavour, mode);
            play(flavour, schedule, Some(end), &mut tally).await;
            if Instant::now() >= end {
                break;
            }
        }
        return eprintln!("{releases:?}, {mode}: {tally}");
    }
    for &flavour in releases {
        let mut tally = Tally::default();
        let schedule = Schedule::short(seed.unwrap_or(SHORT_SEED), flavour, mode);
        play(flavour, schedule, None, &mut tally).await;
        assert!(tally.faults.keys().eq(&Fault::of_short_schedule(flavour, mode)), "{tally}");
        assert!(tally.leader_deaths > 0, "{tally}");
        assert!(tally.counted > 0, "no count was put to the test: {tally}");
        eprintln!("{flavour}, {mode}: {tally}");
    }
}

/// Plays a schedule, or as much of it as begins before `end`.
async fn play(flavour: Flavour, schedule: Schedule, end: Option<Instant>, tally: &mut Tally) {
    eprintln!("{flavour}: {}", schedule.how_to_replay());
    let mut testbed = Testbed::start(flavour, schedule.clone()).await;
    let mut audit = audit::Audit::default();
    audit.check(&mut testbed, None).await;
    for incident in schedule.incidents {
        testbed.note(&incident.to_string());
        let exposure = incidents::cause(&mut testbed, incident).await;
        let verdict = audit.check(&mut testbed, exposure.as_ref()).await;
        if verdict.missing() > 0 {
            testbed.note(&format!("  {verdict}"));
        }
        tally.add(incident, verdict);
        if end.is_some_and(|end| Instant::now() >= end) {
            break;
        }
    }
    // What a fault has left behind may do its harm later.
    testbed.note("no fault");
    testbed.writers.write_for(Duration::from_secs(1)).await;
    audit.check(&mut testbed, None).await;
    tally.acknowledged += audit.acknowledged();
}

fn number_in(variable: &str) -> Option<u64> {
    let value = env::var(variable).ok().filter(|value| !value.is_empty())?;
    let number = value.parse();
    Some(number.unwrap_or_else(|_| panic!("{variable} must be a number, not {value:?}")))
}
