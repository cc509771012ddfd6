//! PostgreSQL under Patroni, Valkey and an application at two sites, under writers.

mod commits;
mod elections;
mod readiness;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use portolan_tests::Site::{East, West};
use portolan_tests::{
    Database, Network, Patroni, Setup, SqlWriter, TwoSites, Writers, ahead_of_other_tests,
    built_plugins, eventually, query,
};
use serde_json::{Value, json};

use super::{forecast_has, has_trouble, portolan};
use crate::access::ran;
use crate::sites::leader_kills::LeaderKills;
use crate::sites::{
    CONFIG, DB, WRITE_INTERVAL, WWW, ZONE, items, replica_set, switch_off_the_east,
};

/// It is served beside the primary.
const APP: &str = "app.shop.test";
const MOST_ROUNDS: usize = 3;

struct Shop {
    sites: TwoSites,
    patroni: Patroni,
    valkey: [Database; 1],
    /// The name server of the witness.
    dns: SocketAddr,
    network: Arc<Network>,
}

impl Shop {
    async fn open() -> Self {
        Self::open_with("patroni").await
    }

    async fn open_with(release: &'static str) -> Self {
        ahead_of_other_tests();
        let network = Arc::new(Network::new(3));
        let config = format!("{CONFIG}\n[dns]\nlisten = \"0.0.0.0:53\"");
        let sites = TwoSites::start(Setup {
            config,
            network: Some(Arc::clone(&network)),
            ..Setup::default()
        })
        .await;
        let (patroni, valkey) =
            tokio::join!(sites.patroni_from(release), replica_set(&sites, [East, West]));
        sites.bind_local(ZONE).await;
        sites.steer(WWW, 1, None).await;
        sites.manage(&patroni, DB).await;
        let app = json!({"zone": ZONE, "record": "app", "types": ["A"], "ttl": 1, "follow_resource": "db"});
        sites.put("dns/services/app", &app).await;
        let shop = Self {
            sites,
            patroni,
            valkey: [valkey],
            dns: (network.address(2), 53).into(),
            network,
        };
        shop.names_lead_to(East).await;
        shop.sites.lead_from(East).await;
        shop.sites.can_lose(East).await;
        shop
    }

    async fn names_lead_to(&self, site: portolan_tests::Site) {
        for name in [WWW, DB, APP] {
            self.sites.resolves_to(self.dns, name, site).await;
        }
    }

    async fn writer(&self) -> SqlWriter {
        SqlWriter::start(self.dns, DB, self.patroni.database(East).port()).await
    }

    async fn configure(&self, change: Value) {
        self.patroni.call(East, "PATCH", "/config", &change).await.unwrap();
    }

