//! How the engine for Redis and Valkey handles failovers by the nodes themselves: it makes no node the
//! master that was not appointed.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::{
    Engine, EngineCommands, NodeAccess, NodeError, NodeId, Permit, PushMode, Pushed, Redis,
    ReplicaHistory, Role, Topology,
};
use portolan_tests::{
    Flavour, Network, RedisOptions, RedisServer, Resp, eventually, eventually_within,
    redis_cluster_by_hand,
};

/// After this many milliseconds of silence the servers call another one down.
const NODE_TIMEOUT_MS: u64 = 2_000;

/// One shard of a master and two replicas, and the topology that it has.
struct Shard {
    servers: Vec<RedisServer>,
    ids: Vec<NodeId>,
    engine: Redis,
    before: Topology,
}

impl Shard {
    async fn new(flavour: Flavour) -> Self {
        let options =
            RedisOptions { node_timeout_ms: NODE_TIMEOUT_MS, ..RedisOptions::new(flavour) };
        Self::of(RedisServer::start_many(3, &options).await).await
    }

    async fn of(servers: Vec<RedisServer>) -> Self {
        redis_cluster_by_hand(&servers, 2).await;
        let engine = Redis::new("test");
        let before = engine.topology(&access(&servers[0])).await.unwrap();
        let mut ids = vec![];
        for server in &servers {
            ids.push(server.id().await.parse().unwrap());
        }
        Self { servers, ids, engine, before: before.unwrap() }
    }

    /// Without the engine: a replica takes over, and all nodes know it.
    async fn fail_over_by_hand(&self, to: usize) {
        // Without a vote: masters vote only once in a while.
        let take_over = ["CLUSTER", "FAILOVER", "TAKEOVER"];
        assert_eq!(self.servers[to].call(&take_over).await, Resp::ok());
        eventually("the replica takes over", async || self.master_is(to).await).await;
    }

    /// Every node that runs says so.
    async fn master_is(&self, place: usize) -> Result<(), String> {
        for server in self.servers.iter().filter(|server| server.is_running()) {
            let topology = self.engine.topology(&access(server)).await;
            let topology = topology.map_err(|error| error.to_string())?;
            let members = topology.ok_or("no topology")?.members;
            let mut masters = members.iter().filter(|member| !member.slots.is_empty());
            let master = masters.next().filter(|member| member.role == Role::Master);
            if master.map(|member| &member.id) != Some(&self.ids[place]) {
                return Err(format!("{} says {members:?}", server.addr()));
            }
        }
        Ok(())
    }

    async fn push(
        &self,
        place: usize,
        topology: &Topology,
        force: bool,
    ) -> Result<Pushed, NodeError> {
        let (node, id) = (access(&self.servers[place]), &self.ids[place]);
        self.engine
            .push(&node, id, topology, PushMode { force, permit: Some(&Permit::by_consent(&node)) })
            .await
    }

    /// Waits until the first node is the master again: nodes that have failed over a moment ago may take
    /// more than one request.
    async fn gets_its_place_back(&self, topology: &Topology, force: bool) {
        eventually("it is the master again", async || {
            let pushed = self.push(0, topology, force).await;
            let is_master = self.master_is(0).await;
            is_master.map_err(|error| format!("{error}; the push came to {pushed:?}"))
        })
        .await;
    }

    /// The topology before the failover, with its master appointed.
    fn appointed(&self) -> Topology {
        Topology { appointed: vec![self.ids[0].clone()], ..self.before.clone() }
    }
}

fn access(server: &RedisServer) -> NodeAccess {
    NodeAccess::new(server.addr().parse().unwrap())
}

async fn what_the_nodes_decided_stays(flavour: Flavour) {
    let shard = Shard::new(flavour).await;

    // The nodes fail over after they were probed, and before the now stale topology is pushed.
    shard.fail_over_by_hand(1).await;
    let push = |place| shard.push(place, &shard.before, false);
    let (old, new, other) = tokio::join!(push(0), push(1), push(2));
    shard.master_is(1).await.unwrap();
    let master = shard.servers[1].addr();
    match old {
        Err(NodeError::Refused(why)) => assert!(why.contains(&master), "{why}"),
        answer => panic!("the old master says {answer:?}"),
    }
    for answer in [new, other] {
        assert!(matches!(answer, Err(NodeError::Refused(_))), "{answer:?}");
    }

    // The same holds if the pushed topology does not have the new master.
    let mut smaller = shard.before.clone();
    smaller.members.retain(|member| member.id != shard.ids[1]);
    let answer = shard.push(0, &smaller, false).await;
    assert!(matches!(answer, Err(NodeError::Refused(_))), "{answer:?}");
    let probe = shard.engine.probe(&access(&shard.servers[0])).await;
    assert_eq!(probe.unwrap().role, Role::Slave, "it was not reset");
    shard.master_is(1).await.unwrap();

    // A master that is appointed, or forced, becomes the master again.
    shard.gets_its_place_back(&shard.appointed(), false).await;
    shard.fail_over_by_hand(2).await;
    shard.gets_its_place_back(&shard.before, true).await;
}

