//! An operator puts a backup in place, or a server merely crashes with an old snapshot.

use std::ops::Range;
use std::time::Duration;

use portolan_engine::simulated::{
    ConfigFile, Cut, Damage, Persistence, Release, Reply, ServerId, Setup,
};
use portolan_engine::{SlotRange, hash_slot};
use portolan_shards::MigrationRequest;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::time::sleep;

use super::layout::Layout;
use super::stage::{RedisStage, WARM_UP};
use crate::simulate;
use crate::stage::{CLUSTER, NAMESPACE, awaiting_adoption};

/// New shards of two servers each, without any lag.
pub(super) async fn pairs(shards: usize, setup: Setup) -> RedisStage {
    let layout = Layout { shards, per_shard: 2, is_named: false, most_lag_ms: 0, setup };
    let stage = RedisStage::new(0, layout, None);
    stage.create(&mut StdRng::seed_from_u64(0)).await;
    stage
}

/// A replica set of two servers that sync their logs each second, as Redis does by default.
pub(super) async fn pair(persistence: Persistence, file: ConfigFile) -> RedisStage {
    let settings = vec![("appendfsync", "everysec".to_owned())];
    let setup = Setup { persistence, file, settings, ..Setup::new(Release::Redis7) };
    pairs(1, setup).await
}

