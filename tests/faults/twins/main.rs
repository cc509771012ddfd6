//! Is Portolan better than nothing? Each seed is one [`schedule`], played at the same time in two worlds of real servers. One has
//! Portolan. Its twin has no manager, Sentinel, the nodes' own elections, Patroni alone, or a fixed record.
//!
//! A [`world`] has [`database`] nodes, the servers of a [`name`], or [`postgres`]. The [`oracle`] compares what their [`clients`] got.
//! [`containers`] draws replica sets as containers run them, whose servers forget their settings and swap their files.
//! `PORTOLAN_FAULTS_RUNS` says how many seeds are played, from `PORTOLAN_FAULTS_SEED` on.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

mod clients;
mod containers;
mod database;
mod defects;
mod member;
mod name;
mod oracle;
mod postgres;
mod schedule;
mod world;

use std::{env, thread};

use parking_lot::Mutex;
use portolan_tests::{Flavour, ahead_of_other_tests, lacks_kvrocks};

use crate::schedule::{SYSTEMS, Schedule, System};

/// How many seeds are played at once. Their servers mostly wait.
const AT_ONCE: usize = 5;

#[test]
fn whatever_disturbs_them_clients_are_no_worse_off_than_without_portolan() {
    play_seeds(SYSTEMS.len() as u64, play);
}

/// The emptied pod keeps a configuration file with Portolan's settings, and must get its own back.
#[test]
fn a_seed_that_has_failed_passes() {
    ahead_of_other_tests();
    play(27);
}

#[test]
fn in_containers_no_data_is_erased_and_no_second_master_takes_writes() {
    play_seeds(AT_ONCE as u64, containers::play);
}

/// Plays the `usual` number of seeds, unless the environment says otherwise.
fn play_seeds(usual: u64, play: fn(u64)) {
    ahead_of_other_tests();
    let first = number_in("PORTOLAN_FAULTS_SEED").unwrap_or(1);
    let runs = number_in("PORTOLAN_FAULTS_RUNS").unwrap_or(usual);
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
    assert_eq!(*failed.lock(), [0; 0], "replay one with `make faults PART=twins RUNS=1 SEED=N`");
}

#[tokio::main(worker_threads = 1)]
async fn play(seed: u64) {
    let schedule = Schedule::of(seed);
    if matches!(schedule.system, System::Database(Flavour::Kvrocks, _)) && lacks_kvrocks() {
        return;
    }
    eprintln!("{schedule:?}");
    assert_eq!(oracle::judge(&schedule, None).await, Ok(()));
}

fn number_in(variable: &str) -> Option<u64> {
    let value = env::var(variable).ok().filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or_else(|_| panic!("{variable} must be a number, not {value:?}")))
}
