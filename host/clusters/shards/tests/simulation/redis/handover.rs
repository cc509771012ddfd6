//! A successor that stalls at any moment of a handover either takes over or stays a replica.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::simulated::Release;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::time::{sleep, timeout};

use super::layout::Layout;
use super::stage::{RedisStage, WARM_UP, up_to_ms};
use super::{Scenario, audit, clients, recovery};
use crate::{has_failed, seeds, simulate};

async fn run(stage: &Arc<RedisStage>, mut random: StdRng) {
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

#[test]
fn no_node_follows_a_successor_that_was_given_up() {
    let failing = seeds(60).filter(|seed| {
        simulate(async {
            let mut random = StdRng::seed_from_u64(*seed);
            // The layout of that scenario is a replica set.
            let layout = Layout {
                per_shard: 2,
                ..Layout::choose(Release::Redis7, Scenario::Sentinels, &mut random)
            };
            let stage = Arc::new(RedisStage::new(*seed, layout, None));
            run(&stage, random).await;
            stage.end_tasks();
            has_failed(*seed, stage.trace.failure.lock().take(), &stage.trace.lines.lock())
        })
    });
    assert_eq!(Vec::from_iter(failing), [0_u64; 0]);
}
