//! The test fixture: a group, its leader, and a network of simulated nodes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::Worker;
use portolan_engine::twin::Twin;
use portolan_engine::{EngineKind, Engines, NodeAddr};
use portolan_shards::{
    Cluster, ClusterAtSites, ClusterRef, Controller, NewCluster, NewNodes, Shards,
};

use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::group::MemoryGroup;
use crate::history::History;
use crate::trace::Trace;

pub(crate) const NAMESPACE: &str = "ns";
pub(crate) const CLUSTER: &str = "c";

pub(crate) struct Stage {
    pub(crate) twin: Arc<Twin>,
    pub(crate) trace: Arc<Trace>,
    pub(crate) history: Arc<History>,
    /// The `Shards` service that all successive leaders share.
    pub(crate) shards: Arc<Shards>,
    pub(crate) password: &'static str,
    _voter: Arc<Shards>,
    cluster_ref: ClusterRef,
    /// The tasks that run on the leader: its controller, and the requests that it serves.
    leader: Mutex<JoinSet<()>>,
}

impl Stage {
    pub(crate) fn new(seed: u64, password: &'static str) -> Self {
        let trace = Arc::new(Trace::new());
        let log = trace.clone();
        let twin = Twin::seeded(seed, move |line| log.note(line));
        let history = Arc::new(History::new(&twin, &trace));
        let group = Arc::new(MemoryGroup::new(!seed, history.clone()));
        let engines = Engines::only(twin.clone());
        Self {
            twin,
            trace,
            history,
            shards: group.member(engines.clone()),
            _voter: group.voter(engines),
            password,
            cluster_ref: format!("{NAMESPACE}/{CLUSTER}").parse().unwrap(),
            leader: Mutex::default(),
        }
    }

    pub(crate) fn new_nodes(&self, nodes: &[NodeAddr]) -> NewNodes {
        NewNodes {
            placement: Default::default(),
            nodes: nodes.iter().map(ToString::to_string).collect(),
            username: String::new(),
            password: self.password.to_owned().into(),
        }
    }

    pub(crate) async fn create(&self, kind: EngineKind, nodes: &[NodeAddr], per_shard: usize) {
        self.create_placed(kind, self.new_nodes(nodes), per_shard).await;
    }

    pub(crate) async fn create_placed(&self, kind: EngineKind, nodes: NewNodes, per_shard: usize) {
        let request = NewCluster {
            mode: Default::default(),
            spread: Some(false),
            tls: None,
            name: CLUSTER.into(),
            nodes,
            replicas: per_shard,
            engine: Some(kind),
        };
        self.shards.namespaces.create_namespace(NAMESPACE).await.unwrap();
        self.shards.provisioner.create_cluster(NAMESPACE, request).await.unwrap();
    }

    /// Kills the leader at once, whatever it is doing. After the time `election`, the next leader starts with nothing
    /// but the store.
    pub(crate) fn elect(&self, election: Duration) {
        *self.leader.lock() = JoinSet::new();
        let controller = Controller::new(self.shards.clone());
        let cluster_ref = self.cluster_ref.clone();
        self.on_leader(async move {
            sleep(election).await;
            let (term, worker) = (CancellationToken::new(), Worker::unlisted("clusters"));
            controller.control(cluster_ref, term, worker).await;
        });
    }

    /// Spawns a task that is aborted when the simulated leader dies.
    pub(crate) fn on_leader(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.leader.lock().spawn(task);
    }

    pub(crate) fn at_sites(&self) -> ClusterAtSites<'_> {
        ClusterAtSites::new(&self.shards, &self.cluster_ref)
    }

    /// The stored cluster.
    pub(crate) fn stored(&self) -> Arc<Cluster> {
        self.history.cluster()
    }
}

/// The addresses of a shard's nodes.
pub(crate) fn addrs(cluster: &Cluster, shard: usize) -> Vec<NodeAddr> {
    let nodes = cluster.shards[shard].nodes.iter();
    nodes.map(|node| node.addr.clone()).collect()
}

/// The address of a shard's master.
pub(crate) fn master(cluster: &Cluster, shard: usize) -> &NodeAddr {
    &cluster.shards[shard].master().unwrap().addr
}

/// The nodes for which the status advises `portolan node adopt`.
pub(crate) async fn awaiting_adoption(shards: &Shards) -> Vec<NodeAddr> {
    let views = shards.inventory.status().await.unwrap().into_iter().flat_map(|it| it.view.shards);
    views.flat_map(|shard| shard.nodes).filter(|it| it.awaits_adoption).map(|it| it.addr).collect()
}
