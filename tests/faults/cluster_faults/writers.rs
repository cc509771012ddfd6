//! Clients that write a new key each time, and note which node acknowledged it.
//!
//! Each has a slot of its own, and stays with a node for as long as that takes its writes. So a master that
//! should no longer take any gets them.

use std::io;
use std::mem::take;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use portolan_tests::{Resp, RespClient, Rng, eventually, hash_slot, master_named_by};
use portolan_types::now_ms;
use tokio::sync::{RwLock, RwLockWriteGuard};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::plan::{SHARDS, index};

pub(crate) const WRITERS: usize = 12;

/// Between two writes of a writer, and of one whose shard is about to be hit.
const CALM: Duration = Duration::from_millis(100);
const HURRIED: Duration = Duration::from_millis(8);
/// After a refusal.
const BACKOFF: Duration = Duration::from_millis(30);
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// The length of each write in a replication stream.
pub(crate) const WRITE_BYTES: usize =
    "*3\r\n$3\r\nSET\r\n$12\r\n{000}0000000\r\n$12\r\n{000}0000000\r\n".len();

/// One write: its writer, and its number there.
pub(crate) type WriteId = (usize, usize);

/// An acknowledged write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ack {
    pub(crate) id: WriteId,
    /// The address of the node that acknowledged it.
    pub(crate) node: String,
    /// When the acknowledged attempt was sent, by the clock that events use. A late reply cannot move a write
    /// from before a node's death to after it.
    pub(crate) at_ms: u64,
}

/// What a writer has done.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// It has sent the writes with the numbers below this one.
    pub(crate) sent: usize,
    /// The first write after those that the last audit saw acknowledged.
    audited: usize,
    /// Since the last audit.
    acks: Vec<Ack>,
    /// How many got no reply since then, so that they may or may not have happened.
    unanswered: usize,
    last_refusal: String,
}

impl History {
    /// The numbers of the writes since the last audit.
    fn recent(&self) -> Range<usize> {
        self.audited..self.sent
    }

    /// Hands the acknowledgements and the number of unanswered writes to an audit.
    pub(crate) fn take(&mut self) -> (Vec<Ack>, usize) {
        self.audited = self.acks.last().map_or(self.audited, |ack| ack.id.1 + 1);
        (take(&mut self.acks), take(&mut self.unanswered))
    }
}

#[derive(Debug)]
pub(crate) struct Writer {
    index: usize,
    /// The hash tag of its keys.
    tag: String,
    is_hurried: AtomicBool,
    history: Mutex<History>,
}

/// The addresses that writers are configured with.
#[derive(Debug, Clone)]
pub(crate) enum Seeds {
    /// The nodes of a sharded cluster.
    Nodes(Vec<String>),
    /// The members, which name the master of a replica set.
    Sentinels(Vec<String>),
}

impl Seeds {
    /// Where a writer goes at first, and after a write without a reply.
    async fn any(&self, rng: &mut Rng) -> Route {
        match self {
            Self::Nodes(nodes) => Route::to(&nodes[index(rng, nodes.len())], false),
            Self::Sentinels(members) => loop {
                match master_named_by(&members[index(rng, members.len())], "c").await {
                    Ok(master) => return Route::to(&master, false),
                    Err(_) => sleep(BACKOFF).await,
                }
            },
        }
    }

    /// Where it goes after `node` has refused a write, and a pause.
    async fn after_refusal(&self, node: &str, refusal: &str, rng: &mut Rng) -> Route {
        if let Self::Nodes(nodes) = self
            && let Some(target) = redirection(refusal)
            && nodes.iter().any(|node| node == target)
        {
            sleep(HURRIED).await;
            return Route::to(target, refusal.starts_with("ASK "));
        }
        sleep(BACKOFF).await;
        match self {
            // Half of the time it insists, and meets a node in its first instant.
            Self::Nodes(_) if rng.below(2) == 0 => Route::to(node, false),
            _ => self.any(rng).await,
        }
    }
}

/// All writers. Dropping it stops them.
#[derive(Debug)]
pub(crate) struct Writers {
    pub(crate) all: Vec<Arc<Writer>>,
    /// Shared by the attempts that are under way.
    gate: Arc<RwLock<()>>,
    _tasks: JoinSet<()>,
}

