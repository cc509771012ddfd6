//! What is particular to Volcengine, Baidu and JD Cloud.

use std::collections::BTreeMap;

use portolan_dns::fixtures::{key, set};
use portolan_dns::suite::Bench;
use portolan_dns::{Outcome, ProviderError, RecordSet, ZoneName, all_zones};
use portolan_vendors::{AccessKey, Call, Front, RecordService, Vendor, oracle};
use serde_json::{Value, json};

use crate::account::{connect, plugin, zone};

/// The suite's TXT value of more than 255 bytes, as its report names it.
pub(crate) fn long_text() -> String {
    let digits = "0123456789".repeat(30);
    let (first, rest) = digits.split_at(255);
    format!("TXT \"{first}\" \"{rest}\"")
}

/// Makes the zone hold a set, and returns the set as it reads back.
async fn put(bench: &Bench<'_>, wanted: &RecordSet) -> RecordSet {
    let (before, after) = (bench.read(&wanted.key).await, bench.normal(wanted).await);
    let outcome = bench.change(before.as_ref(), Some(&after)).await;
    assert_eq!(outcome, Ok(Outcome::Applied), "{}", wanted.key);
    let read = bench.existing(&wanted.key).await;
    assert_eq!(read.data, after.data);
    read
}

/// A request as `tests/stand-ins/oracle/replay.py` takes it.
fn replayed(call: &Call, key: &AccessKey) -> Value {
    let names = call.headers.keys().map(|name| name.as_str());
    let headers: BTreeMap<&str, &str> = names.map(|name| (name, call.header(name))).collect();
    json!({
        "method": call.method.as_str(), "path": call.path, "query": call.query, "headers": headers,
        "body": str::from_utf8(&call.body).unwrap(), "key_id": key.id, "secret": key.secret, "token": key.token,
    })
}

/// The SDK signs every kind of request of the component alike, and each reads what the other has written.
async fn agrees_with_the_sdk(service: RecordService) {
    const TEXT: &str = "a+b %20 ~*/&={{x}} 中";
    let front = Front::start(service).await;
    let (plugin, zone) = (plugin(&front).await, zone(&front));
    let mut requests = Vec::new();
    for key in [AccessKey::PERMANENT, AccessKey::TEMPORARY] {
        let provider = plugin.bind(front.binding_with(&key));
        let bench = Bench::new(&*provider, &zone).await;
        let international = ZoneName::parse("xn--fiq228c.example").unwrap();
        provider.read(&international, None, None).await.unwrap();
        provider.lines(&zone).await.unwrap();
        for name in ["@ A", "*.wild A CU"] {
            let mut wanted = set(name, &["192.0.2.1"]);
            put(&bench, &wanted).await;
            (wanted.data.ttl, wanted.data.values[0].enabled) = (3_600, false);
            let read = put(&bench, &wanted).await;
            assert_eq!(bench.change(Some(&read), None).await, Ok(Outcome::Applied));
        }
        if key.token.is_some() {
            put(&bench, &set("plugin TXT", &[&format!("\"{TEXT}\"")])).await;
        }
        let calls = front.calls().into_iter().skip(requests.len());
        requests.extend(calls.map(|call| replayed(&call, &key)));
    }

    let arguments = [&*front.url(), &json!(requests).to_string()];
    let judged = oracle::run(front.binding().plugin, &arguments);
    let judged: Value = serde_json::from_str(&judged).unwrap();
    for (at, request) in requests.iter().enumerate() {
        let sent = &request["headers"]["authorization"];
        assert_eq!(*sent, judged["authorizations"][at], "{request}");
    }
    assert_eq!(judged["client"], json!([TEXT]));
    let provider = plugin.bind(front.binding());
    let read = Bench::new(&*provider, &zone).await.observe().await.sets;
    let mut mail = set("sdk MX CT", &["10 mail.example.net"]);
    (mail.data.ttl, mail.data.values[0].enabled) = (900, false);
    assert_eq!((read.len(), &read[&mail.key].data), (2, &mail.data));

    let without_token = AccessKey { token: None, ..AccessKey::TEMPORARY };
    let provider = plugin.bind(front.binding_with(&without_token));
    let refused = provider.read(&zone, None, None).await;
    assert!(matches!(refused, Err(ProviderError::Auth(_))));
}

