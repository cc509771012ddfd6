//! A primary is not the same as accepted writes, and a position that was not renewed is unknown.

use std::net::SocketAddr;
use std::time::Duration;

use portolan_tests::Site::{East, West};
use portolan_tests::{eventually, query};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{Shop, items, portolan, replica_port};

async fn is_down(shop: &Shop, is_down: bool) {
    let is_it = |it: &Value| it["name"] == "db" && (it["state"] == "down") == is_down;
    let has_it = |it: &Value| items(&it["subjects"]).any(is_it);
    shop.sites.until("the availability of db", "availability?kind=service", has_it).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_that_wait_for_a_lost_synchronous_standby_are_forecast_and_counted() {
    let shop = Shop::open().await;
    shop.configure(json!({"synchronous_mode": true})).await;
    let stalls =
        |it: &Value| it["dependencies"].to_string().contains("commits would wait for up to 22 s");
    shop.sites.until("the forecast names the stall", "sites/west/check", stalls).await;
    let plan = portolan(&shop.sites, "site evacuate east").await.stdout;
    assert!(plan.contains("Writes may wait"), "{plan}");

    shop.network.unplug(West as u8);
    let primary = shop.patroni.database(East);
    timeout(Duration::from_secs(2), query(primary, "INSERT INTO writes VALUES (1)"))
        .await
        .unwrap_err();
    is_down(&shop, true).await;
    is_down(&shop, false).await;
    query(primary, "INSERT INTO writes VALUES (2)").await.unwrap();
    let incidents = shop.sites.get("incidents?service=db").await["incidents"].take();
    assert!(items(&incidents).count() == 1 && incidents[0]["failed_over"].is_null(), "{incidents}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_after_a_refused_move_is_an_incident_and_its_lag_was_unknown() {
    let shop = Shop::open().await;
    let link = SocketAddr::new(shop.sites.address(West).into(), replica_port(&shop.patroni).await);
    shop.sites.lead_from(West).await;
    let standby = |it: &Value| it["state"]["instances"][1].clone();
    shop.sites
        .until("the standby has all", "site-resources/db", |it| standby(it)["lag"] == 0)
        .await;

    // Neither the standby nor the leader sees the primary's last commits.
    shop.network.block(East as u8, link);
    shop.network.cut_from(East as u8, [1, 2]);
    query(shop.patroni.database(East), "INSERT INTO writes SELECT generate_series(1, 146)")
        .await
        .unwrap();
    let (client, order) =
        (shop.sites.portolan.group.client(West as usize), json!({"to": "west", "force": true}));
    client.post("/api/v1/site-resources/db/move", &order).await;
    let read = async |path: &str, is_met: &dyn Fn(&Value) -> bool| {
        eventually(path, async || {
            let found = client.get(&format!("/api/v1/{path}")).await.json();
            if is_met(&found) { Ok(found) } else { Err(found) }
        })
        .await
    };
    let lost = read("site-resources/db", &|it| {
        it["state"]["failure"].is_string() && it["state"]["instances"][0]["role"] == "unknown"
    })
    .await;
    assert!(standby(&lost)["lag"].is_null() && lost["state"]["moved_ms"].is_null(), "{lost}");
    read("incidents", &|it| {
        items(&it["incidents"]).any(|it| it["failed_over"].to_string().contains("\"db\""))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_site_of_the_only_store_has_a_row_and_failsafe_mode_is_not_taken_on_trust() {
    let shop = Shop::open().await;
    let says = async |state: &str, words: &str| {
        let is_it = |it: &Value| it["state"] == state && it["message"].to_string().contains(words);
        shop.sites
            .until(words, "sites/witness/check", |it| items(&it["dependencies"]).any(is_it))
            .await;
    };
    says("failed", "there would be no primary").await;
    let all = portolan(&shop.sites, "site check").await;
    assert!(
        all.code == Some(1) && all.stdout.contains("Would not recover without witness"),
        "{}",
        all.stdout
    );
    shop.configure(json!({"failsafe_mode": true})).await;
    says("unproven", "restapi.allowlist").await;
    let mut resource = shop.patroni.resource();
    resource["settings"]["accepted"] = json!(["failsafe_mode"]);
    shop.sites.put("site-resources/db", &resource).await;
    says("proven", "the primary needs no store").await;
}
