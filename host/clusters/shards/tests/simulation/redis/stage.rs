//! The test fixture: a group, its leader, and a network of simulated Redis or Valkey servers.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::Worker;
use portolan_engine::simulated::{ServerId, World};
use portolan_engine::{Engines, SlotRange, hash_slot};
use portolan_shards::{Controller, FailoverRequest, NewCluster, NewNodes, Shards, ShardsError};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Defect;
use super::journal::Journal;
use super::layout::Layout;
use super::ledger::Ledger;
use crate::driver::Coverage;
use crate::group::MemoryGroup;
use crate::stage::{CLUSTER, NAMESPACE, master};
use crate::trace::Trace;

/// After this long, the replicas of a new cluster have their first copy, and the leader has seen that.
pub(super) const WARM_UP: Duration = Duration::from_secs(9);

pub(super) struct RedisStage {
    pub(super) layout: Layout,
    pub(super) defect: Option<Defect>,
    pub(super) world: World,
    pub(super) trace: Arc<Trace>,
    pub(super) journal: Arc<Journal>,
    pub(super) ledger: Mutex<Ledger>,
    pub(super) coverage: Mutex<Coverage>,
    /// The cluster's own servers, without foreign servers and Sentinels.
    servers: Vec<ServerId>,
    group: Arc<MemoryGroup>,
    _voter: Arc<Shards>,
    /// The leader's service, and the tasks that run on the leader: its controller, and the requests that it serves.
    leader: Mutex<(Arc<Shards>, JoinSet<()>)>,
}

pub(super) fn up_to_ms(random: &mut StdRng, most: u64) -> Duration {
    Duration::from_millis(random.random_range(0..=most))
}

impl RedisStage {
    /// Starts empty servers.
    pub(super) fn new(seed: u64, layout: Layout, defect: Option<Defect>) -> Self {
        let trace = Arc::new(Trace::new());
        let log = trace.clone();
        let world = World::install(seed, move |line| log.note(line));
        let servers = (0..layout.shards * layout.per_shard).map(|_| world.start(&layout.setup));
        let servers = servers.collect();
        let journal = Arc::new(Journal::new(trace.clone(), defect));
        let group = Arc::new(MemoryGroup::new(!seed, journal.clone()));
        Self {
            leader: Mutex::new((group.member(Engines::new("leader")), JoinSet::new())),
            _voter: group.voter(Engines::new("voter")),
            servers,
            ledger: Mutex::default(),
            coverage: Coverage::new().into(),
            layout,
            defect,
            world,
            trace,
            journal,
            group,
        }
    }

    pub(super) fn servers(&self) -> &[ServerId] {
        &self.servers
    }

    pub(super) fn shards(&self) -> Arc<Shards> {
        self.leader.lock().0.clone()
    }

    pub(super) fn new_nodes(&self) -> NewNodes {
        let addr = |id: &ServerId| match self.layout.is_named {
            true => self.world.named_addr(*id),
            false => self.world.addr(*id),
        };
        NewNodes {
            nodes: self.servers().iter().map(addr).collect(),
            password: self.layout.setup.password.to_owned().into(),
            ..NewNodes::default()
        }
    }

    /// Makes a cluster of the servers, and starts its controller.
    pub(super) async fn create(&self, random: &mut StdRng) {
        for server in self.servers() {
            self.world.set_lag(*server, up_to_ms(random, self.layout.most_lag_ms));
        }
        let request = NewCluster {
            name: CLUSTER.into(),
            nodes: self.new_nodes(),
            replicas: self.layout.per_shard,
            mode: self.layout.mode(),
            ..NewCluster::default()
        };
        let shards = self.shards();
        shards.namespaces.create_namespace(NAMESPACE).await.unwrap();
        shards.provisioner.create_cluster(NAMESPACE, request).await.unwrap();
        self.elect(Duration::ZERO);
    }

    /// Kills the leader at once. After the time `election`, the next leader starts with only the store and no
    /// connections.
    pub(super) fn elect(&self, election: Duration) {
        self.ledger.lock().leader_dies(election);
        *self.leader.lock() = (self.group.member(Engines::new("leader")), JoinSet::new());
        let controller = Controller::new(self.shards());
        self.on_leader(async move {
            sleep(election).await;
            let cluster_ref = format!("{NAMESPACE}/{CLUSTER}").parse().unwrap();
            controller
                .control(cluster_ref, CancellationToken::new(), Worker::unlisted("clusters"))
                .await;
        });
    }

    /// Ends the process of one of the cluster's servers, and notes in the ledger which writes that puts at risk.
    pub(super) fn end(&self, server: ServerId, is_orderly: bool) {
        let had = self.world.contents(server);
        if is_orderly {
            self.world.shut_down(server)
        } else {
            self.world.kill(server)
        }
        let (cluster, mut ledger) = (self.journal.cluster(), self.ledger.lock());
        let live = Vec::from_iter(self.servers.iter().map(|it| (*it, self.world.contents(*it))));
        let masters = Vec::from_iter((0..cluster.shards.len()).map(|it| self.master(it)));
        for write in ledger.writes.iter_mut().filter(|it| had.contains_key(&*it.key)) {
            let holders = live.iter().filter(|(_, keys)| keys.contains_key(&*write.key));
            let holders = Vec::from_iter(holders.map(|(id, _)| *id));
            let owner = cluster.owner(SlotRange::single(hash_slot(&write.key)).unwrap()).unwrap();
            if !masters[owner].is_some_and(|it| holders.contains(&it)) {
                write.dropped = Some((Instant::now(), holders));
            }
        }
        ledger.fault_begins(server);
    }

    /// Starts a server's process, unless it runs, and notes in the ledger that its fault is over.
    pub(super) fn start(&self, server: ServerId) {
        self.world.restart(server);
        self.ledger.lock().fault_ends(server);
    }

    /// Runs a task that ends with the leader.
    pub(super) fn on_leader(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.leader.lock().1.spawn(task);
    }

    pub(super) fn end_tasks(&self) {
        self.leader.lock().1.abort_all();
    }

    /// Asks for a failover that loses nothing.
    pub(super) async fn fail_over(&self, shard: usize) -> Result<(), ShardsError> {
        self.trace.note(format!("the operator asks for a failover of shard {shard}"));
        let (shards, request) = (self.shards(), FailoverRequest::default());
        let answer =
            shards.failovers.fail_over(NAMESPACE, CLUSTER, shard, &request).await.map(drop);
        self.trace.note(format!("the failover of shard {shard}: {answer:?}"));
        answer
    }

    /// The server at the address of a shard's stored master.
    pub(super) fn master(&self, shard: usize) -> Option<ServerId> {
        self.world.server_at(master(&self.journal.cluster(), shard))
    }

    /// Picks one of the cluster's servers, with a bias towards masters.
    pub(super) fn victim(&self, random: &mut StdRng) -> ServerId {
        let any = self.servers()[random.random_range(0..self.servers().len())];
        let master = self.master(random.random_range(0..self.layout.shards));
        master.filter(|it| self.servers().contains(it) && random.random()).unwrap_or(any)
    }

    pub(super) fn count(&self, what: &str, count: usize) {
        *self.coverage.lock().entry(what.to_owned()).or_default() += count as u64;
    }
}
