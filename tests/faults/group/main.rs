//! Whatever happens to its members, a group keeps what it acknowledged and returns no stale reads.
//!
//! A seed is a schedule: it is printed, and `make faults SEED=…` replays it. Clients write, delete and read
//! through all members while processes die and are suspended, disks fill up, forget and lie, members
//! are cut off from one another or slowed down, and users hang up and fill the store ([`plan`]).
//! A [`crowd`] of users alone must cause no election. After every schedule the group must be whole again, its
//! clients' history must be that of one register per key ([`history`]), and watchers must have seen each
//! event once ([`watchers`], [`key_watchers`]). No lease may end early ([`leases`]).
//!
//! A fault stays within what Raft allows for: a majority keeps its data. A member that cannot go on (a
//! damaged log, an empty directory) is repaired as its error tells the operator to ([`group`]).

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

mod clients;
mod clocks;
mod crowd;
mod group;
mod history;
mod key_watchers;
mod leases;
mod plan;
mod users;
mod watchers;

use std::env;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clients::Clients;
use group::{Group, Program};
use key_watchers::KeyWatchers;
use leases::Holders;
use plan::{Fault, Step, plan};
use portolan_tests::Disk;
use tokio::time::sleep;
use watchers::Watchers;

/// Clients of a group.
const CLIENTS: u64 = 6;
/// How long schedules are played, unless `PORTOLAN_FAULTS_SECONDS` says otherwise.
const SECONDS: u64 = 180;

#[tokio::test(flavor = "multi_thread")]
async fn whatever_fails_acknowledged_writes_stay_and_no_read_is_stale() {
    let seconds = number_in("PORTOLAN_FAULTS_SECONDS").unwrap_or(SECONDS);
    let end = Instant::now() + Duration::from_secs(seconds);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let first = number_in("PORTOLAN_FAULTS_SEED").unwrap_or(now.as_secs() % 1_000_000);
    for seed in first.. {
        eprintln!("seed {seed}: `make faults SEED={seed}` replays what follows");
        play(seed, end).await;
        if Instant::now() >= end {
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_a_crowd_asks_there_is_no_election() {
    let mut group = Group::start(Program::Portolan, 1).await;
    group.begin(Fault::Crowd, 0).await;
}

/// Plays a schedule, or as much of it as there is time for.
async fn play(seed: u64, end: Instant) {
    let start = Instant::now();
    let mut group = Group::start(Program::Portolan, seed).await;
    let clients = Clients::start(CLIENTS, seed, group.addresses());
    let watchers = Watchers::start(group.addresses());
    let key_watchers = KeyWatchers::start(group.addresses());
    let holders = Holders::start(group.addresses(), seed);
    let has_disks = group.has_disks();
    let left_out = |fault: Fault| fault.needs_disk() && !has_disks;
    for step in plan(seed) {
        let at = start.elapsed().as_secs_f32();
        match step {
            Step::Run(time) => sleep(time).await,
            Step::Begin(fault, _) | Step::End(fault, _) if left_out(fault) => {}
            Step::Begin(fault, place) => {
                eprintln!("{at:6.1} {fault:?} at place {place}");
                group.begin(fault, place).await;
            }
            Step::End(fault, place) => {
                eprintln!("{at:6.1}   no longer {fault:?} at place {place}");
                group.end(fault, place).await;
            }
            Step::Settle => {
                if let Err(sentence) = group.settle().await {
                    panic!("{sentence}");
                }
                clients.go_on_for(50).await;
                let now = start.elapsed().as_secs_f32();
                eprintln!("{now:6.1} whole again after {:.1} s", now - at);
                if Instant::now() >= end {
                    break;
                }
            }
        }
    }
    let operations = clients.stop().await;
    key_watchers.check().await;
    holders.check().await;
    group.agree().await;
    clocks::check_timeline(&group.addresses().client(0), start.elapsed()).await;
    watchers.check().await;
    if let Err(sentence) = history::check(&operations) {
        panic!("{sentence}");
    }
    let at = start.elapsed().as_secs_f32();
    eprintln!("{at:6.1} {} operations are linearizable", operations.len());
}

fn number_in(variable: &str) -> Option<u64> {
    let value = env::var(variable).ok().filter(|value| !value.is_empty())?;
    let number = value.parse();
    Some(number.unwrap_or_else(|_| panic!("{variable} must be a number, not {value:?}")))
}

/// What the suite reports about a member with this defect after such a fault.
async fn verdict(
    defect: Option<&str>,
    story: impl AsyncFnOnce(&mut Group<'_>, &Clients),
) -> Result<(), String> {
    let binary = Path::new(env!("CARGO_BIN_EXE_unsound_member"));
    let mut group = Group::start(Program::Unsound { binary, defect }, 1).await;
    let clients = Clients::start(CLIENTS, 1, group.addresses());
    clients.go_on_for(200).await;
    story(&mut group, &clients).await;
    group.settle().await?;
    clients.go_on_for(50).await;
    history::check(&clients.stop().await)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_acknowledges_before_the_fsync_is_caught() {
    if Disk::where_allowed(8 << 20).is_none() {
        return;
    }
    let story = async |group: &mut Group<'_>, _: &Clients| {
        group.begin(Fault::AllPowerCut, 0).await;
        group.end(Fault::AllPowerCut, 0).await;
    };
    assert_eq!(verdict(None, story).await, Ok(()));
    let told = verdict(Some("acknowledges-before-fsync"), story).await;
    println!("{}", told.expect_err("the defect was not caught"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_serves_reads_without_a_quorum_is_caught() {
    let story = async |group: &mut Group<'_>, clients: &Clients| {
        let leader = group.leader().await;
        group.begin(Fault::Isolated, leader).await;
        // The others elect a leader and take writes, of which it knows nothing.
        clients.go_on_for(100).await;
        group.end(Fault::Isolated, leader).await;
    };
    assert_eq!(verdict(None, story).await, Ok(()));
    let told = verdict(Some("reads-without-quorum"), story).await;
    println!("{}", told.expect_err("the defect was not caught"));
}
