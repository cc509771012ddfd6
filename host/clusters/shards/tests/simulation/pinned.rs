//! Rare situations in which the controller or an oracle has failed, each with a seed or a script that plays it.
//!
//! A change of the controller's timing can make a seed play something else. With `PORTOLAN_SEEDS=1000`, the test then
//! names a seed that can take its place. For a fault during a migration, add `PORTOLAN_SEED=1000000`.

use portolan_engine::simulated::Release;

use crate::driver::scripts::Cue::{
    self, After, Await, Empty, FillDisk, Kill, Mend, Migrate, Restart, Sync, Within,
};
use crate::driver::scripts::play;
use crate::story::{Story, plays};
use crate::{driver, redis, seeds};

#[rustfmt::skip]
const KVROCKS: &[(u64, &str, Story)] = &[
    (630, "the answer to the push that demotes a master is lost",
        &["$a loses * pushes (Answer)", "no $a applies version *: Slave", "takes over shard * from $a, which", "$a applies version *: Slave"]),
    (70, "a successor is emptied before the old master follows it",
        &["$a takes over shard * from $b", "no $b applies version *: Slave", "$a restarts without all its data", "$b applies version *: Slave"]),
    (5_235, "a master is emptied just after it has got its first replica",
        &["shards of 1 nodes", "no was added to", "$a was added to shard $s", "+2000 $b restarts without all its data", "shard $s*$b*came back"]),
    (418, "a former master is removed while its successor still follows it",
        &["$a takes over shard * from $b", "no $a applies version *: Master", "$b was removed"]),
    (104, "a new replica takes over from a master that dies just after it has joined",
        &["$a was added to shard $s", "+3000 $b: Killed", "+5000 $a takes over shard $s from $b, which"]),
    (6_622, "a restarted master is replaced, and a third node needs a full copy",
        &["$a restarts without the last", "+3000 $b takes over shard * from $a, which came back", "$c applies version *: Slave at 100", "+3000 $c was resynchronised"]),
    (223, "a master returns with a shorter log, and its successor is cut off before it follows",
        &["$b restarts without the last", "$a takes over shard * from $b", "no $b applies version *: Slave", "$a: CutOff"]),
    (7_344, "the replica that has an emptied master's writes is removed",
        &["DeleteNode(0, NodeAddr(\"host3", "host1 restarts without all", "host3 was removed"]),
    (26, "a replica's full copy comes from a former master",
        &["host2 has up to 3 writes", "host2 applies version 12", "host2 was resynchronised"]),
    (60, "a shard's index shifts under a request",
        &["FailOver { shard: $s", "no FailOver { shard: $s", "shard-removed"]),
    (152, "a node is emptied just before a migration is committed",
        &["migration-started", "no migration-done", "$a restarts without all its data", "+300 migration-done"]),
    (178, "a source keeps the keys of a step, and loses a replica after the target was emptied",
        &["migration-started", "no migration-done", "$a restarts without", "$b restarts without all its data", "+1000 $c restarts without all its data"]),
    (247, "a former master is marked for a full copy while it is down, and returns with writes of its own",
        &["$a: Killed", "takes over shard * from $a", "no $a is mended", "came back with less data", "no $a is mended", "$a is mended", "only $a has them"]),
];

#[rustfmt::skip]
const SCRIPTED: &[(&str, &[Cue], Story)] = &[
    ("a master is emptied while a replica gets a full copy",
        &[Kill(0), Await("takes over"), Mend, Await("Slave at 100"), Within(50), Empty(0)],
        &["$a applies version *: Slave at 100", "no $a was resynchronised", "+3000 $b restarts without all its data", "+100 $a applies version *: Slave, held"]),
    ("a target is emptied before its step is confirmed",
        &[Migrate, Await("migration-started"), Within(400), Restart(0), Empty(1)],
        &["migration-started", "no migration-done", "$a restarts without all its data", "no migration-done", "lost*the target of migration"]),
    ("a target is emptied after its source has forgotten the migration",
        &[Migrate, Await("migration-started"), Within(100), Restart(0), Empty(1)],
        &["migration-started", "no migration-done", "$a restarts without", "no migration-done", "$b restarts without all its data", "no migration-done", "$a no longer knows of the migration"]),
    ("a disk is full during a migration, and the target is emptied",
        &[Migrate, Await("migration-started"), Within(400), Restart(0), FillDisk(0), Empty(1)],
        &["migration-started", "no migration-done", "$a: DiskFull", "no migration-done", "$b restarts without all its data", "the target of migration"]),
    ("a full copy is ordered just before the master is replaced",
        &[Kill(0), Await("takes over"), Mend, Await("Slave at 100"), Within(50), Kill(0)],
        &["$a applies version *: Slave at 100", "no $a was resynchronised", "$b: Killed", "no $a was resynchronised", "takes over shard * from $b"]),
    ("an emptied master gets a topology just before it is replaced",
        &[Empty(0), After(800), Within(150), Sync],
        &["$a restarts without all its data and its topology", "+1000 $a applies version *: Master at 0", "+100 takes over shard * from $a, which", "was resynchronised"]),
];

