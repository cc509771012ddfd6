//! A migration of slots carries everything that they hold, also after an earlier migration that was left
//! unfinished.

use portolan_engine::{
    EngineCommands, Migration, MigrationState, NodeAccess, NodeError, Redis, Started, Transfer,
};
use portolan_tests::{
    Flavour, RedisOptions, RedisServer, Resp, eventually, hash_slot, redis_cluster_by_hand,
};

/// After this many failed attempts at the latest, the engine moves the keys by hand.
const BY_HAND: u32 = 3;

/// Two masters, the first of which has the slots of `{b}` and `{c}`.
struct Pair {
    servers: Vec<RedisServer>,
    engine: Redis,
}

impl Pair {
    async fn new(flavour: Flavour, settings: [Vec<(&'static str, String)>; 2]) -> Self {
        let mut servers = vec![];
        for settings in settings {
            let options = RedisOptions { settings, ..RedisOptions::new(flavour) };
            servers.push(RedisServer::start(options).await);
        }
        redis_cluster_by_hand(&servers, 0).await;
        let engine = Redis::new("test");
        Self { servers, engine }
    }

    async fn transfer(&self, key: &str, attempts: u32) -> Transfer {
        let access = |server: &RedisServer| NodeAccess::new(server.addr().parse().unwrap());
        let [source, target] = [&self.servers[0], &self.servers[1]];
        Transfer {
            slots: slot(key).parse().unwrap(),
            source: access(source),
            source_id: source.id().await.parse().unwrap(),
            target: access(target),
            target_id: target.id().await.parse().unwrap(),
            attempts,
        }
    }

    async fn carried(&self, transfer: &Transfer) {
        assert_eq!(self.engine.migrate(transfer).await, Ok(Started::Accepted));
        eventually("the slot is at its target", async || {
            match self.engine.poll_migration(transfer).await {
                Ok(Some(Migration { state: MigrationState::Succeeded, .. })) => Ok(()),
                Ok(Some(status)) if status.moved == transfer.slots.into() => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    }

    async fn set(&self, server: usize, database: &str, key: &str) {
        let mut client = self.servers[server].client().await;
        client.call(&["SELECT", database]).await;
        assert_eq!(client.call(&["SET", key, key]).await, Resp::ok());
    }

    async fn get(&self, server: usize, database: &str, key: &str) -> String {
        let mut client = self.servers[server].client().await;
        client.call(&["SELECT", database]).await;
        client.call(&["GET", key]).await.text()
    }
}

fn slot(key: &str) -> String {
    hash_slot(key.as_bytes()).to_string()
}

fn databases(count: u32) -> Vec<(&'static str, String)> {
    vec![("cluster-databases", count.to_string())]
}

#[tokio::test]
async fn redis_engine_keys_of_all_databases_are_carried() {
    for attempts in [0, BY_HAND] {
        let pair = Pair::new(Flavour::Valkey9, [databases(16), databases(16)]).await;
        for database in ["0", "3", "15"] {
            pair.set(0, database, "{b}key").await;
        }
        pair.carried(&pair.transfer("{b}", attempts).await).await;
        for database in ["0", "3", "15"] {
            assert_eq!(pair.get(1, database, "{b}key").await, "{b}key");
        }
    }
}

#[tokio::test]
async fn redis_engine_keys_that_have_no_place_at_the_target_stay() {
    let pair = Pair::new(Flavour::Valkey9, [databases(16), databases(2)]).await;
    pair.set(0, "3", "{b}key").await;
    let refused = pair.engine.migrate(&pair.transfer("{b}", 0).await).await;
    match refused {
        Err(NodeError::Refused(why)) => assert!(why.contains("cluster-databases 4"), "{why}"),
        answer => panic!("{answer:?}"),
    }
    pair.carried(&pair.transfer("{c}", 0).await).await;
    assert_eq!(pair.get(0, "3", "{b}key").await, "{b}key");
}

/// A migration by hand was left unfinished: before its first key, and after it.
#[tokio::test]
async fn redis_engine_slots_that_were_left_open_are_no_obstacle() {
    for flavour in [Flavour::Redis7, Flavour::Valkey9] {
        for has_begun in [false, true] {
            let pair = Pair::new(flavour, [vec![], vec![]]).await;
            for key in ["{b}1", "{b}2"] {
                pair.set(0, "0", key).await;
            }
            let (slot, transfer) = (slot("{b}"), pair.transfer("{b}", 0).await);
            let [source, target] = [&pair.servers[0], &pair.servers[1]];
            let open = ["CLUSTER", "SETSLOT", &slot, "IMPORTING"];
            let from = transfer.source_id.as_str();
            target.call(&[&open[..], &[from]].concat()).await;
            let open = ["CLUSTER", "SETSLOT", &slot, "MIGRATING"];
            let to = transfer.target_id.as_str();
            source.call(&[&open[..], &[to]].concat()).await;
            if has_begun {
                let port = target.port().to_string();
                let first = ["MIGRATE", "127.0.0.1", &port, "{b}1", "0", "5000"];
                assert_eq!(source.call(&first).await, Resp::ok());
            }
            pair.carried(&transfer).await;
            for key in ["{b}1", "{b}2"] {
                assert_eq!(pair.get(1, "0", key).await, key, "{flavour}");
            }
        }
    }
}
