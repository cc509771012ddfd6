//! The real controller and the real engines on simulated Redis and Valkey servers, in replica sets and in cluster mode.
//!
//! A seed chooses a `layout` and one of five scenarios:
//!
//! * `patience`: stalls and network cuts that are shorter than the default wait cause no failover and lose no write.
//! * `faults`, with strangers: foreign servers get the addresses of nodes, and Portolan leaves them alone.
//! * `faults`, without strangers: kills, restarts with less data, long stalls, address changes, requests, and changes
//!   of the leader.
//! * `faults`, beginning at an open slot: the same, but the first fault strikes an end of a migration whose slots have
//!   just been opened. They stay open too briefly for chance to hit that moment.
//! * `sentinels`: Portolan follows Sentinels that have a quorum, and ignores a single leftover one.
//!
//! The module `clients` writes all the time, and every run ends with the checks in `recovery` and `audit`. A seed
//! replays exactly.

mod audit;
mod clients;
mod faults;
mod handover;
mod journal;
mod layout;
mod ledger;
mod patience;
mod permits;
mod progress;
mod recovery;
mod restores;
mod sentinels;
mod stage;
mod strangers;

use std::sync::Arc;

use portolan_engine::simulated::Release;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use self::layout::Layout;
use self::stage::RedisStage;
use crate::driver::Coverage;
use crate::{has_failed, seeds, simulate};

const SEEDS: u64 = 10;
/// The first seed of the scenario that begins at an open slot. All later ones have it, too.
const OPEN_SLOT_SEEDS: u64 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scenario {
    Patience,
    Strangers,
    Faults,
    Sentinels,
    OpenSlot,
}

impl Scenario {
    fn of(seed: u64) -> Self {
        let all = [Self::Patience, Self::Strangers, Self::Faults, Self::Sentinels, Self::Faults];
        if seed >= OPEN_SLOT_SEEDS { Self::OpenSlot } else { all[seed as usize % all.len()] }
    }
}

/// A deliberately planted defect that the simulation's checks must find. None of them needs a hook in the product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defect {
    /// Portolan mistakes an unrelated server at a node's address for that node. The test adopts the server.
    TrustsUntaggedServers,
    /// Sets `failover_after` to 3 missed probes. That turns off the default extra wait for a stalled master, so
    /// failovers come too early.
    Impatient,
    /// The simulated servers hide their Sentinel connections, so Portolan does not notice that Sentinels run the
    /// failovers.
    SentinelsAreHidden,
    /// No event reaches the operator.
    EventsAreDropped,
}

pub(crate) struct Outcome {
    pub(crate) failure: Option<String>,
    pub(crate) trace: Vec<String>,
    coverage: Coverage,
}

pub(crate) fn run(release: Release, seed: u64, defect: Option<Defect>) -> Outcome {
    simulate(async {
        // Mix the server release into the seed, so that each release gets different faults.
        let mut random = StdRng::seed_from_u64(seed | (release as u64) << 56);
        let scenario = Scenario::of(seed);
        let layout = Layout::choose(release, scenario, &mut random);
        let stage = Arc::new(RedisStage::new(random.random(), layout, defect));
        stage.trace.note(format!("{scenario:?}: {:?}", stage.layout));
        match scenario {
            Scenario::Patience => patience::run(&stage, random).await,
            Scenario::Strangers | Scenario::Faults | Scenario::OpenSlot => {
                faults::run(&stage, random, scenario).await
            }
            Scenario::Sentinels => sentinels::run(&stage, random).await,
        }
        stage.end_tasks();
        let mut coverage = stage.coverage.lock().clone();
        for event in stage.journal.events() {
            *coverage.entry(event.kind.to_string()).or_default() += 1;
        }
        Outcome {
            failure: stage.trace.failure.lock().take(),
            trace: std::mem::take(&mut stage.trace.lines.lock()),
            coverage,
        }
    })
}

fn run_all(release: fn(u64) -> Release) {
    let (mut failures, mut sum) = (vec![], Coverage::new());
    for seed in seeds(SEEDS) {
        let outcome = run(release(seed), seed, None);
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
        for what in ["failover", "writes kept", "strangers"] {
            assert!(sum.get(what) > Some(&0), "no {what}");
        }
    }
}

#[test]
fn no_harm_is_done_by_a_fault_at_an_open_slot() {
    let failing = seeds(SEEDS).map(|it| OPEN_SLOT_SEEDS + it % OPEN_SLOT_SEEDS).filter(|seed| {
        let outcome = run([Release::Redis7, Release::Valkey8][*seed as usize % 2], *seed, None);
        has_failed(*seed, outcome.failure, &outcome.trace)
    });
    assert_eq!(Vec::from_iter(failing), [0; 0], "these seeds fail");
}

#[test]
fn no_harm_is_done_to_redis() {
    run_all(|_| Release::Redis7);
}

#[test]
fn no_harm_is_done_to_valkey() {
    run_all(|seed| if seed % 3 == 0 { Release::Valkey8 } else { Release::Valkey9 });
}

#[test]
fn a_seed_replays_exactly() {
    for seed in 0..5 {
        let [first, second] = [(); 2].map(|()| run(Release::Redis7, seed, None).trace);
        assert_eq!(
            first.iter().zip(&second).find(|(one, other)| one != other),
            None,
            "seed {seed}"
        );
        assert_eq!(first.len(), second.len(), "seed {seed}");
    }
}

#[test]
fn planted_defects_are_found() {
    for (defect, scenario, finding) in [
        (Defect::TrustsUntaggedServers, Scenario::Strangers, "has lost or changed its keys"),
        (Defect::Impatient, Scenario::Patience, "a short fault has caused"),
        (Defect::SentinelsAreHidden, Scenario::Sentinels, "while Sentinels watch"),
        (Defect::EventsAreDropped, Scenario::Faults, "no event tells"),
    ] {
        let seeds = (0..200).filter(|seed| Scenario::of(*seed) == scenario);
        let mut failures =
            seeds.filter_map(|seed| run(Release::Redis7, seed, Some(defect)).failure);
        assert!(failures.any(|it| it.contains(finding)), "{defect:?}");
    }
}
