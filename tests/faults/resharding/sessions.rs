//! A client that keeps extending the short TTLs of some keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use portolan_tests::{Resp, eventually};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::dataset::{Dataset, Purpose};
use crate::slot_client::SlotClient;

const TTL: Duration = Duration::from_secs(2);
/// The last extension outlasts the audit.
const LAST_TTL: Duration = Duration::from_secs(3_600);
/// Kvrocks may round a TTL to seconds.
const ROUNDING: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(300);

/// What the client knows of one key.
#[derive(Debug, Default)]
pub(crate) struct Session {
    /// The key must live at least so long. `None` before it has a TTL.
    lives_until: Option<Instant>,
    is_gone: bool,
    /// Whether the key went after the client had failed to extend it in time, as on a busy machine.
    pub(crate) has_lapsed: bool,
    /// The nodes that have acknowledged an extension.
    pub(crate) extended_by: BTreeSet<String>,
}

impl Session {
    async fn extend(
        &mut self,
        client: &mut SlotClient,
        key: &str,
        ttl: Duration,
    ) -> Result<(), String> {
        if self.is_gone {
            return Ok(());
        }
        let promised = Instant::now() + ttl - ROUNDING;
        let lives_until = *self.lives_until.get_or_insert(promised);
        let answer = client.call(key, &["PEXPIRE", key, &ttl.as_millis().to_string()]).await?;
        if answer.reply == Resp::Integer(1) {
            self.lives_until = Some(promised);
            self.extended_by.insert(answer.node);
        } else {
            self.is_gone = true;
            self.has_lapsed = Instant::now() >= lives_until;
        }
        Ok(())
    }
}

pub(crate) struct Sessions {
    stop: DropGuard,
    task: JoinHandle<(SlotClient, BTreeMap<String, Session>)>,
}

impl Sessions {
    pub(crate) fn start(mut client: SlotClient, dataset: &Dataset) -> Self {
        let batches = dataset.batches.iter().filter(|batch| batch.purpose == Purpose::Session);
        let keys = batches.flat_map(|batch| batch.keys());
        let mut sessions = BTreeMap::from_iter(keys.map(|key| (key, Session::default())));
        let stopped = CancellationToken::new();
        let stop = stopped.clone().drop_guard();
        let task = tokio::spawn(async move {
            while !stopped.is_cancelled() {
                for (key, session) in &mut sessions {
                    // The next round tries again.
                    let _ = session.extend(&mut client, key, TTL).await;
                }
                stopped.run_until_cancelled(sleep(PAUSE)).await;
            }
            (client, sessions)
        });
        Self { stop, task }
    }

    /// Gives the keys a long TTL, and returns what is known of each.
    pub(crate) async fn finish(self) -> BTreeMap<String, Session> {
        drop(self.stop);
        let (mut client, mut sessions) = self.task.await.unwrap();
        for (key, session) in &mut sessions {
            let extend = async || session.extend(&mut client, key, LAST_TTL).await;
            eventually("a session is extended", extend).await;
        }
        sessions
    }
}
