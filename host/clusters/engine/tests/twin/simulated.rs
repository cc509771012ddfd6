//! Runs the conformance suite on the real Redis engine, against simulated Redis and Valkey servers.

use async_trait::async_trait;
use portolan_engine::simulated::{Release, Reply, ServerId, Setup, World};
use portolan_engine::suite::Stage;
use portolan_engine::{EngineCommands, EngineKind, NodeAccess, Redis};

const PASSWORD: &str = "a password";

struct SimulatedStage {
    world: World,
    engine: Redis,
    setup: Setup,
}

impl SimulatedStage {
    fn new(release: Release) -> Self {
        tokio::time::pause();
        Self {
            world: World::install(0, |line| println!("{line}")),
            engine: Redis::new("suite"),
            setup: Setup { is_clustered: true, password: PASSWORD, ..Setup::new(release) },
        }
    }

    fn server(&self, node: &NodeAccess) -> ServerId {
        self.world.server_at(&node.addr).unwrap()
    }

    fn run(&self, node: &NodeAccess, words: &[&str]) -> Result<Option<String>, String> {
        match self.world.run(self.server(node), words) {
            Reply::Error(error) => Err(error),
            Reply::Text(text) => Ok(Some(text)),
            _ => Ok(None),
        }
    }
}

#[async_trait(?Send)]
impl Stage for SimulatedStage {
    fn engine(&self) -> &dyn EngineCommands {
        &self.engine
    }

    fn kind(&self) -> EngineKind {
        EngineKind::Redis
    }

    async fn node(&self) -> NodeAccess {
        let addr = self.world.addr(self.world.start(&self.setup)).parse().unwrap();
        let password = Some(PASSWORD.to_owned().into());
        NodeAccess { password, ..NodeAccess::new(addr) }
    }

    async fn write(&self, node: &NodeAccess, key: &str, value: &str) -> Result<(), String> {
        self.run(node, &["SET", key, value]).map(drop)
    }

    async fn read(&self, node: &NodeAccess, key: &str) -> Result<Option<String>, String> {
        self.run(node, &["GET", key])
    }

    async fn kill(&self, node: &NodeAccess) {
        self.world.kill(self.server(node));
    }

    async fn restart(&self, node: &NodeAccess) {
        self.world.restart(self.server(node));
    }
}

mod redis_7 {
    portolan_engine::engine_suite!(super::SimulatedStage::new(super::Release::Redis7));
}

mod valkey_8 {
    portolan_engine::engine_suite!(super::SimulatedStage::new(super::Release::Valkey8));
}

mod valkey_9 {
    portolan_engine::engine_suite!(super::SimulatedStage::new(super::Release::Valkey9));
}
