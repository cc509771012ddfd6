//! Tests how the provider handles failures, large zones, and the lists of zones and lines.

use portolan_huaweicloud::HuaweiCloud;
use portolan_plugin::{
    Provider,
    dns::{Change, Error, Outcome},
    settings,
    testing::{TestHost, create, update},
};
use portolan_vendors::{
    Answer, Fault, HuaweiSet, Trouble, Vendor, When,
    bench::{address, host, set},
};

use crate::bench::{ZONE, bench};

fn wanted(n: u32) -> Change {
    create(address(&format!("n{n}.example.com"), "192.0.2.1"))
}

#[tokio::test(flavor = "multi_thread")]
async fn throttling_stops_the_calls_and_keeps_what_was_done() {
    let bench = bench().await;
    for (seconds, wait) in [(Some(3), Some(3_000)), (None, None)] {
        let from = seconds.unwrap_or(0);
        let changes = || (from..from + 3).map(wanted).collect::<Vec<_>>();
        bench.vendor.trouble(When::Writes, Trouble::Throttled(seconds));
        let since = bench.now();
        let results = bench.apply(changes());
        for result in &results {
            assert!(
                matches!(result, Err(Error::Throttled(throttle)) if throttle.retry_after_ms == wait),
                "{results:?}"
            );
        }
        assert_eq!(bench.writes(since).len(), 1);
        assert_eq!(bench.apply(changes()), vec![Ok(Outcome::Applied); 3]);
    }

    bench.vendor.trouble(When::Reads, Trouble::Throttled(None));
    let read = bench.provider.read(&bench.host, ZONE, None, None);
    assert!(matches!(read, Err(Error::Throttled(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn throttled_updates_of_several_sets_are_not_tried_one_by_one() {
    let bench = bench().await;
    bench.apply((0..2).map(wanted).collect());
    let changes = (0..2).map(|n| {
        let before = bench.only(&format!("n{n}.example.com"));
        let mut after = before.clone();
        after.ttl = 60;
        update(before, after)
    });
    let changes: Vec<Change> = changes.collect();
    bench.vendor.trouble(When::Writes, Trouble::Throttled(None));
    let since = bench.now();
    let results = bench.apply(changes.clone());
    assert!(results.iter().all(|r| matches!(r, Err(Error::Throttled(_)))));
    assert_eq!(bench.writes(since).len(), 1);

    // If the response to a batch of updates is lost, the updates are not retried one by one, just as they are not after
    // throttling.
    bench.vendor.trouble(When::Writes, Trouble::Silence);
    let since = bench.now();
    let results = bench.apply(changes.clone());
    assert!(results.iter().all(|r| matches!(r, Err(Error::UnknownOutcome(_)))));
    assert_eq!(bench.writes(since).len(), 1);
    assert_eq!(bench.apply(changes), vec![Ok(Outcome::Already); 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_answer_that_is_lost_cut_or_nonsense_leaves_a_write_unknown() {
    let bench = bench().await;
    let troubles = [Trouble::Silence, Trouble::Cut, Trouble::Nonsense];
    for (n, trouble) in (0..).zip(troubles) {
        bench.vendor.trouble(When::Writes, trouble);
        let results = bench.apply(vec![wanted(n)]);
        assert!(matches!(results[0], Err(Error::UnknownOutcome(_))), "{trouble:?}: {results:?}");
        assert_eq!(bench.apply(vec![wanted(n)]), [Ok(Outcome::Already)]);

        bench.vendor.trouble(When::Reads, trouble);
        let read = bench.provider.read(&bench.host, ZONE, None, None);
        assert!(matches!(read, Err(Error::Transient(_))), "{trouble:?}");
        bench.vendor.trouble(When::Reads, trouble);
        let applied = bench.provider.apply(&bench.host, ZONE, vec![wanted(9)]);
        assert!(matches!(applied, Err(Error::Transient(_))), "{trouble:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reply_without_its_list_is_not_an_empty_zone() {
    let bench = bench().await;
    let empty = Answer::json(200, &serde_json::json!({}));
    // Send the empty reply to the first read, which looks up the zone, and then to the second, which lists its record
    // sets.
    for reads in [1, 2] {
        if reads == 2 {
            let zones = serde_json::json!({
                "zones": [{ "id": "2c9eb155z", "name": "example.com." }],
                "metadata": { "total_count": 1 },
            });
            bench.vendor.next(When::Reads, Fault::Refuse(Answer::json(200, &zones)));
        }
        bench.vendor.next(When::Reads, Fault::Refuse(empty.clone()));
        let read = bench.provider.read(&bench.host, ZONE, None, None);
        assert!(matches!(&read, Err(Error::Transient(text)) if text.contains("lacks")));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_identical_write_is_not_an_error() {
    let bench = bench().await;
    let clash = serde_json::json!({
        "code": "DNS.0312", "message": "This record set already exists.",
    });
    // Simulate a race: the stub stores the set, but answers that it already exists.
    bench.vendor.next(When::Writes, Fault::Disguise(Answer::json(400, &clash)));
    assert_eq!(bench.apply(vec![wanted(1)]), [Ok(Outcome::Already)]);

    // The mock DNS service claims that the record set already exists, but does not actually have it. So the change must
    // be reported as failed.
    bench.vendor.next(When::Writes, Fault::Refuse(Answer::json(400, &clash)));
    let results = bench.apply(vec![wanted(2)]);
    assert!(matches!(results[0], Err(Error::Conflict(_))), "{results:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn set_deleted_meanwhile_makes_the_change_stale() {
    let bench = bench().await;
    bench.apply(vec![wanted(1)]);
    let before = bench.only("n1.example.com");
    let gone = serde_json::json!({
        "code": "DNS.0313", "message": "This record set does not exist.",
    });
    bench.vendor.next(When::Writes, Fault::Refuse(Answer::json(404, &gone)));
    let after = address("n1.example.com", "192.0.2.2");
    assert_eq!(bench.apply(vec![update(before, after)]), [Ok(Outcome::Stale)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_error_leaves_the_outcome_of_a_write_unknown() {
    let bench = bench().await;
    let error = serde_json::json!({ "code": "DNS.0001", "message": "Internal error." });
    bench.vendor.next(When::Writes, Fault::Disguise(Answer::json(500, &error)));
    let results = bench.apply(vec![wanted(1)]);
    assert!(matches!(&results[0], Err(Error::UnknownOutcome(text)) if text.contains("DNS.0001")));
    assert_eq!(bench.apply(vec![wanted(1)]), [Ok(Outcome::Already)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_zone_is_read_over_all_its_pages() {
    let bench = bench().await;
    for n in 0..1_203 {
        let name = format!("n{n}.example.com");
        bench.vendor.insert(HuaweiSet::new(&name, "A", &["192.0.2.1"]));
    }
    let since = bench.now();
    assert_eq!(bench.read(None).len(), 1_204);
    assert_eq!(bench.reads(since), 4, "the zone, and three pages");

    // Changing nine names reads the whole zone once, instead of reading each name.
    let since = bench.now();
    let changes = (2_000..2_009).map(wanted).collect();
    assert_eq!(bench.apply(changes), vec![Ok(Outcome::Applied); 9]);
    assert_eq!(bench.reads(since), 4);
    assert_eq!(bench.writes(since).len(), 9);
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_that_changes_between_pages_fails_the_read() {
    let bench = bench().await;
    let ids: Vec<String> = (0..600)
        .map(|n| {
            let name = format!("n{n}.example.com");
            bench.vendor.insert(HuaweiSet::new(&name, "A", &["192.0.2.1"]))
        })
        .collect();
    // Delete the newest set after the first page was read, so that a set moves from the second page to the first. Skip
    // one read, which only looks up the zone.
    let host = bench.after(When::Reads, 1, || bench.vendor.remove(&ids[599]));
    let read = bench.provider.read(&host, ZONE, None, None);
    assert!(
        matches!(&read, Err(Error::Transient(text)) if text.contains("changed meanwhile")),
        "{read:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn zones_are_listed_page_by_page() {
    let bench = bench().await;
    let page = bench.provider.zones(&bench.host, None).unwrap();
    let names: Vec<&str> = page.zones.iter().map(|zone| zone.name.as_str()).collect();
    assert_eq!((names, page.next), (vec![ZONE, "example.net"], None));

    for n in 0..600 {
        bench.vendor.add_zone(&format!("zone{n}.example"));
    }
    let first = bench.provider.zones(&bench.host, None).unwrap();
    assert_eq!((first.zones.len(), first.next.as_deref()), (500, Some("500")));
    let second = bench.provider.zones(&bench.host, Some("500")).unwrap();
    assert_eq!((second.zones.len(), second.next), (102, None));
    let wrong = bench.provider.zones(&bench.host, Some("x"));
    assert!(matches!(wrong, Err(Error::Invalid(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_is_not_confused_with_zones_that_contain_its_name() {
    let bench = bench().await;
    for zone in ["myexample.com", "example.com.cn"] {
        bench.vendor.add_zone(zone);
        bench.vendor.insert(HuaweiSet {
            zone: zone.to_owned(),
            ..HuaweiSet::new(&format!("www.{zone}"), "A", &["192.0.2.1"])
        });
    }
    assert_eq!(bench.read(None).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_include_the_custom_lines_of_the_account() {
    let bench = bench().await;
    let codes = || -> Vec<String> {
        let lines = bench.provider.lines(&bench.host, ZONE).unwrap();
        lines.into_iter().map(|line| line.code).collect()
    };
    let system = ["default", "CT", "Dianxin_Hainan", "CU", "CMCC", "CNEdu", "CN", "OverSea"];
    let mut all = system.to_vec();
    all.push("CustomLine_office");
    assert_eq!(codes(), all);
    let own = set("www.example.com", "A", "CustomLine_office", &["192.0.2.1"]);
    assert_eq!(bench.apply(vec![create(own)]), [Ok(Outcome::Applied)]);

    bench.vendor.show_own_lines(false);
    assert_eq!(codes(), system);
    let logged = bench.host.log_lines();
    assert!(logged.iter().any(|line| line.contains("DNS.0013")), "{logged:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_of_the_account_or_zone_fail_the_whole_call() {
    let bench = bench().await;
    let apply = |host: &TestHost, zone: &str| bench.provider.apply(host, zone, vec![wanted(1)]);
    let wrong = apply(&host(&bench.vendor.wrong_binding()), ZONE);
    assert!(matches!(&wrong, Err(Error::Auth(text)) if text.contains("APIGW.0301")), "{wrong:?}");
    let nobody = bench.vendor.binding();
    let unknown = apply(&host(&nobody.with_credential("access-key", "nobody")), ZONE);
    assert!(matches!(&unknown, Err(Error::Auth(text)) if text.contains("nobody")));
    let ungranted = apply(&TestHost::on_loopback(), ZONE);
    assert!(matches!(ungranted, Err(Error::Denied(_))));
    for zone in ["example.info", "example.org"] {
        let read = bench.provider.read(&bench.host, zone, None, None);
        assert!(matches!(&read, Err(Error::NotFound(text)) if text.contains(zone)));
    }
    assert_eq!(bench.vendor.sets(), []);
}

#[test]
fn settings_are_checked_without_the_service() {
    let bind = |text: &str| settings::<HuaweiCloud>(text).err();
    assert_eq!(bind("{}"), None);
    let full =
        r#"{"endpoint": "https://dns.ap-southeast-3.myhuaweicloud.com", "project-id": "1f"}"#;
    assert_eq!(bind(full), None);
    assert!(matches!(bind(r#"{"endpoint": "dns.cn-north-4"}"#), Some(Error::Invalid(_))));
    assert!(
        matches!(bind(r#"{"region": "x"}"#), Some(Error::Invalid(text)) if text.contains("region"))
    );
}
