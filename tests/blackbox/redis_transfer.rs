//! A migration of slots carries everything that they hold, also after an earlier migration that was left
//! unfinished.

use portolan_engine::{
    Engine as _, EngineCommands as _, Method, NodeAccess, NodeError, NodeId, Permit, Redis, Sent,
    StepTerms, Transfer,
};
use portolan_tests::{
    Flavour, RedisOptions, RedisServer, Resp, eventually, hash_slot, redis_cluster_by_hand,
};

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

    async fn transfer(&self, key: &str) -> Transfer {
        Transfer::new(
            slot(key).parse().unwrap(),
            end(&self.servers[0]).await,
            end(&self.servers[1]).await,
        )
    }

    async fn carried(&self, method: Method, transfer: &Transfer) {
        let mover = self.engine.mover(method).unwrap();
        let sent = mover.send(&Permit::by_consent(transfer)).await.unwrap();
        assert!(
            matches!(
                (method, sent),
                (Method::Atomic, Sent::Begun) | (Method::KeyByKey, Sent::Carried(_))
            ),
            "{sent:?}"
        );
        eventually("the slot is at its target", async || {
            let report = mover.report(transfer).await;
            let has_moved =
                report.source.as_ref().is_ok_and(|it| !it.moved.is_empty() && it.open.is_empty());
            (has_moved && report.source == report.target).then_some(()).ok_or(format!("{report:?}"))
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

async fn end(server: &RedisServer) -> (NodeId, NodeAccess) {
    (server.id().await.parse().unwrap(), NodeAccess::new(server.addr().parse().unwrap()))
}

fn slot(key: &str) -> String {
    hash_slot(key.as_bytes()).to_string()
}

fn databases(count: u32) -> Vec<(&'static str, String)> {
    vec![("cluster-databases", count.to_string())]
}

#[tokio::test]
async fn redis_engine_keys_of_all_databases_are_carried() {
    for method in [Method::Atomic, Method::KeyByKey] {
        let pair = Pair::new(Flavour::Valkey9, [databases(16), databases(16)]).await;
        for database in ["0", "3", "15"] {
            pair.set(0, database, "{b}key").await;
        }
        pair.carried(method, &pair.transfer("{b}").await).await;
        for database in ["0", "3", "15"] {
            assert_eq!(pair.get(1, database, "{b}key").await, "{b}key");
        }
    }
}

#[tokio::test]
async fn redis_engine_keys_that_have_no_place_at_the_target_stay() {
    let pair = Pair::new(Flavour::Valkey9, [databases(16), databases(2)]).await;
    pair.set(0, "3", "{b}key").await;
    for method in [Method::Atomic, Method::KeyByKey] {
        let permit = Permit::by_consent(&pair.transfer("{b}").await);
        match pair.engine.mover(method).unwrap().send(&permit).await {
            Err(NodeError::Refused(why)) => assert!(why.contains("cluster-databases 4"), "{why}"),
            answer => panic!("{answer:?}"),
        }
    }
    pair.carried(Method::Atomic, &pair.transfer("{c}").await).await;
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
            let (slot, transfer) = (slot("{b}"), pair.transfer("{b}").await);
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
            let choice = pair.engine.choose(&transfer, StepTerms::default()).await.unwrap();
            pair.carried(choice.method, &transfer).await;
            for key in ["{b}1", "{b}2"] {
                assert_eq!(pair.get(1, "0", key).await, key, "{flavour}");
            }
        }
    }
}

/// The stored source may be a replica that is about to take over, or may have lost the slot to a third node. Had the target
/// taken the slot, the owner would have deleted its keys.
#[tokio::test]
async fn redis_engine_an_undo_takes_no_slot_from_another_owner() {
    let mut servers = vec![];
    for _ in 0..6 {
        servers.push(RedisServer::start(RedisOptions::new(Flavour::Redis7)).await);
    }
    redis_cluster_by_hand(&servers, 1).await;
    let pair = Pair { servers, engine: Redis::new("test") };
    pair.set(0, "0", "{b}key").await;
    let transfer = pair.transfer("{b}").await;
    for (source, reason) in [(3, "is not a master yet"), (2, "belongs to")] {
        let (source_id, source) = end(&pair.servers[source]).await;
        let transfer = Transfer { source, source_id, ..transfer.clone() };
        match pair.engine.take_back(&Permit::by_consent(&transfer), &transfer.slots.into()).await {
            Err(NodeError::Refused(why)) => assert!(why.contains(reason), "{why}"),
            answer => panic!("{answer:?}"),
        }
        assert!(pair.get(1, "0", "{b}key").await.starts_with("MOVED"));
        assert_eq!(pair.get(0, "0", "{b}key").await, "{b}key");
    }
}
