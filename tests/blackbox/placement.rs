//! Sites and priorities decide where a shard's copies are, and which of them takes over.

use std::collections::BTreeSet;

use portolan_tests::{Flavour, ManagedCluster, RedisOptions, RedisServer};
use serde_json::{Value, json};

use crate::scene::{Scene, as_sentinels};

const IN_ONE_PLACE: &str = "all copies";

/// A cluster with one node for each placement.
async fn placed(options: &RedisOptions, placements: &[Value], per_shard: usize) -> Scene {
    let nodes = RedisServer::start_many(placements.len(), options).await;
    let scene = Scene::unmanaged(as_sentinels(1), nodes).await;
    let mut request = ManagedCluster::request(&scene.nodes, per_shard);
    request["placement"] = scene.seeds().into_iter().zip(placements.to_vec()).collect();
    scene.create_from(&request).await;
    scene
}

#[tokio::test]
async fn shards_are_spread_over_sites_and_one_in_a_single_site_is_a_notice() {
    let sites = ["east", "east", "west", "west"].map(|site| json!({"site": site}));
    let scene = placed(&RedisOptions::new(Flavour::Valkey9), &sites, 2).await;
    for shard in scene.shards().await {
        let nodes = shard["nodes"].as_array().unwrap().iter();
        let sites: BTreeSet<_> = nodes.filter_map(|node| node["site"].as_str()).collect();
        assert_eq!(sites, ["east", "west"].into(), "{shard}");
    }
    scene.warns(IN_ONE_PLACE, false).await;

    let path = format!("/nodes/{}", scene.nodes[3].id().await);
    scene.answers(200, "PATCH", &path, json!({"site": "east"})).await;
    scene.warns(IN_ONE_PLACE, true).await;
    scene.is_calm().await;
}

#[tokio::test]
async fn failover_prefers_the_home_site_then_the_priority_and_never_priority_0() {
    let placements = [("east", 10), ("east", 0), ("west", 20), ("west", 10), ("east", 30)]
        .map(|(site, priority)| json!({"site": site, "priority": priority}));
    // A ping that only some replicas have got would give them more data than the others.
    let options =
        RedisOptions::standalone(Flavour::Redis7).with("repl-ping-replica-period", "3600");
    let mut scene = placed(&options, &placements, placements.len()).await;
    scene.set(json!({"home_site": "east"})).await;

    for (master, successor) in [(0, 4), (4, 3), (3, 2)] {
        dies_after_writes(&mut scene, master).await;
        assert_eq!(scene.successor_of(master).await, successor, "{}", scene.story().await);
    }
    scene.has_lost_nothing().await;
    dies_after_writes(&mut scene, 2).await;
    scene.refusal("priority").await;
    assert!(scene.nodes[1].follows().await.is_some());
}

/// All living replicas have the same data by then.
async fn dies_after_writes(scene: &mut Scene, master: usize) {
    scene.write(10).await;
    for (index, node) in scene.nodes.iter().enumerate() {
        if index != master && node.is_running() {
            node.caught_up_with(&scene.nodes[master]).await;
        }
    }
    scene.probed().await;
    scene.nodes[master].kill();
}
