//! The engines pass their suite on Kvrocks, Redis 7 and 8, and Valkey 9.

use std::collections::HashMap;

use async_trait::async_trait;
use portolan_engine::suite::Stage;
use portolan_engine::{
    EngineCommands, EngineKind, NodeAccess, Permit, PushMode, Role, SlotSet, Topology, TopologyNode,
};
use portolan_tests::{Flavour, RedisOptions, RedisServer, Resp, RespClient};
use tokio::sync::Mutex;

const PASSWORD: &str = "a password";

/// One command on a connection of its own; an error where that is the answer.
async fn ask(node: &NodeAccess, command: &[&str]) -> Result<Resp, String> {
    let client = RespClient::connect(node.addr.as_str()).await;
    let mut client = client.map_err(|error| error.to_string())?;
    client.call(&["AUTH", PASSWORD]).await;
    let reply = client.try_call(command).await;
    let reply = reply.map_err(|error| error.to_string())?;
    match reply.error() {
        Some(error) => Err(error.to_owned()),
        None => Ok(reply),
    }
}

async fn write(node: &NodeAccess, key: &str, value: &str) -> Result<(), String> {
    ask(node, &["SET", key, value]).await.map(drop)
}

async fn read(node: &NodeAccess, key: &str) -> Result<Option<String>, String> {
    let reply = ask(node, &["GET", key]).await?;
    Ok((reply != Resp::Nil).then(|| reply.text()))
}

fn access(addr: &str) -> NodeAccess {
    NodeAccess {
        password: Some(PASSWORD.to_owned().into()),
        ..NodeAccess::new(addr.parse().unwrap())
    }
}

struct Servers {
    engine: Box<dyn EngineCommands>,
    kind: EngineKind,
    flavour: Flavour,
    nodes: Mutex<HashMap<String, RedisServer>>,
}

impl Servers {
    fn new(flavour: Flavour) -> Self {
        let (engine, kind): (Box<dyn EngineCommands>, _) = match flavour {
            Flavour::Kvrocks => {
                (Box::new(portolan_engine::Kvrocks::new("suite")), EngineKind::Kvrocks)
            }
            Flavour::Redis7 | Flavour::Redis8 | Flavour::Valkey9 => {
                (Box::new(portolan_engine::Redis::new("suite")), EngineKind::Redis)
            }
        };
        Self { engine, kind, flavour, nodes: Mutex::default() }
    }
}

#[async_trait(?Send)]
impl Stage for Servers {
    fn engine(&self) -> &dyn EngineCommands {
        &*self.engine
    }

    fn kind(&self) -> EngineKind {
        self.kind
    }

    async fn node(&self) -> NodeAccess {
        let options = RedisOptions::new(self.flavour).with_password(PASSWORD);
        let node = RedisServer::start(options).await;
        let access = access(&node.addr());
        self.nodes.lock().await.insert(node.addr(), node);
        access
    }

    async fn write(&self, node: &NodeAccess, key: &str, value: &str) -> Result<(), String> {
        write(node, key, value).await
    }

    async fn read(&self, node: &NodeAccess, key: &str) -> Result<Option<String>, String> {
        read(node, key).await
    }

    async fn kill(&self, node: &NodeAccess) {
        let mut nodes = self.nodes.lock().await;
        nodes.get_mut(node.addr.as_str()).unwrap().kill();
    }

    async fn restart(&self, node: &NodeAccess) {
        let mut nodes = self.nodes.lock().await;
        nodes.get_mut(node.addr.as_str()).unwrap().restart().await;
    }
}

/// A request, the leader and an early fence may all be at work at one node.
#[tokio::test]
async fn fences_that_overtake_one_another_keep_the_settings_of_the_operator() {
    for flavour in Flavour::redis_releases() {
        let servers = Servers::new(flavour);
        let (node, topology) = (&servers.node().await, &Topology::default());
        let fence_and_lift = async || {
            let engine = portolan_engine::Redis::new("suite");
            for _ in 0..300 {
                engine.fence(node).await.unwrap();
                engine.release(&Permit::by_consent(node), topology).await.unwrap();
            }
        };
        tokio::join!(fence_and_lift(), fence_and_lift(), fence_and_lift());
        let server = &servers.nodes.lock().await[node.addr.as_str()];
        assert_eq!(server.config("min-replicas-to-write").await, "0");
        assert_eq!(server.config("min-replicas-max-lag").await, "10");
    }
}

/// The member answers Portolan, and announces a bus port at which nothing listens.
#[tokio::test]
async fn a_handshake_without_an_answer_is_called_off() {
    for flavour in [Flavour::Redis7, Flavour::Valkey9] {
        let options = RedisOptions { node_timeout_ms: 600_000, ..RedisOptions::new(flavour) }
            .with_password(PASSWORD);
        let servers = [
            RedisServer::start(options.clone()).await,
            RedisServer::start(options.with("cluster-announce-bus-port", "1")).await,
        ];
        let mut topology = Topology::default();
        for server in &servers {
            topology.members.push(TopologyNode {
                id: server.call(&["CLUSTER", "MYID"]).await.text().parse().unwrap(),
                addr: server.addr().parse().unwrap(),
                role: Role::Master,
                master: None,
                slots: SlotSet::default(),
            });
        }
        let (engine, node) = (portolan_engine::Redis::new("suite"), access(&servers[0].addr()));
        engine
            .push(
                &node,
                &topology.members[0].id,
                &topology,
                PushMode::with(&Permit::by_consent(&node)),
            )
            .await
            .unwrap();
        assert!(servers[0].call(&["INFO", "commandstats"]).await.text().contains("cluster|meet"));
        let known = servers[0].call(&["CLUSTER", "NODES"]).await.text();
        assert_eq!(known.trim().lines().count(), 1, "{known}");
        let member = servers[1].call(&["CLUSTER", "INFO"]).await.text();
        assert!(
            member.contains("cluster_my_epoch:2"),
            "it has its epoch before any MEET: {member}"
        );
    }
}

mod kvrocks {
    portolan_engine::engine_suite!({
        portolan_tests::needs_kvrocks!();
        super::Servers::new(portolan_tests::Flavour::Kvrocks)
    });
}

mod redis {
    portolan_engine::engine_suite!(super::Servers::new(portolan_tests::Flavour::Redis7));
}

mod redis_8 {
    portolan_engine::engine_suite!({
        if portolan_tests::lacks_redis_8() {
            return;
        }
        super::Servers::new(portolan_tests::Flavour::Redis8)
    });
}

mod valkey {
    portolan_engine::engine_suite!(super::Servers::new(portolan_tests::Flavour::Valkey9));
}