#[rustfmt::skip]
const REDIS: &[(Release, u64, &str, Story)] = &[
    (Release::Redis7, 1_766, "a replica copies the stranger at its master's address",
        &["$a is killed", "the stranger gets *, the address of $a", "no $a is mended", "$b gets a full copy", "no $a is mended", "$b has copied the server"]),
    (Release::Redis7, 2_256, "a replica copies the stranger at its master's address",
        &["$a is killed", "the stranger gets *, the address of $a", "no $a is mended", "$b gets a full copy", "no $a is mended", "$b has copied the server"]),
    (Release::Redis7, 7_971, "a replica copies the stranger at its master's address",
        &["$a is killed", "the stranger gets *, the address of $a", "no $a is mended", "$b gets a full copy", "no $a is mended", "$b has copied the server"]),
    (Release::Redis7, 318, "a replica copies its untagged master before they are compared",
        &["is_clustered: false", "$a is back", "no was restarted", "+2000 $b gets a full copy", "$a, the master of shard 0, was restarted"]),
    (Release::Redis7, 174, "a former source starts with keys of slots that have left",
        &["persistence: Snapshots", "$a <- CLUSTER SETSLOT * MIGRATING", "migration-done", "$a restarts: orderly false*loses None"]),
    (Release::Redis7, 544, "a held replica is to take over from a master that wakes up",
        &["$a: Stalled", "no $a is mended", "$b <- CONFIG SET masterauth held", "no $a is mended", "$b takes over shard * from $a", "+1500 $a is mended"]),
    (Release::Redis7, 1_338, "a new leader surveys the Sentinels while a node goes down",
        &["Sentinels with a quorum watch", "the leader dies", "no all Sentinels but one", "+3000 node-down"]),
    (Release::Redis7, 104, "an untagged master restarts while no member leads",
        &["is_clustered: false*file: Absent", "the leader dies", "+1000 $a restarts", "+5000 $a*the master of shard 0, was restarted"]),
    (Release::Redis7, 97, "the old master returns while its successor is cut off",
        &["$a takes over shard * from $b, which", "no $b is mended", "$a: Cut(", "no $a is mended", "$b is mended"]),
    (Release::Redis7, 636, "a former source loses the end of its log",
        &["$a <- CLUSTER SETSLOT * MIGRATING", "migration-done", "$a restarts*loses Some(LogTail", "$a restarts"]),
    (Release::Redis7, 1_000_001, "a source restarts with a marked slot",
        &["$a <- CLUSTER SETSLOT * MIGRATING", "no migration-done", "$a restarts"]),
    (Release::Redis7, 129, "a master restarts in the middle of its handover",
        &["the operator asks for a failover of shard $s", "no the failover of shard $s", "$a restarts", "+100 masterauth held"]),
    (Release::Redis7, 1_000_002, "a replaced master returns with old keys of migrated slots",
        &["is_clustered: true", "$a takes over shard $s from $b, which", "no $b is mended", "moved from shard $s", "$b is mended"]),
    (Release::Valkey8, 156, "replicas have copied a stranger, which then takes another address",
        &["has copied the server that runs", "the stranger gets"]),
    (Release::Valkey8, 1_000_073, "the target of a migration freezes just as a slot arrives",
        &["$a <- CLUSTER SETSLOT * IMPORTING", "no migration-done", "$a: Frozen"]),
    (Release::Valkey9, 1_774, "a replaced master goes on, and then restarts",
        &["$b: Cut(", "no $b is mended", "over shard * from $b", "$b is mended", "+2000 $b restarts"]),
    (Release::Redis7, 31, "a stranger takes the place of a node that could not have proved itself",
        &["the stranger gets", "a server with data of unknown history", "<- SLAVEOF 127.0.0.1 8"]),
    (Release::Redis7, 192, "a stalled master wakes just after the nodes have replaced it",
        &["$a: Stalled", "is elected", "+500 $a is mended", "$a went on as a master"]),
    (Release::Redis7, 172, "only one of two replicas has copied a restarted master when it dies",
        &["$a, the master of shard 0, was restarted", "+2000 $b gets a full copy", "+2000 $a: Killed", "$b takes over shard 0 from $a"]),
    (Release::Redis7, 361, "a replica with a higher offset of an earlier history returns as the master dies",
        &["$a, the master of shard 0, was restarted", "$b gets a full copy", "$c is mended", "+500 $a is killed", "$b takes over shard 0 from $a"]),
    (Release::Redis7, 382, "a restarted master is cut off before any replica has copied it",
        &["$a, the master of shard 0, was restarted", "no gets a full copy", "$a: Cut(", "unknown number*$a went on as a master"]),
    (Release::Valkey8, 102, "a master loses writes that only a replica with a fresh copy has",
        &["$a takes over shard 0 from $b", "$b gets a full copy", "+500 $a: Killed", "$a restarts*LogTail", "$b takes over shard 0 from $a"]),
    (Release::Valkey8, 279, "two former masters return one after the other",
        &["$a has taken over shard 0 from $b", "$b has taken over shard 0 from $a", "$a went on as a master"]),
    (Release::Redis7, 1_034, "a master goes on behind a cut, and its successor has no replication offset",
        &["takes over shard 0 from $a*(sequence 0)", "$a is mended", "unknown number*$a went on as a master"]),
    (Release::Redis7, 1_159, "a restarted master is cut off as soon as it is trusted",
        &["$a, the master of shard 0, was restarted", "+100 $a: Cut(", "$a went on as a master"]),
    (Release::Valkey9, 751, "an emptied master gets the mark again while its loss is still open",
        &["its master $a came back with less data (0 keys", "no the operator accepts", "<- FUNCTION LOAD"]),
];