/// `lines` are those of the free edition: our codes, and the service's. `paid_line` is one that only the paid edition
/// has, and `min_ttls` are those of the two editions.
async fn follows_the_edition(
    service: RecordService,
    lines: &[(&str, &str)],
    paid_line: &str,
    min_ttls: [u32; 2],
) {
    let front = Front::start(service).await;
    let (provider, free) = connect(&front).await;
    let paid = ZoneName::parse("paid.example.com").unwrap();
    let codes = async |zone: &ZoneName| -> Vec<String> {
        let listed = provider.lines(zone).await.unwrap();
        listed.iter().map(|line| line.code.to_string()).collect()
    };
    let (ours, theirs): (Vec<&str>, Vec<&str>) = lines.iter().copied().unzip();
    assert_eq!(codes(&free).await, ours);
    assert!(codes(&paid).await.iter().any(|code| code == paid_line));
    assert_eq!(all_zones(&*provider, 1).await.unwrap().len(), 4);

    let bench = Bench::new(&*provider, &free).await;
    for line in ours {
        let mut wanted = set(&format!("www A {line}"), &["192.0.2.1"]);
        wanted.data.ttl = 1;
        assert_eq!(put(&bench, &wanted).await.data.ttl, min_ttls[0]);
    }
    let stored = front.records().into_iter().map(|record| record.line);
    assert_eq!(Vec::from_iter(stored), theirs);

    let bench = Bench::new(&*provider, &paid).await;
    let mut wanted = set(&format!("www.paid A {paid_line}"), &["192.0.2.1"]);
    wanted.data.ttl = 1;
    assert_eq!(put(&bench, &wanted).await.data.ttl, min_ttls[1]);
}

/// A set gets weights, fails over to one address, and grows again. Returns each record's weight and switch after each
/// of these changes.
async fn stored_weights(service: RecordService) -> Vec<Vec<(u32, bool)>> {
    let front = Front::start(service).await;
    let (provider, zone) = connect(&front).await;
    let bench = Bench::new(&*provider, &zone).await;
    let weighted = |weights: &[Option<u32>]| {
        let mut wanted = set("www A", &["192.0.2.1", "192.0.2.2"][..weights.len()]);
        for (value, weight) in wanted.data.values.iter_mut().zip(weights) {
            value.weight = *weight;
        }
        wanted
    };
    let mut stored = Vec::new();
    for weights in [&[None, None][..], &[Some(3), None], &[Some(3)], &[None, None]] {
        put(&bench, &weighted(weights)).await;
        let records = front.records().into_iter();
        stored.push(records.map(|it| (it.weight, it.balanced)).collect());
    }
    let mut texts = set("www TXT", &["\"a\"", "\"b\""]);
    texts.data.values[0].weight = Some(2);
    let too_much = [weighted(&[Some(101), Some(1)]), texts];
    for refused in provider.normalize(&zone, &too_much).await.unwrap() {
        assert!(matches!(refused, Err(ProviderError::Unsupported(_))));
    }
    assert_eq!(bench.existing(&key("www A")).await.data.values.len(), 2);
    stored
}

mod volcengine {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn agrees_with_the_vendors_sdk() {
        agrees_with_the_sdk(RecordService::volcengine()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn has_the_ttls_and_the_partly_guessed_lines_of_the_edition() {
        let lines = [
            ("default", "default"),
            ("CT", "telecom"),
            ("CU", "unicom"),
            ("CMCC", "mobile"),
            ("CNEdu", "edu"),
            ("OverSea", "oversea"),
            ("office", "office"),
        ];
        follows_the_edition(RecordService::volcengine(), &lines, "province", [600, 60]).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn turns_load_balancing_on_for_weights_and_off_without_them() {
        let expected = [
            vec![(1, false), (1, false)],
            vec![(3, true), (1, true)],
            vec![(3, true)],
            vec![(3, false), (1, false)],
        ];
        assert_eq!(stored_weights(RecordService::volcengine()).await, expected);
    }
}

mod baidu {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn agrees_with_the_vendors_sdk() {
        agrees_with_the_sdk(RecordService::baidu()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn has_the_ttls_and_the_lines_of_the_edition() {
        let lines = [
            ("default", "default"),
            ("CT", "ct"),
            ("CU", "cnc"),
            ("CMCC", "cmnet"),
            ("CNEdu", "edu"),
            ("search", "search"),
            ("office", "office"),
        ];
        follows_the_edition(RecordService::baidu(), &lines, "yunnan.ct", [300, 1]).await;
    }
}

mod jdcloud {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn agrees_with_the_vendors_sdk() {
        agrees_with_the_sdk(RecordService::jdcloud()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn has_the_ttls_and_the_lines_of_the_edition() {
        let lines = [
            ("default", "-1"),
            ("CT", "1"),
            ("CU", "2"),
            ("CMCC", "3"),
            ("OverSea", "4"),
            ("1001", "1001"),
        ];
        follows_the_edition(RecordService::jdcloud(), &lines, "108", [120, 60]).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn writes_equal_weights_for_a_set_without_any() {
        let stored = stored_weights(RecordService::jdcloud()).await.concat();
        let weights = stored.into_iter().map(|(weight, _)| weight);
        assert_eq!(Vec::from_iter(weights), [1, 1, 3, 1, 3, 1, 1]);
    }
}
