//! The in-memory provider must pass the same conformance suite as the plugins.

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
