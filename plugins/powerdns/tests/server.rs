//! The provider against a real PowerDNS on loopback.

#![allow(clippy::unwrap_used, reason = "helpers of tests, in which it is allowed")]

use std::slice;

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    Host, Provider,
    dns::{Error, Outcome, RecordSet},
    http::{Method, RawRequest, RawResponse, SendError},
    sets, settings,
    testing::{self, TestHost, create, delete, update},
};
use portolan_powerdns::PowerDns;
use portolan_tests::{PowerDns as Server, dig, dig_from};
use portolan_vendors::{Binding, bench::assert_same};
use serde_json::{Value, json};

const ZONE: &str = "example.com";

/// The test setup: a PowerDNS server with one zone, the provider plugin configured for that server, and the plugin host
/// that carries its requests.
type Bench = portolan_vendors::bench::Bench<Server, PowerDns>;

async fn bench() -> Bench {
    bench_with_lines(&[]).await
}

/// A test bench whose provider has the line `CT` for these networks.
async fn bench_with_lines(networks: &[&str]) -> Bench {
    let server = Server::start(ZONE).await;
    let binding = binding(&server, networks);
    Bench::bound(server, ZONE, &binding)
}

fn binding(server: &Server, networks: &[&str]) -> Binding {
    let url = format!("http://{}", server.api_address());
    let lines = if networks.is_empty() { json!({}) } else { json!({ "CT": networks }) };
    Binding {
        settings: json!({ "url": url, "lines": lines }),
        ..Binding::at(&url, "powerdns", &[("api-key", server.key())])
    }
}

fn set(name: &str, rtype: &str, ttl: u32, contents: &[&str]) -> RecordSet {
    RecordSet { ttl, ..testing::set(name, rtype, contents) }
}

/// The answers that clients get.
fn served(bench: &Bench, name: &str, rtype: &str) -> Vec<String> {
    dig(bench.vendor.dns_address(), name, rtype)
}

/// The answers that clients in this network get, sorted.
fn told(bench: &Bench, subnet: &str, name: &str, rtype: &str) -> Vec<String> {
    dig_from(bench.vendor.dns_address(), subnet, name, rtype)
}

/// Sends a request to the server directly, without the provider.
fn api(server: &Server, method: Method, path: &str, body: Option<Value>) -> RawResponse {
    let request = RawRequest {
        method,
        url: format!("http://{}/api/v1/servers/localhost{path}", server.api_address()),
        headers: vec![("x-api-key".to_owned(), server.key().to_owned())],
        body: body.map_or_else(Vec::new, |body| body.to_string().into_bytes()),
    };
    TestHost::on_loopback().send(&request).unwrap()
}

