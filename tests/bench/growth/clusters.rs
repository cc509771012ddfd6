//! The real control loop over many clusters of twins in memory, which are replaced after three failed probes.
//!
//! The group has one member, so nobody else is asked before a failover. No network is measured.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_consensus::documents::decode;
use portolan_consensus::{Space, testing};
use portolan_engine::twin::Twin;
use portolan_engine::{Engines, NodeAddr};
use portolan_shards::{
    Cluster, ClusterSettings, Controller, NewCluster, NewNodes, NoPolicies, Shards, ShardsOptions,
};
use portolan_tests::PATIENCE;
use prometheus::Registry;
use tempfile::TempDir;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::percent_of_a_core;
use super::plot::Plot;
use crate::{SETTLE, progress};

const SIZES: [u64; 3] = [1_000, 10_000, 100_000];
const NODES_PER_CLUSTER: u64 = 100;
const NAMESPACE: &str = "bench";
const PASSWORD: &str = "a password";

pub(super) async fn measure(directory: &Path) -> [Plot; 2] {
    let of = "nodes in clusters of 100";
    let mut cost = Plot::new("Probing each second, % of a core", of, &SIZES);
    let mut failover = Plot::new("A master fails in half of the clusters, seconds", of, &SIZES);
    for nodes in SIZES {
        progress(&format!("controlling {nodes} nodes"));
        let data = TempDir::new_in(directory).expect("create the data directory");
        let (member, twin) = (testing::start(data.path()).await, Twin::network());
        let (engines, options) = (Engines::only(twin.clone()), ShardsOptions::default());
        let shards = Shards::new(
            member.clone(),
            engines,
            Arc::new(NoPolicies),
            Default::default(),
            options,
            &Registry::new(),
        )
        .unwrap();
        shards.namespaces.create_namespace(NAMESPACE).await.unwrap();
        let mut pairs = vec![];
        for number in 0..nodes / NODES_PER_CLUSTER {
            shards.provisioner.create_cluster(NAMESPACE, wanted(&twin, number)).await.unwrap();
            let name = format!("c{number}");
            let settings = ClusterSettings { failover_after: Some(3), ..Default::default() };
            shards.configurator.set_settings(NAMESPACE, &name, settings).await.unwrap();
            let key = format!("cluster/{NAMESPACE}/{name}");
            let cluster: Cluster =
                decode(&key, &member.peek(Space::Shards, &key).unwrap().value).unwrap();
            pairs.push([0, 1].map(|at| cluster.shards[0].nodes[at].addr.clone()));
        }
        let stop = CancellationToken::new();
        let control = tokio::spawn(Controller::new(shards).run(member.clone(), stop.clone()));
        sleep(SETTLE).await;
        cost.add("the leader and the twins", percent_of_a_core().await);

        let (killed, hung) = pairs.split_at(pairs.len() / 2);
        failover.add("killed: all are replaced", replaced(&twin, killed, |it| twin.kill(it)).await);
        failover.add(
            "hung: all are replaced",
            replaced(&twin, hung, |it| twin.set_hung(it, true)).await,
        );
        stop.cancel();
        control.await.expect("the control loop");
        member.lifecycle().shutdown().await.expect("stop the member");
    }
    [cost, failover]
}

fn wanted(twin: &Twin, number: u64) -> NewCluster {
    let nodes = (0..NODES_PER_CLUSTER).map(|_| twin.start(PASSWORD).addr.to_string());
    NewCluster {
        name: format!("c{number}"),
        nodes: NewNodes {
            nodes: nodes.collect(),
            password: PASSWORD.to_owned().into(),
            ..NewNodes::default()
        },
        replicas: 2,
        ..NewCluster::default()
    }
}

/// Seconds from the failure of all these masters until the last of their replicas serves.
async fn replaced(twin: &Twin, pairs: &[[NodeAddr; 2]], fail: impl Fn(&NodeAddr)) -> f64 {
    let began = Instant::now();
    for [master, replica] in pairs {
        assert!(twin.serves(replica).is_empty(), "{replica} took over without a reason");
        fail(master);
    }
    for [_, replica] in pairs {
        while twin.serves(replica).is_empty() {
            assert!(began.elapsed() < PATIENCE, "{replica} does not take over");
            sleep(Duration::from_millis(10)).await;
        }
    }
    began.elapsed().as_secs_f64()
}
