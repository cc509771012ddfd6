//! Moving slots costs no key, and can be stopped.
//!
//! A seed is a [`scenario`], played by a [`story`] on a new cluster of real servers under one real member
//! ([`testbed`]). The cluster gets a [`dataset`] and [`memory`] limits. Clients add keys ([`writer`]), extend TTLs
//! ([`sessions`]) and wait for replies ([`waiters`]). Meanwhile an [`operator`] moves slots, and the move meets a
//! [`disturbance`]. The [`oracle`] judges what clients and servers show afterwards, and [`defects`] prove that it can fail.
//!
//! `PORTOLAN_FAULTS_RUNS` is the number of seeds, and `PORTOLAN_FAULTS_SEED` is the first one.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

mod dataset;
mod defects;
mod disturbance;
mod memory;
mod operator;
mod oracle;
mod scenario;
mod sessions;
mod slot_client;
mod slots;
mod story;
mod testbed;
mod waiters;
mod writer;

use std::time::Instant;
use std::{env, thread};

use parking_lot::Mutex;
use portolan_tests::{Flavour, ahead_of_other_tests, lacks_kvrocks, lacks_redis_8};

use crate::scenario::Scenario;
use crate::testbed::Testbed;

/// How many seeds are played at once. Their servers mostly wait.
const AT_ONCE: usize = 4;
/// Nine consecutive seeds have every engine, operation and disturbance.
const SHORT_RUN: u64 = 9;

#[test]
fn whatever_disturbs_a_move_it_costs_no_key_unreported() {
    ahead_of_other_tests();
    let first = number_in("PORTOLAN_FAULTS_SEED").unwrap_or(1);
    let runs = number_in("PORTOLAN_FAULTS_RUNS").unwrap_or(SHORT_RUN);
    let (seeds, failed) = (Mutex::new(first..first + runs), Mutex::new(vec![]));
    let next = || seeds.lock().next();
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    let named = thread::Builder::new().name(format!("seed {seed}"));
                    if named.spawn(move || play(seed)).unwrap().join().is_err() {
                        failed.lock().push(seed);
                    }
                }
            });
        }
    });
    let replay = "replay one with `make faults PART=resharding RUNS=1 SEED=N`";
    assert_eq!(*failed.lock(), [0; 0], "{replay}");
}

/// In 83 a migration is cancelled before a key has moved, in 125 Redis drops keys within a step of milliseconds, and in 181
/// a big key moves to a target that is nearly full.
#[test]
fn seeds_that_have_failed_pass() {
    ahead_of_other_tests();
    [83, 125, 181].into_iter().for_each(play);
}

#[tokio::main(worker_threads = 1)]
async fn play(seed: u64) {
    let scenario = Scenario::of(seed);
    let is_missing = match scenario.flavour {
        Flavour::Kvrocks => lacks_kvrocks(),
        Flavour::Redis8 => lacks_redis_8(),
        Flavour::Redis7 | Flavour::Valkey9 => false,
    };
    if is_missing {
        return;
    }
    let start = Instant::now();
    let mut testbed = Testbed::start(&scenario).await;
    let findings = story::play(&mut testbed, None).await;
    let harms = oracle::judge(&scenario, &findings);
    eprintln!("{scenario}: {findings} ({:.1?})", start.elapsed());
    assert!(harms.is_empty(), "seed {seed}: {harms:?}");
}

fn number_in(variable: &str) -> Option<u64> {
    let value = env::var(variable).ok().filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or_else(|_| panic!("{variable} must be a number, not {value:?}")))
}