/// Says what is wrong with a pinned seed. `run` returns a seed's trace and failure.
fn check(
    (seed, what, story): (u64, &str, Story),
    run: impl Fn(u64) -> (Vec<String>, Option<String>),
) -> Option<String> {
    let (trace, failure) = run(seed);
    if !plays(&trace, story) {
        let other = seeds(0).find(|it| plays(&run(*it).0, story));
        return Some(format!("{seed} no longer plays \"{what}\"; another that does: {other:?}"));
    }
    failure.map(|it| format!("{seed}, in which {what}: {it}"))
}

fn run_kvrocks(seed: u64) -> (Vec<String>, Option<String>) {
    let outcome = driver::run(seed, None);
    (outcome.trace, outcome.failure)
}

#[test]
fn rare_orders_of_faults_lose_no_write_of_kvrocks_unreported() {
    let wrong = Vec::from_iter(KVROCKS.iter().filter_map(|it| check(*it, run_kvrocks)));
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Each script is played with one seed after another, until it has brought its situation about.
#[test]
fn scripted_orders_of_faults_lose_no_write_of_kvrocks_unreported() {
    let wrong = SCRIPTED.iter().filter_map(|(what, script, story)| {
        let mut last = vec![];
        for seed in 0..40 {
            let driver::Outcome { trace, failure, .. } = play(seed, script);
            match failure {
                Some(failure) => {
                    return Some(format!(
                        "{}\n{seed}, in which {what}: {failure}",
                        trace.join("\n")
                    ));
                }
                None if plays(&trace, story) => return None,
                None => last = trace,
            }
        }
        Some(format!("{}\nno seed plays \"{what}\"", last.join("\n")))
    });
    let wrong = Vec::from_iter(wrong);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

/// These seeds have failed in situations that they no longer play, and that no story describes.
#[test]
fn seeds_that_have_failed_pass() {
    for (release, seed) in [
        (Release::Redis7, 197),
        (Release::Redis7, 327),
        (Release::Redis7, 8_451),
        (Release::Valkey8, 3_024),
    ] {
        assert_eq!(redis::run(release, seed, None).failure, None, "{seed}");
    }
    for seed in [111, 165, 187, 336, 616, 2_262, 3_206, 4_068, 5_460] {
        assert_eq!(run_kvrocks(seed).1, None, "{seed}");
    }
}

#[test]
fn rare_orders_of_faults_do_no_harm_to_redis() {
    let wrong = Vec::from_iter(REDIS.iter().filter_map(|&(release, seed, what, story)| {
        check((seed, what, story), |seed| {
            let outcome = redis::run(release, seed, None);
            (outcome.trace, outcome.failure)
        })
    }));
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The manual names this limit: a replica can copy a restarted master that the leader has not probed yet. The restart is
/// reported, but its loss cannot be counted.
#[test]
fn a_restart_before_the_first_probe_is_noticed_but_not_counted() {
    let (trace, failure) = run_kvrocks(5_121);
    assert!(plays(
        &trace,
        &["host4 restarts without all its data", "host4, the master of shard 1, was restarted"]
    ));
    let failure = failure.unwrap();
    assert!(failure.starts_with("no event counts the loss of 9 writes"), "{failure}");
}
