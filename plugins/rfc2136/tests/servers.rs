//! The provider against BIND and Knot on loopback.

#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests, in which it is allowed")]

use std::slice;

use portolan_plugin::{
    Provider,
    dns::{Change, Error, Features, Outcome, RecordKey, RecordSet},
    testing::{create, delete, set, update},
};
use portolan_rfc2136::Rfc2136;
use portolan_vendors::{Trouble, Vendor, When, bench::assert_same};

use crate::bench::{self, Bench, ZONE, shown};

/// Generates one test for each given function and each server: BIND, PowerDNS and Knot.
macro_rules! on_each_server {
    ($($story:ident),* $(,)?) => {
        mod bind {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $story() {
                super::$story(super::bench::bind().await);
            })*
        }
        mod powerdns {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $story() {
                super::$story(super::bench::powerdns().await);
            })*
        }
        mod knot {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $story() {
                super::$story(super::bench::knot().await);
            })*
        }
    };
}

on_each_server! {
    record_set_is_created_updated_and_deleted,
    every_type_reads_back_as_it_was_normalized,
    change_leaves_other_record_sets_alone,
    change_of_a_set_modified_by_others_is_stale,
    a_set_that_changes_after_it_was_read_is_never_overwritten,
    many_changes_are_sent_in_one_message,
    a_bad_change_does_not_block_the_others,
    a_large_zone_is_read_and_changed,
    cname_beside_other_records_is_a_conflict,
    a_cname_and_an_address_swap_places,
    wildcard_answer_is_not_read_as_a_record_of_the_name,
    delegation_and_glue_records_are_read,
    nameservers_of_the_zone_are_replaced,
    the_case_of_host_names_does_not_matter,
    zone_list_has_the_zones_of_the_server,
    wrong_key_is_reported,
    missing_zone_is_reported,
}

fn a(name: &str, contents: &[&str]) -> RecordSet {
    set(&format!("{name}.{ZONE}"), "A", contents)
}

