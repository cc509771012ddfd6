//! Clients that wait at a source for ever unless somebody answers or disconnects them: consumers of empty queues, and
//! senders of large pipelines.

use std::io;
use std::time::Duration;

use portolan_tests::{Flavour, RedisServer, Resp, eventually, hash_slot};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::dataset::TAGS;
use crate::scenario::Scenario;
use crate::slots::{Claims, Slots};

/// A client that still waits so long after the move is stranded. Portolan frees clients after about two seconds.
const STRANDED_AFTER: Duration = Duration::from_secs(20);

/// Valkey's pipelines hang from about 16 KB on.
const PIPELINE_COMMANDS: usize = 100;
const PIPELINE_VALUE_BYTES: usize = 700;
const PIPELINE_PAUSE: Duration = Duration::from_millis(15);

struct Waiter {
    command: &'static str,
    /// The slot of its queue. A pipeline has keys of many slots.
    slot: Option<u16>,
    /// Ends when the client is free.
    task: JoinHandle<()>,
}

pub(crate) struct Waiters {
    all: Vec<Waiter>,
    flavour: Flavour,
    stop: DropGuard,
}

impl Waiters {
    /// Connects the scenario's clients to the master of the first shard, and returns when the consumers are blocked.
    pub(crate) async fn start(scenario: &Scenario, source: &RedisServer, claims: &Claims) -> Self {
        let tags = Vec::from_iter(TAGS.iter().filter(|tag| claims.owner(hash_slot(tag)) == 0));
        let stopped = CancellationToken::new();
        let mut all = vec![];
        if scenario.has_queues {
            for tag in tags.iter().skip(2).step_by(24) {
                all.extend(consumers(source, tag).await);
            }
            eventually("the consumers are blocked", async || {
                let blocked = source.info("blocked_clients").await.unwrap_or_default();
                (blocked == all.len().to_string()).then_some(()).ok_or(blocked)
            })
            .await;
        }
        if scenario.has_pipelines {
            let task = tokio::spawn(send_until(stopped.clone(), source.addr(), pipeline(&tags)));
            all.push(Waiter { command: "a pipeline", slot: None, task });
        }
        Self { all, flavour: scenario.flavour, stop: stopped.drop_guard() }
    }

    /// The clients that the move has left waiting. Only `BLPOP` at Kvrocks cannot be freed, so a warning excuses only that.
    pub(crate) async fn stranded(self, moved: &Slots, warnings: &[String]) -> Vec<String> {
        drop(self.stop);
        let is_warned_of = warnings.iter().any(|warning| warning.to_uppercase().contains("BLPOP"));
        let deadline = Instant::now() + STRANDED_AFTER;
        let mut stranded = vec![];
        for Waiter { command, slot, task } in self.all {
            let is_excused = self.flavour == Flavour::Kvrocks && command == "BLPOP" && is_warned_of;
            let has_stayed = slot.is_some_and(|slot| !moved.contains(&slot));
            if !is_excused && !has_stayed && timeout_at(deadline, task).await.is_err() {
                let place = slot.map(|slot| format!(" in slot {slot}")).unwrap_or_default();
                stranded.push(format!("{command}{place}"));
            }
        }
        stranded
    }
}

/// A consumer of an empty list, and one of an empty stream.
async fn consumers(source: &RedisServer, tag: &str) -> [Waiter; 2] {
    let (list, stream) = (format!("{tag}queue"), format!("{tag}jobs"));
    let created = source.call(&["XGROUP", "CREATE", &stream, "workers", "$", "MKSTREAM"]).await;
    assert_eq!(created, Resp::ok());
    let block = async |command: &'static str, arguments: &[&str]| {
        let mut client = source.client().await;
        client.send(&[&[command], arguments].concat()).await.unwrap();
        let task = tokio::spawn(async move { drop(client.receive().await) });
        Waiter { command, slot: Some(hash_slot(tag)), task }
    };
    let read = ["GROUP", "workers", "one", "BLOCK", "0", "STREAMS", &stream, ">"];
    [block("BLPOP", &[&list, "0"]).await, block("XREADGROUP", &read).await]
}

/// Write commands that change nothing, because their keys do not exist. Each reply is one line.
fn pipeline(tags: &[&String]) -> String {
    let value = "x".repeat(PIPELINE_VALUE_BYTES);
    let command = |at: usize| {
        let key = format!("{}absent", tags[at * tags.len() / PIPELINE_COMMANDS]);
        let words = ["SET", &key, &value, "XX"].map(|it| format!("${}\r\n{it}\r\n", it.len()));
        format!("*4\r\n{}", words.concat())
    };
    (0..PIPELINE_COMMANDS).map(command).collect()
}

async fn send_until(stopped: CancellationToken, node: String, pipeline: String) {
    while !stopped.is_cancelled() {
        // A client that is disconnected is free, and connects again.
        let _ = send_on_one_connection(&stopped, &node, &pipeline).await;
        sleep(PIPELINE_PAUSE).await;
    }
}

async fn send_on_one_connection(
    stopped: &CancellationToken,
    node: &str,
    pipeline: &str,
) -> io::Result<()> {
    let mut connection = BufReader::new(TcpStream::connect(node).await?);
    while !stopped.is_cancelled() {
        connection.write_all(pipeline.as_bytes()).await?;
        for _ in 0..PIPELINE_COMMANDS {
            if connection.read_until(b'\n', &mut vec![]).await? == 0 {
                return Ok(());
            }
        }
        sleep(PIPELINE_PAUSE).await;
    }
    Ok(())
}
