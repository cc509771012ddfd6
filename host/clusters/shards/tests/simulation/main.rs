//! Random operations and random faults on clusters of simulated nodes, under the real controller with its default
//! options. At the end all faults are repaired: every cluster must recover, and `ledger` accounts for every
//! acknowledged write.
//!
//! One seed is one cluster with its own group, on one thread and on virtual time, so it replays exactly.
//! `PORTOLAN_SEED=17` runs only that seed and prints what happened, and `PORTOLAN_SEEDS=1000` runs more seeds than
//! usual. Both together run 1,000 seeds from 17 on.
//!
//! `bystanders` adds foreign servers and a rival controller, and `redis` runs the same kinds of simulation for Redis
//! and Valkey. `pinned` keeps the situations that have failed.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

mod bystanders;
mod driver;
mod end;
mod evacuation;
mod group;
mod history;
mod ledger;
mod pinned;
mod races;
mod redis;
mod silence;
mod site_loss;
mod stage;
mod story;
mod trace;
mod writer;

use self::driver::{Coverage, Defect, run};

const SEEDS: u64 = 60;

#[test]
fn whatever_happens_clusters_recover_and_account_for_every_write() {
    let (mut failures, mut sum) = (vec![], Coverage::new());
    for seed in seeds(SEEDS) {
        let outcome = run(seed, None);
        if has_failed(seed, outcome.failure, &outcome.trace) {
            failures.push(seed);
        }
        for (what, count) in outcome.coverage {
            *sum.entry(what).or_default() += count;
        }
    }
    println!("{sum:#?}");
    assert!(failures.is_empty(), "these seeds fail: {failures:?}");
    if seeds(SEEDS).count() as u64 >= SEEDS {
        let events = ["failover", "migration-done", "writes-lost", "resynced"];
        for what in events.into_iter().chain(["writes kept", "writes counted"]) {
            assert!(sum.get(what) > Some(&0), "no {what}");
        }
    }
}

#[test]
fn a_seed_replays_exactly() {
    for seed in 0..3 {
        let (first, second) = (run(seed, None), run(seed, None));
        assert!(!first.commits.is_empty());
        for (ours, theirs) in [(first.trace, second.trace), (first.commits, second.commits)] {
            let difference = ours.iter().zip(&theirs).find(|(one, other)| one != other);
            assert_eq!(difference, None, "seed {seed}");
            assert_eq!(ours.len(), theirs.len(), "seed {seed}");
        }
    }
}

#[test]
fn planted_defects_are_found() {
    for (defect, finding) in [
        (Defect::LossesAreNotReported, "no event counts"),
        (Defect::KeysStayBehind, "without their keys"),
    ] {
        let mut failures = (0..SEEDS).filter_map(|seed| run(seed, Some(defect)).failure);
        assert!(failures.any(|it| it.contains(finding)), "{defect:?}");
    }
}

/// The seeds to run: `usual` of them, unless the environment says otherwise.
fn seeds(usual: u64) -> std::ops::Range<u64> {
    let (first, count) = (from_environment("PORTOLAN_SEED"), from_environment("PORTOLAN_SEEDS"));
    let count = count.unwrap_or(if first.is_some() { 1 } else { usual });
    first.unwrap_or(0)..first.unwrap_or(0) + count
}

/// Returns whether a run has failed. Prints the trace if it has, or if it is the only run.
fn has_failed(seed: u64, failure: Option<String>, trace: &[String]) -> bool {
    if failure.is_some() || seeds(SEEDS).count() == 1 {
        println!("{}", trace.join("\n"));
    }
    failure.inspect(|failure| println!("PORTOLAN_SEED={seed}: {failure}")).is_some()
}

/// Runs a future on virtual time, and ends all tasks that it has started.
fn simulate<T>(run: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(run)
}

fn from_environment(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().expect("seeds are numbers"))
}
