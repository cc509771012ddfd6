//! An in-memory group of three voters. Every operation that needs a quorum takes a seeded random time, so changes race,
//! and a leader can die before its commit or between the commit and acting on it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;
use portolan_consensus::documents::DocumentError;
use portolan_consensus::{ClusterKey, Consistency, Error, Key, Op, Record, Revision, Txn};
use portolan_engine::{Engines, NodeId};
use portolan_shards::{
    ClusterRef, Controller, DownVotes, Event, EventKind, Group, NoPolicies, Shards, ShardsOptions,
};
use portolan_types::Message;
use prometheus::Registry;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

const VOTERS: usize = 3;
/// The wall-clock time at which a simulation run begins, in milliseconds since 1970.
const EPOCH_MS: u64 = 1_700_000_000_000;

/// The interface through which the simulated Raft group calls the rest of the simulation.
pub(crate) trait Surroundings: Send + Sync {
    /// Is called for every commit, with its events.
    fn committed(&self, change: &Txn, events: &[(EventKind, Message)]);

    /// Whether one of the three voters is gone.
    fn lacks_voter(&self) -> bool {
        false
    }
}

pub(crate) struct MemoryGroup {
    /// The simulated key-value store: its last revision, and its entries by key.
    store: Mutex<(Revision, BTreeMap<Key, Record>)>,
    surroundings: Arc<dyn Surroundings>,
    /// The `Shards` service that probes database nodes on behalf of the two simulated Raft followers.
    voter: Mutex<Weak<Shards>>,
    key: ClusterKey,
    random: Mutex<StdRng>,
    start: Instant,
}

impl MemoryGroup {
    pub(crate) fn new(seed: u64, surroundings: Arc<dyn Surroundings>) -> Self {
        Self {
            store: Mutex::default(),
            surroundings,
            voter: Mutex::default(),
            key: ClusterKey::random(),
            random: Mutex::new(StdRng::seed_from_u64(seed)),
            start: Instant::now(),
        }
    }

    /// Creates the `Shards` service of a member, with the default options.
    pub(crate) fn member(self: &Arc<Self>, engines: Engines) -> Arc<Shards> {
        let (policies, options) = (Arc::new(NoPolicies), ShardsOptions::default());
        Shards::in_group(self.clone(), engines, policies, options, &Registry::new()).unwrap()
    }

    /// Creates the `Shards` service that stands for all voters other than the leader. Those voters keep voting until
    /// the returned value is dropped.
    pub(crate) fn voter(self: &Arc<Self>, engines: Engines) -> Arc<Shards> {
        let voter = self.member(engines);
        *self.voter.lock() = Arc::downgrade(&voter);
        voter
    }

    /// Waits for a simulated round trip between members. Occasionally one is slow.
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

    /// Whether a Raft voter other than the leader fails to reach a database node.
    async fn misses(&self, cluster_ref: &ClusterRef, node: &NodeId) -> bool {
        self.round_trip().await;
        let Some(voter) = self.voter.lock().upgrade() else {
            return false;
        };
        Controller::new(voter).reaches(cluster_ref, node).await == Some(false)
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
            self.surroundings.committed(&change, events);
        }
        self.round_trip().await;
        Ok(applied?)
    }

    fn follow(&self, _: &ClusterRef, _: Revision, _: Option<u64>) -> BoxStream<'static, Event> {
        stream::pending().boxed()
    }

    async fn votes(&self, cluster_ref: &ClusterRef, id: &NodeId, patience: Duration) -> DownVotes {
        let third = async {
            if self.surroundings.lacks_voter() {
                sleep(patience).await;
                return false;
            }
            self.misses(cluster_ref, id).await
        };
        let (second, third) = tokio::join!(self.misses(cluster_ref, id), third);
        DownVotes { down: 1 + usize::from(second) + usize::from(third), voters: VOTERS }
    }

    fn changed(&self, _: &str) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    fn awaited_upgrade(&self) -> Option<Message> {
        None
    }

    fn key(&self) -> Option<ClusterKey> {
        Some(self.key.clone())
    }

    fn now_ms(&self) -> u64 {
        EPOCH_MS + u64::try_from(self.start.elapsed().as_millis()).unwrap()
    }
}
