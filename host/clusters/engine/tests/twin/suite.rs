//! Runs the engine conformance suite on the in-memory test double.

use std::sync::Arc;

use async_trait::async_trait;
use portolan_engine::suite::Stage;
use portolan_engine::twin::Twin;
use portolan_engine::{EngineCommands, EngineKind, NodeAccess, engine_suite};

struct TwinStage(Arc<Twin>);

impl TwinStage {
    fn new() -> Self {
        Self(Twin::network())
    }
}

#[async_trait(?Send)]
impl Stage for TwinStage {
    fn engine(&self) -> &dyn EngineCommands {
        &*self.0
    }

    fn kind(&self) -> EngineKind {
        EngineKind::Kvrocks
    }

    async fn node(&self) -> NodeAccess {
        self.0.start("a password")
    }

    async fn write(&self, node: &NodeAccess, key: &str, value: &str) -> Result<(), String> {
        let written = self.0.write(&node.addr, key, value);
        written.map_err(|error| error.to_string())
    }

    async fn read(&self, node: &NodeAccess, key: &str) -> Result<Option<String>, String> {
        self.0.read(&node.addr, key).map_err(|error| error.to_string())
    }

    async fn kill(&self, node: &NodeAccess) {
        self.0.kill(&node.addr);
    }

    async fn restart(&self, node: &NodeAccess) {
        self.0.restart(&node.addr);
    }
}

engine_suite!(TwinStage::new());
