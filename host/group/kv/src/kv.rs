//! The users' key-value service on one member.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use portolan_consensus::{Consistency, Key, Member};
use prometheus::{IntGauge, Registry};
use tokio_util::sync::CancellationToken;

use crate::error::KvError;
use crate::feed::Feed;
use crate::item::Item;
use crate::pinned::Pinned;

/// The users' key-value service. Any member serves all of its operations.
#[derive(Clone)]
pub struct Kv {
    pub(crate) member: Member,
    pub(crate) pinned: Arc<Pinned>,
    /// The shared reader of changes, which runs only while there are watchers.
    pub(crate) feed: Arc<Mutex<Weak<Feed>>>,
    pub(crate) watchers: IntGauge,
    pub(crate) leases: IntGauge,
    /// Ends all watches when the daemon stops.
    pub(crate) stop: CancellationToken,
}

impl Kv {
    /// Creates the key-value service on top of this member.
    ///
    /// # Errors
    /// If this service's metrics are already in the registry.
    pub fn new(member: Member, registry: &Registry) -> Result<Arc<Self>, prometheus::Error> {
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        Ok(Arc::new(Self {
            member,
            pinned: Arc::default(),
            feed: Arc::default(),
            watchers: gauge("portolan_kv_watchers", "Watches of keys at this member.")?,
            leases: gauge("portolan_kv_leases", "Leases; 0 except on the leader.")?,
            stop: CancellationToken::new(),
        }))
    }

    /// A copy of this service that reads and writes through another `Member` handle.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self { member: member.clone(), ..self.clone() }
    }

    /// Reads one key.
    pub async fn get(&self, key: &Key, consistency: Consistency) -> Result<Option<Item>, KvError> {
        Ok(Item::find(&self.member.state(consistency).await?, key))
    }
}
