//! A server that has the last copy of some writes keeps them, whoever sends it a command, unless a permit is wrong.

use std::time::Duration;

use portolan_engine::simulated::{ConfigFile, Damage, Persistence, ServerId};
use portolan_engine::{ClusterMode, EngineKind, Engines, NodeAccess, Permit, Topology};
use portolan_shards::ClusterSettings;
use tokio::time::sleep;

use super::restores::{pair, write};
use super::stage::{RedisStage, WARM_UP};
use crate::simulate;
use crate::stage::{CLUSTER, NAMESPACE};

const KEYS: u32 = 50;

#[derive(Debug, Clone, Copy)]
enum Keeper {
    /// It has returned after its replica, which lacked its last writes, took over.
    FormerMaster,
    /// Its master has come back empty, and automatic failover is off.
    Replica,
}

/// Leaves the last copy of `KEYS` keys at the server that it returns.
async fn with_last_copy(keeper: Keeper, file: ConfigFile) -> (RedisStage, ServerId) {
    let stage = pair(Persistence::AppendOnly, file).await;
    let (world, [master, replica]) = (&stage.world, [0, 1].map(|it| stage.servers()[it]));
    sleep(WARM_UP).await;
    write(&stage, master, "key", 0..1).await;
    sleep(Duration::from_secs(3)).await;
    if let Keeper::FormerMaster = keeper {
        world.set_lag(replica, Duration::from_secs(3_600));
    } else {
        let settings =
            ClusterSettings { automatic_failover: Some(false), ..ClusterSettings::default() };
        stage.shards().configurator.set_settings(NAMESPACE, CLUSTER, settings).await.unwrap();
    }
    write(&stage, master, "key", 1..KEYS).await;
    sleep(Duration::from_secs(4)).await;
    world.kill(master);
    sleep(Duration::from_secs(45)).await;
    world.set_lag(replica, Duration::ZERO);
    if let Keeper::Replica = keeper {
        world.damage(master, Damage::AllData);
    }
    world.restart(master);
    sleep(Duration::from_secs(5)).await;
    let server = if let Keeper::FormerMaster = keeper { master } else { replica };
    (stage, server)
}

/// How many of its keys the keeper has after new leaders and forced topologies. `is_planted` adds a permit that nobody has earned.
async fn keys_left(stage: &RedisStage, keeper: ServerId, is_planted: bool) -> usize {
    for force in [false, true] {
        stage.elect(Duration::ZERO);
        stage.shards().provisioner.sync(NAMESPACE, CLUSTER, force).await.unwrap();
        sleep(Duration::from_secs(10)).await;
    }
    // A leader would hold the server again before its copy begins.
    stage.elect(Duration::from_secs(15));
    if is_planted {
        let mut server = NodeAccess::new(stage.world.addr(keeper).parse().unwrap());
        let password = stage.layout.setup.password;
        server.password = (!password.is_empty()).then(|| password.to_owned().into());
        let engines = Engines::new("planted");
        let commands = engines.commands(EngineKind::Redis, ClusterMode::ReplicaSet);
        commands.release(&Permit::by_consent(&server), &Topology::default()).await.unwrap();
    }
    sleep(Duration::from_secs(20)).await;
    stage.world.contents(keeper).keys().filter(|it| it.starts_with("key-")).count()
}

#[test]
fn the_last_copy_stays_until_its_loss_is_accepted() {
    for keeper in [Keeper::FormerMaster, Keeper::Replica] {
        for file in [ConfigFile::Rewritable, ConfigFile::Generated] {
            simulate(async {
                let (stage, server) = with_last_copy(keeper, file).await;
                let story =
                    || format!("{keeper:?}, {file:?}\n{}", stage.trace.lines.lock().join("\n"));
                assert_eq!(keys_left(&stage, server, false).await, KEYS as usize, "{}", story());
                stage.shards().configurator.accept_loss(NAMESPACE, CLUSTER, 0).await.unwrap();
                sleep(Duration::from_secs(20)).await;
                let [one, other] = [0, 1].map(|it| stage.world.contents(stage.servers()[it]));
                assert!(one == other && one.len() < KEYS as usize, "{}", story());
            });
        }
    }
}

#[test]
fn a_planted_wrong_permit_is_found() {
    for keeper in [Keeper::FormerMaster, Keeper::Replica] {
        simulate(async {
            let (stage, server) = with_last_copy(keeper, ConfigFile::Rewritable).await;
            assert!(keys_left(&stage, server, true).await < KEYS as usize, "{keeper:?}");
        });
    }
}
