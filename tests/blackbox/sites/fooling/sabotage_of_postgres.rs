//! Acts of sabotage on PostgreSQL, Patroni and its store. Nothing here knows what the forecast looks at.

use portolan_tests::Site::{East, West};
use portolan_tests::{Rng, query};
use serde_json::{Map, Value, json};

use super::pick;
use super::world::{HOSTS, World};

/// The tags and the dynamic settings that Patroni documents, with values as people write them. The lease stays short.
const TAGS: &str = r#"{
    "nofailover": [true, false, "false", "no", 0, 1], "failover_priority": [0, 1, "0", "-1", -1, 0.5, "high"],
    "nosync": [true, "false"], "sync_priority": [0, 2], "nostream": [true, "off"], "noloadbalance": [true],
    "clonefrom": [true], "replicatefrom": ["nobody"]
}"#;
const SETTINGS: &str = r#"{
    "pause": [true, "on", "false"], "synchronous_mode": [true, "on", "quorum"], "synchronous_mode_strict": [true, "yes"],
    "synchronous_node_count": [2], "failsafe_mode": [true], "check_timeline": [true], "loop_wait": [1, 4], "retry_timeout": [3],
    "maximum_lag_on_failover": [-1, 0, "0", 1, 33554432], "maximum_lag_on_syncnode": [1], "max_timelines_history": [1],
    "primary_start_timeout": [0], "primary_stop_timeout": [10], "member_slots_ttl": [0],
    "standby_cluster": [{"host": "127.0.0.1", "port": 1}], "slots": [{"backup": {"type": "physical"}}],
    "postgresql": [
        {"use_slots": false}, {"use_pg_rewind": false}, {"recovery_conf": {"recovery_min_apply_delay": "1h"}},
        {"parameters": {"synchronous_standby_names": "*"}}, {"parameters": {"max_connections": 200}}
    ]
}"#;

/// One name of such a table, with one of its values.
fn drawn(table: &str, rng: &mut Rng) -> Value {
    let all = Vec::from_iter(serde_json::from_str::<Map<String, Value>>(table).unwrap());
    let (name, values) = pick(rng, &all);
    json!({name: pick(rng, values.as_array().unwrap())})
}

/// Does something, and says what.
pub(super) async fn commit(world: &mut World, rng: &mut Rng) -> String {
    let patroni = world.patroni.as_mut().unwrap();
    loop {
        let site = *pick(rng, &[East, West, West]);
        let (act, outcome) = match rng.below(18) {
            0..3 | 12 => {
                let tags = drawn(TAGS, rng);
                (format!("{site:?} gets the tags {tags}"), patroni.tag(site, &tags).await.map(drop))
            }
            3..5 | 13.. => {
                let mut change = drawn(SETTINGS, rng);
                if rng.below(3) == 0 || change.to_string().contains("synchronous_mode_strict") {
                    change["synchronous_mode"] = pick(rng, &[json!(true), json!("quorum")]).clone();
                }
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
