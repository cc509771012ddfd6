//! Random operations and random faults on clusters of simulated nodes, under the real controller with its default
//! options. At the end all faults are repaired: every cluster must recover, and `ledger` accounts for every
//! acknowledged write.
//!
//! One seed is one cluster with its own group, on one thread and on virtual time, so it replays exactly.
//! `PORTOLAN_SEED=17` runs only that seed and prints what happened, and `PORTOLAN_SEEDS=1000` runs more seeds than
//! usual. Both together run 1,000 seeds from 17 on.
//!
//! `bystanders` adds foreign servers and a rival controller, and `redis` runs the same kinds of simulation for Redis
//! and Valkey.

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
mod races;
mod redis;
mod silence;
mod site_loss;
mod stage;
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
fn rare_orders_of_faults_lose_no_write_unreported() {
    for (seed, what) in [
        (321, "a master is emptied while a replica gets a full copy"),
        (630, "the answer to the push that demotes a master is lost"),
        (2_426, "a successor is emptied before the old master follows it"),
        (5_235, "a master is emptied just after it has got its first replica"),
        (6_621, "a former master is removed while its successor still follows it"),
        (5_216, "a target is emptied while its replica catches up"),
        (6_120, "a new replica has the most data when its master dies"),
        (6_493, "a target is emptied after its source has forgotten the migration"),
        (6_622, "two replicas have the writes of two processes of their master"),
        (7_371, "a former master returns with a shorter log while its successor is cut off"),
        (3_206, "the disk of a source is full when its migration ends, and the target is emptied"),
    ] {
        assert_eq!(run(seed, None).failure, None, "{seed}: {what}");
    }
}

/// Whether a trace has lines with these words, in this order.
fn tells(trace: &[String], story: &[&str]) -> bool {
    let mut lines = trace.iter();
    story.iter().all(|words| lines.any(|line| line.contains(words)))
}

#[test]
fn seeds_that_have_failed_still_play_their_story_and_pass() {
    let removed_witness = [
        "DeleteNode(0, NodeAddr(\"10.0.0.3",
        "10.0.0.1:6666 restarts without all",
        "10.0.0.3:6666 was removed",
    ];
    let stale_copy = [
        "10.0.0.2:6666 has up to 3 writes",
        "10.0.0.2:6666 applies version 12",
        "10.0.0.2:6666 was resynchronised",
    ];
    let copy_before_failover = [
        "10.0.0.5:6666 applies version 10: Slave at 100",
        "10.0.0.6:6666: Killed",
        "10.0.0.4:6666 takes over",
    ];
    for (seed, story) in [(7_344, removed_witness), (26, stale_copy), (3_206, copy_before_failover)]
    {
        let outcome = run(seed, None);
        assert!(tells(&outcome.trace, &story), "{seed} no longer plays {story:?}");
        assert_eq!(outcome.failure, None, "{seed}");
    }
    for seed in [2_262, 4_068, 5_460] {
        assert_eq!(run(seed, None).failure, None, "{seed}");
    }
}

/// The manual names this limit: a replica can copy a restarted master that the leader has not probed yet. The restart is
/// reported, but its loss cannot be counted.
#[test]
fn a_restart_before_the_first_probe_is_noticed_but_not_counted() {
    let outcome = run(5_121, None);
    let story = [
        "10.0.0.4:6666 restarts without all its data",
        "10.0.0.4:6666, the master of shard 1, was restarted",
    ];
    assert!(tells(&outcome.trace, &story));
    let failure = outcome.failure.unwrap();
    assert!(failure.starts_with("no event counts the loss of 10 writes"), "{failure}");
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
