//! Patroni decides its own elections, judged by the commits that the next primary has.

use std::net::SocketAddr;
use std::time::Duration;

use portolan_tests::Site::{East, West};
use portolan_tests::{eventually, query};
use serde_json::{Value, json};

use super::{Shop, forecast_has, portolan, replica_port};
use crate::scene::throughout;
use crate::sites::DB;

/// Cuts the replica off, commits 5,000 rows, and kills the primary once Patroni knows the replica to be too far behind.
async fn lose_the_only_copy(on_loss: &str) -> Shop {
    let mut shop = Shop::open().await;
    portolan(&shop.sites, &format!("site resource set db --on-loss {on_loss}")).await.done();
    shop.configure(json!({"maximum_lag_on_failover": 1_000})).await;
    let primary = shop.patroni.database(East);
    for statement in [
        "ALTER ROLE replicator NOLOGIN",
        "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_replication",
        "INSERT INTO writes SELECT generate_series(1, 5000)",
    ] {
        query(primary, statement).await.unwrap();
    }
    eventually("Patroni knows the lag", async || {
        match shop.patroni.call(West, "GET", "/replica?lag=100kB", &Value::Null).await {
            Err(body) if body.contains("running") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    shop.sites
        .until("the lag is observed", "site-resources/db", |it: &Value| {
            it["state"]["instances"][1]["lag"].as_u64() > Some(100_000)
        })
        .await;
    shop.patroni.kill(East);
    shop
}

#[tokio::test(flavor = "multi_thread")]
async fn automatic_does_not_promote_a_replica_that_patroni_refuses() {
    let mut shop = lose_the_only_copy("automatic").await;
    shop.patroni.says(West, "the lock has expired", |it| it["cluster_unlocked"] == true).await;
    the_west_stays_a_replica(&shop).await;
    shop.patroni.start(East);
    shop.patroni.says(East, "it is the primary", |it| it["role"] == "primary").await;
    shop.names_lead_to(East).await;
    assert_eq!(
        query(shop.patroni.database(East), "SELECT count(*) FROM writes").await.unwrap(),
        ["5000"]
    );
    forecast_has(&shop.sites, "proven", "`automatic` means `follow`").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forced_move_is_refused_until_the_lock_expires_and_names_the_lag() {
    const FORCE: &str = "site resource move db --to west --force";
    let shop = lose_the_only_copy("ask").await;
    let refused = portolan(&shop.sites, FORCE).await.complaint();
    assert!(refused.contains("still holds its lock"), "{refused}");
    shop.patroni.says(West, "the lock has expired", |it| it["cluster_unlocked"] == true).await;
    let report = portolan(&shop.sites, FORCE).await.done();
    let bytes =
        report.split_once(" lacked ").and_then(|it| it.1.split(' ').next()?.parse::<u64>().ok());
    assert!(report.contains("may have lost data") && bytes > Some(100_000), "{report}");
    shop.sites.resolves_to(shop.dns, DB, West).await;
    assert_eq!(
        query(shop.patroni.database(West), "SELECT count(*) FROM writes").await.unwrap(),
        ["0"]
    );
}

/// Adds a second replica, commits 1,000 rows that reach only that one, and kills the primary. Returns the new replica.
async fn leave_the_west_behind(synchronous_mode: Value, sync_state: &str) -> (Shop, SocketAddr) {
    let mut shop = Shop::open().await;
    let link = SocketAddr::new(shop.sites.address(West).into(), replica_port(&shop.patroni).await);
    let ((api, third), primary) = (shop.patroni.start_third(), shop.patroni.database(East));
    let mut resource = shop.patroni.resource();
    resource["hosts"].as_array_mut().unwrap().push(format!("http://{api}").into());
    resource["settings"]["nodes"] = resource["hosts"].clone();
    resource["on_loss"] = "automatic".into();
    shop.configure(json!({"synchronous_mode": synchronous_mode})).await;
    let links =
        "SELECT count(*) FROM pg_stat_replication WHERE replay_lsn IS NOT NULL AND sync_state";
    answers(primary, &format!("{links} = '{sync_state}'"), "2").await;
    shop.sites.put("site-resources/db", &resource).await;
    let has_all = |it: &Value| it["state"]["instances"][2].is_object();
    shop.sites.until("all three are observed", "site-resources/db", has_all).await;

    shop.network.block(East as u8, link);
    query(primary, "INSERT INTO writes SELECT generate_series(1, 1000)").await.unwrap();
    answers(third, "SELECT count(*) FROM writes", "1000").await;
    shop.patroni.kill(East);
    (shop, third)
}

async fn answers(database: SocketAddr, statement: &str, expected: &str) {
    eventually(&format!("{statement} gives {expected}"), async || {
        let rows = query(database, statement).await?;
        (rows == [expected]).then_some(()).ok_or(format!("{rows:?}"))
    })
    .await;
}

const ROWS_OF_A_PRIMARY: &str = "SELECT count(*) FROM writes WHERE NOT pg_is_in_recovery()";

#[tokio::test(flavor = "multi_thread")]
async fn of_two_replicas_the_one_with_all_commits_takes_over() {
    let (shop, third) = leave_the_west_behind(Value::Null, "async").await;
    the_west_stays_a_replica(&shop).await;
    answers(third, ROWS_OF_A_PRIMARY, "1000").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_without_a_quorum_waits_for_the_other() {
    let (mut shop, third) = leave_the_west_behind("quorum".into(), "quorum").await;
    shop.patroni.kill_third();
    shop.patroni.says(West, "the lock has expired", |it| it["cluster_unlocked"] == true).await;
    the_west_stays_a_replica(&shop).await;
    shop.patroni.start_third();
    answers(third, ROWS_OF_A_PRIMARY, "1000").await;
}

async fn the_west_stays_a_replica(shop: &Shop) {
    throughout(Duration::from_secs(12), async || {
        assert_eq!(
            query(shop.patroni.database(West), "SELECT pg_is_in_recovery()").await.unwrap(),
            ["t"]
        );
    })
    .await;
}
