//! A client that adds keys to all used slots while they move.

use std::time::{Duration, Instant};

use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::dataset::TAGS;
use crate::slot_client::SlotClient;

const PAUSE: Duration = Duration::from_millis(25);
/// Consecutive writes are so many used slots apart. It shares no factor with their number.
const STRIDE: usize = 37;
/// So many writes follow the move, which is enough to reach every shard.
const LAST_WRITES: usize = 24;

/// A write that a node has acknowledged. The value of the key is its name.
#[derive(Debug, Clone)]
pub(crate) struct Ack {
    pub(crate) key: String,
    pub(crate) node: String,
    pub(crate) at: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Writes {
    pub(crate) acks: Vec<Ack>,
    /// The refusals of nodes that were out of memory.
    pub(crate) out_of_memory: Vec<String>,
    sent: usize,
}

impl Writes {
    async fn add(&mut self, client: &mut SlotClient) {
        self.sent += 1;
        let key = format!("{}fresh:{}", TAGS[self.sent * STRIDE % TAGS.len()], self.sent);
        match client.call(&key, &["SET", &key, &key]).await {
            Ok(answer) => self.acks.push(Ack { key, node: answer.node, at: Instant::now() }),
            Err(refusal) if refusal.starts_with("OOM") => self.out_of_memory.push(refusal),
            Err(_) => {}
        }
    }
}

pub(crate) struct Writer {
    stop: DropGuard,
    task: JoinHandle<Writes>,
}

impl Writer {
    pub(crate) fn start(mut client: SlotClient) -> Self {
        let stopped = CancellationToken::new();
        let stop = stopped.clone().drop_guard();
        let task = tokio::spawn(async move {
            let mut writes = Writes::default();
            while !stopped.is_cancelled() {
                writes.add(&mut client).await;
                sleep(PAUSE).await;
            }
            for _ in 0..LAST_WRITES {
                writes.add(&mut client).await;
            }
            writes
        });
        Self { stop, task }
    }

    pub(crate) async fn finish(self) -> Writes {
        drop(self.stop);
        self.task.await.unwrap()
    }
}
