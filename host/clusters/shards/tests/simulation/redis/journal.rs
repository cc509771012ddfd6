//! What the group has stored, and what its other voters see.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use portolan_consensus::documents::decode;
use portolan_consensus::{Feature, Op, Txn};
use portolan_engine::simulated::{ServerId, World};
use portolan_engine::{Engines, NodeAccess, NodeId};
use portolan_shards::{Cluster, EventKind, Job, ShardsOptions};
use portolan_types::Message;
use tokio::time::{Instant, timeout};

use super::Defect;
use crate::group::Surroundings;
use crate::history::{CLUSTER_KEY, QUEUE_KEY, Queue};
use crate::trace::Trace;

#[derive(Debug, Clone)]
pub(super) struct StoredEvent {
    pub(super) at: Instant,
    pub(super) kind: EventKind,
    pub(super) text: String,
}

pub(super) struct Journal {
    /// The servers that are, or were meant to be, the cluster's nodes.
    pub(super) servers: Vec<ServerId>,
    world: World,
    trace: Arc<Trace>,
    defect: Option<Defect>,
    password: &'static str,
    /// The connections of the voters that do not lead.
    engines: Engines,
    cluster: Mutex<Option<Arc<Cluster>>>,
    jobs: Mutex<Vec<Job>>,
    events: Mutex<Vec<StoredEvent>>,
}

impl Journal {
    pub(super) fn new(
        world: &World,
        trace: &Arc<Trace>,
        servers: Vec<ServerId>,
        password: &'static str,
        defect: Option<Defect>,
    ) -> Self {
        Self {
            servers,
            world: world.clone(),
            trace: trace.clone(),
            defect,
            password,
            engines: Engines::new("voter"),
            cluster: Mutex::default(),
            jobs: Mutex::default(),
            events: Mutex::default(),
        }
    }

    pub(super) fn cluster(&self) -> Arc<Cluster> {
        self.cluster.lock().clone().expect("the cluster exists")
    }

    pub(super) fn jobs(&self) -> Vec<Job> {
        self.jobs.lock().clone()
    }

    pub(super) fn events(&self) -> Vec<StoredEvent> {
        self.events.lock().clone()
    }
}

#[async_trait]
impl Surroundings for Journal {
    fn committed(&self, change: &Txn, events: &[(EventKind, Message)]) {
        for (kind, text) in events {
            self.trace.note(format!("event {kind}: {text}"));
            if self.defect != Some(Defect::EventsAreDropped) {
                let (at, kind, text) = (Instant::now(), *kind, text.to_string());
                self.events.lock().push(StoredEvent { at, kind, text });
            }
        }
        for op in &change.ops {
            match op {
                Op::Put { key, value, .. } if **key == *QUEUE_KEY => {
                    *self.jobs.lock() = decode::<Queue>(key, value).unwrap().jobs;
                }
                Op::Put { key, value, .. } if **key == *CLUSTER_KEY => {
                    let cluster: Cluster = decode(key, value).unwrap();
                    self.trace.check(cluster.check().map_err(|error| error.to_string()));
                    *self.cluster.lock() = Some(Arc::new(cluster));
                }
                _ => {}
            }
        }
    }

    /// A real voter tells a stranger from a node as the leader does. This one knows which is which.
    async fn misses(&self, id: &NodeId) -> bool {
        let cluster = self.cluster();
        let Some((_, node)) = cluster.nodes().find(|(_, node)| node.id == *id) else {
            return false;
        };
        let password = (!self.password.is_empty()).then(|| self.password.to_owned().into());
        let access = NodeAccess {
            process: None,
            tls: None,
            addr: node.addr.clone(),
            username: None,
            password,
        };
        let probe = self.engines.of(cluster.engine, cluster.mode).probe(&access);
        match timeout(ShardsOptions::default().probe_timeout(), probe).await {
            Ok(Ok(_)) => {
                self.world.server_at(&node.addr).is_none_or(|it| !self.servers.contains(&it))
            }
            Ok(Err(error)) => error.is_outage(),
            Err(_) => true,
        }
    }

    fn supports(&self, feature: Feature) -> bool {
        feature != Feature::NodeIdentity || self.defect != Some(Defect::TrustsUntaggedServers)
    }
}
