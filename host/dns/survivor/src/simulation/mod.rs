//! Simulates sites, their members and a provider under random faults. Everything runs in one thread and
//! depends only on the seed, so a seed that fails once always fails.
//!
//! `PORTOLAN_SEED=17` runs that seed alone and prints what happened. `PORTOLAN_SEEDS=100000` runs more seeds
//! than usual.

mod faults;
mod invariants;
pub(super) mod provider;
pub(super) mod setup;
pub(super) mod simulator;

use std::sync::atomic::{AtomicU64, Ordering};

use self::simulator::Simulator;
use crate::flaw::Flaw;

const SEEDS: u64 = 2_000;

#[derive(Debug, Default)]
struct Done {
    takeovers: usize,
    returns: usize,
    group_moves: usize,
    longest_wait: u64,
}

impl Done {
    fn add(&mut self, other: &Self) {
        self.takeovers += other.takeovers;
        self.returns += other.returns;
        self.group_moves += other.group_moves;
        self.longest_wait = self.longest_wait.max(other.longest_wait);
    }
}

fn run(seed: u64, flaw: Option<Flaw>, overdue: u64) -> Result<Done, String> {
    let mut simulator = Simulator::new(seed, None, flaw);
    simulator.overdue = overdue;
    simulator.run();
    let invariants = &simulator.invariants;
    invariants.verdict().map_err(|what| format!("seed {seed}: {what}"))?;
    Ok(Done {
        takeovers: invariants.takeovers,
        returns: invariants.returns,
        group_moves: invariants.group_moves,
        longest_wait: invariants.longest_wait,
    })
}

/// Runs the seeds on all processors. Returns the summed statistics, and the failure of each seed that failed.
fn run_all(seeds: std::ops::Range<u64>, overdue: u64) -> (Done, Vec<String>) {
    let next = AtomicU64::new(seeds.start);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let work = || {
        let (mut sum, mut failures) = (Done::default(), vec![]);
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return (sum, failures);
            }
            match run(seed, None, overdue) {
                Ok(done) => sum.add(&done),
                Err(failure) => failures.push(failure),
            }
        }
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let (mut sum, mut failures) = (Done::default(), vec![]);
        for thread in threads {
            let (done, failed) = thread.join().expect("a run panicked");
            sum.add(&done);
            failures.extend(failed);
        }
        (sum, failures)
    })
}

fn seeds(usual: u64) -> std::ops::Range<u64> {
    let only = from_environment("PORTOLAN_SEED");
    let count = from_environment("PORTOLAN_SEEDS").unwrap_or(usual);
    only.map_or(0..count, |seed| seed..seed + 1)
}

fn from_environment(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().expect("seeds are numbers"))
}

fn assert_none(failures: &[String]) {
    let shown = failures.len().min(20);
    let shown = failures[..shown].join("\n");
    assert!(failures.is_empty(), "{} fail\n{shown}", failures.len());
}

#[test]
fn whatever_happens_lines_have_one_owner_and_come_home() {
    let seeds = seeds(SEEDS);
    let many = seeds.end - seeds.start > 100;
    let (sum, failures) = run_all(seeds, 1);
    println!("{sum:?}");
    assert_none(&failures);
    let idle = sum.takeovers == 0 || sum.returns == 0 || sum.group_moves == 0;
    assert!(!many || !idle, "nothing much happened: {sum:?}");
}

/// If provider calls take longer than the protocol assumes, two sites may both claim to serve one DNS line for a while.
/// That must end once calls are fast enough again.
#[test]
fn calls_that_take_longer_than_promised_do_no_lasting_harm() {
    let (_, failures) = run_all(seeds(SEEDS / 10), 6);
    assert_none(&failures);
}

/// Asserts that the simulation detects a deliberate mistake in the state machine. Otherwise its runs would prove
/// nothing.
fn finds(flaw: Flaw) {
    let found = (0..SEEDS).find_map(|seed| run(seed, Some(flaw), 1).err());
    println!("{flaw:?}: {found:?}");
    assert!(found.is_some(), "{flaw:?} was not found");
}

#[test]
fn simulation_detects_a_claim_that_is_not_read_back() {
    finds(Flaw::SkipsReadBack);
}

#[test]
fn simulation_detects_a_takeover_based_on_checks_alone() {
    finds(Flaw::TrustsChecksAlone);
}

#[test]
fn simulation_detects_a_takeover_based_on_heartbeats_alone() {
    finds(Flaw::TrustsValuesAlone);
}

#[test]
fn simulation_detects_trust_in_the_writers_clock() {
    finds(Flaw::TrustsClocks);
}

#[test]
fn simulation_detects_accepting_forged_values() {
    finds(Flaw::IgnoresSignatures);
}

#[test]
fn simulation_detects_accepting_replayed_values() {
    finds(Flaw::TakesReplaysForChanges);
}

#[test]
fn simulation_detects_ignoring_another_sites_claim() {
    finds(Flaw::IgnoresClaims);
}

#[test]
fn simulation_detects_a_line_that_is_never_given_back() {
    finds(Flaw::NeverReleases);
}

#[test]
fn simulation_detects_a_line_held_after_the_lease_expired() {
    finds(Flaw::NeverLapses);
}

#[test]
fn simulation_detects_a_sequence_reset_after_a_restart() {
    finds(Flaw::ForgetsSequence);
}

#[test]
fn simulation_detects_writes_that_overtake_one_another() {
    finds(Flaw::WritesWithoutWaiting);
}

#[test]
fn simulation_detects_a_minority_taking_lines_from_the_group() {
    finds(Flaw::IgnoresTheGroup);
}