impl Writers {
    pub(crate) fn start(seeds: &Seeds, seed: u64) -> Self {
        let count = match seeds {
            Seeds::Nodes(_) => WRITERS,
            Seeds::Sentinels(_) => WRITERS / SHARDS,
        };
        let all: Vec<_> = (0..count).map(Writer::new).map(Arc::new).collect();
        let gate = Arc::new(RwLock::new(()));
        let mut tasks = JoinSet::new();
        for writer in &all {
            let rng = Rng::new(seed.wrapping_add(writer.index as u64));
            tasks.spawn(Arc::clone(writer).run(seeds.clone(), Arc::clone(&gate), rng));
        }
        Self { all, gate, _tasks: tasks }
    }

    /// Has these writers write fast, and all others slowly.
    pub(crate) fn hurry(&self, writers: &[usize]) {
        for writer in &self.all {
            let is_hurried = writers.contains(&writer.index);
            writer.is_hurried.store(is_hurried, Ordering::Relaxed);
        }
    }

    /// No write is under way for as long as the result lives.
    pub(crate) async fn pause(&self) -> RwLockWriteGuard<'_, ()> {
        self.gate.write().await
    }

    /// Lets time pass, and then waits until each writer has got an acknowledgement that was asked for later.
    pub(crate) async fn write_for(&self, time: Duration) {
        sleep(time).await;
        let since_ms = now_ms();
        eventually("every shard takes writes", async || {
            for writer in &self.all {
                let history = writer.history();
                let last = history.acks.last();
                if last.is_none_or(|ack| ack.at_ms < since_ms) {
                    let (slot, refusal) = (writer.slot(), &history.last_refusal);
                    return Err(format!("slot {slot}: {last:?}; last refusal: {refusal}"));
                }
            }
            Ok(())
        })
        .await;
    }
}

impl Writer {
    /// Its slot lies well inside its twelfth of all slots, so each shard starts with as many writers.
    fn new(index: usize) -> Self {
        let share = 16_384 / WRITERS;
        let wanted = index * share + 100..(index + 1) * share - 100;
        let mut tags = (0..1_000).map(|number| format!("{{{number:03}}}"));
        let tag = tags.find(|tag| wanted.contains(&usize::from(hash_slot(tag))));
        Self {
            index,
            tag: tag.expect("a tag for each share of the slots"),
            is_hurried: AtomicBool::new(false),
            history: Mutex::default(),
        }
    }

    pub(crate) fn slot(&self) -> u16 {
        hash_slot(&self.tag)
    }

    /// The key of a write, which is its value too.
    pub(crate) fn key(&self, number: usize) -> String {
        format!("{}{number:07}", self.tag)
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap()
    }

    /// Which of these writes a node has, be it a master or a replica; or its refusal.
    pub(crate) async fn held_by(
        &self,
        node: &str,
        numbers: Range<usize>,
    ) -> Result<Vec<WriteId>, String> {
        let failed = |error: io::Error| format!("{node}: {error}");
        let mut client = RespClient::connect(node).await.map_err(failed)?;
        client.try_call(&["READONLY"]).await.map_err(failed)?;
        let mut held = vec![];
        for numbers in Vec::from_iter(numbers).chunks(500) {
            let keys: Vec<String> = numbers.iter().map(|number| self.key(*number)).collect();
            let mut command = vec!["MGET"];
            command.extend(keys.iter().map(String::as_str));
            let values = match client.try_call(&command).await.map_err(failed)? {
                Resp::Array(values) => values,
                refusal => return Err(refusal.text()),
            };
            for ((number, key), value) in numbers.iter().zip(&keys).zip(values) {
                if value != Resp::Nil {
                    assert_eq!(value.text(), *key, "{node} has a value that nobody wrote");
                    held.push((self.index, *number));
                }
            }
        }
        Ok(held)
    }

    /// The writes since the last audit.
    pub(crate) fn recent(&self) -> impl Iterator<Item = WriteId> {
        self.history().recent().map(|number| (self.index, number))
    }

