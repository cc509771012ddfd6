//! Tests that every later release reads the fixtures `tests/level-N.json`, which hold the documents of each feature
//! level with all their fields.

use portolan_consensus::Txn;
use portolan_consensus::documents::decode;

use super::*;
use crate::leader::fence::Fence;
use crate::store::SPACE;

#[tokio::test]
async fn the_documents_of_level_2_are_read_whole_and_their_plan_goes_on() {
    let mut stage = Stage::new().await;
    stage.leader = None;
    let fixture: Value = serde_json::from_str(include_str!("../../tests/level-2.json")).unwrap();
    let rows = fixture.as_object().unwrap().iter();
    let txn =
        rows.fold(Txn::new(), |txn, (key, text)| txn.put(SPACE, key.as_str(), text.to_string()));
    let sites = &stage.sites;
    sites.store.commit(txn).await.unwrap();

    let stored = |key: &str| &fixture[format!("sites/{key}")]["document"];
    let (view, east) = (sites.plans.show(7).await.unwrap(), sites.show("east").await.unwrap());
    assert_eq!(&json!(view.plan), stored("plans/0000000007"));
    assert_eq!(&json!(view.forecast), stored("forecasts/0000000007"));
    assert_eq!(json!(east.evacuation), stored("state")["evacuation"]);
    assert_eq!(json!([east.readiness]), stored("readiness")["sites"]);
    assert_eq!(
        &json!(sites.hooks().show("promote").await.unwrap().document),
        stored("hooks/promote")
    );
    assert_eq!(
        json!(sites.windows().show("night").await.unwrap().document.window),
        stored("windows/night")["window"]
    );
    assert_eq!(sites.credentials().show("db").await.unwrap().document.header, "x-key");
    assert_refused(sites.credentials().open("db").await, "another cluster key");
    Fence::claim(&sites.store).await.unwrap();

    stage.act(7, PlanAction::Skip).await.unwrap();
    stage.lead_anew();
    stage.ends(7, PlanState::Done).await;
    assert_eq!(stage.twin.moves(), ["masters: evacuation"]);
}

#[test]
fn the_evidence_of_level_3_is_read_whole() {
    let fixture: Value = serde_json::from_str(include_str!("../../tests/level-3.json")).unwrap();
    let text = |key: &str| fixture[key].to_string().into_bytes();
    assert_eq!(json!(decode::<Plan>("", &text("plan")).unwrap()), fixture["plan"]["document"]);
    assert_eq!(
        json!(decode::<Forecast>("", &text("forecast")).unwrap()),
        fixture["forecast"]["document"]
    );
}

#[test]
fn the_resources_of_level_3_are_read_whole() {
    use portolan_site_model::{Hook, LossRecord, ResourceMove, ResourceState, SiteEvent, Step};

    fn read<D: serde::Serialize + serde::de::DeserializeOwned>(key: &str) {
        let fixture: Value =
            serde_json::from_str(include_str!("../../tests/level-3-resources.json")).unwrap();
        let document = &fixture[key]["document"];
        assert_eq!(
            &json!(serde_json::from_value::<D>(document.clone()).unwrap()),
            document,
            "{key}"
        );
    }
    read::<crate::catalogue::SealedResource>("sites/resources/db");
    read::<ResourceState>("sites/resource-states/db");
    read::<portolan_consensus::Journal<SiteEvent>>("sites/events/resource/db");
    read::<LossRecord>("sites/losses/east");
    read::<Hook>("sites/hooks/tell");
    read::<Step>("step");
    read::<ResourceMove>("move");
}

#[test]
fn a_watched_resource_of_level_4_is_read_whole() {
    let stored = json!({"resource": {"name": "db", "plugin": "http", "on_loss": "ask", "mode": "watch"}, "sealed_secrets": ""});
    let read: crate::catalogue::SealedResource = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(json!(read), stored);
}

#[test]
fn a_watched_hook_of_level_4_is_read_whole() {
    let stored = json!({"name": "db", "when": "after", "phase": "data", "call": {"url": "https://db.test/"}, "mode": "watch"});
    let read: portolan_site_model::Hook = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(json!(read), stored);
}

#[test]
fn the_evidence_of_level_4_is_read_whole() {
    let fixture: Value = serde_json::from_str(include_str!("../../tests/level-4.json")).unwrap();
    let site: portolan_lines::Site = serde_json::from_value(fixture["site"].clone()).unwrap();
    assert!(site.accepted_differences.contains("title-3fa9c1"));
    let dependency: portolan_site_model::Dependency =
        serde_json::from_value(fixture["dependency"].clone()).unwrap();
    assert_eq!(json!(dependency), fixture["dependency"]);
    let resource: portolan_site_model::ResourceState =
        serde_json::from_value(fixture["resource"].clone()).unwrap();
    assert_eq!(json!(resource), fixture["resource"]);
}

#[test]
fn a_resource_of_level_5_is_read_whole() {
    let stored: Value = serde_json::from_str(include_str!("../../tests/level-5.json")).unwrap();
    let read: portolan_site_model::ResourceState = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(json!(read), stored);
}
