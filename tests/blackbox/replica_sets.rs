//! A master with replicas, outside cluster mode. Clients find the master through Sentinel's protocol.

mod admission;
mod failures;
mod first_copy;
mod operations;
mod originals;
mod own_writes;
mod partition;
mod rehearsal;
mod rights;
mod takeover;

use portolan_tests::{PATIENCE, RedisOptions, RedisServer, RespClient};
use tokio::time::timeout;

/// A master and its replicas, as an operator has set them up.
pub(crate) async fn by_hand(options: &RedisOptions, count: usize) -> Vec<RedisServer> {
    let nodes = RedisServer::start_many(count, options).await;
    for replica in &nodes[1..] {
        replica.replicate(&nodes[0]).await;
    }
    nodes
}

/// A connection that the server has accepted, like one in an application's pool.
async fn idle_client(node: &RedisServer) -> RespClient {
    let mut client = node.client().await;
    client.call(&["PING"]).await;
    client
}

/// Waits until the server closes the connection. Only then does such a client ask for the master again.
async fn is_disconnected(mut client: RespClient) {
    let heard = timeout(PATIENCE, client.receive()).await;
    assert!(matches!(heard, Ok(Err(_))), "still connected: {heard:?}");
}
