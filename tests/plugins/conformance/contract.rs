//! What a provider does when nothing goes wrong.

use portolan_dns::suite::{self, Bench};
use portolan_dns::{Outcome, RecordSet};
use portolan_vendors::Vendor;

use crate::account::connect;

/// More than the largest page of any vendor but one.
const LARGE: usize = 1_050;
/// Changes in one call, so that no call meets its limits.
const AT_ONCE: usize = 50;

/// The suite that the in-memory twin and the embedded server pass too.
pub(crate) async fn keeps_the_contract(vendor: &dyn Vendor, refuses: &[&str]) {
    let (provider, zone) = connect(vendor).await;
    let report = suite::run(&*provider, &zone).await;
    let report = report.unwrap_or_else(|broken| panic!("{broken}"));
    assert_eq!(report.refused, refuses, "the record sets that it refuses");
}

pub(crate) async fn reads_a_large_zone(vendor: &dyn Vendor) {
    let (provider, zone) = connect(vendor).await;
    let read = suite::run_large(&*provider, &zone, LARGE, AT_ONCE).await;
    read.unwrap_or_else(|broken| panic!("{broken}"));
}

/// Somebody else works in the vendor's console too.
pub(crate) async fn leaves_others_alone(vendor: &dyn Vendor) {
    let (provider, zone) = connect(vendor).await;
    let bench = Bench::new(&*provider, &zone).await;
    const ADDRESS: &str = "203.0.113.1";
    let name = format!("suite-extras.{zone}");
    if vendor.insert_with_extras(&name, ADDRESS).await {
        let extras = vendor.extras(&name).await;
        assert_ne!(extras, "", "there is something to preserve");
        for address in ["203.0.113.2", "203.0.113.3"] {
            let wanted = bench.normal(&bench.a("suite-extras", &[address])).await;
            let before = bench.existing(&wanted.key).await;
            let outcome = bench.change(Some(&before), Some(&wanted)).await;
            assert_eq!(outcome, Ok(Outcome::Applied));
            assert_eq!(bench.existing(&wanted.key).await.data, wanted.data);
            assert_eq!(vendor.extras(&name).await, extras);
        }
        // A set that is written again from what was read is as it was, unless the plugin has named what is lost.
        let read = bench.existing(&bench.a("suite-extras", &[ADDRESS]).key).await;
        assert_eq!(bench.change(Some(&read), None).await, Ok(Outcome::Applied));
        let again = RecordSet {
            details: read.details.clone(),
            ..RecordSet::desired(read.key.clone(), read.data.clone())
        };
        assert_eq!(bench.change(None, Some(&again)).await, Ok(Outcome::Applied));
        assert_eq!(bench.existing(&read.key).await.details, read.details);
        if read.discarded().is_none() {
            assert_eq!(vendor.extras(&name).await, extras);
        }
        let is_cloudflare = vendor.binding().plugin == "cloudflare";
        assert_eq!(
            (read.facts().is_proxied, read.facts().resolver_ttl),
            (is_cloudflare, is_cloudflare.then_some(300))
        );
    }

    let set = async |address: &str| bench.normal(&bench.a("suite-meddled", &[address])).await;
    let ours: RecordSet = set("192.0.2.1").await;
    assert_eq!(bench.change(None, Some(&ours)).await, Ok(Outcome::Applied));
    let before = bench.existing(&ours.key).await;
    let name = format!("suite-meddled.{zone}");
    vendor.meddle(&name, "A", "192.0.2.99").await;
    let after = set("192.0.2.2").await;
    for after in [Some(&after), None] {
        let outcome = bench.change(Some(&before), after).await;
        assert_eq!(outcome, Ok(Outcome::Stale));
    }
    let standing = bench.existing(&ours.key).await;
    assert_eq!(standing.data.values[0].content, "192.0.2.99");
    let outcome = bench.change(Some(&standing), Some(&after)).await;
    assert_eq!(outcome, Ok(Outcome::Applied));
}

pub(crate) async fn looks_up_a_zone_once(vendor: &dyn Vendor) {
    let (provider, zone) = connect(vendor).await;
    let before = vendor.seen().len();
    for _ in 0..10 {
        provider.read(&zone, None, None).await.unwrap();
    }
    assert_eq!(vendor.seen().len() - before, 1 + 10);
}
