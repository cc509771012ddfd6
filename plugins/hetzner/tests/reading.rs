//! Tests the provider's reads against a stub of the service, including how many requests they take.

use portolan_hetzner::Hetzner;
use portolan_plugin::{
    Provider,
    dns::{Error, Outcome},
    settings,
    testing::create,
};
use portolan_vendors::{Hetzner as Service, HetznerRrSet, When, bench::address};

use crate::bench::{ZONE, bench, commented};

#[tokio::test(flavor = "multi_thread")]
async fn names_without_a_trailing_dot_are_relative_to_the_zone() {
    let bench = bench().await;
    bench.vendor.insert(commented("www", "CNAME", &[("web", "")]));
    bench.vendor.insert(commented("@", "MX", &[("10 mail", ""), ("20 @", "")]));
    assert_eq!(bench.only("www.example.com").values[0].content, "web.example.com");
    let apex = bench.read(Some("example.com"));
    let mx = apex.iter().find(|set| set.key.rtype == "MX").unwrap();
    let contents: Vec<&str> = mx.values.iter().map(|value| value.content.as_str()).collect();
    assert_eq!(contents, ["10 mail.example.com", "20 example.com"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_zone_is_read_over_all_its_pages() {
    let bench = bench().await;
    for n in 0..1_203 {
        bench.vendor.insert(HetznerRrSet {
            ttl: Some(60),
            ..HetznerRrSet::new(&format!("n{n}"), "A", &["192.0.2.1"])
        });
    }
    // The zone's own name servers are one more set. Its SOA is left out.
    assert_eq!(bench.read(None).len(), 1_204);
    let names = bench.vendor.requests().into_iter();
    let pages = names.filter(|name| name == "GET /v1/zones/example.com/rrsets");
    assert_eq!(pages.count(), 13);

    // Before a change, the provider reads name by name or reads all pages, whichever takes fewer requests.
    let apply = |numbers: std::ops::Range<usize>| {
        let since = bench.now();
        let wanted = |n: usize| create(address(&format!("m{n}.example.com"), "192.0.2.1"));
        let count = numbers.len();
        let results = bench.apply(numbers.map(wanted).collect());
        assert_eq!(results, vec![Ok(Outcome::Applied); count]);
        // Count only the requests that read the zone, by subtracting two for each change: its write, and one poll of
        // its progress.
        bench.now() - since - 2 * count
    };
    assert_eq!(apply(0..1), 1);
    // Changing nine names takes ten reads. One fetches the zone's first page, only to learn the zone's size. Then each
    // name is read separately.
    assert_eq!(apply(1..10), 1 + 9);
    // Expect 13 requests for the pages of record sets. One more fetches the zone's default TTL, which the NS record set
    // uses.
    assert_eq!(apply(10..23), 13 + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_that_changes_between_pages_fails_the_read() {
    let bench = bench().await;
    for n in 0..250 {
        let rrset = HetznerRrSet::new(&format!("n{n:03}"), "A", &["192.0.2.1"]);
        bench.vendor.insert(rrset);
    }
    let read_with = |after_the_first_page: fn(&Service)| {
        let meddling = bench.after(When::Any, 0, || after_the_first_page(&bench.vendor));
        bench.provider.read(&meddling, ZONE, None, None)
    };
    let fewer = read_with(|service| service.remove("n000", "A"));
    // Add one set and remove another between two pages. The total stays the same, but a set that was already read moves
    // to the next page.
    let shifted = read_with(|service| {
        service.insert(HetznerRrSet::new("a", "A", &["192.0.2.1"]));
        service.remove("n249", "A");
    });
    for read in [fewer, shifted] {
        assert!(
            matches!(&read, Err(Error::Transient(text)) if text.contains("changed meanwhile")),
            "{read:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn primary_zones_are_listed_page_by_page() {
    let bench = bench().await;
    let zones = |cursor: Option<&str>| {
        let page = bench.provider.zones(&bench.host, cursor).unwrap();
        let names: Vec<String> = page.zones.into_iter().map(|zone| zone.name).collect();
        (names, page.next)
    };
    assert_eq!(zones(None), (vec![ZONE.to_owned(), "example.net".to_owned()], None));
    let lines = bench.provider.lines(&bench.host, ZONE).unwrap();
    assert_eq!((lines.len(), lines[0].code.as_str()), (1, "default"));

    for n in 0..50 {
        bench.vendor.add_zone(&format!("zone{n}.example"));
    }
    let (first, next) = zones(None);
    // The secondary zone is on the first page and is left out.
    assert_eq!((first.len(), next.as_deref()), (49, Some("2")));
    let (second, next) = zones(Some("2"));
    assert_eq!((second.len(), next), (3, None));
    let page = bench.provider.zones(&bench.host, None).unwrap();
    assert_eq!(page.zones[0].min_ttl, Some(60));
    assert!(matches!(bench.provider.zones(&bench.host, Some("x")), Err(Error::Invalid(_))));
}

#[test]
fn settings_are_checked_without_the_service() {
    let check = |text: &str| settings::<Hetzner>(text).err();
    assert_eq!(check("{}"), None);
    assert!(matches!(check(r#"{"endpoint": "https://a/v1"}"#), Some(Error::Invalid(_))));
    assert!(
        matches!(check(r#"{"token": "x"}"#), Some(Error::Invalid(text)) if text.contains("token"))
    );
}