fn record_set_is_created_updated_and_deleted(bench: Bench) {
    let (one, two) = (a("www", &["192.0.2.1"]), a("www", &["192.0.2.1", "192.0.2.2"]));
    let slow = RecordSet { ttl: 7_200, ..two.clone() };
    assert_eq!(bench.apply(vec![create(one.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(shown(&bench, "www"), ["600 A 192.0.2.1"]);
    assert_eq!(bench.apply(vec![create(one.clone())]), [Ok(Outcome::Already)]);
    assert_eq!(bench.apply(vec![create(two.clone())]), [Ok(Outcome::Stale)]);

    assert_eq!(bench.apply(vec![update(one.clone(), two.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(shown(&bench, "www"), ["600 A 192.0.2.1", "600 A 192.0.2.2"]);
    assert_eq!(bench.apply(vec![update(two.clone(), slow.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(shown(&bench, "www"), ["7200 A 192.0.2.1", "7200 A 192.0.2.2"]);
    assert_eq!(bench.apply(vec![update(two.clone(), slow.clone())]), [Ok(Outcome::Already)]);
    assert_eq!(bench.apply(vec![delete(one)]), [Ok(Outcome::Stale)]);
    assert_eq!(bench.apply(vec![delete(two)]), [Ok(Outcome::Stale)], "another TTL");

    assert_eq!(bench.apply(vec![delete(slow.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(shown(&bench, "www"), [""; 0]);
    assert_eq!(bench.apply(vec![delete(slow)]), [Ok(Outcome::Already)]);
}

fn every_type_reads_back_as_it_was_normalized(bench: Bench) {
    let long = format!("\"{}\"", "x".repeat(600));
    let name = |name: &str| match name {
        "@" => ZONE.to_owned(),
        name => format!("{name}.{ZONE}"),
    };
    for (owner, rtype, contents) in [
        ("@", "A", &["192.0.2.1", "192.0.2.2"][..]),
        ("@", "TXT", &["\"v=spf1 -all\""]),
        ("v6", "AAAA", &["2001:DB8::0:1", "::ffff:192.0.2.1"]),
        ("caa", "CAA", &["0 ISSUE ca.example", "128 iodef \"mailto:a@b.example\""]),
        ("alias", "CNAME", &["Target.example.net."]),
        ("mx", "MX", &["10 mail.example.net", "0 ."]),
        ("sub", "NS", &["ns1.example.net"]),
        ("1", "PTR", &["host.example.net"]),
        ("_sip._tcp", "SRV", &["1 2 443 host.example.net"]),
        ("text", "TXT", &[r#""a \"b\" \\ ; , \195\169" "" "second""#, &long]),
        ("*", "A", &["192.0.2.1"]),
        ("xn--fiq228c", "A", &["192.0.2.1"]),
    ] {
        let mut wanted = set(&name(owner), rtype, contents);
        wanted.ttl = u32::MAX;
        let normal = bench.normalize(wanted).unwrap();
        assert_eq!(normal.ttl, i32::MAX as u32);
        assert_eq!(bench.normalize(normal.clone()), Ok(normal.clone()));
        assert_eq!(bench.apply(vec![create(normal.clone())]), [Ok(Outcome::Applied)], "{rtype}");
        for read in [bench.read(Some(&normal.key.name)), bench.read(None)] {
            let stands = read.into_iter().find(|set| set.key == normal.key);
            assert_same(stands.as_ref(), &normal);
        }
        assert_eq!(bench.apply(vec![delete(normal)]), [Ok(Outcome::Applied)], "{rtype}");
    }
}

fn change_leaves_other_record_sets_alone(bench: Bench) {
    bench.vendor.nsupdate(
        "default",
        "update add www.example.com. 60 AAAA 2001:db8::1\n\
         update add www.example.com. 60 TXT \"mine\"\n\
         update add www.example.com. 60 SSHFP 1 1 0123456789abcdef0123456789abcdef01234567\n\
         update add www.sub.example.com. 60 A 192.0.2.7",
    );
    let others = bench.vendor.shown();
    let (old, new) = (a("www", &["192.0.2.1"]), a("www", &["192.0.2.2"]));
    let steps = [create(old.clone()), update(old, new.clone()), delete(new)];
    for change in steps {
        assert_eq!(bench.apply(vec![change]), [Ok(Outcome::Applied)]);
        let mut shown = bench.vendor.shown();
        shown.retain(|line| !line.contains(" A 192.0.2.1") && !line.contains(" A 192.0.2.2"));
        assert_eq!(shown, others);
    }
    let types: Vec<String> = bench.read(None).into_iter().map(|set| set.key.rtype).collect();
    assert!(types.contains(&"SSHFP".to_owned()) && !types.contains(&"SOA".to_owned()));
}

fn change_of_a_set_modified_by_others_is_stale(bench: Bench) {
    let (ours, wanted) = (a("www", &["192.0.2.1"]), a("www", &["192.0.2.2"]));
    bench.apply(vec![create(ours.clone())]);
    bench.vendor.nsupdate("default", "update add www.example.com. 600 A 192.0.2.99");
    assert_eq!(bench.apply(vec![update(ours.clone(), wanted)]), [Ok(Outcome::Stale)]);
    assert_eq!(bench.apply(vec![delete(ours)]), [Ok(Outcome::Stale)]);
    assert_eq!(shown(&bench, "www"), ["600 A 192.0.2.1", "600 A 192.0.2.99"]);
}

/// Applies `changes` while simulating a concurrent writer. That writer sends `updates` after the provider has read the
/// zone, just before the provider's first update.
fn apply_with_slip(
    bench: &Bench,
    updates: &str,
    changes: Vec<Change>,
) -> Vec<Result<Outcome, Error>> {
    let slip_in = || bench.vendor.nsupdate("default", updates);
    let host = bench.before(When::Writes, 0, slip_in);
    bench.apply_on(&host, changes)
}

/// Checks that `apply` does not overwrite a set that another writer changes between its read and its update. The test
/// host injects the change at exactly that moment.
fn a_set_that_changes_after_it_was_read_is_never_overwritten(bench: Bench) {
    let (ours, wanted) = (a("www", &["192.0.2.1"]), a("www", &["192.0.2.2"]));
    let other = a("new", &["192.0.2.1"]);
    bench.apply(vec![create(ours.clone())]);
    let slips_in = "update add www.example.com. 600 A 192.0.2.99\n\
                    update add new.example.com. 600 A 192.0.2.99";
    let changes = vec![update(ours, wanted), create(other), create(a("good", &["192.0.2.1"]))];
    let results = apply_with_slip(&bench, slips_in, changes);
    assert_eq!(results, [Ok(Outcome::Stale), Ok(Outcome::Stale), Ok(Outcome::Applied)]);
    assert_eq!(shown(&bench, "www"), ["600 A 192.0.2.1", "600 A 192.0.2.99"]);
    assert_eq!(shown(&bench, "new"), ["600 A 192.0.2.99"]);

    // It is no conflict if the other writer wrote the same records.
    let same = "update add same.example.com. 600 A 192.0.2.1";
    let results = apply_with_slip(&bench, same, vec![create(a("same", &["192.0.2.1"]))]);
    assert_eq!(results, [Ok(Outcome::Already)]);
}

fn many_changes_are_sent_in_one_message(bench: Bench) {
    let serial = || -> u32 {
        let records = bench.vendor.records("default");
        let soa = records.iter().find(|record| record.rtype == "SOA").unwrap();
        soa.content.split(' ').nth(2).unwrap().parse().unwrap()
    };
    let before = serial();
    let changes = (0..50).map(|number| create(a(&format!("many-{number}"), &["192.0.2.1"])));
    let results = bench.apply(changes.collect());
    assert_eq!(results, vec![Ok(Outcome::Applied); 50]);
    assert_eq!(bench.writes(0).len(), 1);
    assert_eq!(serial(), before + 1);
}

fn a_bad_change_does_not_block_the_others(bench: Bench) {
    bench.apply(vec![create(set("alias.example.com", "CNAME", &["target.example.net"]))]);
    let mut changes: Vec<_> =
        (0..20).map(|number| create(a(&format!("good-{number}"), &["192.0.2.1"]))).collect();
    changes.insert(7, create(a("alias", &["192.0.2.1"])));
    changes.insert(9, create(set("www.example.org", "A", &["192.0.2.1"])));
    let mut results = bench.apply(changes);
    assert!(matches!(results.remove(9), Err(Error::Invalid(_))));
    let clash = results.remove(7);
    assert!(
        matches!(&clash, Err(Error::Conflict(text)) if text.contains("alias.example.com is a CNAME")),
        "{clash:?}"
    );
    assert_eq!(results, vec![Ok(Outcome::Applied); 20]);
    assert!(bench.writes(0).len() <= 12, "in halves, not one by one: {}", bench.writes(0).len());
}

fn a_large_zone_is_read_and_changed(bench: Bench) {
    let names: Vec<String> = (0..1_050).map(|number| format!("large-{number:04}")).collect();
    let text = format!("\"{}\"", "t".repeat(200));
    let sets: Vec<RecordSet> =
        names.iter().map(|name| set(&format!("{name}.{ZONE}"), "TXT", &[&text])).collect();
    for sets in sets.chunks(350) {
        let results = bench.apply(sets.iter().cloned().map(create).collect());
        assert!(results.iter().all(|result| *result == Ok(Outcome::Applied)));
    }
    let read = bench.read(None);
    let large: Vec<&RecordSet> =
        read.iter().filter(|set| set.key.name.starts_with("large-")).collect();
    assert_eq!(large.len(), 1_050, "of several messages");
    let results = bench.apply(sets.into_iter().map(delete).collect());
    assert!(results.iter().all(|result| *result == Ok(Outcome::Applied)));
}

fn cname_beside_other_records_is_a_conflict(bench: Bench) {
    let alias = |name: &str| set(&format!("{name}.{ZONE}"), "CNAME", &["target.example.net"]);
    bench.vendor.nsupdate(
        "default",
        "update add host.example.com. 60 SSHFP 1 1 0123456789abcdef0123456789abcdef01234567\n\
         update add plain.example.com. 60 A 192.0.2.1",
    );
    for name in ["host", "plain"] {
        let [Err(Error::Conflict(text))] = &bench.apply(vec![create(alias(name))])[..] else {
            panic!("a CNAME stands at {name}")
        };
        assert!(text.contains("has other records"), "{text}");
    }
    assert_eq!(bench.apply(vec![create(alias("alias"))]), [Ok(Outcome::Applied)]);
    let [Err(Error::Conflict(_))] = &bench.apply(vec![create(a("alias", &["192.0.2.1"]))])[..]
    else {
        panic!("an address stands beside a CNAME")
    };
    let at_the_zone = bench.normalize(set(ZONE, "CNAME", &["target.example.net"]));
    assert!(matches!(at_the_zone, Err(Error::Invalid(_))));
}

fn a_cname_and_an_address_swap_places(bench: Bench) {
    let alias = set("www.example.com", "CNAME", &["target.example.net"]);
    let address = RecordSet { ttl: 60, ..a("www", &["192.0.2.1"]) };
    bench.apply(vec![create(alias.clone())]);
    let swapped = bench.apply(vec![create(address.clone()), delete(alias.clone())]);
    assert_eq!(swapped, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert_eq!(shown(&bench, "www"), ["60 A 192.0.2.1"]);
    let swapped = bench.apply(vec![delete(address.clone()), create(alias.clone())]);
    assert_eq!(swapped, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert_eq!(shown(&bench, "www"), ["600 CNAME target.example.net"]);
    assert_eq!(bench.writes(0).len(), 3);

    // If another record at the name blocks the CNAME, the address is not deleted, because the name would be left
    // without one.
    bench.apply(vec![delete(alias.clone()), create(address.clone())]);
    bench.vendor.nsupdate(
        "default",
        "update add www.example.com. 60 SSHFP 1 1 0123456789abcdef0123456789abcdef01234567",
    );
    let kept = bench.apply(vec![delete(address), create(alias)]);
    assert!(kept.iter().all(|result| matches!(result, Err(Error::Conflict(_)))), "{kept:?}");
    assert!(shown(&bench, "www").contains(&"60 A 192.0.2.1".to_owned()));
}

fn wildcard_answer_is_not_read_as_a_record_of_the_name(bench: Bench) {
    let everyone = a("*", &["192.0.2.1"]);
    bench.apply(vec![create(everyone.clone())]);
    assert_eq!(bench.read(Some("www.example.com")), []);
    assert_eq!(bench.read(Some("*.example.com")), [everyone]);
    let ours = a("www", &["192.0.2.1"]);
    assert_eq!(bench.apply(vec![create(ours.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.read(Some("www.example.com")), slice::from_ref(&ours));
    assert_eq!(bench.apply(vec![delete(ours.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.apply(vec![delete(ours)]), [Ok(Outcome::Already)]);
}

fn delegation_and_glue_records_are_read(bench: Bench) {
    let delegation = set("sub.example.com", "NS", &["ns.sub.example.com"]);
    let glue = a("ns.sub", &["192.0.2.1"]);
    let made = bench.apply(vec![create(delegation.clone()), create(glue.clone())]);
    assert_eq!(made, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert_eq!(bench.read(Some("sub.example.com")), slice::from_ref(&delegation));
    assert_eq!(bench.read(Some("ns.sub.example.com")), slice::from_ref(&glue));
    let gone = bench.apply(vec![delete(glue), delete(delegation)]);
    assert_eq!(gone, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
}

fn nameservers_of_the_zone_are_replaced(bench: Bench) {
    let stands = || bench.read(Some(ZONE)).into_iter().find(|set| set.key.rtype == "NS").unwrap();
    let old = stands();
    assert_eq!((old.ttl, old.values.len()), (3_600, 1));
    for wanted in [
        RecordSet { ttl: 900, ..old.clone() },
        set(ZONE, "NS", &["ns1.example.com", "ns2.example.net"]),
        set(ZONE, "NS", &["ns3.example.net"]),
    ] {
        assert_eq!(bench.apply(vec![update(stands(), wanted.clone())]), [Ok(Outcome::Applied)]);
        assert_same(Some(&stands()), &wanted);
    }
    let [Err(Error::Invalid(text))] = &bench.apply(vec![delete(stands())])[..] else {
        panic!("a zone without nameservers")
    };
    assert!(text.contains("a zone always has nameservers"), "{text}");
}

fn the_case_of_host_names_does_not_matter(bench: Bench) {
    bench.vendor.nsupdate("default", "update add Mixed.example.com. 600 MX 10 Mail.Example.NET.");
    let old = set("mixed.example.com", "MX", &["10 mail.example.net"]);
    let new = set("mixed.example.com", "MX", &["10 mail.example.net", "20 other.example.net"]);
    assert_eq!(bench.read(Some("mixed.example.com")), slice::from_ref(&old));
    assert_eq!(bench.apply(vec![update(old, new.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.apply(vec![delete(new)]), [Ok(Outcome::Applied)]);
}

fn zone_list_has_the_zones_of_the_server(bench: Bench) {
    let zones = |bench: &Bench| {
        let page = bench.provider.zones(&bench.host, None).unwrap();
        page.zones.into_iter().map(|zone| zone.name).collect::<Vec<_>>()
    };
    assert_eq!(zones(&bench), [ZONE, "example.org"]);
}

fn wrong_key_is_reported(bench: Bench) {
    keys_are_told(bench, ["`default-key`", "`nobody`"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn tsig_errors_of_the_server_are_passed_on() {
    for bench in [bench::bind().await, bench::knot().await] {
        let unknown = "BADKEY: the server does not know the key `nobody`";
        keys_are_told(bench, ["BADSIG", unknown]);
    }
}

/// Checks the authentication errors of the DNS server. The error for a wrong TSIG secret must contain `of_secret`. The
/// error for an unknown key name must contain `of_name`.
fn keys_are_told(bench: Bench, [of_secret, of_name]: [&str; 2]) {
    let binding = bench.vendor.wrong_binding();
    let wrong = bench.with(&binding);
    let Err(Error::Auth(text)) = wrong.provider.read(&wrong.host, ZONE, None, None) else {
        panic!("a wrong secret is taken")
    };
    assert!(text.contains(of_secret), "{text}");
    let changed = wrong.provider.apply(&wrong.host, ZONE, vec![create(a("www", &["192.0.2.1"]))]);
    assert!(matches!(changed, Err(Error::Auth(_))), "{changed:?}");

    let mut other = wrong.vendor.binding();
    other.settings["key-name"] = "nobody".into();
    let other = wrong.with(&other);
    let Err(Error::Auth(text)) = other.provider.read(&other.host, ZONE, None, None) else {
        panic!("an unknown key is taken")
    };
    assert!(text.contains(of_name), "{text}");
}

fn missing_zone_is_reported(bench: Bench) {
    let read = bench.provider.read(&bench.host, "example.net", None, None);
    assert!(matches!(read, Err(Error::NotFound(_))), "{read:?}");
    let change = create(set("www.example.net", "A", &["192.0.2.1"]));
    let made = bench.provider.apply(&bench.host, "example.net", vec![change]);
    assert!(matches!(made, Err(Error::NotFound(_) | Error::Auth(_))), "{made:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn change_refused_by_the_update_policy_does_not_block_others() {
    let bench = bench::bind().await;
    let mut changes: Vec<_> =
        (0..10).map(|number| create(a(&format!("free-{number}"), &["192.0.2.1"]))).collect();
    changes.insert(3, create(set(bench.vendor.locked(), "A", &["192.0.2.1"])));
    let mut results = bench.apply(changes);
    let refused = results.remove(3);
    assert!(
        matches!(&refused, Err(Error::Invalid(text)) if text.contains("its policy")),
        "{refused:?}"
    );
    assert_eq!(results, vec![Ok(Outcome::Applied); 10]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_is_a_line() {
    let bench = bench::bind().await;
    let lines = bench.provider.lines(&bench.host, ZONE).unwrap();
    let codes: Vec<&str> = lines.iter().map(|line| line.code.as_str()).collect();
    assert_eq!(codes, ["default", "CT"]);

    let on = |line: &str, address: &str| {
        let mut set = a("www", &[address]);
        set.key.line = line.to_owned();
        set
    };
    let changes = vec![create(on("CT", "192.0.2.2")), create(on("default", "192.0.2.1"))];
    assert_eq!(bench.apply(changes), [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    let asked_from =
        |client: [u8; 4]| bench.vendor.answers_to(client.into(), "www.example.com", "A");
    assert_eq!(asked_from([127, 0, 0, 2]), ["192.0.2.2"]);
    assert_eq!(asked_from([127, 0, 0, 1]), ["192.0.2.1"]);
    assert_eq!(
        bench.read(Some("www.example.com")),
        [on("default", "192.0.2.1"), on("CT", "192.0.2.2")]
    );

    let moved = update(on("CT", "192.0.2.2"), on("CT", "192.0.2.3"));
    assert_eq!(bench.apply(vec![moved]), [Ok(Outcome::Applied)]);
    assert_eq!(asked_from([127, 0, 0, 2]), ["192.0.2.3"]);
    assert_eq!(asked_from([127, 0, 0, 1]), ["192.0.2.1"], "another line is left alone");

    let nowhere = bench.normalize(on("CU", "192.0.2.1"));
    assert!(
        matches!(&nowhere, Err(Error::Invalid(text)) if text.contains("line `CU`")),
        "{nowhere:?}"
    );
    let key = RecordKey { line: "CU".to_owned(), ..on("CT", "192.0.2.3").key };
    let mut gone = delete(on("CT", "192.0.2.3"));
    gone.key = key;
    assert!(matches!(bench.apply(vec![gone])[..], [Err(Error::Invalid(_))]));
}

/// A view whose key is wrong does not affect the others.
#[tokio::test(flavor = "multi_thread")]
async fn failing_view_does_not_affect_other_views() {
    let bench = bench::bind().await;
    let binding = bench.vendor.binding().with_credential("tsig-key-CT", "d3Jvbmc=");
    let bench = bench.with(&binding);
    let mut on_ct = a("www", &["192.0.2.2"]);
    on_ct.key.line = "CT".to_owned();
    let results = bench.apply(vec![create(on_ct), create(a("www", &["192.0.2.1"]))]);
    assert!(matches!(results[..], [Err(Error::Auth(_)), Ok(Outcome::Applied)]), "{results:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn capabilities_include_lines_only_with_several_views() {
    let caps = Rfc2136::describe();
    assert!(caps.record_types.contains(&"TXT".to_owned()));
    assert_eq!(caps.settle_ms, 0);
    for (bench, has_lines) in [(bench::bind().await, true), (bench::knot().await, false)] {
        let caps = bench.provider.caps();
        let lines = caps.features & Features::LINES;
        assert_eq!(lines == Features::LINES, has_lines);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unreachable_server_gives_a_transient_error() {
    let bench = bench::knot().await;
    let mut binding = bench.vendor.binding();
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    binding.settings["server"] = closed.to_string().into();
    let bench = bench.with(&binding);
    let made = bench.provider.apply(&bench.host, ZONE, vec![create(a("www", &["192.0.2.1"]))]);
    assert!(matches!(made, Err(Error::Transient(_))), "{made:?}");
    assert_eq!(bench.writes(0), [""; 0]);
    assert!(!bench.vendor.trouble(When::Any, Trouble::Throttled(None)));
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_by_bind_checks_is_not_an_auth_error() {
    let bench = bench::bind().await;
    let locked = bench.vendor.locked().trim_end_matches(".example.com");
    for name in ["under_score", locked] {
        let refused = bench.apply(vec![create(a(name, &["192.0.2.1"]))]);
        let [Err(Error::Invalid(text))] = refused.as_slice() else { panic!("{name}: {refused:?}") };
        assert!(text.contains("its own checks"), "{text}");
    }
    let made = bench.apply(vec![create(a("www", &["192.0.2.1"]))]);
    assert_eq!(made, [Ok(Outcome::Applied)]);
}
