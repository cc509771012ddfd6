//! Tests in which a provider is removed by force, and added again.

use super::*;

async fn has_failing_zone(rig: &Rig, is_expected: bool) {
    for _ in 0..3_000 {
        let troubles = rig.steering.overview().await.unwrap().troubles;
        if troubles.iter().any(|it| it.kind == TroubleKind::ZoneFailing) == is_expected {
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    panic!("the trouble zone-failing is not {is_expected}");
}

#[tokio::test]
async fn service_deleted_without_a_provider_leaves_records_and_no_trouble() {
    let stage = Stage::new().await;
    let (rig, work) = (&stage.rig, stage.rig.work());
    rig.want(&[("mail A", &["192.0.2.1"])]).await;
    stage.service(json!({})).await;
    stage.line_is("default", BJ).await;
    rig.in_sync().await;
    let catalogue = &rig.steering.catalogue;
    catalogue
        .bindings
        .put("main", json!({"plugin": "twin", "zones": []}), None, true)
        .await
        .unwrap();
    has_failing_zone(rig, true).await;
    catalogue.services.delete("shop", None, false).await.unwrap();
    has_failing_zone(rig, false).await;

    rig.bind(&["example.com"]).await;
    rig.in_sync().await;
    assert_eq!(stage.at("default"), [BJ]);
    work.stop().await;
}

#[tokio::test]
async fn pending_deletion_is_dropped_when_the_provider_is_replaced() {
    let mut rig = Rig::bound().await;
    let (work, note) = (rig.work(), ("www TXT", &["\"note\""][..]));
    rig.want(&[("www A", &["192.0.2.1"]), ("ftp A", &["192.0.2.2"]), note]).await;
    rig.in_sync().await;
    work.stop().await;
    rig.want(&[("ftp CNAME", &["files.example.net"]), note]).await;
    rig.steering.catalogue.bindings.delete("main", None, true).await.unwrap();

    rig.bind(&["example.com"]).await;
    rig.succeed();
    let work = rig.work();
    assert_eq!(rig.in_sync().await.unmanaged, 1);
    assert_eq!(["www A", "ftp A", "ftp CNAME"].map(|it| rig.at(it).is_some()), [true, false, true]);
    work.stop().await;
}

#[tokio::test]
async fn a_pause_takes_effect_at_the_next_provider() {
    let mut rig = Rig::bound().await;
    rig.twin.set_caps(|caps| caps.features.disable = false);
    let work = rig.work();
    rig.want(&[("www A", &["192.0.2.1"])]).await;
    rig.in_sync().await;
    work.stop().await;
    let values = json!([{"content": "192.0.2.1", "enabled": false}]);
    let paused = json!({"records": [{"name": "www", "type": "A", "ttl": 300, "values": values}]});
    rig.steering.catalogue.records.put("example.com", paused, None, true).await.unwrap();
    rig.steering.catalogue.bindings.delete("main", None, true).await.unwrap();

    rig.bind(&["example.com"]).await;
    rig.succeed();
    let work = rig.work();
    rig.in_sync().await;
    assert!(rig.at("www A").is_none());
    work.stop().await;
}
