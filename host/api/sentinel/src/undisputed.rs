//! Keeps answering without a quorum, for each replica set whose nodes themselves confirm that its master has not been
//! replaced.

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
/// How long the nodes' answers stay valid, counted from the start of a check. Nodes that hang use up a second of that.
const VALID: Duration = Duration::from_secs(3);
/// How many replica sets are checked concurrently.
const AT_ONCE: usize = 256;

/// Asks the nodes who their master is whenever the Raft quorum is late in confirming this member's state. Runs until it
/// is dropped. It begins to ask before the last confirmation expires, so that Sentinel clients notice no gap.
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

/// Returns the replica set's path if its nodes confirm that its master has not been replaced.
async fn check(shards: &Shards, set: Arc<ReplicaSet>) -> Option<String> {
    let cluster_ref = set.path.parse().ok()?;
    shards.inventory.is_undisputed(&cluster_ref, set.master_addr()?).await.then(|| set.path.clone())
}