    /// The forecast names the cause, and so does the refusal of an evacuation.
    async fn is_warned(&self, words: &str) {
        forecast_has(&self.sites, "failed", words).await;
        let refused = portolan(&self.sites, "site evacuate east --apply").await.complaint();
        assert!(refused.contains("nothing was changed"), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_evacuation_and_a_return_lose_no_transaction_although_the_leader_dies_in_each_step() {
    let mut shop = Shop::open().await;
    let (writer, writers) =
        (shop.writer().await, Writers::start(&shop.valkey, WRITE_INTERVAL).await);
    let mut kills = LeaderKills::new(&shop.sites).await;
    for _ in 0..MOST_ROUNDS {
        for (direction, to) in [("evacuate", West), ("return", East)] {
            let id = shop.sites.propose(East, direction, &json!({})).await;
            let moved = &shop.sites.plan(id).await["forecast"]["resources"][0];
            assert_eq!(
                (&moved["to"]["site"], &moved["may_lose_data"]),
                (&json!(to.code()), &json!(false))
            );
            kills.during(&mut shop.sites, &shop.valkey, direction, id).await;
            // The plan is done, so nothing is waited for.
            assert_eq!(
                query(shop.patroni.database(to), "SELECT pg_is_in_recovery()").await.unwrap(),
                ["f"]
            );
            for name in [WWW, DB, APP] {
                assert_eq!(
                    portolan_tests::resolve(shop.dns, name).await,
                    Ok(shop.sites.address(to)),
                    "{name}"
                );
            }
            writer.is_served().await;
            shop.patroni.is_at(to).await;
        }
        if kills.missed.is_empty() {
            break;
        }
    }
    assert_eq!(kills.missed, BTreeSet::new(), "no kill has hit these steps");
    writers.have_lost_nothing().await;
    println!(
        "{} transactions are kept",
        writer.are_all_at(shop.patroni.database(East)).await.unwrap()
    );
    let timeline = shop.sites.get("timeline?subject=db").await.to_string();
    assert!(timeline.contains("resource db: it was moved from"), "{timeline}");
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_loss_of_the_site_all_names_end_at_the_other_without_an_operator() {
    let mut shop = Shop::open().await;
    forecast_has(&shop.sites, "proven", "would replace the lost instance within 22 s").await;
    assert_eq!(shop.sites.can_lose(East).await["resources"][0]["may_lose_data"], true);
    shop.configure(json!({"synchronous_mode": true})).await;
    shop.patroni.says(West, "it is synchronous", |it| it["sync_standby"] == true).await;
    assert_eq!(shop.sites.can_lose(East).await["resources"][0]["may_lose_data"], false);
    let writer = shop.writer().await;

    shop.network.unplug(East as u8);
    shop.patroni.kill(East);
    switch_off_the_east(&mut shop.sites, &mut shop.valkey);
    has_trouble(&shop.sites, "resource-down", "waits for its own manager").await;
    shop.names_lead_to(West).await;
    writer.is_served().await;
    writer.are_all_at(shop.patroni.database(West)).await.unwrap();
    shop.valkey[0].is_at(West).await;

    let tells = |it: &Value| it.to_string().contains("resource db: its own manager has replaced");
    shop.sites.until("the site's incident tells of it", "incidents/1", tells).await;
    assert_eq!(items(&shop.sites.get("incidents").await["incidents"]).count(), 1);
    let db = shop.sites.get("availability?name=db").await;
    assert!(db["subjects"][0]["day"]["down_ms"].as_u64() > Some(5_000), "{db}");
}

#[tokio::test(flavor = "multi_thread")]
async fn obstacles_to_a_safe_patroni_promotion_are_reported_beforehand() {
    let shop = Shop::open().await;
    let (sites, patroni, writer) = (&shop.sites, &shop.patroni, shop.writer().await);

    patroni.tag(West, &json!({"nofailover": true})).await.unwrap();
    shop.is_warned("has the tag `nofailover`").await;
    patroni.tag(West, &json!({})).await.unwrap();
    sites.can_lose(East).await;

    let mut resource = patroni.resource();
    resource["credentials"]["password"] = "not-the-password".into();
    sites.put("site-resources/db", &resource).await;
    shop.is_warned("refuses orders with 401").await;
    for (store_sites, state, words) in [
        (json!([]), "unproven", "name the site of each of its voters"),
        (json!(["east", "EAST", "west"]), "failed", "only 1 of the 3 voters"),
    ] {
        let mut resource = patroni.resource();
        resource["settings"]["store_sites"] = store_sites;
        sites.put("site-resources/db", &resource).await;
        forecast_has(sites, state, words).await;
    }
    sites.put("site-resources/db", &patroni.resource()).await;

    shop.configure(json!({"pause": true})).await;
    shop.is_warned("Patroni is paused").await;
    patroni.tag(West, &json!({"nosync": true})).await.unwrap();
    // Until the tag is in Patroni's store, the primary would make the replica a synchronous standby.
    eventually("the primary sees the tag", async || {
        let members = patroni.call(East, "GET", "/cluster", &Value::Null).await?;
        members.contains("nosync").then_some(()).ok_or(members)
    })
    .await;
    shop.configure(json!({"pause": null, "synchronous_mode": true})).await;
    shop.is_warned("is no synchronous standby").await;
    shop.configure(json!({"synchronous_mode": null})).await;
    sites.can_lose(East).await;

    // Both ends still call this link `streaming`, and Patroni itself would switch over.
    shop.network.block(
        East as u8,
        SocketAddr::new(sites.address(West).into(), replica_port(patroni).await),
    );
    shop.is_warned("its link is stuck").await;
    query(patroni.database(East), "ALTER ROLE replicator NOLOGIN").await.unwrap();
    query(patroni.database(East), "SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
        .await
        .unwrap();
    shop.is_warned("has no replication link").await;

    let refused = portolan(sites, "site resource move db --to west").await.complaint();
    assert!(
        refused.contains("was not moved") && refused.contains("no replication link"),
        "{refused}"
    );
    let report = portolan(sites, "site evacuate east --apply --force").await.done();
    assert!(report.contains("the resource db stays where it is"), "{report}");
    writer.is_served().await;
    writer.are_all_at(patroni.database(East)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn patroni_3_0_is_evacuated_without_a_lost_transaction() {
    let shop = Shop::open_with("patroni-3.0").await;
    let writer = shop.writer().await;
    let report = portolan(&shop.sites, "site evacuate east --apply").await.done();
    assert!(report.contains("at the resource db"), "the stall of writes: {report}");
    shop.names_lead_to(West).await;
    writer.is_served().await;
    writer.are_all_at(shop.patroni.database(West)).await.unwrap();
}

/// The port from which the replica reads the log.
async fn replica_port(patroni: &Patroni) -> u16 {
    let ports =
        query(patroni.database(East), "SELECT client_port FROM pg_stat_replication").await.unwrap();
    ports[0].parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plugin_patroni_passes_the_conformance_suite() {
    ahead_of_other_tests();
    let sites = TwoSites::start(Setup { members: Some(1), ..Setup::default() }).await;
    let patroni = sites.patroni().await;
    let [east, west] = [East, West].map(|it| format!("http://{}", patroni.api(it)));
    let plugin = built_plugins().join("patroni.wasm");
    let flags = format!(
        "--setting nodes={east},{west} --host {east} --host {west} --credential-env password=PASSWORD"
    );
    let line = format!("plugin test {} --may-move {flags}", plugin.display());
    let cache = tempfile::TempDir::new().unwrap();
    let shell =
        [("PASSWORD", Patroni::PASSWORD), ("XDG_CACHE_HOME", cache.path().to_str().unwrap())];
    assert!(ran(&line, &shell).await.done().contains("passes the conformance suite"));
    // It has moved there and back.
    let timeline = "SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) = '00000003'";
    assert_eq!(
        eventually("the east is the primary", async || query(patroni.database(East), timeline)
            .await)
        .await,
        ["t"]
    );
}
