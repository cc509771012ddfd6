//! Records the cluster, the migrations and the events that the simulated group has stored.

use std::sync::Arc;

use crate::history::Job;
use parking_lot::Mutex;
use portolan_consensus::documents::decode;
use portolan_consensus::{Op, Txn};
use portolan_shards::{Cluster, EventKind};
use portolan_types::Message;
use tokio::time::Instant;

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
    trace: Arc<Trace>,
    defect: Option<Defect>,
    cluster: Mutex<Option<Arc<Cluster>>>,
    jobs: Mutex<Vec<Job>>,
    events: Mutex<Vec<StoredEvent>>,
}

impl Journal {
    pub(super) fn new(trace: Arc<Trace>, defect: Option<Defect>) -> Self {
        Self {
            trace,
            defect,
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
}
