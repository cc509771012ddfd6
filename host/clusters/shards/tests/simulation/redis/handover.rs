//! Faults just as a master is replaced: before its successor is chosen, or between that choice and the takeover.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::simulated::{ConfigFile, Cut, Damage, Persistence, Release, ServerId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{sleep, timeout};

use super::layout::Layout;
use super::stage::{RedisStage, WARM_UP, up_to_ms};
use super::{Scenario, audit, clients, recovery};
use crate::stage::awaiting_adoption;
use crate::{has_failed, seeds, simulate};

async fn stall_successor(stage: &Arc<RedisStage>, mut random: StdRng) {
    stage.create(&mut random).await;
    let clients = clients::start(stage, &mut random);
    sleep(WARM_UP + up_to_ms(&mut random, 1_000)).await;
    let (master, successor) = (stage.master(0), stage.servers()[1]);
    let stalls = async {
        while stage.master(0) == master {
            sleep(Duration::from_millis(1)).await;
        }
        sleep(up_to_ms(&mut random, 10)).await;
        stage.world.set_stalled(successor, true);
        sleep(up_to_ms(&mut random, 6_000)).await;
        stage.world.set_stalled(successor, false);
    };
    let (answer, stalled) = tokio::join!(stage.fail_over(0), timeout(2 * WARM_UP, stalls));
    assert!(stalled.is_ok(), "no handover has begun: {answer:?}");
    sleep(WARM_UP).await;
    drop(clients);
    if recovery::comes_to_rest(stage).await {
        stage.trace.check(audit::nothing_is_lost(stage));
    }
    if answer.is_ok() != stage.world.view(successor).is_master {
        stage.trace.fail(format!("the roles contradict the answer {answer:?}"));
    }
}

async fn return_empty(stage: &Arc<RedisStage>, mut random: StdRng) {
    stage.create(&mut random).await;
    let clients = clients::start(stage, &mut random);
    sleep(WARM_UP).await;
    drop(clients);
    sleep(WARM_UP).await;
    let (world, master) = (&stage.world, stage.master(0).unwrap());
    let before = world.contents(master);
    assert!(!before.is_empty());
    world.set_cut(master, Some(Cut::FromAll));
    world.kill(master);
    world.damage(master, Damage::AllData);
    is_replaced(stage, master).await;
    sleep(Duration::from_millis(50) + up_to_ms(&mut random, 400)).await;
    world.set_cut(master, None);
    world.restart(master);
    sleep(WARM_UP).await;
    if world.contents(stage.master(0).unwrap()) != before {
        stage.trace.fail("the successor has copied its empty master".to_owned());
    }
}

/// Tests a master that restarts with all its data just after Portolan has stored the decision to replace it. The test
/// delays the replica's takeover by stalling that master or killing the leader. Without a leader, the restarted master
/// has time to accept writes.
async fn return_whole(stage: &Arc<RedisStage>, mut random: StdRng) {
    stage.create(&mut random).await;
    let clients = clients::start(stage, &mut random);
    sleep(WARM_UP).await;
    let (world, master) = (&stage.world, stage.master(0).unwrap());
    world.kill(master);
    is_replaced(stage, master).await;
    world.restart(master);
    let delay = Duration::from_millis(2_500) + up_to_ms(&mut random, 2_000);
    if random.random() {
        stage.trace.note(format!("{master} is back, and stalls for {delay:?}"));
        world.set_stalled(master, true);
        sleep(delay).await;
        world.set_stalled(master, false);
    } else {
        stage.trace.note(format!("{master} is back, and no member leads for {delay:?}"));
        stage.elect(delay);
    }
    sleep(WARM_UP).await;
    drop(clients);
    if recovery::comes_to_rest(stage).await {
        stage.trace.check(audit::nothing_is_lost(stage));
    }
}

/// A master without a configuration file restarts with about half of its keys, and gets many new ones before Portolan
/// reaches it. Portolan must recognise it without an operator.
async fn return_untagged_with_less(stage: &Arc<RedisStage>, mut random: StdRng) {
    stage.create(&mut random).await;
    let clients = clients::start(stage, &mut random);
    sleep(WARM_UP).await;
    drop(clients);
    let (world, master) = (&stage.world, stage.master(0).unwrap());
    let keys = world.contents(master).len();
    stage.end(master, false);
    world.damage(master, Damage::LogTail(keys / 2));
    sleep(Duration::from_millis(100)).await;
    world.set_cut(master, Some(Cut::FromPortolan));
    world.restart(master);
    sleep(Duration::from_millis(400)).await;
    for number in 0..keys / 4 {
        world.run(master, &["SET", &format!("new-{number}"), "value"]);
    }
    assert!(world.contents(master).contains_key("new-0"), "the master takes no writes");
    world.set_cut(master, None);
    sleep(2 * WARM_UP).await;
    if !awaiting_adoption(&stage.shards()).await.is_empty() {
        return stage.trace.fail("the restarted master is taken for a foreign server".to_owned());
    }
    if recovery::comes_to_rest(stage).await {
        stage.trace.check(audit::no_loss_is_silent(stage));
    }
}

/// Waits until a failover from `master` is stored.
async fn is_replaced(stage: &RedisStage, master: ServerId) {
    let decided = async {
        while stage.master(0) == Some(master) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_secs(60), decided).await.unwrap();
}

/// The seeds for which the test `story` fails on one master with one replica. `adjust` changes the seed's layout.
fn failing(
    count: u64,
    adjust: impl Fn(&mut Layout),
    story: impl AsyncFn(&Arc<RedisStage>, StdRng),
) -> Vec<u64> {
    let fails = |seed: &u64| {
        simulate(async {
            let mut random = StdRng::seed_from_u64(*seed);
            // Use the same cluster layout as the Sentinel test scenario, because that layout has only one shard.
            let mut layout = Layout::choose(Release::Redis7, Scenario::Sentinels, &mut random);
            layout.per_shard = 2;
            adjust(&mut layout);
            let stage = Arc::new(RedisStage::new(*seed, layout, None));
            story(&stage, random).await;
            stage.end_tasks();
            has_failed(*seed, stage.trace.failure.lock().take(), &stage.trace.lines.lock())
        })
    };
    seeds(count).filter(fails).collect()
}

#[test]
fn no_node_follows_a_successor_that_was_given_up() {
    assert_eq!(failing(60, |_| (), stall_successor), [0_u64; 0]);
}

#[test]
fn a_lost_machine_that_returns_during_the_takeover_is_not_copied() {
    assert_eq!(failing(40, |it| it.setup.is_clustered = true, return_empty), [0_u64; 0]);
}

#[test]
fn a_late_takeover_does_not_lose_the_writes_of_a_master_that_is_back() {
    let keeps_all = |it: &mut Layout| {
        (it.setup.is_clustered, it.setup.persistence) = (true, Persistence::AppendOnly);
        it.most_lag_ms = 0;
    };
    assert_eq!(failing(20, keeps_all, return_whole), [0_u64; 0]);
}

#[test]
fn an_untagged_master_with_less_data_and_new_writes_is_recognised() {
    let forgets_tag = |it: &mut Layout| {
        (it.setup.file, it.setup.persistence) = (ConfigFile::Absent, Persistence::AppendOnly);
    };
    assert_eq!(failing(20, forgets_tag, return_untagged_with_less), [0_u64; 0]);
}
