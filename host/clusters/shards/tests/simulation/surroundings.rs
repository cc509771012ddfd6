//! Connects a group to a network of twins.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use portolan_consensus::Txn;
use portolan_engine::twin::Twin;
use portolan_engine::{ClusterState, Engine, NodeAccess, NodeId};
use portolan_shards::{EventKind, ShardsOptions};
use portolan_types::Message;
use tokio::time::timeout;

use crate::group::Surroundings;
use crate::history::History;

pub(crate) struct TwinSurroundings {
    pub(crate) history: Arc<History>,
    pub(crate) twin: Arc<Twin>,
    /// That of the nodes.
    pub(crate) password: &'static str,
}

#[async_trait]
impl Surroundings for TwinSurroundings {
    fn committed(&self, change: &Txn, events: &[(EventKind, Message)]) {
        self.history.committed(change, events);
    }

    /// An empty server in no cluster is not that node.
    async fn misses(&self, id: &NodeId) -> bool {
        let cluster = self.history.cluster();
        let Some((_, node)) = cluster.nodes().find(|(_, node)| node.id == *id) else {
            return false;
        };
        let password = (!self.password.is_empty()).then(|| self.password.to_owned().into());
        let node = NodeAccess {
            process: None,
            tls: None,
            addr: node.addr.clone(),
            username: None,
            password,
        };
        match timeout(ShardsOptions::default().probe_timeout(), self.twin.probe(&node)).await {
            Ok(Ok(probe)) => probe.cluster_state == ClusterState::Outside && probe.sequence <= 1,
            Ok(Err(error)) => error.is_absence(),
            Err(_) => true,
        }
    }

    fn lacks_voter(&self) -> bool {
        self.history.lacks_voter.load(Ordering::Relaxed)
    }
}
