//! Tests the provider against a stub of the service, which verifies signatures itself.

use portolan_alidns::AliDns;
use portolan_plugin::{
    Provider,
    dns::{Error, Outcome, RecordSet},
    sets::same,
    settings,
    testing::{TestHost, create, delete, update},
};
use portolan_vendors::{
    AliRecord, AliStub, Vendor, When,
    bench::{Bench, address, host, set, www},
};

const ZONE: &str = "example.com";

async fn bench() -> Bench<AliStub, AliDns> {
    bench_with(&[ZONE, "example.net"]).await
}

async fn bench_with(zones: &[&str]) -> Bench<AliStub, AliDns> {
    Bench::new(AliStub::start("LTAI-test", "test-secret", zones).await)
}

#[tokio::test(flavor = "multi_thread")]
async fn record_set_is_created_updated_and_deleted_on_its_own_line() {
    let bench = bench().await;
    let everyone = www(&["192.0.2.1"]);
    let telecom = set("www.example.com", "A", "CT", &["192.0.2.2"]);
    let results = bench.apply(vec![create(everyone.clone()), create(telecom.clone())]);
    assert_eq!(results, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    let lines: Vec<String> = bench.vendor.records().into_iter().map(|record| record.line).collect();
    assert_eq!(lines, ["default", "telecom"]);

    let before = bench.standing(&telecom);
    assert!(same(&before, &telecom));
    assert_eq!(bench.apply(vec![create(telecom.clone())]), [Ok(Outcome::Already)]);

    let mut moved = set("www.example.com", "A", "CT", &["192.0.2.3"]);
    moved.ttl = 900;
    let since = bench.now();
    assert_eq!(bench.apply(vec![update(before.clone(), moved.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.writes(since), ["UpdateDomainRecord"]);
    let records = bench.vendor.records();
    assert_eq!(
        (records[1].line.as_str(), records[1].ttl, records[1].value.as_str()),
        ("telecom", 900, "192.0.2.3")
    );
    assert_eq!(records[0].value, "192.0.2.1", "the other line is untouched");

    assert_eq!(bench.apply(vec![delete(before)]), [Ok(Outcome::Stale)]);
    let standing = bench.standing(&moved);
    assert_eq!(bench.apply(vec![delete(standing.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.apply(vec![delete(standing)]), [Ok(Outcome::Already)]);
    assert_eq!(bench.vendor.records().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_type_reads_back_as_normalize_says() {
    let bench = bench().await;
    let long = format!("\"{}\"", "x".repeat(300));
    bench.holds(vec![
        set("a.example.com", "A", "default", &["192.0.2.1", "-192.0.2.2"]),
        set("a.example.com", "AAAA", "cn_unicom_hainan", &["2001:DB8::0:1"]),
        set("c.example.com", "CNAME", "OverSea", &["Target.Example.NET."]),
        set("example.com", "MX", "default", &["10 mail.example.com.", "20 mail2.example.com"]),
        set("example.com", "CAA", "default", &["0 issue \"letsencrypt.org\""]),
        set("sub.example.com", "NS", "default", &["ns1.example.net"]),
        set("_s._tcp.example.com", "SRV", "default", &["1 2 443 host.example.com"]),
        set(
            "t.example.com",
            "TXT",
            "default",
            &["\"v=spf1 -all\"", "\"a\" \"+ ~*%20\"", r#""\195\169 'q'""#, &long],
        ),
        set("*.w.example.com", "A", "CNEdu", &["192.0.2.3"]),
    ]);
}

#[tokio::test(flavor = "multi_thread")]
async fn normalize_clamps_the_ttl_to_the_zone_edition() {
    let bench = bench().await;
    let with_ttl = |ttl| RecordSet { ttl, ..www(&["192.0.2.1"]) };
    let wanted = vec![with_ttl(60), with_ttl(700), with_ttl(100_000)];
    let normal = bench.normal(wanted).into_iter();
    let ttls: Vec<u32> = normal.map(|set| set.ttl).collect();
    assert_eq!(ttls, [600, 700, 86_400]);
    assert_eq!(bench.provider.normalize(&bench.host, ZONE, Vec::new()), Ok(Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn remarks_survive_an_update() {
    let bench = bench().await;
    let noted =
        AliRecord { remark: Some("rack 7".to_owned()), ..AliRecord::new("www", "A", "192.0.2.1") };
    bench.vendor.insert(noted);
    let before = bench.only("www.example.com");
    assert_eq!(before.shared_attribute("remark").unwrap().into_text(), "rack 7");
    let after = www(&["192.0.2.2", "192.0.2.3"]);
    assert_eq!(bench.apply(vec![update(before, after)]), [Ok(Outcome::Applied)]);
    let records = bench.vendor.records();
    assert_eq!(records[0].remark.as_deref(), Some("rack 7"));
    assert_eq!(records.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn values_are_paused_and_resumed_without_being_deleted() {
    let bench = bench().await;
    bench.apply(vec![create(www(&["192.0.2.1", "-192.0.2.2"]))]);
    let before = bench.only("www.example.com");
    let since = bench.now();
    let after = www(&["-192.0.2.1", "192.0.2.2"]);
    assert_eq!(bench.apply(vec![update(before, after.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.writes(since), ["SetDomainRecordStatus", "SetDomainRecordStatus"]);
    assert!(same(&bench.only("www.example.com"), &after));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_record_is_refused_before_anything_is_written() {
    let bench = bench().await;
    let id =
        bench.vendor.insert(AliRecord { locked: true, ..AliRecord::new("www", "A", "192.0.2.1") });
    let before = bench.only("www.example.com");
    let after = www(&["192.0.2.2", "192.0.2.3"]);
    let since = bench.now();
    let results = bench.apply(vec![update(before.clone(), after)]);
    assert!(
        matches!(&results[0], Err(Error::Conflict(text)) if text.contains(&id) && text.contains("locked"))
    );
    assert_eq!(bench.writes(since), [""; 0]);

    let more = www(&["192.0.2.1", "192.0.2.2"]);
    assert_eq!(
        bench.apply(vec![update(before, more)]),
        [Ok(Outcome::Applied)],
        "a locked record can stay"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_change_does_not_block_the_others() {
    let bench = bench().await;
    bench.vendor.insert(AliRecord::new("alias", "CNAME", "www.example.com"));
    let results = bench.apply(vec![
        create(address("good.example.com", "192.0.2.1")),
        create(address("alias.example.com", "192.0.2.2")),
        create(address("wrong.example.com", "nonsense")),
        create(set("t.example.com", "TXT", "default", &[r#""\255""#])),
        create(address("fine.example.com", "192.0.2.3")),
    ]);
    assert_eq!(results[0], Ok(Outcome::Applied));
    assert!(
        matches!(&results[1], Err(Error::Conflict(text)) if text.contains("DomainRecordConflict"))
    );
    assert!(matches!(&results[2], Err(Error::Invalid(text)) if text.contains("nonsense")));
    assert!(matches!(&results[3], Err(Error::Unsupported(text)) if text.contains("UTF-8")));
    assert_eq!(results[4], Ok(Outcome::Applied));
}

#[tokio::test(flavor = "multi_thread")]
async fn cname_is_replaced_by_an_address_in_one_apply() {
    let bench = bench().await;
    bench.vendor.insert(AliRecord::new("www", "CNAME", "www.example.net"));
    let alias = bench.only("www.example.com");
    let address = www(&["192.0.2.1"]);
    let results = bench.apply(vec![create(address.clone()), delete(alias)]);
    assert_eq!(results, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert!(same(&bench.only("www.example.com"), &address));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_identical_write_is_not_an_error() {
    let bench = bench().await;
    // Simulate a race: the stub stores the record, but answers that it already exists.
    bench.vendor.fail_after_next("AddDomainRecord", 400, "DomainRecordDuplicate");
    let wanted = www(&["192.0.2.1"]);
    assert_eq!(bench.apply(vec![create(wanted)]), [Ok(Outcome::Already)]);

    // The stub answers that the record already exists but does not store it, so the change must not count as made.
    bench.vendor.fail_next("AddDomainRecord", 400, "DomainRecordDuplicate");
    let other = address("other.example.com", "192.0.2.1");
    let results = bench.apply(vec![create(other)]);
    assert!(matches!(results[0], Err(Error::Conflict(_))), "{results:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn record_deleted_meanwhile_makes_the_change_stale() {
    let bench = bench().await;
    bench.vendor.insert(AliRecord::new("www", "A", "192.0.2.1"));
    let before = bench.only("www.example.com");
    bench.vendor.fail_next("UpdateDomainRecord", 400, "DomainRecordNotBelongToUser");
    let after = www(&["192.0.2.2"]);
    assert_eq!(bench.apply(vec![update(before.clone(), after.clone())]), [Ok(Outcome::Stale)]);

    // Deleting the record and adding it again gives it another id. That also makes the planned change stale, although
    // the content is the same.
    let id = bench.vendor.records()[0].id.clone();
    bench.vendor.remove(&id);
    bench.vendor.insert(AliRecord::new("www", "A", "192.0.2.1"));
    assert_eq!(bench.apply(vec![update(before, after)]), [Ok(Outcome::Stale)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn throttling_stops_the_calls_and_keeps_what_was_done() {
    let bench = bench().await;
    let wanted = |n: u32| create(address(&format!("n{n}.example.com"), "192.0.2.1"));
    bench.vendor.fail_next("AddDomainRecord", 400, "Throttling.User");
    let since = bench.now();
    let results = bench.apply((1..=3).map(wanted).collect());
    assert!(results.iter().all(|result| matches!(result, Err(Error::Throttled(_)))), "{results:?}");
    assert_eq!(bench.writes(since), ["AddDomainRecord"]);
    assert_eq!(bench.apply((1..=3).map(wanted).collect()), vec![Ok(Outcome::Applied); 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_failure_is_reported_and_a_retry_completes_the_change() {
    let bench = bench().await;
    let wanted = www(&["192.0.2.1", "-192.0.2.2"]);
    bench.vendor.fail_next("SetDomainRecordStatus", 503, "ServiceUnavailable");
    let results = bench.apply(vec![create(wanted.clone())]);
    assert!(
        matches!(&results[0], Err(Error::UnknownOutcome(text)) if text.contains("after 1 of 2 steps")),
        "{results:?}"
    );
    let standing = bench.only("www.example.com");
    assert_eq!(bench.apply(vec![update(standing, wanted.clone())]), [Ok(Outcome::Applied)]);
    assert!(same(&bench.only("www.example.com"), &wanted));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_error_leaves_the_outcome_of_a_write_unknown() {
    let bench = bench().await;
    bench.vendor.fail_after_next("AddDomainRecord", 500, "InternalError");
    let wanted = www(&["192.0.2.1"]);
    let results = bench.apply(vec![create(wanted.clone())]);
    assert!(
        matches!(&results[0], Err(Error::UnknownOutcome(text)) if text.contains("InternalError"))
    );
    assert_eq!(bench.apply(vec![create(wanted)]), [Ok(Outcome::Already)]);

    bench.vendor.fail_next("DescribeDomainRecords", 500, "InternalError");
    let read = bench.provider.read(&bench.host, ZONE, None, None);
    assert!(matches!(read, Err(Error::Transient(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_zone_is_read_over_all_its_pages() {
    let bench = bench().await;
    for n in 0..1_203 {
        bench.vendor.insert(AliRecord::new(
            &format!("n{}", n / 2),
            "A",
            &format!("192.0.{}.{}", n / 250, n % 250),
        ));
    }
    let sets = bench.read(None);
    assert_eq!(sets.len(), 602);
    assert_eq!(sets.iter().map(|set| set.values.len()).sum::<usize>(), 1_203);
    assert_eq!(bench.vendor.requests(), vec!["DescribeDomainRecords"; 3]);

    let wanted = |n: u32| create(address(&format!("m{n}.example.com"), "192.0.2.1"));
    assert_eq!(bench.apply((0..9).map(wanted).collect()), vec![Ok(Outcome::Applied); 9]);
    let reads = bench.vendor.requests().split_off(3);
    assert_eq!(
        reads.iter().filter(|action| action.starts_with("Describe")).count(),
        3,
        "{reads:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_that_changes_between_pages_fails_the_read() {
    let bench = bench().await;
    let record = |n: u32| AliRecord::new(&format!("n{n}"), "A", "192.0.2.1");
    let ids: Vec<String> = (0..600).map(|n| bench.vendor.insert(record(n))).collect();
    // The newest record is deleted after the first page, so that another moves from the second page to
    // the first.
    let host = bench.after(When::Any, 0, || bench.vendor.remove(&ids[599]));
    let read = bench.provider.read(&host, ZONE, None, None);
    assert!(
        matches!(&read, Err(Error::Transient(text)) if text.contains("changed meanwhile")),
        "{read:?}"
    );
    let (requests, url) = (bench.host.requests(), bench.vendor.url());
    assert!(requests.iter().all(|request| request.url.starts_with(&url)));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_exact_name_is_read() {
    let bench = bench().await;
    for rr in ["www", "a.www", "awww", "@"] {
        bench.vendor.insert(AliRecord::new(rr, "A", "192.0.2.1"));
    }
    assert_eq!(bench.only("www.example.com").key.name, "www.example.com");
    assert_eq!(bench.only("example.com").key.name, "example.com");
    assert_eq!(bench.read(None).len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn zones_and_lines_are_listed() {
    let bench = bench().await;
    let page = bench.provider.zones(&bench.host, None).unwrap();
    let names: Vec<&str> = page.zones.iter().map(|zone| zone.name.as_str()).collect();
    assert_eq!((names, page.next), (vec![ZONE, "example.net"], None));
    let codes: Vec<String> = bench
        .provider
        .lines(&bench.host, ZONE)
        .unwrap()
        .into_iter()
        .map(|line| line.code)
        .collect();
    assert_eq!(
        codes,
        [
            "default",
            "CT",
            "CU",
            "CMCC",
            "CNEdu",
            "OverSea",
            "cn_telecom_hainan",
            "cn_unicom_hainan"
        ]
    );

    let many: Vec<String> = (0..150).map(|n| format!("zone{n}.example")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    let bench = bench_with(&many).await;
    let first = bench.provider.zones(&bench.host, None).unwrap();
    assert_eq!((first.zones.len(), first.next.as_deref()), (100, Some("2")));
    let second = bench.provider.zones(&bench.host, Some("2")).unwrap();
    assert_eq!((second.zones.len(), second.next), (50, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_of_the_account_or_zone_fail_the_whole_call() {
    let bench = bench().await;
    let changes = || vec![create(www(&["192.0.2.1"]))];
    let apply = |host: &TestHost, zone: &str| bench.provider.apply(host, zone, changes());

    let wrong = apply(&host(&bench.vendor.wrong_binding()), ZONE);
    assert!(
        matches!(&wrong, Err(Error::Auth(text)) if text.contains("SignatureDoesNotMatch")),
        "{wrong:?}"
    );
    let nobody = bench.vendor.binding();
    let nobody = host(&nobody.with_credential("access-key-id", "nobody"));
    let unknown = apply(&nobody, ZONE);
    assert!(matches!(&unknown, Err(Error::Auth(text)) if text.contains("InvalidAccessKeyId")));
    let ungranted = apply(&TestHost::on_loopback(), ZONE);
    assert!(matches!(ungranted, Err(Error::Denied(_))));
    let read = bench.provider.read(&bench.host, "example.org", None, None);
    assert!(matches!(&read, Err(Error::NotFound(text)) if text.contains("example.org")));
    assert_eq!(bench.vendor.records(), []);
}

#[test]
fn settings_are_checked_without_the_service() {
    let bind = |text: &str| settings::<AliDns>(text).err();
    assert_eq!(bind("{}"), None);
    assert_eq!(bind(r#"{"endpoint": "https://alidns.cn-hangzhou.aliyuncs.com"}"#), None);
    assert!(matches!(bind(r#"{"endpoint": "alidns"}"#), Some(Error::Invalid(_))));
    assert!(
        matches!(bind(r#"{"region": "x"}"#), Some(Error::Invalid(text)) if text.contains("region"))
    );
}
