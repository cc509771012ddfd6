//! Tests in which another program keeps changing a record of a service.

use std::time::Duration;

use super::*;

#[tokio::test]
async fn contested_record_is_reported_and_only_urgent_repairs_stay_fast() {
    let mut stage = Stage::new().await;
    let work = stage.rig.work();
    stage.service(json!({})).await;
    stage.line_is("CT", SH).await;
    for _ in 0..8 {
        stage.rig.in_sync().await;
        stage.rig.twin.put(set("www A CT", &["203.0.113.66"]));
        stage.line_is("CT", SH).await;
    }
    stage.rig.in_sync().await;
    let troubles = format!("{:?}", stage.rig.steering.overview().await.unwrap().troubles);
    assert!(troubles.contains("somebody else keeps changing it"), "{troubles}");
    stage.rig.twin.put(set("www A CT", &["203.0.113.66"]));
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(stage.at("CT"), ["203.0.113.66"]);

    // Here another program keeps changing the DNS record so that clients have no working server. Portolan must restore
    // the record at once each time. With the usual backoff, the last of these repairs would each wait five minutes.
    for _ in 0..12 {
        stage.rig.twin.remove(&set("www A CT", &[SH]).key);
        stage.line_is("CT", SH).await;
        stage.rig.in_sync().await;
    }
    stage.sh.kill().await;
    for _ in 0..12 {
        stage.line_is("CT", BJ).await;
        stage.rig.twin.put(set("www A CT", &[SH]));
    }
    work.stop().await;
}
