//! From the kill of a master that takes writes until its replica is the master, with default options and three voters.

use std::time::{Duration, Instant};

use portolan_tests::{
    Client, Flavour, ManagedCluster, PATIENCE, RedisOptions, RedisServer, RespClient,
};
use serde_json::json;
use tokio::time::sleep;

use crate::moves::Move;
use crate::targets::MASTER_REPLACED_MS;
use crate::{SETTLE, any_moment};

/// Each round has a cluster of its own: a master and its replica.
const ROUNDS: usize = 5;
/// How long a client has been writing when the master is killed. The leader probes several times meanwhile.
const LOAD: Duration = Duration::from_secs(3);

pub(crate) async fn measure(client: &Client) -> Vec<Move> {
    client.post("/api/v1/namespaces", &json!({"namespace": "pairs"})).await;
    let kinds = [
        ("master killed → replaced, Valkey", RedisOptions::new(Flavour::Valkey9)),
        ("master killed → replaced, Kvrocks", RedisOptions::new(Flavour::Kvrocks)),
        ("master killed → replaced, replica set", RedisOptions::standalone(Flavour::Valkey9)),
    ];
    let mut moves = vec![];
    for (kind, (what, options)) in kinds.into_iter().enumerate() {
        let mut servers = RedisServer::start_many(2 * ROUNDS, &options).await;
        for (round, pair) in servers.chunks(2).enumerate() {
            let mut cluster = ManagedCluster::request(pair, 2);
            cluster["name"] = json!(format!("c{kind}-{round}"));
            let reply = client.post("/api/v1/namespaces/pairs/clusters", &cluster).await;
            assert_eq!(reply.status, 201, "{}", reply.body);
        }
        sleep(SETTLE).await;
        let mut all_ms = vec![];
        for [master, replica] in servers.as_chunks_mut().0 {
            let writing = tokio::spawn(write(master.client().await));
            sleep(LOAD).await;
            all_ms.push(replaced(master, replica).await);
            assert!(writing.await.expect("the writer ends with its master") > 0);
        }
        moves.push(Move::new(what, MASTER_REPLACED_MS, all_ms));
    }
    moves
}

/// Writes one key after another until the connection ends. Returns how many were taken.
async fn write(mut client: RespClient) -> u64 {
    let mut taken = 0;
    while let Ok(reply) = client.try_call(&["SET", &format!("key-{taken}"), "value"]).await {
        taken += u64::from(reply.error().is_none());
    }
    taken
}

/// In milliseconds.
async fn replaced(master: &mut RedisServer, replica: &RedisServer) -> f64 {
    let serves =
        async || replica.call(&["INFO", "replication"]).await.text().contains("role:master");
    any_moment().await;
    assert!(!serves().await, "the replica is a master already");
    let began = Instant::now();
    master.kill();
    while !serves().await {
        assert!(began.elapsed() < PATIENCE, "the replica does not take over");
        sleep(Duration::from_millis(10)).await;
    }
    began.elapsed().as_secs_f64() * 1e3
}
