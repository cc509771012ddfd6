//! Moves slots with the servers' own commands, and without any check.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use portolan_tests::{Flavour, PATIENCE, RedisServer, hash_slot};
use tokio::time::sleep;

const LOOK_EVERY: Duration = Duration::from_millis(2);

/// Makes the moves one after another. Each has the indexes of its source and its target.
pub(super) async fn move_all(servers: &[RedisServer], moves: &[([usize; 2], RangeInclusive<u16>)]) {
    for (ends, slots) in moves {
        move_range(servers, ends.map(|it| &servers[it]), *slots.start(), *slots.end()).await;
    }
}

async fn move_range(
    servers: &[RedisServer],
    [source, target]: [&RedisServer; 2],
    first: u16,
    last: u16,
) {
    let key = (0..)
        .map(|it: u32| it.to_string())
        .find(|it| (first..=last).contains(&hash_slot(it.as_bytes())));
    let (key, id, range) = (key.expect("a key"), target.id().await, format!("{first}-{last}"));
    let (first, last, began) = (first.to_string(), last.to_string(), Instant::now());
    let (server, order) = match source.flavour() {
        Flavour::Kvrocks => (source, vec!["CLUSTERX", "MIGRATE", &range, &id]),
        Flavour::Valkey9 => {
            (source, vec!["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &first, &last, "NODE", &id])
        }
        Flavour::Redis7 | Flavour::Redis8 => {
            (target, vec!["CLUSTER", "MIGRATION", "IMPORT", &first, &last])
        }
    };
    // A server refuses the order while it still cleans up after the last one.
    while let Some(error) = server.call(&order).await.error() {
        assert!(began.elapsed() < PATIENCE, "{error}");
        sleep(LOOK_EVERY).await;
    }
    let mut client = source.client().await;
    while !client.call(&["GET", &key]).await.error().is_some_and(|it| it.starts_with("MOVED")) {
        assert!(began.elapsed() < 5 * PATIENCE, "{range} does not move");
        sleep(LOOK_EVERY).await;
    }
    if source.flavour() == Flavour::Kvrocks {
        let version: u64 =
            source.call(&["CLUSTERX", "VERSION"]).await.text().parse().expect("a version");
        for server in servers.iter().rev() {
            let reply = server
                .call(&["CLUSTERX", "SETSLOT", &range, "NODE", &id, &(version + 1).to_string()])
                .await;
            assert_eq!(reply.error(), None);
        }
    }
}
