//! The machine of a master in cluster mode drops all packets, and `cluster-node-timeout` is longer than any test waits.

use std::time::Duration;

use portolan_tests::{Flavour, RedisOptions};

use crate::scene::{Scene, throughout};

#[tokio::test]
async fn a_silent_master_is_replaced_only_when_the_other_nodes_have_lost_it_too() {
    for flavour in [Flavour::Redis7, Flavour::Valkey9] {
        let options = RedisOptions { node_timeout_ms: 600_000, ..RedisOptions::new(flavour) };
        let (mut scene, network) = Scene::on_own_hosts(&options, 100).await;
        network.cut(0, 1);
        scene.event("failover-refused").await;
        throughout(Duration::from_secs(4), async || scene.has_no_event("failover").await).await;

        network.unplug(1);
        scene.is_master(0, 1).await;
        network.plug_in(1);
        scene.nodes[0].kill();
        scene.write(10).await;
        scene.has_lost_nothing().await;
    }
}
