//! Selects the engine (the driver that reads and changes nodes) for each kind of database server.

use std::sync::Arc;

use crate::commands::EngineCommands;
use crate::engine::Engine;
use crate::kind::{ClusterMode, EngineKind};
use crate::kvrocks::Kvrocks;
use crate::migration::{Method, Report, Transfer};
use crate::node::{Inspection, NodeAccess, NodeError};
use crate::redis::Redis;
use crate::standalone::Standalone;

/// One engine (the driver that reads and changes nodes) for each kind of database server, in and outside cluster mode.
#[derive(Clone)]
pub struct Engines {
    kvrocks: Arc<dyn EngineCommands>,
    redis: Arc<dyn EngineCommands>,
    standalone_kvrocks: Arc<dyn EngineCommands>,
    standalone_redis: Arc<dyn EngineCommands>,
}

impl Engines {
    /// The engines for real servers. A node lists their connections under `client_name`.
    pub fn new(client_name: &str) -> Self {
        let (kvrocks, redis) = (Kvrocks::new(client_name), Redis::new(client_name));
        Self {
            kvrocks: Arc::new(kvrocks.clone()),
            redis: Arc::new(redis.clone()),
            standalone_kvrocks: Arc::new(Standalone::Kvrocks(kvrocks)),
            standalone_redis: Arc::new(Standalone::Redis(redis)),
        }
    }

    /// The same engine for every kind of server; for tests.
    pub fn only(engine: Arc<dyn EngineCommands>) -> Self {
        Self {
            kvrocks: engine.clone(),
            redis: engine.clone(),
            standalone_kvrocks: engine.clone(),
            standalone_redis: engine,
        }
    }

    /// The engine for read-only operations on this kind of database server.
    pub fn of(&self, kind: EngineKind, mode: ClusterMode) -> &dyn Engine {
        self.commands(kind, mode)
    }

    /// Returns the engine whose commands change servers of this kind and cluster mode.
    pub fn commands(&self, kind: EngineKind, mode: ClusterMode) -> &dyn EngineCommands {
        match (kind, mode) {
            (EngineKind::Kvrocks, ClusterMode::Sharded) => &*self.kvrocks,
            (EngineKind::Redis, ClusterMode::Sharded) => &*self.redis,
            (EngineKind::Kvrocks, ClusterMode::ReplicaSet) => &*self.standalone_kvrocks,
            (EngineKind::Redis, ClusterMode::ReplicaSet) => &*self.standalone_redis,
        }
    }

    /// What the two ends say about a transfer by this method. It changes nothing.
    pub async fn report(&self, kind: EngineKind, method: Method, transfer: &Transfer) -> Report {
        match self.commands(kind, ClusterMode::Sharded).mover(method) {
            Ok(mover) => mover.report(transfer).await,
            Err(error) => Report::failed(error),
        }
    }

    /// Which kind of server a node is, and whether it can join a cluster.
    ///
    /// # Errors
    /// [`NodeError`]; [`NodeError::WrongServer`] for a server that no engine knows.
    pub async fn detect(
        &self,
        node: &NodeAccess,
        mode: ClusterMode,
    ) -> Result<(EngineKind, Inspection), NodeError> {
        match self.of(EngineKind::Kvrocks, mode).inspect(node).await {
            Err(NodeError::WrongServer(_)) => {
                Ok((EngineKind::Redis, self.of(EngineKind::Redis, mode).inspect(node).await?))
            }
            inspection => Ok((EngineKind::Kvrocks, inspection?)),
        }
    }
}
