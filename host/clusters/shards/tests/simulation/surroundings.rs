//! Connects a group to a network of twins.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;
use portolan_consensus::{Feature, Txn};
use portolan_engine::twin::Twin;
use portolan_engine::{ClusterState, Engine, NodeAccess, NodeAddr, NodeId};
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
    /// The address of a node at which a stranger runs. A real voter finds that out as the leader does.
    pub(crate) stranger_at: Mutex<Option<NodeAddr>>,
    /// A planted defect: the group is at the feature level of 0.3.0.
    pub(crate) lacks_identity: AtomicBool,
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
            Ok(Ok(_)) if self.stranger_at.lock().as_ref() == Some(&node.addr) => true,
            Ok(Ok(probe)) => probe.cluster_state == ClusterState::Outside && probe.sequence <= 1,
            Ok(Err(error)) => error.is_absence(),
            Err(_) => true,
        }
    }

    fn supports(&self, feature: Feature) -> bool {
        feature != Feature::NodeIdentity || !self.lacks_identity.load(Ordering::Relaxed)
    }

    fn lacks_voter(&self) -> bool {
        self.history.lacks_voter.load(Ordering::Relaxed)
    }
}
