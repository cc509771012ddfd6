//! What is particular to DigitalOcean. The daemon makes the record sets of this provider, so it is tested as a component.

use portolan_dns::fixtures::{key, set};
use portolan_dns::suite::Bench;
use portolan_dns::{Outcome, ProviderError, all_zones};
use portolan_vendors::{DigitalOcean as Service, DoRecord, Front, oracle};
use serde_json::{Value, json};

use crate::account::connect;

const ZONE: &str = "example.com";

/// The records as the service has them, in order.
fn kept(service: &Service) -> Vec<String> {
    let records = service.records().into_iter();
    let mut kept: Vec<String> =
        records.map(|it| format!("{} {} {} {}", it.name, it.rtype, it.data, it.ttl)).collect();
    kept.sort();
    kept
}

#[tokio::test(flavor = "multi_thread")]
async fn the_official_client_and_the_plugin_understand_the_same_service() {
    let front =
        Front::start(Service::with_zones(&[ZONE, "a.example", "b.example", "c.example"])).await;
    for n in 0..7 {
        let record = DoRecord::new(&format!("old{n}"), "A", "192.0.2.1");
        front.insert(record);
    }
    let seen = oracle::run("digitalocean", &[&front.url(), front.token()]);
    let seen: Value = serde_json::from_str(&seen).unwrap();

    // What the client saw.
    assert_eq!(seen["domains"], json!([ZONE, "a.example", "b.example", "c.example"]));
    assert_eq!(seen["before"].as_array().map(Vec::len), Some(7));
    let created = seen["created"].as_array().unwrap();
    let data: Vec<&str> = created.iter().map(|record| record["data"].as_str().unwrap()).collect();
    assert_eq!(
        data,
        [
            "192.0.2.10",
            "192.0.2.11",
            "2001:db8::10",
            "@",
            "mail.example.net",
            "v=spf1 -all",
            "ns1.example.net",
            "ca.example",
            "sip.example.net",
            "192.0.2.12",
        ]
    );
    assert_eq!(created[9]["ttl"], 1800, "the default");
    assert_eq!(seen["after"].as_array().map(Vec::len), Some(7 + 9));
    let named = seen["named"].as_array().unwrap();
    let named: Vec<(&str, u64)> = named
        .iter()
        .map(|record| (record["data"].as_str().unwrap(), record["ttl"].as_u64().unwrap()))
        .collect();
    assert_eq!(named, [("192.0.2.20", 900), ("192.0.2.11", 900)]);
    assert_eq!(
        seen["errors"],
        json!({
            "dot": [422, "unprocessable_entity"],
            "clash": [422, "unprocessable_entity"],
            "gone": [404, "not_found"],
            "zone": [404, "not_found"],
            "token": [401, "unauthorized"],
        })
    );

    // The plugin reads and changes what the client wrote.
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    let read = bench.observe().await.sets;
    let expected = [
        ("pydo A", "192.0.2.11 192.0.2.20"),
        ("pydo AAAA", "2001:db8::10"),
        ("alias CNAME", "example.com"),
        ("@ MX", "10 mail.example.net"),
        ("@ TXT", "\"v=spf1 -all\""),
        ("sub NS", "ns1.example.net"),
        ("@ CAA", "0 issue \"ca.example\""),
        ("_sip._tcp SRV", "1 2 5060 sip.example.net"),
    ];
    assert_eq!(read.len(), 7 + expected.len());
    for (name, contents) in expected {
        assert_eq!(Vec::from_iter(read[&key(name)].data.contents()).join(" "), contents);
    }
    let after = set("pydo A", &["192.0.2.11"]);
    assert_eq!(bench.change(Some(&read[&after.key]), Some(&after)).await, Ok(Outcome::Applied));
}

#[tokio::test(flavor = "multi_thread")]
async fn contents_are_written_in_the_form_of_the_service_or_refused_beforehand() {
    let front = Front::start(Service::new()).await;
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    for (name, content, stored) in [
        ("apex CNAME", "example.com", "@"),
        ("a CAA", "0 issuewild \";\"", ";"),
        ("b CAA", "128 iodef \"mailto:ca@example.com\"", "mailto:ca@example.com"),
        ("_t._tcp SRV", "0 0 0 .", "."),
        ("t TXT", r#""say " "\"ah\" + %20; ""#, "say \"ah\" + %20; "),
    ] {
        let wanted = bench.normal(&set(name, &[content])).await;
        assert_eq!(bench.change(None, Some(&wanted)).await, Ok(Outcome::Applied));
        assert_eq!(bench.existing(&wanted.key).await.data, wanted.data);
        assert!(kept(&front).contains(&format!("{name} {stored} 300")), "{:?}", kept(&front));
    }
    let too_long = format!("\"{}\"", "x".repeat(510));
    let texts =
        [r#""\255""#, r#""a\\b""#, r#""""#, r#""\"x\"""#, &too_long].map(|it| set("t TXT", &[it]));
    let sets =
        [&[set("a A", &["192.0.2.1", "192.0.2.2"]), set("m MX", &["0 ."])], &texts[..]].concat();
    let results = provider.normalize(&zone, &sets).await.unwrap();
    assert!(
        results[0].is_ok()
            && results[1..].iter().all(|it| matches!(it, Err(ProviderError::Unsupported(_)))),
        "{results:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicates_and_different_ttls_are_one_set_that_a_change_cleans_up() {
    for shares_ttls in [false, true] {
        let front = Front::start(Service::new()).await;
        let ids = [(); 3].map(|()| front.insert(DoRecord::new("www", "A", "192.0.2.1")));
        front.edit(ids[1], |record| record.ttl = 60);
        if shares_ttls {
            front.share_ttls();
        }
        let (provider, zone) = connect(&front).await;
        let bench = Bench::new(&*provider, &zone).await;
        let before = bench.existing(&key("www A")).await;
        assert_eq!((before.data.values.len(), before.data.ttl), (1, 60));
        let after = set("www A", &["192.0.2.1", "192.0.2.2"]);
        assert_eq!(bench.change(Some(&before), Some(&after)).await, Ok(Outcome::Applied));
        assert_eq!(kept(&front), ["www A 192.0.2.1 300", "www A 192.0.2.2 300"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_may_be_shorter_than_requested_and_split_a_set() {
    let front = Front::start(Service::with_zones(&[ZONE, "a.example", "b.example"])).await;
    front.cap_pages(2);
    front.insert(DoRecord::new("@", "SOA", "1800"));
    for (number, name) in ["*", "www", "*.www", "*", "*"].into_iter().enumerate() {
        front.insert(DoRecord::new(name, "A", &format!("192.0.2.{number}")));
    }
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    assert_eq!(bench.observe().await.sets.len(), 3, "the SOA is left out");
    assert_eq!(bench.existing(&key("* A")).await.data.values.len(), 3);
    assert_eq!(all_zones(&*provider, 1).await.unwrap().len(), 3);
}
