//! Keeps answering Sentinel clients' queries for a master's address while Raft has no quorum. This covers only the
//! replica sets whose database nodes confirm that the master has not changed.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use portolan_shards::Shards;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::replica_set::ReplicaSet;
use crate::server::SentinelServer;

/// How often the nodes are checked while the quorum is missing.
const INTERVAL: Duration = Duration::from_millis(500);
/// Without a Raft quorum, this member asks the database nodes who their master is. Their answer stays valid for this
/// long, counted from the question. If a node hangs, asking alone can take one second of that.
const VALID: Duration = Duration::from_secs(3);
/// How many replica sets are checked concurrently.
const AT_ONCE: usize = 256;

/// Asks the database nodes directly who their master is, as a fallback for a lost Raft quorum. A state that the quorum
/// has confirmed is valid only for a limited time. Asking starts shortly before that time ends, so Sentinel clients get
/// answers without interruption. Runs until it is dropped.
pub(crate) async fn watch(
    server: &SentinelServer,
    shards: &Shards,
    expiry: watch::Receiver<Instant>,
) {
    loop {
        let began = Instant::now();
        if *expiry.borrow() < began + server.quorum_timeout / 2 {
            let all = server.directory.last_index();
            let sets = Vec::from_iter(
                all.names
                    .iter()
                    .filter(|(name, set)| **name == set.path)
                    .map(|(_, set)| Arc::clone(set)),
            );
            let checked = stream::iter(sets).map(|set| Box::pin(check(shards, set)));
            let paths: Vec<Option<String>> = checked.buffer_unordered(AT_ONCE).collect().await;
            let index = all.only(&paths.into_iter().flatten().collect());
            server.directory.set_undisputed(Arc::new(index), began + VALID);
        }
        sleep_until(began + INTERVAL).await;
    }
}

/// Checks with the nodes of a replica set that its master has not been replaced. If they confirm that, returns the
/// set's `path`, which identifies its cluster.
async fn check(shards: &Shards, set: Arc<ReplicaSet>) -> Option<String> {
    let cluster_ref = set.path.parse().ok()?;
    shards.inventory.is_undisputed(&cluster_ref, set.master_addr()?).await.then(|| set.path.clone())
}
