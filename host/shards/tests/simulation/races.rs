//! Races that random runs have found, made to happen.

use std::time::Duration;

use portolan_engine::{EngineKind, SlotRange};
use portolan_shards::{EventKind, FailoverRequest, MigrationRequest, NewCluster, NewNodes};

use crate::stage::{CLUSTER, NAMESPACE, Stage, addrs};

#[tokio::test]
async fn a_migration_that_starts_while_a_failover_waits_for_its_replica_keeps_its_source() {
    let stage = Stage::new().await;
    let (shards, twin) = (stage.shards(), &stage.twin);
    let nodes = NewNodes {
        nodes: (0..4).map(|_| twin.start("").addr.to_string()).collect(),
        username: String::new(),
        password: String::new().into(),
    };
    let wanted = NewCluster {
        name: CLUSTER.into(),
        nodes,
        replicas: 2,
        engine: Some(EngineKind::Kvrocks),
    };
    shards.create_namespace(NAMESPACE).await.unwrap();
    shards.create_cluster(NAMESPACE, wanted).await.unwrap();
    let slots = [SlotRange::new(0, 8_000).unwrap()];
    shards
        .migrate_slots(
            NAMESPACE,
            CLUSTER,
            &slots,
            MigrationRequest {
                target: 1,
                ..Default::default()
            },
        )
        .await
        .unwrap();
    let source = addrs(&stage.stored().await, 0);
    twin.set_lag(&source[1], Duration::from_millis(700));
    twin.pace_migrations(1);
    for number in 0..500 {
        twin.set(&source[0], &number.to_string(), "").unwrap();
    }

    let request = FailoverRequest::default();
    let start = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        stage.work();
    };
    let _ = tokio::join!(shards.fail_over(NAMESPACE, CLUSTER, 0, &request), start);

    let events = shards.events(NAMESPACE, CLUSTER).await.unwrap();
    let mut since = events
        .iter()
        .skip_while(|it| it.kind != EventKind::MigrationStarted);
    assert!(since.all(|it| it.kind != EventKind::Failover), "{events:?}");
    stage.end().await;
}
