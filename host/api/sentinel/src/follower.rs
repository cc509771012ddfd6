//! Keeps the Sentinel port's table of replica sets in sync with the store. It does so only while the Raft quorum
//! confirms that this member's copy of the store is current.
//!
//! The quorum confirms this member's copy by a linearizable read. The read fails on a partitioned leader, on a follower
//! of such a leader, and on a member that has not applied all committed entries. So no answer is older than
//! `quorum_timeout_ms`.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::documents::decode;
use portolan_consensus::{Consistency, Key, Record, Revision, Scan, Space};
use portolan_engine::NodeId;
use portolan_shards::{CLUSTER_PREFIX, Cluster, InstanceReport, Shards, ShardsOptions};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::directory::Broadcast;
use crate::events::{self, SentinelEvent};
use crate::index::NameIndex;
use crate::peers::Sentinels;
use crate::replica_set::ReplicaSet;
use crate::server::SentinelServer;
use crate::undisputed;

/// How many times per quorum timeout this member tries a linearizable read, to confirm that its data is up to date. It
/// tries several times so that a single leader election does not make the Sentinel port stop answering.
const CONFIRMATIONS: u32 = 10;
/// The longest interval between two checks with the quorum that this member's copy of the store is current. Also the
/// interval at which other members are asked for their Sentinel addresses.
const INTERVAL: Duration = Duration::from_secs(1);

/// How often the latest states of the database nodes are fetched from the leader.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// The latest state that each database node has reported to the leader, with its replication offset cleared.
type Reports = HashMap<NodeId, InstanceReport>;

/// The background task that keeps a [`SentinelServer`] in sync with the store. Without it, the server reports no
/// master.
pub struct Follower {
    server: Arc<SentinelServer>,
    shards: Arc<Shards>,
    defaults: ShardsOptions,
    reports: Reports,
    /// All clusters with the revisions of their documents, so that only changed ones are decoded.
    clusters: BTreeMap<Key, (Revision, Option<Arc<ReplicaSet>>)>,
    index: Arc<NameIndex>,
}

impl Follower {
    /// Creates the task that keeps the Sentinel server in sync with the store. `defaults` apply to clusters without
    /// settings of their own.
    pub fn new(server: Arc<SentinelServer>, shards: Arc<Shards>, defaults: ShardsOptions) -> Self {
        Self {
            server,
            shards,
            defaults,
            reports: Reports::new(),
            clusters: BTreeMap::new(),
            index: Arc::default(),
        }
    }

    /// Keeps the Sentinel port's view of the replica sets up to date, until the future is dropped.
    pub async fn run(self) {
        let server = Arc::clone(&self.server);
        let expiry = watch::Sender::new(Instant::now());
        let sentinels = watch::Sender::new(Sentinels::new(&server.member));
        let (shards, reports) = (Arc::clone(&self.shards), watch::Sender::new(Reports::new()));
        let without_quorum = async {
            if !server.requires_quorum {
                undisputed::watch(&server, &shards, expiry.subscribe()).await;
            }
        };
        tokio::join!(
            self.follow(expiry.subscribe(), sentinels.subscribe(), reports.subscribe()),
            without_quorum,
            fetch_reports(&server, &shards, &reports),
            report_expiry(&server, expiry.subscribe()),
            confirm(&server, &expiry),
            discover(&server, &sentinels),
        );
    }

    async fn follow(
        mut self,
        mut expiry: watch::Receiver<Instant>,
        mut sentinels: watch::Receiver<Sentinels>,
        mut reports: watch::Receiver<Reports>,
    ) {
        let mut store = self.server.member.watch(Space::Shards, CLUSTER_PREFIX, Revision::ZERO);
        // First load the state that was stored before this member started. Sentinel clients that subscribe early then
        // get events for what has changed since.
        self.refresh(Instant::now(), Sentinels::default(), None).await;
        loop {
            tokio::select! {
                () = store.changed() => {}
                _ = expiry.changed() => {}
                _ = sentinels.changed() => {}
            }
            let expires = *expiry.borrow_and_update();
            // Refresh the list of masters only while a quorum confirms that this member's copy of the store is current.
            // A member that is catching up replays old failovers. Sentinel subscribers must see only the final state.
            if Instant::now() < expires {
                let sentinels = sentinels.borrow_and_update().clone();
                let is_news = reports.has_changed().unwrap_or(false);
                let reports = is_news.then(|| reports.borrow_and_update().clone());
                let events = self.refresh(expires, sentinels, reports).await;
                if !events.is_empty() {
                    self.server.metrics.published(&events);
                    self.server.directory.broadcast(Broadcast::Events(events.into()));
                }
            }
        }
    }

