//! The in-memory provider must pass the same conformance suite as the plugins.

use super::{Place, Suite, check_all, remove_leftovers, run_live};
use crate::fixtures::zone;
use crate::suite;
use crate::twin::Twin;

#[tokio::test]
async fn the_twin_keeps_the_contract() {
    suite::run(&*Twin::new(&zone()), &zone()).await.unwrap();
    let plain = Twin::new(&zone());
    plain.set_caps(|caps| caps.features.lines = false);
    suite::run(&*plain, &zone()).await.unwrap();
}

#[tokio::test]
async fn only_the_values_of_the_suite_are_removed_as_leftovers() {
    let (twin, zone) = (Twin::new(&zone()), zone());
    let writer = Suite::of(&*twin, &zone).await.unwrap();
    let stop_at = |step| step != "deletes what is asked";
    assert!(
        check_all(&Suite { may_write: &stop_at, ..Suite::of(&*twin, &zone).await.unwrap() })
            .await
            .is_err()
    );
    let spf = writer.set("@", "TXT", &["\"suite\"", "\"v=spf1 mx -all\""]).unwrap();
    writer.create("", &spf).await.unwrap();
    let before = writer.observe("").await.unwrap().sets.len();

    let refused = remove_leftovers(&*twin, &zone).await.unwrap_err();
    assert!(refused.message.contains("values that are not the suite's"), "{refused}");
    assert_eq!(writer.observe("").await.unwrap().sets.len(), before);

    writer.clear("", &spf.key).await.unwrap();
    assert!(!remove_leftovers(&*twin, &zone).await.unwrap().is_empty());
    run_live(&*twin, &zone, Place::Zone, &|_| true).await.unwrap();
}