#[tokio::test]
async fn redis_engine_a_stale_push_does_not_undo_a_failover_by_redis_nodes() {
    what_the_nodes_decided_stays(Flavour::Redis7).await;
}

#[tokio::test]
async fn redis_engine_a_stale_push_does_not_undo_a_failover_by_valkey_nodes() {
    what_the_nodes_decided_stays(Flavour::Valkey9).await;
}

/// A manual failover appoints a successor, too, and must not go on without the master's last writes.
#[tokio::test]
async fn redis_engine_a_silent_master_is_passed_over_only_if_its_writes_are_given_up() {
    let network = Arc::new(Network::new(3));
    let options = RedisOptions { node_timeout_ms: 600_000, ..RedisOptions::new(Flavour::Valkey9) };
    let shard = Shard::of(RedisServer::start_on(&network, 0..3, &options).await).await;
    shard.fail_over_by_hand(1).await;
    network.unplug(1);

    let mut topology = shard.appointed();
    let refused = shard.push(0, &topology, false).await;
    assert!(
        matches!(&refused, Err(NodeError::Refused(why)) if why.contains("is busy")),
        "{refused:?}"
    );

    topology.histories.push(ReplicaHistory {
        id: shard.ids[1].clone(),
        forks: Default::default(),
        synced_at: 1,
        has_foreign_topology: false,
        shared_up_to: Some(0),
        is_recorded: false,
    });
    assert_eq!(shard.push(0, &topology, false).await, Ok(Pushed::Changed));
    assert_eq!(shard.servers[0].follows().await, None);
}

#[tokio::test]
async fn redis_engine_a_restarted_master_is_passed_over_only_if_it_has_no_new_writes() {
    let mut shard = Shard::new(Flavour::Valkey9).await;
    shard.fail_over_by_hand(1).await;
    shard.engine.hold(&access(&shard.servers[0])).await.unwrap();
    let topology = shard.appointed();
    let takes_write = async |master: &RedisServer| {
        let reply = master.try_call(&["SET", "key", "value"]).await?;
        (reply == Resp::ok()).then_some(()).ok_or(format!("{reply:?}"))
    };

    shard.servers[1].kill();
    shard.servers[1].restart().await;
    eventually("the master takes a write", async || takes_write(&shard.servers[1]).await).await;
    assert_eq!(shard.push(0, &topology, false).await, Ok(Pushed::MasterIsBack));
    shard.master_is(1).await.unwrap();
    takes_write(&shard.servers[1]).await.unwrap();

    shard.servers[1].kill();
    shard.servers[1].restart().await;
    shard.gets_its_place_back(&topology, false).await;
}

/// A master that took over by itself and then died is replaced, although none was appointed: with one shard
/// there is no other master to vote.
#[tokio::test]
async fn redis_engine_a_master_of_the_nodes_own_choice_that_is_gone_is_replaced() {
    let mut shard = Shard::new(Flavour::Valkey9).await;
    shard.fail_over_by_hand(1).await;
    shard.servers[1].kill();
    let within = Duration::from_millis(NODE_TIMEOUT_MS) + portolan_tests::PATIENCE;
    eventually_within(within, "its replica takes over", async || {
        match shard.push(0, &shard.before, false).await {
            Ok(_) => shard.master_is(0).await,
            Err(error) => Err(error.to_string()),
        }
    })
    .await;
}

#[tokio::test]
async fn redis_engine_a_handover_does_not_replace_a_master_that_it_has_not_paused() {
    let shard = Shard::new(Flavour::Valkey9).await;
    // The nodes elect another replica after the handover was decided.
    shard.fail_over_by_hand(2).await;
    let [old, chosen] = [0, 1].map(|it| access(&shard.servers[it]));
    let error = shard.engine.switch_roles(&Permit::by_consent(&chosen), &old).await.error;
    let error = error.expect("it has taken over").to_string();
    assert!(error.contains(&shard.servers[2].addr()), "{error}");
    shard.master_is(2).await.unwrap();
}