    /// Updates the Sentinel port's table of replica sets from this member's copy of the store, and returns the events
    /// for the changes. `reports` is `Some` only if the leader has sent new states of the nodes.
    async fn refresh(
        &mut self,
        expires: Instant,
        sentinels: Sentinels,
        reports: Option<Reports>,
    ) -> Vec<SentinelEvent> {
        let has_reports = reports.map(|it| self.reports = it).is_some();
        let mut events = Vec::new();
        let scan = Scan::prefix(CLUSTER_PREFIX);
        let Ok(page) = self.server.member.scan(Space::Shards, scan, Consistency::Stale).await
        else {
            return events;
        };
        if self.update_clusters(&page.items) || has_reports || sentinels != self.index.sentinels {
            let sets = self.clusters.values().filter_map(|(_, set)| set.as_ref());
            let sets = sets.map(|set| Arc::new(set.with(&self.reports)));
            let index = NameIndex::new(sets.collect(), sentinels);
            events = events::between(&self.index, &index);
            self.index = Arc::new(index);
        }
        self.server.directory.set(Arc::clone(&self.index), expires);
        events
    }

    /// Decodes the changed cluster documents, and returns whether any replica set has changed.
    fn update_clusters(&mut self, records: &[(Key, Record)]) -> bool {
        let known = self.clusters.iter().map(|(key, (modified, _))| (key, *modified));
        if known.eq(records.iter().map(|(key, record)| (key, record.modified))) {
            return false;
        }
        let clusters = records.iter().map(|(key, record)| {
            let set = match self.clusters.get(key) {
                Some((modified, set)) if *modified == record.modified => set.clone(),
                _ => self.decode(key, record).map(Arc::new),
            };
            (Arc::clone(key), (record.modified, set))
        });
        let clusters = clusters.collect();
        let old = std::mem::replace(&mut self.clusters, clusters);
        let [old, new] = [&old, &self.clusters].map(|all| all.values().flat_map(|(_, set)| set));
        old.ne(new)
    }

    fn decode(&self, key: &str, record: &Record) -> Option<ReplicaSet> {
        let cluster: Cluster = decode(key, &record.value)
            .inspect_err(|error| tracing::warn!(%error, "the sentinel port cannot read a cluster"))
            .ok()?;
        ReplicaSet::new(key.strip_prefix(CLUSTER_PREFIX)?, record.created, &cluster, &self.defaults)
    }
}

/// Extends the time for which the Sentinel port may answer, whenever a linearizable read confirms that this member's
/// copy of the store is current.
async fn confirm(server: &SentinelServer, expiry: &watch::Sender<Instant>) {
    let timeout = server.quorum_timeout;
    loop {
        // Count the expiry from the start of the read: a linearizable read proves freshness only as of that moment.
        let began = Instant::now();
        if server.member.state(Consistency::Linearizable).await.is_ok() {
            expiry.send_replace(began + timeout);
        }
        sleep_until(began + INTERVAL.min(timeout / CONFIRMATIONS)).await;
    }
}

/// Reports the loss of the quorum to the log, the metric and the subscribers.
///
/// Without a quorum, subscribers are disconnected once per quorum timeout, so that they try another member. `SUBSCRIBE`
/// itself still succeeds, because client libraries treat an error from it as final.
async fn report_expiry(server: &SentinelServer, mut expiry: watch::Receiver<Instant>) {
    let mut had_quorum = false;
    let mut due = Instant::now() + server.quorum_timeout;
    loop {
        tokio::select! {
            _ = expiry.changed() => {}
            () = sleep_until(due) => {}
        }
        let (expires, now) = (*expiry.borrow_and_update(), Instant::now());
        let has_quorum = now < expires;
        server.metrics.has_quorum.set(has_quorum.into());
        if has_quorum {
            due = expires;
        } else if due <= now {
            server.directory.broadcast(Broadcast::NoQuorum);
            due = now + server.quorum_timeout;
        }
        match (had_quorum, has_quorum) {
            (false, true) => tracing::info!("the sentinel port names masters"),
            (true, false) => {
                tracing::warn!(
                    "no contact with the quorum: the sentinel port names at most the masters whose replicas it sees"
                )
            }
            _ => {}
        }
        had_quorum = has_quorum;
    }
}

async fn discover(server: &SentinelServer, sentinels: &watch::Sender<Sentinels>) {
    loop {
        let known = sentinels.borrow().clone();
        let found = known.refreshed(&server.member).await;
        if found != known {
            sentinels.send_replace(found);
        }
        sleep(INTERVAL).await;
    }
}

/// Periodically fetches the states of the database nodes from the leader. The last states stay in effect while there is
/// no leader.
async fn fetch_reports(server: &SentinelServer, shards: &Shards, reports: &watch::Sender<Reports>) {
    loop {
        if let Some(mut found) = shards.inventory.instance_reports(&server.member).await {
            let offsets =
                found.iter_mut().map(|(id, it)| (id.clone(), std::mem::take(&mut it.offset)));
            server.directory.set_offsets(offsets.collect());
            if found != *reports.borrow() {
                reports.send_replace(found);
            }
        }
        sleep(REPORT_INTERVAL).await;
    }
}