#[tokio::test]
async fn record_set_is_created_updated_and_deleted() {
    let bench = bench().await;
    let first = set("www.example.com", "A", 60, &["192.0.2.1"]);
    let second = set("www.example.com", "A", 30, &["192.0.2.2", "192.0.2.3"]);

    assert_eq!(bench.apply(vec![create(first.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(served(&bench, "www.example.com", "A"), ["192.0.2.1"]);
    assert_eq!(bench.read(Some("www.example.com")), slice::from_ref(&first));
    assert_eq!(bench.apply(vec![create(first.clone())]), [Ok(Outcome::Already)]);

    assert_eq!(bench.apply(vec![update(first.clone(), second.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(served(&bench, "www.example.com", "A"), ["192.0.2.2", "192.0.2.3"]);
    assert_eq!(bench.apply(vec![delete(first)]), [Ok(Outcome::Stale)]);

    assert_eq!(bench.apply(vec![delete(second.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(served(&bench, "www.example.com", "A"), [""; 0]);
    assert_eq!(bench.apply(vec![delete(second)]), [Ok(Outcome::Already)]);
}

#[tokio::test]
async fn every_type_reads_back_as_normalize_says() {
    let bench = bench().await;
    let long = format!("\"{}\"", "x".repeat(600));
    let wanted = [
        set("a.example.com", "A", 60, &["192.0.2.1", "192.0.2.2"]),
        set("a.example.com", "AAAA", 60, &["2001:DB8:0:0::1"]),
        set(
            "b.example.com",
            "CAA",
            60,
            &["0 ISSUE \"letsencrypt.org\"", "128 iodef \"mailto:a@b.example\""],
        ),
        set("c.example.com", "CNAME", 60, &["Target.Example.NET."]),
        set("example.com", "MX", 60, &["10 Mail.example.com", "20 mail2.example.com."]),
        set("sub.example.com", "NS", 60, &["ns1.example.net"]),
        set("1.example.com", "PTR", 60, &["host.example.net"]),
        set("_s._tcp.example.com", "SRV", 60, &["1 2 443 host.example.com"]),
        set(
            "t.example.com",
            "TXT",
            60,
            &["\"v=spf1 -all\"", r#""q\"uo\\te; \195\169""#, "\"a\" \"b\"", &long],
        ),
        set("*.w.example.com", "A", 0, &["192.0.2.9"]),
        set("_under_score.example.com", "TXT", 60, &["\"\""]),
    ];
    let wanted = bench.normal(wanted.to_vec());
    assert_eq!(bench.normal(wanted.clone()), wanted);

    let results = bench.apply(wanted.iter().cloned().map(create).collect());
    assert_eq!(results, vec![Ok(Outcome::Applied); wanted.len()]);
    for set in &wanted {
        assert_same(Some(&bench.standing(set)), set);
    }
    let again = bench.apply(wanted.iter().cloned().map(create).collect());
    assert_eq!(again, vec![Ok(Outcome::Already); wanted.len()]);
}

#[tokio::test]
async fn one_bad_record_set_does_not_block_the_others() {
    let bench = bench().await;
    let alias = set("alias.example.com", "CNAME", 60, &["www.example.com"]);
    assert_eq!(bench.apply(vec![create(alias.clone())]), [Ok(Outcome::Applied)]);

    let results = bench.apply(vec![
        create(set("good.example.com", "A", 60, &["192.0.2.1"])),
        create(set("alias.example.com", "A", 60, &["192.0.2.2"])),
        create(set("wrong.example.com", "A", 60, &["not an address"])),
        create(set("fine.example.com", "A", 60, &["192.0.2.3"])),
    ]);
    assert_eq!(results[0], Ok(Outcome::Applied));
    assert!(
        matches!(&results[1], Err(Error::Conflict(text)) if text.contains("alias.example.com")),
        "{results:?}"
    );
    assert!(matches!(&results[2], Err(Error::Invalid(text)) if text.contains("not an address")));
    assert_eq!(results[3], Ok(Outcome::Applied));
    assert_eq!(served(&bench, "good.example.com", "A"), ["192.0.2.1"]);
    assert_eq!(served(&bench, "fine.example.com", "A"), ["192.0.2.3"]);
    assert_eq!(bench.read(Some("alias.example.com")), [alias]);
}

#[tokio::test]
async fn cname_is_replaced_atomically_even_beside_a_bad_change() {
    let bench = bench().await;
    let alias = set("a.example.com", "CNAME", 60, &["www.example.com"]);
    let other = set("b.example.com", "CNAME", 60, &["www.example.com"]);
    bench.apply(vec![create(alias.clone()), create(other)]);

    let results = bench.apply(vec![
        create(set("a.example.com", "A", 60, &["192.0.2.1"])),
        delete(alias),
        create(set("b.example.com", "A", 60, &["192.0.2.2"])),
    ]);
    assert_eq!(results[..2], [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert!(matches!(results[2], Err(Error::Conflict(_))));
    assert_eq!(served(&bench, "a.example.com", "A"), ["192.0.2.1"]);
}

#[tokio::test]
async fn cname_is_kept_if_its_replacement_is_refused() {
    let bench = bench().await;
    let alias = set("a.example.com", "CNAME", 60, &["www.example.com"]);
    bench.apply(vec![create(alias.clone())]);

    // PowerDNS refuses an IPv4-mapped IPv6 address.
    let changes =
        vec![create(set("a.example.com", "AAAA", 60, &["::ffff:192.0.2.1"])), delete(alias)];
    let results = bench.apply(changes);
    assert!(
        matches!(&results[0], Err(Error::Invalid(text)) if text.contains("Invalid IPv6 address")),
        "{results:?}"
    );
    assert!(matches!(&results[1], Err(Error::Conflict(text)) if text.contains("was kept")));
    assert_eq!(served(&bench, "a.example.com", "CNAME"), ["www.example.com."]);
}

#[tokio::test]
async fn a_disabled_value_is_kept_but_not_served() {
    let bench = bench().await;
    let on = set("www.example.com", "A", 60, &["192.0.2.1", "192.0.2.2"]);
    let mut off = on.clone();
    off.values[0].enabled = false;
    bench.apply(vec![create(on.clone())]);

    assert_eq!(bench.apply(vec![update(on, off.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(served(&bench, "www.example.com", "A"), ["192.0.2.2"]);
    assert!(portolan_plugin::sets::same(&bench.read(Some("www.example.com"))[0], &off));
}

#[tokio::test]
async fn our_comment_changes_and_others_stay() {
    let bench = bench().await;
    let path = format!("/zones/{ZONE}.");
    let rrset = json!({ "rrsets": [{
        "name": "www.example.com.", "type": "A", "ttl": 60, "changetype": "REPLACE",
        "records": [{ "content": "192.0.2.1", "disabled": false }],
        "comments": [{ "content": "ask ops first", "account": "admin" }],
    }]});
    assert_eq!(api(&bench.vendor, Method::Patch, &path, Some(rrset)).status, 204);

    let theirs = AttributeValue::Texts(vec!["admin: ask ops first".into()]);
    let plain =
        set("www.example.com", "A", 60, &["192.0.2.1"]).with_shared_attribute("comments", &theirs);
    assert_eq!(bench.read(Some("www.example.com")), slice::from_ref(&plain));
    let ours = RecordSet { comment: Some("site a".to_owned()), ..plain.clone() };
    let moved = set("www.example.com", "A", 60, &["192.0.2.2"]);
    assert_eq!(bench.apply(vec![update(plain, ours.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.read(Some("www.example.com")), slice::from_ref(&ours));
    assert_eq!(bench.apply(vec![update(ours, moved.clone())]), [Ok(Outcome::Applied)]);
    let moved = moved.with_shared_attribute("comments", &theirs);
    assert_eq!(bench.read(Some("www.example.com")), slice::from_ref(&moved));
    assert_eq!(bench.apply(vec![delete(moved.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.apply(vec![create(moved)]), [Ok(Outcome::Applied)]);

    let zone = api(&bench.vendor, Method::Get, &path, None);
    let zone = String::from_utf8(zone.body).unwrap();
    assert!(zone.contains("ask ops first") && !zone.contains("site a"), "{zone}");
}

#[tokio::test]
async fn comments_stay_while_the_addresses_of_a_name_differ_by_line() {
    const WWW: &str = "www.example.com";
    let bench = bench_with_lines(&["198.51.100.0/24"]).await;
    let theirs = AttributeValue::Texts(vec!["admin: ask ops first".into()]);
    let [home, spare, mut line] =
        ["192.0.2.1", "192.0.2.2", "192.0.2.3"].map(|it| set(WWW, "A", 60, &[it]));
    line.key.line = "CT".into();
    let home = home.with_shared_attribute("comments", &theirs);
    for (change, address) in [
        (create(home.clone()), "192.0.2.1"),
        (create(line.clone()), "192.0.2.1"),
        (update(home, spare), "192.0.2.2"),
        (delete(line), "192.0.2.2"),
    ] {
        assert_eq!(bench.apply(vec![change]), [Ok(Outcome::Applied)]);
        assert_eq!(served(&bench, WWW, "A"), [address]);
        for name in [Some(WWW), None] {
            let comments =
                bench.read(name).into_iter().filter_map(|it| it.shared_attribute("comments"));
            assert_eq!(Vec::from_iter(comments), slice::from_ref(&theirs), "{address} {name:?}");
        }
    }
}

#[tokio::test]
async fn secondary_zones_are_not_listed() {
    let bench = bench().await;
    let copied = json!({ "name": "copied.example.", "kind": "Slave", "masters": ["192.0.2.1"] });
    assert_eq!(api(&bench.vendor, Method::Post, "/zones", Some(copied)).status, 201);

    let page = bench.provider.zones(&bench.host, None).unwrap();
    let names: Vec<&str> = page.zones.iter().map(|zone| zone.name.as_str()).collect();
    assert_eq!(names, [ZONE]);
    assert_eq!(page.next, None);
    let lines = bench.provider.lines(&bench.host, ZONE).unwrap();
    assert_eq!(lines.len(), 1);
    assert_eq!(lines[0].code, "default");
}

#[tokio::test]
async fn any_number_of_changes_takes_one_read_and_one_write() {
    let bench = bench().await;
    let sets: Vec<RecordSet> =
        (1..=20).map(|n| set(&format!("n{n}.example.com"), "A", 60, &["192.0.2.1"])).collect();
    let results = bench.apply(sets.iter().cloned().map(create).collect());
    assert_eq!(results, vec![Ok(Outcome::Applied); 20]);
    assert_eq!(bench.host.requests().len(), 2);
    let all = bench.read(None);
    assert_eq!(all.iter().filter(|set| set.key.rtype == "A").count(), 20);
}

#[tokio::test]
async fn errors_of_the_account_or_zone_fail_the_whole_call() {
    let bench = bench().await;
    let change = || vec![create(set("www.example.com", "A", 60, &["192.0.2.1"]))];

    let wrong_key = TestHost::on_loopback().credential("api-key", "wrong");
    let result = bench.provider.apply(&wrong_key, ZONE, change());
    assert!(matches!(&result, Err(Error::Auth(text)) if text.contains("401")), "{result:?}");
    let no_key = TestHost::on_loopback();
    assert!(matches!(bench.provider.apply(&no_key, ZONE, change()), Err(Error::Denied(_))));

    let result = bench.provider.read(&bench.host, "example.org", None, None);
    assert!(
        matches!(&result, Err(Error::NotFound(text)) if text.contains("example.org")),
        "{result:?}"
    );

    let port = portolan_tests::Port::reserve();
    let url = format!("http://{}", port.address());
    let nobody: PowerDns = settings(&json!({ "url": url }).to_string()).unwrap();
    assert!(matches!(nobody.zones(&bench.host, None), Err(Error::Transient(_))));
}

#[tokio::test]
async fn a_lost_answer_leaves_the_outcome_unknown() {
    let bench = bench().await;
    let server = TestHost::on_loopback();
    let losing = TestHost::new(move |request| match (request.method, server.send(request)) {
        (Method::Patch, Ok(_)) => Err(SendError::Interrupted("cut".to_owned())),
        (_, reply) => reply,
    })
    .credential("api-key", bench.vendor.key());
    let wanted = set("www.example.com", "A", 60, &["192.0.2.1"]);

    let results = bench.apply_on(&losing, vec![create(wanted.clone())]);
    assert_eq!(results, [Err(Error::UnknownOutcome("cut".to_owned()))]);
    assert_eq!(bench.apply(vec![create(wanted)]), [Ok(Outcome::Already)]);
}

#[test]
fn settings_are_checked_without_the_server() {
    let bind = |text: &str| settings::<PowerDns>(text).err();
    assert_eq!(bind(r#"{"url": "http://127.0.0.1:8081/"}"#), None);
    assert!(matches!(bind(r#"{"url": "127.0.0.1:8081"}"#), Some(Error::Invalid(_))));
    assert!(
        matches!(bind(r#"{"url": "http://a/api/v1"}"#), Some(Error::Invalid(text)) if text.contains("leave out"))
    );
    assert!(
        matches!(bind(r#"{"url": "http://a", "uri": 1}"#), Some(Error::Invalid(text)) if text.contains("uri"))
    );
    assert!(matches!(bind("{}"), Some(Error::Invalid(text)) if text.contains("url")));
}

fn on(line: &str, set: RecordSet) -> RecordSet {
    let key = portolan_plugin::dns::RecordKey { line: line.to_owned(), ..set.key };
    RecordSet { key, ..set }
}

const TELECOM: &str = "198.51.100.0/24";
const ELSEWHERE: &str = "203.0.113.0/24";

#[tokio::test]
async fn lines_are_told_apart_by_the_clients_network() {
    let bench = bench_with_lines(&[TELECOM, "2001:db8:1::/48"]).await;
    let name = "www.example.com";
    let default = set(name, "A", 300, &["192.0.2.1", "192.0.2.2"]);
    let telecom = on("CT", set(name, "A", 60, &["192.0.2.9"]));
    let v6 = on("CT", set(name, "AAAA", 60, &["2001:db8::9"]));
    assert_eq!(bench.apply(vec![create(default.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(told(&bench, TELECOM, name, "A"), ["192.0.2.1", "192.0.2.2"]);

    let changes = vec![create(telecom.clone()), create(v6.clone())];
    assert_eq!(bench.apply(changes.clone()), vec![Ok(Outcome::Applied); 2]);
    assert_eq!(bench.apply(changes), vec![Ok(Outcome::Already); 2]);
    assert_eq!(told(&bench, TELECOM, name, "A"), ["192.0.2.9"]);
    assert_eq!(told(&bench, ELSEWHERE, name, "A"), ["192.0.2.1", "192.0.2.2"]);
    assert_eq!(told(&bench, "2001:db8:1::/64", name, "AAAA"), ["2001:db8::9"]);
    assert!(told(&bench, ELSEWHERE, name, "AAAA").is_empty());
    for wanted in [&default, &telecom, &v6] {
        assert_same(Some(&bench.standing(wanted)), wanted);
    }

    // One line changes, the others stay.
    let before = bench.standing(&default);
    let moved = set(name, "A", 300, &["192.0.2.3"]);
    assert_eq!(bench.apply(vec![update(before, moved)]), [Ok(Outcome::Applied)]);
    assert_eq!(told(&bench, TELECOM, name, "A"), ["192.0.2.9"]);
    assert_eq!(told(&bench, ELSEWHERE, name, "A"), ["192.0.2.3"]);

    // Once the last set on a line other than `default` is deleted, the name has a plain A record again instead of a Lua
    // record.
    let sets = bench.read(Some(name)).into_iter();
    let lines = sets.filter(|set| set.key.line == "CT").map(delete).collect();
    assert_eq!(bench.apply(lines), vec![Ok(Outcome::Applied); 2]);
    let kinds: Vec<_> = bench.vendor.record_sets().await.into_keys().collect();
    assert_eq!(kinds, [(name.to_owned(), "A".to_owned())]);
    assert_eq!(told(&bench, TELECOM, name, "A"), ["192.0.2.3"]);
}

#[tokio::test]
async fn new_networks_of_a_line_are_written() {
    let bench = bench_with_lines(&[ELSEWHERE]).await;
    let name = "www.example.com";
    let telecom = on("CT", set(name, "A", 60, &["192.0.2.9"]));
    bench.apply(vec![create(telecom.clone())]);
    assert!(told(&bench, TELECOM, name, "A").is_empty());

    let moved = binding(&bench.vendor, &[TELECOM]);
    let bench = bench.with(&moved);
    let stands = bench.standing(&telecom);
    assert!(!sets::same(&stands, &telecom), "it is not served as wanted");
    assert_eq!(bench.apply(vec![update(stands, telecom)]), [Ok(Outcome::Applied)]);
    assert_eq!(told(&bench, TELECOM, name, "A"), ["192.0.2.9"]);
}

#[tokio::test]
async fn foreign_lua_records_are_preserved() {
    let bench = bench_with_lines(&[TELECOM]).await;
    let name = "www.example.com";
    let theirs = r#"TXT ";return {'theirs'}""#;
    bench.vendor.replace(name, "LUA", 30, &[theirs]).await;
    let telecom = on("CT", set(name, "A", 60, &["192.0.2.9"]));
    assert_eq!(bench.apply(vec![create(telecom.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(told(&bench, TELECOM, name, "A"), ["192.0.2.9"]);
    assert_eq!(told(&bench, TELECOM, name, "TXT"), ["\"theirs\""]);
    let stands = bench.standing(&telecom);
    assert_eq!(bench.apply(vec![delete(stands)]), [Ok(Outcome::Applied)]);
    let left = bench.vendor.record_set(name, "LUA").await.unwrap();
    assert_eq!(left.values, [theirs]);

    let clash = "clash.example.com";
    let theirs = r#"A ";return {'192.0.2.7'}""#;
    bench.vendor.replace(clash, "LUA", 30, &[theirs]).await;
    let results = bench.apply(vec![create(on("CT", set(clash, "A", 60, &["192.0.2.9"])))]);
    assert!(
        matches!(&results[0], Err(Error::Conflict(text)) if text.contains("somebody else")),
        "{results:?}"
    );
}

#[tokio::test]
async fn unknown_line_or_unsupported_type_on_a_line_is_refused() {
    let bench = bench_with_lines(&[TELECOM]).await;
    let name = "www.example.com";
    let refused = |wanted: RecordSet| bench.normalize(wanted).unwrap_err();
    let unknown = refused(on("CU", set(name, "A", 60, &["192.0.2.9"])));
    assert!(matches!(unknown, Error::Invalid(text) if text.contains("name them in `lines`")));
    let text = refused(on("CT", set(name, "TXT", 60, &["\"a\""])));
    assert!(matches!(text, Error::Unsupported(text) if text.contains("only A and AAAA")));
}
