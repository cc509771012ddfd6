//! Tests successful changes against a stub of the service.

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    dns::{Error, Outcome, RecordSet},
    sets::same,
    testing::{create, delete, set, update},
};
use portolan_vendors::{
    HetznerRrSet,
    bench::{address, www},
};

use crate::bench::{ZONE, bench, commented, records, writes};

fn with_ttl(ttl: u32, set: RecordSet) -> RecordSet {
    RecordSet { ttl, ..set }
}

#[tokio::test(flavor = "multi_thread")]
async fn record_set_is_created_updated_and_deleted() {
    let bench = bench().await;
    let first = www(&["192.0.2.1"]);
    assert_eq!(bench.apply(vec![create(first.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.apply(vec![create(first.clone())]), [Ok(Outcome::Already)]);
    let read = bench.only("www.example.com");
    assert!(same(&read, &first), "{read:?}");
    assert_eq!(bench.vendor.rrset("www", "A").unwrap().ttl, Some(600));

    let since = bench.now();
    let second = www(&["192.0.2.2", "192.0.2.3"]);
    let updated = bench.apply(vec![update(first.clone(), second.clone())]);
    assert_eq!(updated, [Ok(Outcome::Applied)]);
    assert_eq!(writes(&bench, since), ["POST /www/A/actions/set_records"]);
    assert_eq!(records(&bench.vendor, "www", "A"), ["192.0.2.2", "192.0.2.3"]);

    assert_eq!(bench.apply(vec![delete(first.clone())]), [Ok(Outcome::Stale)]);
    let other = www(&["192.0.2.9"]);
    assert_eq!(bench.apply(vec![update(first, other)]), [Ok(Outcome::Stale)]);
    assert_eq!(bench.apply(vec![delete(second.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.apply(vec![delete(second)]), [Ok(Outcome::Already)]);
    assert_eq!(bench.read(Some("www.example.com")), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn contents_are_written_before_the_ttl_and_only_if_changed() {
    let bench = bench().await;
    let old = www(&["192.0.2.1"]);
    bench.apply(vec![create(old.clone())]);

    let both = with_ttl(60, www(&["192.0.2.2"]));
    let since = bench.now();
    assert_eq!(bench.apply(vec![update(old, both.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(
        writes(&bench, since),
        ["POST /www/A/actions/set_records", "POST /www/A/actions/change_ttl"]
    );
    assert!(same(&bench.only("www.example.com"), &both));

    let slower = with_ttl(7_200, both.clone());
    let since = bench.now();
    assert_eq!(bench.apply(vec![update(both, slower.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(writes(&bench, since), ["POST /www/A/actions/change_ttl"]);
    assert!(same(&bench.only("www.example.com"), &slower));
}

#[tokio::test(flavor = "multi_thread")]
async fn set_without_a_ttl_keeps_using_the_zone_ttl() {
    let bench = bench().await;
    bench.vendor.insert(HetznerRrSet::new("www", "A", &["192.0.2.1"]));
    let standing = bench.only("www.example.com");
    assert_eq!(standing.ttl, 3_600);

    let moved = with_ttl(3_600, www(&["192.0.2.2"]));
    assert_eq!(bench.apply(vec![update(standing, moved)]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.vendor.rrset("www", "A").unwrap().ttl, None);
    assert_eq!(records(&bench.vendor, "www", "A"), ["192.0.2.2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn comments_and_labels_are_preserved() {
    let bench = bench().await;
    let mut rrset = commented("www", "A", &[("192.0.2.1", "rack 1"), ("192.0.2.2", "")]);
    rrset.labels.insert("team".to_owned(), "ops".to_owned());
    bench.vendor.insert(rrset);

    let standing = bench.only("www.example.com");
    assert!(standing.comment.is_none() && standing.shared_attribute("comment").is_some());
    let added = with_ttl(3_600, www(&["192.0.2.3", "192.0.2.1"]));
    assert_eq!(bench.apply(vec![update(standing, added.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(records(&bench.vendor, "www", "A"), ["192.0.2.3", "192.0.2.1 (rack 1)"]);

    // A new address takes over the comment of the one that it replaces.
    let moved = with_ttl(60, www(&["192.0.2.3", "192.0.2.4"]));
    assert_eq!(bench.apply(vec![update(added, moved)]), [Ok(Outcome::Applied)]);
    assert_eq!(records(&bench.vendor, "www", "A"), ["192.0.2.3", "192.0.2.4 (rack 1)"]);
    let labels = bench.vendor.rrset("www", "A").unwrap().labels;
    assert_eq!(labels["team"], "ops");
}

#[tokio::test(flavor = "multi_thread")]
async fn labels_can_change_alone_and_invalid_labels_are_refused() {
    let bench = bench().await;
    bench.vendor.insert(commented("www", "A", &[("192.0.2.1", "rack 1")]));
    let label = |entries: &str| {
        let labels = AttributeValue::Texts(entries.split(',').map(str::to_owned).collect());
        let wanted = with_ttl(3_600, www(&["192.0.2.1"])).with_shared_attribute("labels", &labels);
        bench.apply(vec![update(bench.only("www.example.com"), wanted)]).remove(0)
    };
    assert_eq!(label("live,team=web"), Ok(Outcome::Applied));
    for wrong in ["team=", "team=a,team=b"] {
        assert!(matches!(label(wrong), Err(Error::Invalid(_))), "{wrong}");
    }
    let labels = bench.vendor.rrset("www", "A").unwrap().labels;
    assert_eq!([&labels["live"], &labels["team"]], ["", "web"]);
    assert_eq!(records(&bench.vendor, "www", "A"), ["192.0.2.1 (rack 1)"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_type_reads_back_as_normalize_says() {
    let bench = bench().await;
    let long = format!("\"{}\"", "x".repeat(600));
    let standing = bench.holds(vec![
        set("a.example.com", "A", &["192.0.2.1", "192.0.2.2"]),
        set("a.example.com", "AAAA", &["2001:DB8:0:0::1"]),
        set(
            "b.example.com",
            "CAA",
            &["0 ISSUE \"ca.example\"", "128 iodef \"mailto:a@b.example\""],
        ),
        set("c.example.com", "CNAME", &["Target.Example.NET."]),
        set("example.com", "MX", &["10 Mail.example.com", "20 mail2.example.com.", "0 ."]),
        set("sub.example.com", "NS", &["ns1.example.net"]),
        set("1.example.com", "PTR", &["host.example.net"]),
        set("_s._tcp.example.com", "SRV", &["1 2 443 host.example.com"]),
        set(
            "t.example.com",
            "TXT",
            &["\"v=spf1 -all\"", r#""q\"uo\\te; \195\169""#, "\"a\" \"b\"", "\"\"", &long],
        ),
        address("*.w.example.com", "192.0.2.9"),
        address("example.com", "192.0.2.9"),
        set("xn--bcher-kva.example.com", "CNAME", &["xn--fiqs8s.example.net"]),
    ]);
    for set in standing {
        assert!(same(&bench.standing(&set), &set), "{set:?}");
    }
    assert_eq!(records(&bench.vendor, "@", "MX")[0], "10 mail.example.com.");
}

#[tokio::test(flavor = "multi_thread")]
async fn unsupported_sets_are_refused_without_a_request() {
    let bench = bench().await;
    let address = || www(&["192.0.2.1"]);
    assert_eq!(bench.normalize(with_ttl(1, address())).unwrap().ttl, 60);
    assert_eq!(bench.normalize(with_ttl(u32::MAX, address())).unwrap().ttl, 2_147_483_647);
    let mut comment = address();
    comment.comment = Some("a".to_owned());
    let mut line = address();
    line.key.line = "CT".to_owned();
    let off = www(&["-192.0.2.1"]);
    let other = set("www.example.com", "SSHFP", &["1 1 00"]);
    for refused in [comment, line, off, other] {
        assert!(matches!(bench.normalize(refused), Err(Error::Unsupported(_))));
    }
    let plain = set("www.example.com", "TXT", &["v=spf1 -all"]);
    assert!(
        matches!(bench.normalize(plain), Err(Error::Invalid(text)) if text.contains("quotation"))
    );
    assert_eq!(bench.now(), 0, "nothing is asked of the service for it");
}

#[tokio::test(flavor = "multi_thread")]
async fn other_names_and_types_stay_untouched() {
    let bench = bench().await;
    for (name, rtype, value) in [
        ("www", "TXT", "\"a\""),
        ("www", "AAAA", "2001:db8::1"),
        ("www", "HTTPS", "1 . alpn=h2"),
        ("a.www", "A", "192.0.2.8"),
        ("awww", "A", "192.0.2.8"),
    ] {
        bench.vendor.insert(commented(name, rtype, &[(value, "others'")]));
    }
    let before = bench.vendor.rrsets(ZONE);
    let ours = www(&["192.0.2.1"]);
    bench.apply(vec![create(ours.clone())]);
    let types: Vec<String> =
        bench.read(Some("www.example.com")).into_iter().map(|set| set.key.rtype).collect();
    assert_eq!(types, ["A", "AAAA", "HTTPS", "TXT"]);
    bench.apply(vec![delete(ours)]);
    assert_eq!(bench.vendor.rrsets(ZONE), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_change_does_not_block_the_others() {
    let bench = bench().await;
    bench.vendor.insert(commented("alias", "CNAME", &[("web.example.net.", "")]));
    let results = bench.apply(vec![
        create(address("good.example.com", "192.0.2.1")),
        create(address("alias.example.com", "192.0.2.2")),
        create(address("wrong.example.com", "not an address")),
        create(address("fine.example.com", "192.0.2.3")),
    ]);
    assert_eq!(results[0], Ok(Outcome::Applied));
    assert!(
        matches!(&results[1], Err(Error::Conflict(text)) if text.contains("CNAME under this name")),
        "{results:?}"
    );
    assert!(matches!(&results[2], Err(Error::Invalid(text)) if text.contains("not an address")));
    assert_eq!(results[3], Ok(Outcome::Applied));
    assert_eq!(bench.vendor.rrset("alias", "A"), None);
    assert!(bench.vendor.rrset("fine", "A").is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn cname_and_other_sets_replace_each_other_in_one_call() {
    let bench = bench().await;
    let alias = set("www.example.com", "CNAME", &["web.example.net"]);
    let address = www(&["192.0.2.1"]);
    let text = set("www.example.com", "TXT", &["\"a\""]);
    bench.apply(vec![create(alias.clone())]);
    let there =
        bench.apply(vec![create(address.clone()), create(text.clone()), delete(alias.clone())]);
    assert_eq!(there, vec![Ok(Outcome::Applied); 3]);
    let back = bench.apply(vec![create(alias), delete(address), delete(text)]);
    assert_eq!(back, vec![Ok(Outcome::Applied); 3]);
    assert_eq!(records(&bench.vendor, "www", "CNAME"), ["web.example.net."]);
}

#[tokio::test(flavor = "multi_thread")]
async fn set_is_kept_if_its_replacement_cannot_be_written() {
    let bench = bench().await;
    let alias = set("www.example.com", "CNAME", &["web.example.net"]);
    bench.apply(vec![create(alias.clone())]);
    let wrong = create(www(&["not an address"]));
    let results = bench.apply(vec![wrong, delete(alias.clone())]);
    assert!(matches!(&results[1], Err(Error::Conflict(text)) if text.contains("was kept")));
    assert!(same(&bench.only("www.example.com"), &alias));

    let address = address("a.example.com", "192.0.2.1");
    let text = set("a.example.com", "TXT", &["\"a\""]);
    bench.apply(vec![create(address.clone()), create(text.clone())]);
    bench.vendor.edit("a", "TXT", |rrset| rrset.protected = true);
    let alias = create(set("a.example.com", "CNAME", &["web.example.net"]));
    let results = bench.apply(vec![delete(address), delete(text), alias]);
    let conflict = |result: &Result<Outcome, Error>| matches!(result, Err(Error::Conflict(_)));
    assert!(results.iter().all(conflict), "{results:?}");
    assert_eq!(records(&bench.vendor, "a", "A"), ["192.0.2.1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_protected_set_is_left_alone_and_the_operator_told() {
    let bench = bench().await;
    let old = www(&["192.0.2.1"]);
    let new = www(&["192.0.2.2"]);
    bench.apply(vec![create(old.clone())]);
    bench.vendor.edit("www", "A", |rrset| rrset.protected = true);
    let since = bench.now();
    for change in [update(old.clone(), new), delete(old.clone())] {
        let results = bench.apply(vec![change]);
        assert!(
            matches!(&results[0], Err(Error::Conflict(text)) if text.contains("Hetzner Console")),
            "{results:?}"
        );
    }
    assert_eq!(writes(&bench, since), [""; 0]);
    assert_eq!(bench.apply(vec![create(old)]), [Ok(Outcome::Already)]);
}
