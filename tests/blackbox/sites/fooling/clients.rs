//! The oracle: what a visitor and a client of the database get.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_tests::Site::West;
use portolan_tests::{Client, ClusterClient, ClusterLoad, Flavour, SqlWriter, query, resolve};
use tokio::time::{Instant, sleep};

use super::super::{DB, WRITE_INTERVAL, WWW};
use super::world::World;

/// Enough to have some in each shard.
const KEYS: usize = 40;
/// Together, the values fill some megabytes.
const VALUE_BYTES: usize = 20_000;
/// How long a write is tried while nothing should be in its way.
const BRIEFLY: Duration = Duration::from_secs(10);

pub(super) struct Clients {
    database: ClusterClient,
    patience: Duration,
    acknowledged: BTreeSet<String>,
    /// How many transactions PostgreSQL has acknowledged.
    transactions: u64,
}

/// Those that write during an evacuation.
pub(super) struct Load(ClusterLoad, Option<SqlWriter>);

impl Clients {
    /// Fills the database. `patience` is how long a recovery may take.
    pub(super) async fn of(world: &World, patience: Duration) -> Self {
        let mut clients = Self {
            database: world.database.client(),
            patience,
            acknowledged: BTreeSet::new(),
            transactions: 0,
        };
        clients.write("first", patience).await.unwrap();
        clients.transact(world, patience).await.unwrap();
        clients
    }

    /// Writes some more keys, and reads all.
    pub(super) async fn are_served_now(&mut self, world: &World) -> Result<(), String> {
        self.transact(world, BRIEFLY).await?;
        self.write("second", BRIEFLY).await?;
        self.read(BRIEFLY).await
    }

    pub(super) async fn keep_writing(&self, world: &World) -> Load {
        let mut sql = None;
        if let Some(patroni) = &world.patroni {
            sql = Some(
                SqlWriter::start(
                    *world.name_servers().last().unwrap(),
                    DB,
                    patroni.database(West).port(),
                )
                .await,
            );
        }
        Load(ClusterLoad::start_like(&self.database, 1, WRITE_INTERVAL), sql)
    }

    /// Adds a row at the name of PostgreSQL, where all earlier ones must be.
    async fn transact(&mut self, world: &World, patience: Duration) -> Result<(), String> {
        let Some(patroni) = &world.patroni else {
            return Ok(());
        };
        let (deadline, number) = (Instant::now() + patience, self.transactions + 1);
        let sql = format!(
            "INSERT INTO writes VALUES ({number}) ON CONFLICT DO NOTHING; SELECT count(*) FROM writes WHERE number <= {number}"
        );
        let count = loop {
            let attempt = async {
                let address = resolve(*world.name_servers().last().unwrap(), DB).await?;
                query((address, patroni.database(West).port()).into(), &sql).await
            };
            match attempt.await {
                Ok(count) => break count,
                Err(error) if Instant::now() > deadline => {
                    return Err(format!("PostgreSQL takes no write: {error}"));
                }
                Err(_) => sleep(Duration::from_millis(200)).await,
            }
        };
        self.transactions = number;
        (count == [number.to_string()])
            .then_some(())
            .ok_or(format!("PostgreSQL has {count:?} of {number} rows"))
    }

    pub(super) async fn are_served_by_the_west(
        &mut self,
        world: &World,
        load: Option<Load>,
    ) -> Result<(), String> {
        // After an evacuation, there is nothing to wait for.
        let deadline = Instant::now() + if load.is_some() { Duration::ZERO } else { self.patience };
        while let Err(reason) = visit(world).await {
            if Instant::now() > deadline {
                return Err(format!("a visitor is not served: {reason}"));
            }
            sleep(Duration::from_millis(200)).await;
        }
        self.write("third", self.patience).await?;
        self.read(self.patience).await?;
        next_snapshot(world).await?;
        self.transact(world, if load.is_some() { Duration::ZERO } else { self.patience }).await?;
        if let Some(Load(load, sql)) = load {
            if let Some((writer, patroni)) = sql.zip(world.patroni.as_ref()) {
                writer.are_all_at(patroni.database(West)).await?;
            }
            let losses = load.stop().await.verify_with(self.database.another()).await;
            if !losses.is_empty() {
                return Err(format!("the evacuation has lost writes: {losses:?}"));
            }
        }
        Ok(())
    }

    async fn write(&mut self, round: &str, patience: Duration) -> Result<(), String> {
        let (mut client, deadline) =
            (self.database.another().with_patience(patience), Instant::now() + patience);
        for key in (0..KEYS).map(|number| format!("{round}-{number}")) {
            while let Err(error) = client.set(&key, &value_of(&key)).await {
                if Instant::now() > deadline {
                    return Err(format!("the database takes no write: {error}"));
                }
                sleep(Duration::from_millis(200)).await;
            }
            self.acknowledged.insert(key);
        }
        Ok(())
    }

    async fn read(&self, patience: Duration) -> Result<(), String> {
        let mut client = self.database.another().with_patience(patience);
        for key in &self.acknowledged {
            if client.get(key).await? != Some(value_of(key)) {
                return Err(format!("the acknowledged key {key} is lost"));
            }
        }
        Ok(())
    }
}

/// A master with snapshots refuses writes once one has failed.
async fn next_snapshot(world: &World) -> Result<(), String> {
    let node = &world.database.nodes[1];
    if node.flavour() == Flavour::Kvrocks || node.config("save").await.is_empty() {
        return Ok(());
    }
    node.try_call(&["BGSAVE"]).await?;
    loop {
        let info = node.try_call(&["INFO", "persistence"]).await?.text();
        if info.contains("rdb_bgsave_in_progress:0") {
            return info.contains("rdb_last_bgsave_status:ok").then_some(()).ok_or(info);
        }
        sleep(Duration::from_millis(100)).await;
    }
}

fn value_of(key: &str) -> String {
    key.repeat(VALUE_BYTES / key.len())
}

/// As a resolver does, it takes the answer of any name server.
async fn visit(world: &World) -> Result<(), String> {
    let (server, mut answers) = (world.sites.web_address(West), vec![]);
    for name_server in world.name_servers() {
        answers.extend(resolve(name_server, WWW).await);
    }
    if answers.is_empty() || answers.iter().any(|it| server.ip() != *it) {
        return Err(format!("the name servers answer {answers:?}"));
    }
    world.web.serves(West).await?;
    let reply = Client::new(server.to_string()).send("GET", "/", &[], "").await?;
    (reply.body == West.code()).then_some(()).ok_or(reply.body)
}
