//! A plugin that hangs, lies or crashes.

use std::path::PathBuf;

use portolan_tests::Site::{East, West};
use portolan_tests::resolve;
use serde_json::{Value, json};

use super::{forecast_has, portolan};
use crate::sites::{WWW, ZONE, items, on_loopback, replica_set};

pub(super) fn plugin() -> PathBuf {
    portolan_tests::built_component("sandbox-guest-resource")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_faulty_plugin_stops_only_its_own_step_and_the_plan_can_be_rolled_back() {
    let (sites, dns) = on_loopback(1).await;
    let valkey = replica_set(&sites, [East, West]).await;
    portolan(&sites, &format!("plugin install {}", plugin().display())).await.done();
    for (fault, words) in [
        ("hangs", "deadline of 3s"),
        ("crashes", "unreachable"),
        ("lies", "east at east is still active"),
    ] {
        // A name of its own, because the breaker of the one before is still open.
        let path = format!("site-resources/{fault}");
        sites.put(&path, &json!({"plugin": "wayward", "settings": {"fault": fault}})).await;
        sites.until("it is observed", &path, |it| it["state"]["active"] == "east").await;
        let id = sites.propose(East, "evacuate", &json!({"step_timeout_ms": 6_000})).await;
        sites.act(id, "apply").await;
        let plan = sites
            .until("the plan fails", &format!("site-plans/{id}"), |it| it["state"] == "failed")
            .await;
        let open = items(&plan["steps"]).find(|it| it["state"] != "done").unwrap();
        assert_eq!((&open["kind"], &open["resource"]), (&json!("move-resource"), &json!(fault)));
        let note = open["note"].as_str().unwrap();
        assert!(note.contains(words), "{fault}: {note}");
        assert_eq!(resolve(dns, WWW).await, Ok(sites.address(West)));
        assert_eq!(valkey.masters().await[0].1, West);

        portolan(&sites, &format!("site plan rollback {id}")).await.done();
        assert_eq!(resolve(dns, WWW).await, Ok(sites.address(East)));
        valkey.is_at(East).await;
        assert_eq!(sites.get("sites/east").await["evacuation"], Value::Null);
        portolan(&sites, &format!("site resource delete {fault}")).await.done();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_cannot_point_a_name_at_an_address_outside_the_sites() {
    let (sites, dns) = on_loopback(1).await;
    portolan(&sites, &format!("plugin install {}", plugin().display())).await.done();
    portolan(&sites, "site resource set odd --plugin wayward --setting fault=misleads")
        .await
        .done();
    portolan(
        &sites,
        &format!("dns service set odd --zone {ZONE} --record odd --type A --resource odd"),
    )
    .await
    .done();
    forecast_has(&sites, "failed", "the instance west has no IP address that is a site's").await;
    let name = format!("odd.{ZONE}");
    assert!(resolve(dns, &name).await.is_err());

    portolan(&sites, &format!("site resource set odd --address east={}", sites.address(East)))
        .await
        .done();
    sites.resolves_to(dns, &name, East).await;
}