    /// Which of them a node has, whether it serves them or not.
    pub(crate) async fn recent_on(&self, node: &str) -> Vec<WriteId> {
        eventually("a node says which writes it has", async || {
            let recent = self.history().recent();
            match self.held_by(node, recent).await {
                // So does a Kvrocks replica while it is kept from copying its master.
                Err(refusal) if redirection(&refusal).is_some() => self.listed_by(node).await,
                held => held,
            }
        })
        .await
    }

    async fn listed_by(&self, node: &str) -> Result<Vec<WriteId>, String> {
        let failed = |error: io::Error| format!("{node}: {error}");
        let mut client = RespClient::connect(node).await.map_err(failed)?;
        let pattern = format!("{}*", self.tag);
        let keys = match client.try_call(&["KEYS", &pattern]).await.map_err(failed)? {
            Resp::Array(keys) => keys,
            refusal => return Err(refusal.text()),
        };
        let number = |key: &Resp| key.text()[self.tag.len()..].parse().unwrap();
        Ok(keys.iter().map(|key| (self.index, number(key))).collect())
    }

    async fn run(self: Arc<Self>, seeds: Seeds, gate: Arc<RwLock<()>>, mut rng: Rng) {
        let mut route = seeds.any(&mut rng).await;
        let mut number = 0;
        loop {
            let under_way = gate.read().await;
            let outcome = self.attempt(&mut route, number).await;
            drop(under_way);
            match outcome {
                Outcome::Acknowledged { .. } => {
                    number += 1;
                    let is_hurried = self.is_hurried.load(Ordering::Relaxed);
                    sleep(if is_hurried { HURRIED } else { CALM }).await;
                }
                Outcome::Unanswered => {
                    number += 1;
                    // The connection closes before the pause.
                    drop(route);
                    sleep(BACKOFF).await;
                    route = seeds.any(&mut rng).await;
                }
                Outcome::Refused(refusal) => {
                    route = seeds.after_refusal(&route.node, &refusal, &mut rng).await;
                }
            }
        }
    }

    /// Sends one write, and notes its outcome.
    async fn attempt(&self, route: &mut Route, number: usize) -> Outcome {
        self.history().sent = number + 1;
        let outcome = route.set(&self.key(number)).await;
        let mut history = self.history();
        match &outcome {
            &Outcome::Acknowledged { at_ms } => {
                let (id, node) = ((self.index, number), route.node.clone());
                history.acks.push(Ack { id, node, at_ms });
            }
            Outcome::Unanswered => history.unanswered += 1,
            Outcome::Refused(refusal) => {
                history.last_refusal = format!("{}: {refusal}", route.node)
            }
        }
        outcome
    }
}

enum Outcome {
    Acknowledged {
        at_ms: u64,
    },
    Unanswered,
    /// It certainly did not happen.
    Refused(String),
}

/// The node to which a writer sends its next write.
struct Route {
    node: String,
    is_asking: bool,
    connection: Option<RespClient>,
}

impl Route {
    fn to(node: &str, is_asking: bool) -> Self {
        Self { node: node.to_owned(), is_asking, connection: None }
    }

    async fn set(&mut self, key: &str) -> Outcome {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            None => match timeout(REPLY_TIMEOUT, RespClient::connect(&self.node)).await {
                Ok(Ok(connection)) => self.connection.insert(connection),
                Ok(Err(error)) => return Outcome::Refused(error.to_string()),
                Err(_) => return Outcome::Refused("no connection in time".to_owned()),
            },
        };
        let is_asking = take(&mut self.is_asking);
        let at_ms = now_ms();
        let exchange = async {
            if is_asking {
                connection.try_call(&["ASKING"]).await?;
            }
            connection.try_call(&["SET", key, key]).await
        };
        match timeout(REPLY_TIMEOUT, exchange).await {
            Ok(Ok(reply)) if reply == Resp::ok() => Outcome::Acknowledged { at_ms },
            Ok(Ok(reply)) => Outcome::Refused(reply.text()),
            Ok(Err(_)) | Err(_) => Outcome::Unanswered,
        }
    }
}

/// The node to which a refusal sends the client.
pub(crate) fn redirection(refusal: &str) -> Option<&str> {
    match refusal.split(' ').collect::<Vec<_>>()[..] {
        ["MOVED" | "ASK", _slot, node] => Some(node),
        _ => None,
    }
}
