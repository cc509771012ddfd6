//! A migration that the last release has begun outlasts the upgrade of the group. `make upgrade-test` runs it.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions, RedisServer, Setup, binary};
use serde_json::json;

use crate::scene::{Scene, brisk, throughout};
use crate::upgrades::last_release;

async fn upgrade(scene: &mut Scene, index: usize) {
    let mut member = scene.group.members.remove(index).program(&binary());
    if member.is_running() {
        assert!(member.stop().await.success(), "{}", member.log());
    }
    member.start_ready().await;
    scene.group.members.insert(index, member);
}

async fn finishes_a_step_and_waits_for_the_last_member(flavour: Flavour) {
    let setup = Setup { members: Some(3), program: Some(last_release()), ..brisk() };
    let nodes = RedisServer::start_many(2, &RedisOptions::new(flavour)).await;
    let mut scene = Scene::of(setup, nodes, 1).await;
    scene.fill(0..=63, 32).await;
    for index in [0, 1] {
        upgrade(&mut scene, index).await;
    }
    scene
        .until("the old member leads", async || {
            let reply = scene.client().post("/api/v1/members/3/transfer", &json!(null)).await;
            (reply.status == 200).then_some(()).ok_or(reply.body)
        })
        .await;
    scene.probed().await;

    let id = scene.holds_first_step().await;
    scene.group.members[2].kill9();
    scene.lets_step_go().await;
    let job =
        scene.job_has("to wait", id, |it| it["reason"].to_string().contains("member 3")).await;
    let moved = job["slots_done"].as_u64().unwrap();
    assert!((1..64).contains(&moved), "{job}\n{}", scene.story().await);
    throughout(Duration::from_secs(2), async || {
        scene.has_no_open_slot().await;
        assert_eq!(scene.counts().await[1], 8_192 + moved);
    })
    .await;
    scene.has_lost_nothing().await;

    upgrade(&mut scene, 2).await;
    assert_eq!(scene.job_ends(id, "done").await["slots_done"], 64);
    scene.has_lost_nothing().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the last release: run `make upgrade-test`"]
async fn a_step_in_transit_is_completed_and_the_next_waits_for_the_last_member() {
    let all = [Flavour::Redis7, Flavour::Redis8, Flavour::Valkey9, Flavour::Kvrocks];
    for flavour in all.into_iter().filter(|it| !it.is_missing()) {
        println!("{flavour}");
        finishes_a_step_and_waits_for_the_last_member(flavour).await;
    }
}
