//! What a forecast says is what happens, and what would not recover is reported beforehand.

use std::collections::BTreeSet;

use portolan_tests::Site::{East, West};
use portolan_tests::{
    PowerDns, RedisServer, TwoSites, Writers, ahead_of_other_tests, eventually, needs_kvrocks,
};
use serde_json::{Value, json};

use super::{
    CART, FOLLOWED, WRITE_INTERVAL, WWW, ZONE, items, on_loopback, owners, replica_set,
    switch_off_the_east,
};
use crate::scene::{brisk, portolan};

#[tokio::test]
async fn the_forecast_names_the_lines_and_masters_that_move_when_the_site_really_dies() {
    needs_kvrocks!();
    ahead_of_other_tests();
    let (mut sites, dns) = on_loopback(3).await;
    let mut databases = sites.databases_of_each_kind(&[East, East, West]).await;
    sites.steer(CART, 1, Some(FOLLOWED)).await;
    let is_east = |it: &Value| it["served_by"]["CU"]["ipv4"]["sites"] == json!(["east"]);
    sites.until("all lines are with the data", "dns/services/cart", is_east).await;
    sites.lead_from(East).await;
    let forecast = sites.can_lose(East).await;
    let lines = lines(&sites).await;

    switch_off_the_east(&mut sites, &mut databases);
    let mut moved = BTreeSet::new();
    for database in &databases {
        database.is_at(West).await;
        for (shard, (to, _)) in database.masters().await.into_iter().enumerate() {
            let from = database.nodes[2 * shard].addr();
            if from != to {
                moved.insert(json!([format!("ns/{}", database.name), shard, from, to]).to_string());
            }
        }
    }
    for name in [WWW, CART] {
        sites.resolves_to(dns, name, West).await;
    }
    for (service, line, from) in lines {
        let to = owners(&sites, service, line).await;
        if from != to {
            moved.insert(json!([service, line, from, to]).to_string());
        }
    }
    assert_eq!(moves(&forecast), moved);
    let quorum = &forecast["quorum"];
    assert_eq!(
        json!([quorum["is_kept"], quorum["lost"], quorum["left"]]),
        json!([true, [1], [2, 3]])
    );
    Writers::start(&databases, WRITE_INTERVAL).await.have_lost_nothing().await;

    let last = sites.get("sites/west/check").await;
    assert_eq!(risks(&last), ["no-failover", "quorum"].into(), "{last}");
    let request = json!({"apply": true, "force": true});
    let refused = sites.portolan.client().post("/api/v1/sites/west/evacuate", &request).await;
    assert_eq!(refused.status, 409, "{}", refused.body);
}

/// Each line of each service, with its owners.
async fn lines(sites: &TwoSites) -> Vec<(&'static str, &'static str, Value)> {
    let mut lines = vec![];
    for service in ["www", "cart"] {
        for line in ["default", "CU"] {
            lines.push((service, line, owners(sites, service, line).await));
        }
    }
    lines
}

fn moves(forecast: &Value) -> BTreeSet<String> {
    let masters = items(&forecast["masters"])
        .map(|it| json!([it["cluster"], it["shard"], it["from"], it["to"]]));
    let lines = items(&forecast["lines"]).flat_map(|it| {
        items(&it["services"]).map(|name| json!([name, it["line"], it["from"], it["to"]]))
    });
    masters.chain(lines).map(|it| it.to_string()).collect()
}

fn risks(forecast: &Value) -> BTreeSet<&str> {
    items(&forecast["risks"]).map(|it| it["kind"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn a_refused_credential_and_a_shard_in_one_site_are_risks_until_they_are_mended() {
    const UNICOM: &str = "198.51.100.0/24";
    let sites = TwoSites::start(brisk()).await;
    let mut powerdns = PowerDns::start(ZONE).await;
    sites.bind_powerdns(&powerdns, ZONE, UNICOM).await;
    sites.steer(WWW, 1, None).await;
    sites.resolves_to(powerdns.dns_address(), WWW, East).await;
    sites.can_lose(East).await;

    let set = replica_set(&sites, [East, East]).await;
    reports_risks(&sites, 1).await;
    powerdns.change_key("the-next-key").await;
    let forecast = sites.get("sites/east/check").await;
    assert_eq!(risks(&forecast), ["no-copy", "provider"].into(), "{forecast}");
    reports_risks(&sites, 2).await;
    let request = json!({"apply": true});
    let refused = sites.portolan.client().post("/api/v1/sites/east/evacuate", &request).await;
    assert_eq!(refused.status, 409, "{}", refused.body);
    assert_eq!(owners(&sites, "www", "default").await, json!(["east"]));

    sites.bind_powerdns(&powerdns, ZONE, UNICOM).await;
    let mut options = set.nodes[1].options().clone();
    options.host = sites.address(West).into();
    let copy = RedisServer::start(options).await;
    let command = format!("node add ns/{FOLLOWED} 0 {}", copy.addr());
    portolan(&sites.portolan.group, &command).await;
    reports_risks(&sites, 0).await;
}

/// Waits until the metric counts so many risks of the east, and the status has a notice if there are any.
async fn reports_risks(sites: &TwoSites, count: u8) {
    let member = &sites.portolan.group.members[0];
    eventually(&format!("the metric counts {count} risks"), async || {
        match member.sum("portolan_site_risks", "\"east\"").await == f64::from(count) {
            true => Ok(()),
            false => Err(sites.get("sites/east").await),
        }
    })
    .await;
    let is_notice = |it: &Value| it["kind"] == "site-at-risk" && it["subject"] == "east";
    let agrees = |status: &Value| items(&status["troubles"]).any(is_notice) == (count > 0);
    sites.until("the status agrees", "status", agrees).await;
}
