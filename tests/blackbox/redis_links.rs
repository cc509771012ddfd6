//! Errors between the engine and a server: a refusal reaches the caller in the server's own words, and a
//! connection that broke while it was idle causes no error.

use std::time::Duration;

use portolan_engine::{Engine, NodeAccess, NodeError, Redis};
use portolan_tests::{Flavour, RedisOptions, RedisServer, RespClient, eventually};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

fn access(addr: &str) -> NodeAccess {
    NodeAccess::new(addr.parse().unwrap())
}

async fn refusal(node: &NodeAccess) -> Result<String, String> {
    match Redis::new("test").probe(node).await {
        Err(NodeError::Refused(words)) => Ok(words.to_string()),
        answer => Err(format!("{answer:?}")),
    }
}

#[tokio::test]
async fn redis_engine_a_restarted_server_is_spoken_to_as_if_nothing_had_happened() {
    for flavour in [Flavour::Redis7, Flavour::Valkey9] {
        let mut server = RedisServer::start(RedisOptions::new(flavour)).await;
        let (engine, node) = (Redis::new("test"), access(&server.addr()));
        engine.inspect(&node).await.unwrap();
        server.restart().await;
        engine.inspect(&node).await.unwrap();
        server.restart().await;
        engine.probe(&node).await.unwrap();
    }
}

#[tokio::test]
async fn redis_engine_a_server_with_too_many_clients_says_so() {
    let options =
        RedisOptions { settings: vec![("maxclients", "12".into())], ..RedisOptions::default() };
    let server = RedisServer::start(options).await;
    let mut clients = vec![];
    while let Ok(mut client) = RespClient::connect(&server.addr()).await {
        match client.try_call(&["PING"]).await {
            Ok(reply) if reply.error().is_none() => clients.push(client),
            _ => break,
        }
    }
    let words = refusal(&access(&server.addr())).await.unwrap();
    assert!(words.contains("max number of clients"), "{words}");
}

#[tokio::test]
async fn redis_engine_a_server_that_runs_a_script_says_so() {
    let server = RedisServer::start(RedisOptions::default()).await;
    server.call(&["CONFIG", "SET", "lua-time-limit", "10"]).await;
    let mut client = server.client().await;
    let script = tokio::spawn(async move {
        let endless = ["EVAL", "while true do end", "0"];
        client.try_call(&endless).await.map(drop)
    });
    let node = access(&server.addr());
    let words = eventually("the server is busy", async || refusal(&node).await).await;
    assert!(words.contains("BUSY"), "{words}");
    server.call(&["SCRIPT", "KILL"]).await;
    script.await.unwrap().unwrap();
    eventually("it is there again", async || Redis::new("test").probe(&node).await).await;
}

/// As after a partition, in which TCP has come to wait a minute before it sends again.
#[tokio::test]
async fn redis_engine_a_connection_that_stays_silent_is_replaced() {
    let server = RedisServer::start(RedisOptions::default()).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (engine, node) = (Redis::new("test"), access(&listener.local_addr().unwrap().to_string()));
    let forward = async || {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut server = TcpStream::connect(server.addr()).await.unwrap();
        let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
    };
    let mut first = Box::pin(forward());
    tokio::select! {
        () = &mut first => panic!("the connection was closed"),
        probe = engine.probe(&node) => drop(probe.unwrap()),
    }
    // The first one stays open, and nothing forwards its bytes any more. Like the leader, this gives up on each probe.
    let answered = eventually("the node answers", async || {
        let probe = timeout(Duration::from_secs(1), engine.probe(&node)).await;
        probe.map_err(|late| late.to_string())?.map_err(|error| error.to_string())
    });
    tokio::select! {
        _ = answered => {}
        () = async { loop { forward().await } } => {}
    }
}

/// A server that sends these words to every client, and closes the connection.
async fn says(words: &'static [u8]) -> NodeAccess {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let node = access(&listener.local_addr().unwrap().to_string());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let _ = stream.write_all(words).await;
                let mut request = [0; 512];
                let _ = stream.read(&mut request).await;
            });
        }
    });
    node
}

/// Redis 7.0.15 says this to clients on other hosts, which tests do not have.
#[tokio::test]
async fn redis_engine_a_server_in_protected_mode_says_so() {
    let node = says(
        b"-DENIED Redis is running in protected mode because protected mode is enabled and no password \
          is set for the default user.\r\n",
    );
    let words = refusal(&node.await).await.unwrap();
    assert!(words.contains("protected mode"), "{words}");
}

#[tokio::test]
async fn redis_engine_an_http_server_or_a_standalone_redis_is_a_stranger() {
    let node = says(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
    let alone = RedisOptions { cluster: false, ..RedisOptions::default() };
    let alone = RedisServer::start(alone).await;
    for node in [node, access(&alone.addr())] {
        let answer = Redis::new("test").probe(&node).await;
        assert!(matches!(answer, Err(NodeError::Stranger(_))), "{answer:?}");
    }
}
