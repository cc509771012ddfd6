//! Tests of a service with a primary site, spare sites and a last-resort site, on a real store.

use portolan_consensus::documents::{decode, encode};
use portolan_dns::{Family, LineCode};
use portolan_lines::{Owners, Service};
use portolan_types::Document;
use serde_json::{Value, json};

use super::fixtures::{Rig, eventually};
use crate::catalogue::SiteOrder;

async fn with_sites() -> Rig {
    let rig = Rig::bound().await;
    for (host, code) in ["sh", "bj", "sorry"].into_iter().enumerate() {
        let site = json!({"addresses": {"ipv4": [format!("192.0.2.{host}")]}});
        let sites = &rig.steering.catalogue.sites;
        sites.put(code, site, None).await.unwrap();
    }
    rig
}

/// Waits until `www` has these addresses and weights.
async fn gets(rig: &Rig, expected: &str) {
    let is_there = || rig.at("www A").is_some_and(|it| it.to_string() == expected);
    eventually(expected, is_there).await;
}

#[tokio::test]
async fn line_waits_for_manual_fail_back_and_ends_at_the_last_resort() {
    let rig = with_sites().await;
    let _work = rig.work();
    let (sites, services) = (&rig.steering.catalogue.sites, &rig.steering.catalogue.services);
    let mut shop = json!({
        "zone": "example.com", "record": "www", "primary": "sh", "spares": ["bj"],
        "fail_back": "manual", "last_resort": "nowhere",
    });
    let refused = services.put("shop", shop.clone(), None).await.unwrap_err();
    assert!(refused.to_string().contains("last_resort: no site"), "{refused}");
    shop["last_resort"] = json!("sorry");
    services.put("shop", shop, None).await.unwrap();
    gets(&rig, "60s 192.0.2.0").await;
    assert!(sites.delete("sorry", None, false).await.is_err());

    sites.order("sh", SiteOrder::Drain).await.unwrap();
    gets(&rig, "60s 192.0.2.1").await;
    sites.order("sh", SiteOrder::Resume).await.unwrap();
    let waits = || {
        let snapshot = rig.steering.store.snapshot();
        let owner = snapshot.owners["shop"].document.of(&LineCode::default_line(), Family::Ipv4);
        !owner.unwrap().waits_for.is_empty()
    };
    eventually("the wait", waits).await;
    let view = json!(services.get("shop").await.unwrap());
    let owner = &view["served_by"]["default"]["ipv4"];
    assert_eq!((&owner["sites"], &owner["waits_for"]), (&json!(["bj"]), &json!(["sh"])));
    let released = services.fail_back("shop", None, None).await.unwrap();
    assert_eq!(json!(released.lines), json!({"default": ["sh"]}));
    gets(&rig, "60s 192.0.2.0").await;
    let events = json!(rig.steering.store.events().list().await.unwrap()).to_string();
    assert!(events.contains("default (ipv4) waits for its fail-back to sh"), "{events}");

    for code in ["sh", "bj"] {
        sites.order(code, SiteOrder::Force { up: false }).await.unwrap();
    }
    gets(&rig, "60s 192.0.2.2").await;
    let trouble = services.get("shop").await.unwrap().trouble.unwrap();
    assert!(trouble.contains("its last resort"), "{trouble}");

    for code in ["sh", "bj"] {
        sites.order(code, SiteOrder::Resume).await.unwrap();
    }
    let weighted = json!({
        "primary": null, "spares": null, "fail_back": null, "spread": true,
        "overrides": {"sh": {"lines": ["default"], "weight": 3}, "bj": {"lines": ["default"]}},
    });
    services.patch("shop", weighted, None).await.unwrap();
    gets(&rig, "60s 192.0.2.0 (weight 3) 192.0.2.1 (weight 1)").await;
}

fn assert_kept<D: Document>(key: &str) {
    let all: Value = serde_json::from_str(include_str!("level_2_choice.json")).unwrap();
    let document: D = decode(key, all[key].to_string().as_bytes()).unwrap();
    let written: Value = serde_json::from_slice(&encode(&document)).unwrap();
    assert_eq!(written["document"], all[key]["document"], "{key}");
}

#[test]
fn every_stored_field_is_read_and_written_again() {
    assert_kept::<Service>("service/shop");
    assert_kept::<Service>("service/video");
    assert_kept::<Owners>("owners/shop");
}
