//! Moves slots to the last server with the servers' own commands, and without any check.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use portolan_tests::{Flavour, PATIENCE, RedisServer, hash_slot};
use tokio::time::sleep;

const LOOK_EVERY: Duration = Duration::from_millis(2);

/// Moves the slots of each source in so many `parts`, one after another.
pub(super) async fn move_all(
    servers: &[RedisServer],
    moves: &[(usize, RangeInclusive<u16>)],
    parts: u16,
) {
    for (source, slots) in moves {
        let all = Vec::from_iter(slots.clone());
        for part in all.chunks(all.len().div_ceil(parts.into())) {
            move_range(servers, &servers[*source], part[0], part[part.len() - 1]).await;
        }
    }
}

async fn move_range(servers: &[RedisServer], source: &RedisServer, first: u16, last: u16) {
    let target = servers.last().expect("a target");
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
        assert!(began.elapsed() < PATIENCE, "{range} does not move");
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
