//! The real controller and the real engines on simulated Redis and Valkey servers, in replica sets and in cluster mode.
//!
//! A seed chooses a `layout` and one of four scenarios:
//!
//! * `patience`: stalls and network cuts that are shorter than the default wait cause no failover and lose no write.
//! * `faults`, with strangers: foreign servers get the addresses of nodes, and Portolan leaves them alone.
//! * `faults`, without strangers: kills, restarts with less data, long stalls, address changes, requests, and changes
//!   of the leader.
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
mod recovery;
mod restores;
mod sentinels;
mod stage;
mod strangers;

use std::sync::Arc;

use portolan_engine::simulated::Release;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use self::layout::Layout;
use self::stage::RedisStage;
use crate::driver::Coverage;
use crate::{has_failed, seeds, simulate};

const SEEDS: u64 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scenario {
    Patience,
    Strangers,
    Faults,
    Sentinels,
}

impl Scenario {
    fn of(seed: u64) -> Self {
        let all = [Self::Patience, Self::Strangers, Self::Faults, Self::Sentinels, Self::Faults];
        all[seed as usize % all.len()]
    }
}

/// A deliberately planted defect that the simulation's checks must find. None of them needs a hook in the product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// The group runs at the feature level of release 0.3.0. Like that release, Portolan then mistakes an unrelated
    /// server at a node's address for that node.
    TrustsUntaggedServers,
    /// Sets `failover_after` to 3 missed probes. That turns off the default extra wait for a stalled master, so
    /// failovers come as early as in release 0.3.0.
    Impatient,
    /// The simulated servers hide their Sentinel connections, so Portolan does not notice that Sentinels run the
    /// failovers.
    SentinelsAreHidden,
    /// No event reaches the operator.
    EventsAreDropped,
}

struct Outcome {
    failure: Option<String>,
    trace: Vec<String>,
    coverage: Coverage,
}

fn run(release: Release, seed: u64, defect: Option<Defect>) -> Outcome {
    simulate(async {
        // Mix the server release into the seed, so that each release gets different faults.
        let mut random = StdRng::seed_from_u64(seed | (release as u64) << 56);
        let scenario = Scenario::of(seed);
        let layout = Layout::choose(release, scenario, &mut random);
        let stage = Arc::new(RedisStage::new(random.random(), layout, defect));
        stage.trace.note(format!("{scenario:?}: {:?}", stage.layout));
        match scenario {
            Scenario::Patience => patience::run(&stage, random).await,
            Scenario::Strangers => faults::run(&stage, random, true).await,
            Scenario::Faults => faults::run(&stage, random, false).await,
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
fn no_harm_is_done_to_redis() {
    run_all(|_| Release::Redis7);
}

#[test]
fn no_harm_is_done_to_valkey() {
    run_all(|seed| if seed % 3 == 0 { Release::Valkey8 } else { Release::Valkey9 });
}

/// A foreign server takes over a dead master's address, and the replica connects to it. Portolan must disconnect the
/// replica, and must not take their equal data as proof that the server is the master.
#[test]
fn a_replica_neither_stays_with_a_stranger_nor_vouches_for_it() {
    for seed in [166, 216, 231, 311, 411, 1_421, 1_766, 2_101, 2_256, 7_971] {
        assert_eq!(run(Release::Redis7, seed, None).failure, None, "{seed}");
    }
}

#[test]
fn rare_orders_of_faults_do_no_harm() {
    for (release, seed, what) in [
        (Release::Redis7, 318, "a replica copies its untagged master before they are compared"),
        (Release::Redis7, 446, "a former source starts with keys of slots that have left"),
        (Release::Redis7, 544, "a held replica is to take over from a master that wakes up"),
        (Release::Redis7, 1_338, "the first survey of a new leader hears too few Sentinels"),
        (Release::Redis7, 3_928, "an untagged master gets many keys before it is probed"),
        (Release::Redis7, 4_964, "the old master returns while its successor is cut off"),
        (Release::Redis7, 1_516, "a master loses the old keys for which it calls a slot importing"),
        (Release::Redis7, 1_896, "a source stalls with a marked slot, which moves without it"),
        (Release::Redis7, 6_784, "a master restarts in the middle of its handover"),
        (Release::Redis7, 8_451, "a replaced master returns with old keys of migrated slots"),
        (Release::Valkey9, 2_446, "replicas have copied a stranger, which then restarts"),
        (Release::Valkey8, 3_024, "the target of a migration freezes just as a slot arrives"),
        (Release::Valkey9, 1_774, "a replaced master goes on, and then restarts"),
    ] {
        assert_eq!(run(release, seed, None).failure, None, "{seed}: {what}");
    }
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
