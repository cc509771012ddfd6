//! The oracle: what a visitor and a client of the database get.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_tests::Site::West;
use portolan_tests::{Client, ClusterClient, ClusterLoad, resolve};
use tokio::time::{Instant, sleep};

use super::super::{WRITE_INTERVAL, WWW};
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
}

impl Clients {
    /// Fills the database. `patience` is how long a recovery may take.
    pub(super) async fn of(world: &World, patience: Duration) -> Self {
        let mut clients =
            Self { database: world.database.client(), patience, acknowledged: BTreeSet::new() };
        clients.write("first", patience).await.unwrap();
        clients
    }

    /// Writes some more keys, and reads all.
    pub(super) async fn are_served_now(&mut self) -> Result<(), String> {
        self.write("second", BRIEFLY).await?;
        self.read(BRIEFLY).await
    }

    pub(super) fn keep_writing(&self) -> ClusterLoad {
        ClusterLoad::start_like(&self.database, 1, WRITE_INTERVAL)
    }

    pub(super) async fn are_served_by_the_west(
        &mut self,
        world: &World,
        load: Option<ClusterLoad>,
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
        if let Some(load) = load {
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
    let reply = Client::new(server.to_string()).send("GET", "/", &[], "").await?;
    (reply.body == West.code()).then_some(()).ok_or(reply.body)
}
