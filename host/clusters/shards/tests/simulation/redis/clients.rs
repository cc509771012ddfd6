//! Clients that write all the time. Each waits for its replies however long that takes, and keeps its connection until
//! the server closes it or refuses a write.

use std::sync::Arc;
use std::time::Duration;

use portolan_engine::NodeAddr;
use portolan_engine::simulated::{Client, Origin, Reply, ServerId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::ledger::Acknowledged;
use super::stage::{RedisStage, up_to_ms};

/// One hash tag for each simulated client that runs on a machine of its own. The client uses it in its keys. The tags
/// map to slots of three different shards.
pub(super) const TAGS: [&str; 4] = ["a", "b", "c", "d"];
const MOST_PAUSE_MS: u64 = 600;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How many redirections a client follows for one write.
const HOPS: usize = 3;

struct Writer {
    stage: Arc<RedisStage>,
    origin: Origin,
    tag: &'static str,
    connection: Option<Client>,
    random: StdRng,
}

/// Starts the clients, which stop when the returned set is dropped. One client also runs on the machine of each initial
/// master.
pub(super) fn start(stage: &Arc<RedisStage>, random: &mut StdRng) -> JoinSet<()> {
    let masters = stage.servers().iter().step_by(stage.layout.per_shard);
    let local = masters.map(|it| Origin::Machine(*it)).zip(["b", "c", "a"]);
    let mut clients = JoinSet::new();
    for (number, (origin, tag)) in
        TAGS.map(|tag| (Origin::Application, tag)).into_iter().chain(local).enumerate()
    {
        let (stage, random) = (stage.clone(), StdRng::from_rng(random));
        clients.spawn(Writer { stage, origin, tag, connection: None, random }.run(number));
    }
    clients
}

impl Writer {
    async fn run(mut self, client: usize) {
        for number in 0..=u64::MAX {
            let key = format!("{{{}}}{client}-{number}", self.tag);
            if let Some(by) = self.write(&key).await {
                self.stage.ledger.lock().writes.push(Acknowledged {
                    key,
                    by,
                    at: Instant::now(),
                    dropped: None,
                });
            }
            sleep(up_to_ms(&mut self.random, MOST_PAUSE_MS)).await;
        }
    }

    async fn write(&mut self, key: &str) -> Option<ServerId> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let addr = self.first_addr()?;
                self.connect(&addr).await?
            }
        };
        for _ in 0..HOPS {
            let Reply::Error(error) = connection.ask(&["SET", key, key]).await? else {
                return Some(self.connection.insert(connection).server());
            };
            let [kind @ ("MOVED" | "ASK"), _, addr] = Vec::from_iter(error.split(' '))[..] else {
                return None;
            };
            connection = self.connect(&addr.parse().ok()?).await?;
            if kind == "ASK" {
                connection.ask(&["ASKING"]).await?;
            }
        }
        None
    }

    /// The address that a client connects to first: any node of a sharded cluster, or the announced master of a replica
    /// set.
    fn first_addr(&mut self) -> Option<NodeAddr> {
        let cluster = self.stage.journal.cluster();
        let node = match cluster.mode.is_sharded() {
            true => cluster.nodes().nth(self.random.random_range(0..cluster.nodes().count()))?.1,
            false => cluster.shards[0].announced_master()?,
        };
        Some(node.addr.clone())
    }

    /// Connects to a node. Returns `None` if the server is not part of the cluster: the test checks that such servers
    /// stay untouched, so its own clients must not write to them.
    async fn connect(&mut self, addr: &NodeAddr) -> Option<Client> {
        let RedisStage { world, layout, .. } = &*self.stage;
        let mut connection =
            timeout(CONNECT_TIMEOUT, world.connect(self.origin, addr)).await.ok()?.ok()?;
        if !layout.setup.password.is_empty() {
            connection.ask(&["AUTH", layout.setup.password]).await?;
        }
        self.stage.servers().contains(&connection.server()).then_some(connection)
    }
}
