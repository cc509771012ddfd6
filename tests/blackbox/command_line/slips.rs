//! Typical slips get a sentence that names the cause, and no library's own words.

use portolan_tests::{Cluster, Flavour, RedisOptions, RedisServer, built_plugins};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

use super::portolan;
use crate::scene::portolan_says;
use crate::stage::alone;

/// The address of a server that answers every connection with a web page.
async fn web_server() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let mut open = Vec::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let _ = client.write_all(b"<!DOCTYPE HTML>\r\n<html>\r\n").await;
            open.push(client);
        }
    });
    address
}

#[tokio::test]
async fn slips_are_told_in_plain_words() {
    let (group, web) = (Cluster::start_with(alone()).await, web_server().await);
    let node = RedisServer::start(RedisOptions::new(Flavour::Redis7)).await;
    let provider = built_plugins().join("powerdns.wasm");
    let failover = |first| format!("dns failover www.a.test {first} 127.0.0.9 --check-tcp 1");
    for (line, words) in [
        (
            format!("cluster create ns/c --nodes {}", node.addr()),
            "no shard has a replica, so none can fail over",
        ),
        (format!("cluster import ns/d --nodes {web}"), "it is not a Redis server"),
        (
            format!("plugin test {}", provider.display()),
            "name a zone that the suite may change with --zone",
        ),
        (failover("127.0.0.2"), "points to the first of these servers"),
        (failover("127.0.0.3"), "remove it with `portolan site delete ip-127-0-0-2`"),
    ] {
        let (said, _) = portolan(&group, &line).await;
        assert!(said.contains(words), "{line}: {said}");
    }
    for (line, words) in [
        (
            "dns provider set ali --plugin alidns",
            "alidns needs access-key-id. Add --credential-file access-key-id=FILE.",
        ),
        (
            "dns provider set own --plugin powerdns",
            "powerdns needs the setting url. Add --setting url=VALUE.",
        ),
        ("dns provider set local --setting ttl=soon", "expected a whole number"),
        (
            "rebalance ns/c --policy even-slots --setting threshold=5",
            "portolan: even-slots has no setting threshold. It has threshold_percent, weights.",
        ),
        ("failover ns/c one", "invalid value 'one' for '<SHARD>': write a whole number"),
        (
            "dns service set six --zone a.test --record six --type AAAA",
            "clients get no AAAA record",
        ),
        (
            "dns service set db --zone a.test --record db --follow ns/none",
            "does not exist: cluster none",
        ),
        ("timeline --kind change", "anonymous added the cluster ns/c\n"),
    ] {
        portolan_says(&group, line, words).await;
    }
}
