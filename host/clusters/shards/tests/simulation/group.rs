//! A group of three voters in memory. Whatever needs a quorum takes a seeded moment, so changes race, and a leader
//! can die before its commit, or after it and before it has acted on it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;
use portolan_consensus::documents::DocumentError;
use portolan_consensus::{ClusterKey, Consistency, Error, Feature, Key, Op, Record, Revision, Txn};
use portolan_engine::twin::Twin;
use portolan_engine::{ClusterState, Engine, NodeAccess, NodeId};
use portolan_shards::{ClusterRef, DownVotes, Event, EventKind, Group, ShardsOptions};
use portolan_types::Message;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::time::{Instant, sleep, timeout};

use crate::history::History;

const VOTERS: usize = 3;
/// The time of day at which a run begins.
const EPOCH_MS: u64 = 1_700_000_000_000;

pub(crate) struct MemoryGroup {
    /// The last revision, and the records.
    store: Mutex<(Revision, BTreeMap<Key, Record>)>,
    history: Arc<History>,
    twin: Arc<Twin>,
    password: &'static str,
    key: ClusterKey,
    random: Mutex<StdRng>,
    start: Instant,
}

impl MemoryGroup {
    /// `history` gets every commit and keeps the events. `password` is that of the nodes.
    pub(crate) fn new(
        seed: u64,
        history: Arc<History>,
        twin: Arc<Twin>,
        password: &'static str,
    ) -> Self {
        Self {
            store: Mutex::default(),
            history,
            twin,
            password,
            key: ClusterKey::random(),
            random: Mutex::new(StdRng::seed_from_u64(seed)),
            start: Instant::now(),
        }
    }

    /// A round trip between members. Now and then one is slow.
    async fn round_trip(&self) {
        let most = [8, 150][usize::from(self.random.lock().random_ratio(1, 20))];
        let ms = self.random.lock().random_range(1..=most);
        sleep(Duration::from_millis(ms)).await;
    }

    fn apply(&self, change: &Txn) -> Result<Revision, Error> {
        let (revision, records) = &mut *self.store.lock();
        for guard in &change.guards {
            let record = records.get(&guard.key);
            let actual = record.map_or(Revision::ZERO, |record| record.modified);
            if actual != guard.expected {
                return Err(Error::GuardFailed {
                    space: guard.space,
                    key: guard.key.clone(),
                    expected: guard.expected,
                    actual,
                });
            }
        }
        revision.0 += 1;
        for op in &change.ops {
            match op {
                Op::Put { key, value, .. } => {
                    let record = Record {
                        value: value.clone(),
                        created: records.get(key).map_or(*revision, |it| it.created),
                        modified: *revision,
                    };
                    records.insert(key.clone(), record)
                }
                Op::Delete { key, .. } => records.remove(key),
            };
        }
        Ok(*revision)
    }

    /// Whether another voter misses a node. An empty server in no cluster is not that node.
    async fn misses(&self, node: &NodeAccess) -> bool {
        self.round_trip().await;
        let patience = Duration::from_millis(ShardsOptions::default().probe_timeout_ms);
        match timeout(patience, self.twin.probe(node)).await {
            Ok(Ok(probe)) => probe.cluster_state == ClusterState::Outside && probe.sequence <= 1,
            Ok(Err(error)) => error.is_absence(),
            Err(_) => true,
        }
    }
}

#[async_trait]
impl Group for MemoryGroup {
    async fn read(
        &self,
        key: &str,
        consistency: Consistency,
    ) -> Result<Option<Record>, DocumentError> {
        if consistency == Consistency::Linearizable {
            self.round_trip().await;
        }
        Ok(self.store.lock().1.get(key).cloned())
    }

    async fn names(&self, prefix: &str, _: Consistency) -> Result<Vec<String>, DocumentError> {
        let store = self.store.lock();
        let names = store.1.keys().filter_map(|key| key.strip_prefix(prefix));
        Ok(names.map(str::to_owned).collect())
    }

    async fn commit(
        &self,
        change: Txn,
        _: &str,
        events: &[(EventKind, Message)],
    ) -> Result<Revision, DocumentError> {
        self.round_trip().await;
        let applied = self.apply(&change);
        if applied.is_ok() {
            self.history.committed(&change, events);
        }
        self.round_trip().await;
        Ok(applied?)
    }

    fn follow(&self, _: &ClusterRef, _: Revision, _: Option<u64>) -> BoxStream<'static, Event> {
        stream::pending().boxed()
    }

    async fn votes(&self, _: &ClusterRef, id: &NodeId, patience: Duration) -> DownVotes {
        let cluster = self.history.cluster();
        let mut down = 1;
        if let Some((_, node)) = cluster.nodes().find(|(_, node)| node.id == *id) {
            let node = NodeAccess {
                process: None,
                tls: None,
                addr: node.addr.clone(),
                username: None,
                password: (!self.password.is_empty()).then(|| self.password.to_owned().into()),
            };
            let third = async {
                if self.history.lacks_voter.load(Ordering::Relaxed) {
                    sleep(patience).await;
                    return false;
                }
                self.misses(&node).await
            };
            let (second, third) = tokio::join!(self.misses(&node), third);
            down += usize::from(second) + usize::from(third);
        }
        DownVotes { down, voters: VOTERS }
    }

    fn key(&self) -> Option<ClusterKey> {
        Some(self.key.clone())
    }

    fn supports(&self, _: Feature) -> bool {
        true
    }

    fn now_ms(&self) -> u64 {
        EPOCH_MS + u64::try_from(self.start.elapsed().as_millis()).unwrap()
    }
}
