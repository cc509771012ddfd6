//! Clients that write all the time. Each write goes to any node and follows its redirects, so every node that accepts
//! writes gets some.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{sleep, timeout};

use crate::stage::Stage;

const PAUSE: Duration = Duration::from_millis(50);
/// How many writes are sent in quick succession after a topology change, when nodes disagree for some milliseconds.
const BURST: usize = 12;
const SHORT_PAUSE: Duration = Duration::from_millis(2);

/// Writes new keys for ever, each key once.
pub(crate) async fn write(stage: Arc<Stage>, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut burst = 0;
    for number in 0..=u64::MAX {
        let (key, cluster) = (format!("key-{number}"), stage.stored());
        let at = random.random_range(0..cluster.nodes().count());
        let (_, known) = cluster.nodes().nth(at).unwrap();
        if let Ok(node) = stage.twin.set(&known.addr, &key, &key) {
            stage.history.ledger().acknowledged(key, node);
        }
        if burst > 0 {
            burst -= 1;
            sleep(SHORT_PAUSE).await;
        } else if timeout(PAUSE, stage.history.changed.notified()).await.is_ok() {
            burst = BURST;
        }
    }
}