/// Writes keys as soon as the server takes them.
pub(super) async fn write(stage: &RedisStage, server: ServerId, prefix: &str, numbers: Range<u32>) {
    for key in numbers.map(|it| format!("{prefix}-{it}")) {
        while stage.world.run(server, &["SET", &key, "1"]) != Reply::Status("OK") {
            sleep(Duration::from_micros(100)).await;
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Mistake {
    /// The operator stops the master so long after a flush.
    Flush(Duration),
    Deletions,
}

fn all_setups() -> impl Iterator<Item = (Persistence, ConfigFile, Duration)> {
    let files = [ConfigFile::Rewritable, ConfigFile::Generated];
    // The master is back before it is replaced, or afterwards.
    let downtimes = [Duration::from_millis(200), Duration::from_secs(8)];
    [Persistence::AppendOnly, Persistence::Snapshots].into_iter().flat_map(move |kept| {
        files.into_iter().flat_map(move |file| downtimes.map(|it| (kept, file, it)))
    })
}

#[test]
fn a_restored_master_keeps_its_data_and_wins_with_consent() {
    let flushes = [10, 3_000].map(|ms| Mistake::Flush(Duration::from_millis(ms)));
    for (persistence, file, downtime) in all_setups() {
        for mistake in flushes.into_iter().chain([Mistake::Deletions]) {
            let case = format!("{persistence:?}, {file:?}, {downtime:?}, {mistake:?}");
            simulate(async {
                let stage = pair(persistence, file).await;
                let (world, [master, replica]) =
                    (&stage.world, [0, 1].map(|it| stage.servers()[it]));
                sleep(WARM_UP).await;
                write(&stage, master, "key", 0..50).await;
                world.run(master, &["SAVE"]);
                let (backup, saved) = (world.back_up(master), world.contents(master));
                sleep(Duration::from_secs(2)).await;
                let delay = match mistake {
                    Mistake::Flush(delay) => (world.run(master, &["FLUSHDB"]), delay).1,
                    Mistake::Deletions => {
                        (0..20)
                            .for_each(|it| drop(world.run(master, &["DEL", &format!("key-{it}")])));
                        Duration::from_secs(15)
                    }
                };
                write(&stage, master, "since", 0..3).await;
                sleep(delay).await;
                let latest = world.contents(master);

                world.shut_down(master);
                world.restore(master, backup);
                sleep(downtime).await;
                world.restart(master);
                for _ in 0..2 {
                    sleep(WARM_UP).await;
                    let story = stage.trace.lines.lock().join("\n");
                    assert!(world.contents(master) == saved, "{case}\n{story}");
                    assert!(world.contents(replica) == latest, "{case}\n{story}");
                    assert_ne!(
                        world.view(master).is_master,
                        world.view(replica).is_master,
                        "{case}"
                    );
                    stage.elect(Duration::ZERO);
                }

                let (shards, addr) = (stage.shards(), world.addr(master));
                shards.configurator.keep_data_of(NAMESPACE, CLUSTER, &addr).await.unwrap();
                sleep(WARM_UP).await;
                let story = stage.trace.lines.lock().join("\n");
                assert_eq!(stage.master(0), Some(master), "{case}\n{story}");
                assert!(world.contents(replica) == saved, "{case}\n{story}");
                assert_eq!(world.run(master, &["SET", "new", "1"]), Reply::Status("OK"), "{case}");
                assert_eq!(stage.journal.cluster().shards[0].loss, None, "{case}");
            });
        }
    }
}

/// The slot would leave without its keys, and the replica that has them would drop them.
#[test]
fn no_slot_leaves_a_master_whose_lost_keys_a_replica_keeps() {
    simulate(async {
        let (persistence, file) = (Persistence::AppendOnly, ConfigFile::Rewritable);
        let setup = Setup { is_clustered: true, persistence, file, ..Setup::new(Release::Redis7) };
        let stage = pairs(3, setup).await;
        sleep(WARM_UP).await;
        let slot = SlotRange::single(hash_slot("b")).unwrap();
        let (world, owner) = (&stage.world, || stage.journal.cluster().owner(slot));
        let [master, replica] = [0, 1].map(|it| stage.servers()[it]);
        assert_eq!((owner(), stage.master(0)), (Some(0), Some(master)));
        write(&stage, master, "{b}", 0..50).await;
        sleep(WARM_UP).await;

        world.kill(replica);
        world.kill(master);
        world.damage(master, Damage::AllData);
        world.restart(master);
        sleep(WARM_UP).await;
        let request = MigrationRequest { target: 1, ..Default::default() };
        stage.shards().migrator.migrate_slots(NAMESPACE, CLUSTER, &[slot], request).await.unwrap();
        sleep(3 * WARM_UP).await;
        let loss = stage.journal.cluster().shards[0].loss.clone();
        assert!(loss.is_some_and(|it| it.kept_by.is_some()));
        assert_eq!(owner(), Some(0));
        let reason = stage.journal.jobs().remove(0).reason;
        assert!(reason.as_ref().is_some_and(|it| it.contains("has lost writes")), "{reason:?}");

        world.restart(replica);
        sleep(5 * WARM_UP).await;
        let story = stage.trace.lines.lock().join("\n");
        assert_eq!(owner(), Some(1), "{story}");
        assert_eq!(world.contents(stage.master(1).unwrap()).len(), 50, "{story}");
    });
}

/// The snapshot of a drained queue has more keys than any live node, just like a backup.
#[test]
fn a_crash_with_a_stale_snapshot_needs_nobody() {
    for (persistence, file, downtime) in all_setups() {
        simulate(async {
            let stage = pair(persistence, file).await;
            let (world, [master, replica]) = (&stage.world, [0, 1].map(|it| stage.servers()[it]));
            sleep(WARM_UP + Duration::from_secs(2)).await;
            write(&stage, master, "job", 0..50).await;
            world.run(master, &["SAVE"]);
            sleep(Duration::from_secs(2)).await;
            (0..49).for_each(|it| drop(world.run(master, &["DEL", &format!("job-{it}")])));
            sleep(Duration::from_secs(3)).await;

            world.kill(master);
            sleep(downtime).await;
            world.restart(master);
            sleep(2 * WARM_UP).await;
            let story = stage.trace.lines.lock().join("\n");
            assert_eq!([master, replica].map(|it| world.contents(it).len()), [1, 1], "{story}");
            assert_eq!(awaiting_adoption(&stage.shards()).await, [], "{story}");
            assert_eq!(stage.journal.cluster().shards[0].loss, None, "{story}");
        });
    }
}

#[test]
fn a_failover_away_from_a_restored_master_is_consent_too() {
    simulate(async {
        let stage = pair(Persistence::AppendOnly, ConfigFile::Rewritable).await;
        let (world, [master, replica]) = (&stage.world, [0, 1].map(|it| stage.servers()[it]));
        write(&stage, master, "old", 0..5).await;
        sleep(WARM_UP).await;
        let backup = world.back_up(master);
        write(&stage, master, "new", 0..5).await;
        sleep(WARM_UP).await;
        world.kill(master);
        world.restore(master, backup);
        world.restart(master);
        sleep(WARM_UP).await;
        assert_eq!(stage.master(0), Some(master));

        stage.fail_over(0).await.unwrap();
        sleep(WARM_UP).await;
        assert_eq!([master, replica].map(|it| world.contents(it).len()), [10, 10]);
        assert_eq!(world.view(master).linked_to, Some(replica));
    });
}

/// The master of a cluster is back before a leader can replace it, and a client writes for as long as it is allowed to.
#[test]
fn every_write_to_a_restarted_master_is_counted_when_it_is_replaced() {
    simulate(async {
        let setup = Setup {
            is_clustered: true,
            persistence: Persistence::Nothing,
            ..Setup::new(Release::Redis7)
        };
        let stage = pairs(1, setup).await;
        let (world, [master, replica]) = (&stage.world, [0, 1].map(|it| stage.servers()[it]));
        sleep(WARM_UP).await;
        write(&stage, master, "old", 0..50).await;
        sleep(WARM_UP).await;

        world.kill(master);
        sleep(Duration::from_millis(50)).await;
        stage.elect(Duration::from_secs(3));
        world.restart(master);
        let mut acknowledged = 0;
        for _ in 0..10_000 {
            acknowledged +=
                u64::from(world.run(master, &["SET", "new", "1"]) == Reply::Status("OK"));
            sleep(Duration::from_millis(1)).await;
        }
        let story = stage.trace.lines.lock().join("\n");
        assert_eq!(stage.master(0), Some(replica), "{story}");
        assert!(
            story.contains(&format!("has lost at least {acknowledged} writes")),
            "{acknowledged}\n{story}"
        );
    });
}

/// A machine is lost and its master replaced. It is back, and has copied its successor, before the next leader looks.
#[test]
fn a_new_leader_tells_a_restarted_former_master_from_one_that_went_on() {
    simulate(async {
        let setup = Setup { is_clustered: true, ..Setup::new(Release::Redis7) };
        let stage = pairs(3, setup).await;
        sleep(WARM_UP).await;
        let (world, master) = (&stage.world, stage.master(0).unwrap());
        world.set_cut(master, Some(Cut::FromAll));
        world.kill(master);
        sleep(2 * WARM_UP).await;
        assert_ne!(stage.master(0), Some(master));

        stage.elect(Duration::from_secs(10));
        world.set_cut(master, None);
        world.restart(master);
        sleep(4 * WARM_UP).await;
        let story = stage.trace.lines.lock().join("\n");
        assert!(story.contains("a former master of shard 0, was restarted"), "{story}");
        assert!(!story.contains("went on as a master"), "{story}");
    });
}
