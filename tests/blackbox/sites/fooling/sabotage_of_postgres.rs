//! Acts of sabotage on PostgreSQL, Patroni and its store. Nothing here knows what the forecast looks at.

use portolan_tests::Site::{East, West};
use portolan_tests::{Rng, query};
use serde_json::json;

use super::pick;
use super::world::{HOSTS, World};

/// Does something, and says what.
pub(super) async fn commit(world: &mut World, rng: &mut Rng) -> String {
    let patroni = world.patroni.as_mut().unwrap();
    loop {
        let site = *pick(rng, &[East, West, West]);
        let (act, outcome) = match rng.below(12) {
            0..3 => {
                let name = *pick(
                    rng,
                    &["nofailover", "nostream", "nosync", "noloadbalance", "failover_priority"],
                );
                let tags = json!({name: if name == "failover_priority" { json!(rng.below(2)) } else { json!(true) }});
                (format!("{site:?} gets the tags {tags}"), patroni.tag(site, &tags).await.map(drop))
            }
            3..5 => {
                let name = *pick(
                    rng,
                    &[
                        "pause",
                        "synchronous_mode",
                        "synchronous_mode_strict",
                        "failsafe_mode",
                        "check_timeline",
                    ],
                );
                let change =
                    json!({name: true, "synchronous_mode": name.starts_with("synchronous")});
                (
                    format!("Patroni gets {change}"),
                    patroni.call(site, "PATCH", "/config", &change).await.map(drop),
                )
            }
            5..7 => {
                let all = [
                    "SELECT pg_wal_replay_pause()",
                    "ALTER ROLE replicator NOLOGIN; SELECT pg_terminate_backend(pid) FROM pg_stat_replication",
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_wal_receiver",
                ];
                let sql = pick(rng, &all);
                (format!("{site:?} runs {sql}"), query(patroni.database(site), sql).await.map(drop))
            }
            7..10 => {
                let parts = [
                    ("the API", patroni.api(site)),
                    ("PostgreSQL", patroni.database(site)),
                    ("etcd", patroni.store()),
                ];
                let (host, (name, address)) = (rng.below(HOSTS.into()) as u8, *pick(rng, &parts));
                if address.ip() == world.network.address(host) {
                    continue;
                }
                world.network.block(host, address);
                return format!("host {host} does not reach {name} at {address}");
            }
            10 => {
                patroni.kill(West);
                return "the replica of PostgreSQL is killed".to_owned();
            }
            _ => {
                patroni.kill_store();
                return "Patroni's store is killed".to_owned();
            }
        };
        if outcome.is_ok() {
            return act;
        }
    }
}
