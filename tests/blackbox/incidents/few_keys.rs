//! A replica is linked, has its master's offset, and lacks most keys.

use portolan_tests::{Flavour, RedisOptions};

use crate::scene::Scene;

#[tokio::test]
async fn a_replica_that_lacks_most_keys_gets_a_full_copy_before_it_can_take_over() {
    let set = RedisOptions::standalone(Flavour::Redis7);
    for options in [set, RedisOptions::new(Flavour::Redis7)] {
        let mut scene = match options.cluster {
            true => Scene::new(&options, 1, 2).await,
            false => Scene::replica_set(&options, 2).await,
        };
        scene.write(1).await;
        scene.is_copy(1, 0).await;
        // These keys do not enter the stream of replication.
        scene.nodes[0].call(&["DEBUG", "POPULATE", "341", "hidden"]).await;
        let event = scene.told("needs-resync").await;
        assert!(event.contains("far fewer keys"), "{event}");
        scene.event("resynced").await;
        scene.is_copy(1, 0).await;
        scene.probed().await;
        scene.nodes[0].kill();
        scene.is_master(0, 1).await;
        assert_eq!(scene.nodes[1].keys().await.len(), 342);
    }
}
