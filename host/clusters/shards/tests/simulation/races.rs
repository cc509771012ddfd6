//! Deterministic reproductions of races that random runs have found.

use std::time::Duration;

use portolan_engine::{EngineKind, NodeAddr, SlotRange};
use portolan_shards::{EventKind, MigrationRequest};

use crate::driver::fail_over;
use crate::stage::{CLUSTER, NAMESPACE, Stage, addrs, master};

/// Creates two shards of two nodes without a leader, and queues a migration from the first shard. Returns the first
/// shard's nodes.
async fn queue_migration(stage: &Stage) -> Vec<NodeAddr> {
    let nodes: Vec<_> = (0..4).map(|_| stage.twin.start("").addr).collect();
    stage.create(EngineKind::Kvrocks, &nodes, 2).await;
    let slots = [SlotRange::new(0, 8_000).unwrap()];
    let request = MigrationRequest { target: 1, ..Default::default() };
    let queued = stage.shards.migrator.migrate_slots(NAMESPACE, CLUSTER, &slots, request);
    queued.await.unwrap();
    addrs(&stage.stored(), 0)
}

#[tokio::test(start_paused = true)]
async fn a_migration_that_starts_while_a_failover_waits_for_its_replica_keeps_its_source() {
    let stage = Stage::new(0, "");
    let (twin, source) = (&stage.twin, queue_migration(&stage).await);
    twin.set_lag(&source[1], Duration::from_millis(700));
    twin.pace_migrations(100);
    for number in 0..500 {
        twin.set(&source[0], &number.to_string(), "").unwrap();
    }

    stage.elect(Duration::from_millis(50));
    let _ = fail_over(&stage, 0, 0, false).await;
    tokio::time::sleep(Duration::from_secs(10)).await;

    let events = stage.history.events.lock();
    let kinds = events.iter().map(|(kind, _)| *kind);
    let since: Vec<_> = kinds.skip_while(|it| *it != EventKind::MigrationStarted).collect();
    let done = since.iter().position(|it| *it == EventKind::MigrationDone);
    let meanwhile = &since[..done.unwrap_or_else(|| panic!("{events:?}"))];
    assert!(!meanwhile.contains(&EventKind::Failover), "{events:?}");
}

/// Replaces a migration's source master at every moment around the end of the migration, one moment in each run.
#[tokio::test(start_paused = true)]
async fn a_source_replaced_as_it_sends_its_last_key_ends_up_equal_to_its_master() {
    /// A key of the slot 8106, which stays in the first shard.
    const STAYS: &str = "{user1}";
    let mut resynced = 0;
    for ms in (900..1_200).step_by(5) {
        let stage = Stage::new(ms, "");
        let (twin, source) = (&stage.twin, queue_migration(&stage).await);
        twin.pace_migrations(10);
        for number in 0..10 {
            twin.set(&source[0], &format!("{{b}}{number}"), "").unwrap();
        }

        stage.elect(Duration::ZERO);
        while !stage.history.events.lock().iter().any(|it| it.0 == EventKind::MigrationStarted) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(Duration::from_millis(ms)).await;
        let _ = fail_over(&stage, 0, 0, true).await;
        tokio::time::sleep(Duration::from_secs(20)).await;

        twin.write(master(&stage.stored(), 0), STAYS, "").unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(twin.keys(&source[0]), twin.keys(&source[1]), "at {ms} ms");
        let events = stage.history.events.lock();
        let count = |kind| events.iter().filter(|(it, _)| *it == kind).count();
        assert_eq!(count(EventKind::WritesLost), 0, "at {ms} ms: {events:?}");
        resynced += count(EventKind::Resynced);
    }
    assert!(resynced > 0, "no failover has met the end of the migration");
}

#[tokio::test(start_paused = true)]
async fn a_successor_that_is_emptied_as_it_takes_over_does_not_empty_its_shard() {
    for seed in 0..20 {
        let stage = Stage::new(seed, "");
        let twin = &stage.twin;
        let nodes: Vec<_> = (0..2).map(|_| twin.start("").addr).collect();
        stage.create(EngineKind::Kvrocks, &nodes, 2).await;
        stage.elect(Duration::ZERO);
        for number in 0..50 {
            twin.set(&nodes[0], &number.to_string(), "").unwrap();
        }
        tokio::time::sleep(Duration::from_secs(5)).await;

        let emptied = async {
            while *master(&stage.stored(), 0) == nodes[0] {
                stage.history.changed.notified().await;
            }
            twin.kill(&nodes[1]);
            twin.cut_log(&nodes[1], usize::MAX);
            twin.restart(&nodes[1]);
        };
        let _ = tokio::join!(fail_over(&stage, 0, 0, false), emptied);
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(
            twin.keys(master(&stage.stored(), 0)).len(),
            50,
            "{:?}",
            stage.history.events.lock()
        );
    }
}
