//! Tests the provider's writes against a stub of the service, which verifies signatures itself.

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::{
    dns::{Error, Outcome, RecordSet},
    sets::same,
    testing::{create, delete, update},
};
use portolan_vendors::{
    HuaweiSet,
    bench::{address, set, www},
};

use crate::bench::{ZONE, bench};

const CREATE: &str = "POST /v2.1/zones/{id}/recordsets";
const UPDATE: &str = "PUT /v2.1/zones/{id}/recordsets/{id}";
const UPDATE_SEVERAL: &str = "PUT /v2.1/zones/{id}/recordsets";
const ENABLE: &str = "PUT /v2.1/recordsets/{id}/statuses/set";
const DELETE: &str = "DELETE /v2.1/zones/{id}/recordsets/{id}";

#[tokio::test(flavor = "multi_thread")]
async fn record_set_is_created_updated_and_deleted_on_its_own_line() {
    let bench = bench().await;
    let everyone = address("www.example.com", "192.0.2.1");
    let telecom = set("www.example.com", "A", "CT", &["192.0.2.2"]);
    let six = set("www.example.com", "AAAA", "default", &["2001:db8::1"]);
    let results = bench.apply(vec![create(everyone.clone()), create(telecom.clone()), create(six)]);
    assert_eq!(results, vec![Ok(Outcome::Applied); 3]);
    let lines: Vec<String> = bench.vendor.sets().into_iter().map(|set| set.line).collect();
    assert_eq!(lines, ["default_view", "Dianxin", "default_view"]);

    let before = bench.standing(&telecom);
    assert!(same(&before, &telecom));
    assert_eq!(bench.apply(vec![create(telecom.clone())]), [Ok(Outcome::Already)]);

    let mut moved = set("www.example.com", "A", "CT", &["192.0.2.3", "192.0.2.4"]);
    moved.ttl = 900;
    let since = bench.now();
    assert_eq!(bench.apply(vec![update(before.clone(), moved.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.writes(since), [UPDATE]);
    let sets = bench.vendor.sets();
    assert_eq!((sets[1].line.as_str(), sets[1].ttl), ("Dianxin", 900));
    assert_eq!(sets[1].records, ["192.0.2.3", "192.0.2.4"]);
    assert_eq!(sets[0].records, ["192.0.2.1"], "the other line is untouched");
    assert_eq!(sets[2].records, ["2001:db8::1"], "so is the other type");

    assert_eq!(bench.apply(vec![delete(before)]), [Ok(Outcome::Stale)]);
    let standing = bench.standing(&moved);
    let since = bench.now();
    assert_eq!(bench.apply(vec![delete(standing.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.writes(since), [DELETE]);
    assert_eq!(bench.apply(vec![delete(standing)]), [Ok(Outcome::Already)]);
    assert_eq!(bench.read(Some("www.example.com")).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn ttl_change_alone_is_written_in_place() {
    let bench = bench().await;
    bench.apply(vec![create(address("www.example.com", "192.0.2.1"))]);
    let before = bench.only("www.example.com");
    let after = RecordSet { ttl: 60, ..before.clone() };
    assert_eq!(bench.apply(vec![update(before, after.clone())]), [Ok(Outcome::Applied)]);
    assert!(same(&bench.only("www.example.com"), &after));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_type_reads_back_as_normalize_says() {
    let bench = bench().await;
    let long = format!("\"{}\"", "x".repeat(300));
    bench.holds(vec![
        set(ZONE, "A", "default", &["192.0.2.1", "192.0.2.2"]),
        set("a.example.com", "AAAA", "Dianxin_Hainan", &["2001:DB8::0:1"]),
        set("c.example.com", "CNAME", "OverSea", &["Target.Example.NET."]),
        set(ZONE, "MX", "default", &["10 mail.example.com", "20 b.example.net."]),
        set(ZONE, "CAA", "default", &["0 issue \"letsencrypt.org\""]),
        set("sub.example.com", "NS", "default", &["ns1.example.net"]),
        set("_s._tcp.example.com", "SRV", "CMCC", &["1 2 443 host.example.com"]),
        set("t.example.com", "TXT", "default", &["\"v=spf1 -all\"", "\"a\" \"+ ~*%20;\"", &long]),
        set("*.w.example.com", "A", "CNEdu", &["192.0.2.3"]),
        set("xn--fiqs8s.example.com", "A", "CU", &["192.0.2.4"]),
        set("i.example.com", "CNAME", "default", &["xn--fiqs8s.example.net"]),
    ]);
}

#[tokio::test(flavor = "multi_thread")]
async fn normalize_clamps_ttls_and_refuses_what_cannot_be_held() {
    let bench = bench().await;
    for (given, kept) in [(0, 1), (60, 60), (u32::MAX, 2_147_483_647)] {
        let given = RecordSet { ttl: given, ..address("www.example.com", "192.0.2.1") };
        assert_eq!(bench.normalize(given).unwrap().ttl, kept);
    }
    for refused in [
        set("t.example.com", "TXT", "default", &[r#""a \"b\"""#]),
        set("t.example.com", "TXT", "default", &["\"é\""]),
        set("t.example.com", "TXT", "default", &["\"\""]),
        www(&["-192.0.2.1"]),
        set("www.example.com", "PTR", "default", &["a.example.net"]),
    ] {
        let answer = bench.normalize(refused);
        assert!(matches!(answer, Err(Error::Unsupported(_))), "{answer:?}");
    }
    let many: Vec<String> = (0..51).map(|n| format!("192.0.2.{n}")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    let answer = bench.normalize(set("www.example.com", "A", "default", &many));
    assert!(matches!(answer, Err(Error::Invalid(text)) if text.contains("50")));
    assert_eq!(bench.now(), 0, "none of it needs the service");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_set_that_is_created_again_has_its_tags() {
    let bench = bench().await;
    let tags = vec![("team".to_owned(), "web".to_owned()), ("live".to_owned(), String::new())];
    bench.vendor.insert(HuaweiSet {
        tags: tags.clone(),
        ..HuaweiSet::new("www.example.com", "A", &["192.0.2.1"])
    });
    let standing = bench.only("www.example.com");
    let ops = AttributeValue::Texts(vec!["team=ops".to_owned(), "live=".to_owned()]);
    let other = RecordSet { attributes: Vec::new(), ..standing.clone() }
        .with_shared_attribute("tags", &ops);
    assert!(matches!(
        bench.apply(vec![update(standing.clone(), other)])[..],
        [Err(Error::Unsupported(_))]
    ));
    assert_eq!(bench.apply(vec![delete(standing.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.apply(vec![create(standing)]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.vendor.sets()[0].tags, tags);
}

#[tokio::test(flavor = "multi_thread")]
async fn updates_are_batched_and_keep_unmanaged_attributes() {
    let bench = bench().await;
    for (line, weight) in [("default_view", 7), ("Dianxin", 0), ("Abroad", 1)] {
        bench.vendor.insert(HuaweiSet {
            line: line.to_owned(),
            weight: Some(weight),
            description: format!("rack {weight}"),
            tags: vec![("team".to_owned(), "web".to_owned())],
            ..HuaweiSet::new("www.example.com", "A", &["192.0.2.1"])
        });
    }
    let standing = bench.read(Some("www.example.com"));
    assert_eq!(standing.len(), 3);
    assert!(
        standing.iter().all(|set| set
            .shared_attribute("remark")
            .unwrap()
            .into_text()
            .contains("rack"))
    );
    let changes = standing.into_iter().map(|before| {
        let mut after = before.clone();
        after.values[0].content = "192.0.2.9".to_owned();
        after.ttl = 120;
        update(before, after)
    });
    let since = bench.now();
    assert_eq!(bench.apply(changes.collect()), vec![Ok(Outcome::Applied); 3]);
    assert_eq!(bench.writes(since), [UPDATE_SEVERAL]);
    assert_eq!(bench.reads(since), 2, "the zone, and one name");
    for (set, weight) in bench.vendor.sets().iter().zip([7, 0, 1]) {
        assert_eq!((set.ttl, set.weight), (120, Some(weight)));
        assert_eq!(set.records, ["192.0.2.9"]);
        assert_eq!(set.description, format!("rack {weight}"));
        assert_eq!(set.tags.len(), 1);
    }

    // A single update uses the single-set call, which must keep the attributes too.
    let before = bench.read(Some("www.example.com")).remove(0);
    let mut after = before.clone();
    after.values[0].content = "192.0.2.10".to_owned();
    assert_eq!(bench.apply(vec![update(before, after)]), [Ok(Outcome::Applied)]);
    for (set, weight) in bench.vendor.sets().iter().zip([7, 0, 1]) {
        assert_eq!(set.weight, Some(weight));
        assert_eq!(set.description, format!("rack {weight}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_update_does_not_block_the_others() {
    let bench = bench().await;
    for n in 0..3 {
        bench.apply(vec![create(address(&format!("n{n}.example.com"), "192.0.2.1"))]);
    }
    let before: Vec<RecordSet> = (0..3).map(|n| bench.only(&format!("n{n}.example.com"))).collect();
    // Mark one record set as system-owned in the mock DNS service. The service then refuses to write it, although it
    // looks normal when read.
    let id = before[1].handle.clone();
    bench.vendor.edit(&id, |set| set.system = true);
    let changes = before.into_iter().map(|before| {
        let mut after = before.clone();
        after.values[0].content = "192.0.2.2".to_owned();
        update(before, after)
    });
    let since = bench.now();
    let results = bench.apply(changes.collect());
    assert_eq!(bench.writes(since), [UPDATE_SEVERAL, UPDATE, UPDATE, UPDATE]);
    assert_eq!(results[0], Ok(Outcome::Applied));
    assert!(
        matches!(&results[1], Err(Error::Unsupported(text)) if text.contains("DNS.0318")),
        "{results:?}"
    );
    assert_eq!(results[2], Ok(Outcome::Applied));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_change_does_not_block_the_others() {
    let bench = bench().await;
    let alias = HuaweiSet::new("alias.example.com", "CNAME", &["www.example.com."]);
    bench.vendor.insert(alias);
    let results = bench.apply(vec![
        create(address("good.example.com", "192.0.2.1")),
        create(address("alias.example.com", "192.0.2.2")),
        create(address("wrong.example.com", "nonsense")),
        create(set("t.example.com", "TXT", "default", &[r#""\255""#])),
        create(set("l.example.com", "A", "Nowhere", &["192.0.2.1"])),
        create(address("fine.example.com", "192.0.2.3")),
    ]);
    assert_eq!(results[0], Ok(Outcome::Applied));
    assert!(matches!(&results[1], Err(Error::Conflict(text)) if text.contains("DNS.0312")));
    assert!(matches!(&results[2], Err(Error::Invalid(text)) if text.contains("nonsense")));
    assert!(matches!(&results[3], Err(Error::Unsupported(text)) if text.contains("backslash")));
    assert!(matches!(&results[4], Err(Error::Invalid(text)) if text.contains("DNS.0806")));
    assert_eq!(results[5], Ok(Outcome::Applied));
}

#[tokio::test(flavor = "multi_thread")]
async fn disabled_set_reads_as_disabled_and_is_enabled_when_desired() {
    let bench = bench().await;
    let paused = HuaweiSet {
        status: "DISABLE".to_owned(),
        ttl: 600,
        ..HuaweiSet::new("www.example.com", "A", &["192.0.2.1"])
    };
    bench.vendor.insert(paused);
    let before = bench.only("www.example.com");
    assert!(!before.values[0].enabled);
    let after = address("www.example.com", "192.0.2.1");
    let since = bench.now();
    assert_eq!(bench.apply(vec![update(before, after.clone())]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.writes(since), [ENABLE]);
    assert!(same(&bench.only("www.example.com"), &after));
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_set_gets_its_new_values_before_it_is_enabled() {
    let bench = bench().await;
    let paused = HuaweiSet {
        status: "DISABLE".to_owned(),
        ..HuaweiSet::new("www.example.com", "A", &["192.0.2.1"])
    };
    bench.vendor.insert(paused);
    let before = bench.only("www.example.com");
    let after = address("www.example.com", "192.0.2.2");
    // Make the stub slow, so that it is still processing the new values when the request to enable the set arrives.
    bench.vendor.changes_take(2);
    let results = bench.apply(vec![update(before, after.clone())]);
    assert!(
        matches!(&results[0], Err(Error::UnknownOutcome(text))
            if text.contains("after 1 of 2 steps") && text.contains("DNS.0314")),
        "{results:?}"
    );
    let standing = bench.only("www.example.com");
    assert_eq!(standing.values[0].content, "192.0.2.2");
    assert!(!standing.values[0].enabled);
    assert_eq!(bench.apply(vec![update(standing, after.clone())]), [Ok(Outcome::Applied)]);
    assert!(same(&bench.only("www.example.com"), &after));
}

#[tokio::test(flavor = "multi_thread")]
async fn aliases_and_weighted_sets_are_restricted_and_not_changed() {
    let bench = bench().await;
    for (address, weight) in [("192.0.2.1", 80), ("192.0.2.2", 20)] {
        bench.vendor.insert(HuaweiSet {
            weight: Some(weight),
            ..HuaweiSet::new("www.example.com", "A", &[address])
        });
    }
    bench.vendor.insert(HuaweiSet {
        alias: Some("cdn.example.net.".to_owned()),
        ..HuaweiSet::new("cdn.example.com", "A", &["192.0.2.7"])
    });
    let stood = bench.vendor.sets();
    let since = bench.now();
    for name in ["www.example.com", "cdn.example.com"] {
        let read = bench.read(Some(name));
        assert!(
            !read.is_empty() && read.iter().all(|it| it.facts.restriction.is_some()),
            "{read:?}"
        );
        let wanted = address(name, "192.0.2.3");
        for change in [create(wanted.clone()), delete(wanted)] {
            let results = bench.apply(vec![change]);
            assert!(
                matches!(&results[0], Err(Error::Conflict(text)) if text.contains(name)),
                "{results:?}"
            );
        }
    }
    assert_eq!(bench.writes(since), [""; 0]);
    assert_eq!(bench.vendor.sets(), stood);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_set_is_left_alone() {
    let bench = bench().await;
    bench.vendor.insert(HuaweiSet {
        status: "FREEZE".to_owned(),
        ..HuaweiSet::new("www.example.com", "A", &["192.0.2.1"])
    });
    let before = bench.only("www.example.com");
    let since = bench.now();
    let results = bench.apply(vec![update(before, address("www.example.com", "192.0.2.2"))]);
    assert!(matches!(&results[0], Err(Error::Conflict(text)) if text.contains("frozen")));
    assert_eq!(bench.writes(since), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sets_that_the_service_made_cannot_be_deleted() {
    let bench = bench().await;
    let servers = bench.only(ZONE);
    assert_eq!(servers.key.rtype, "NS");
    let results = bench.apply(vec![delete(servers)]);
    assert!(matches!(&results[0], Err(Error::Unsupported(text)) if text.contains("DNS.0317")));
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_set_is_read_but_cannot_be_written_yet() {
    let bench = bench().await;
    bench.vendor.changes_take(6);
    bench.apply(vec![create(address("www.example.com", "192.0.2.1"))]);
    let before = bench.only("www.example.com");
    assert!(before.values[0].enabled, "what is being created stands");
    let after = address("www.example.com", "192.0.2.2");
    let results = bench.apply(vec![update(before.clone(), after.clone())]);
    assert!(
        matches!(&results[0], Err(Error::Transient(text)) if text.contains("DNS.0314")),
        "{results:?}"
    );
    assert_eq!(bench.apply(vec![update(before, after)]), [Ok(Outcome::Applied)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn set_being_deleted_is_not_read_but_blocks_its_recreation() {
    let bench = bench().await;
    bench.apply(vec![create(address("www.example.com", "192.0.2.1"))]);
    let before = bench.only("www.example.com");
    bench.vendor.changes_take(30);
    assert_eq!(bench.apply(vec![delete(before)]), [Ok(Outcome::Applied)]);
    assert_eq!(bench.read(Some("www.example.com")), []);
    let again = address("www.example.com", "192.0.2.2");
    let since = bench.now();
    let results = bench.apply(vec![create(again.clone())]);
    assert!(
        matches!(&results[0], Err(Error::Transient(text)) if text.contains("being deleted")),
        "{results:?}"
    );
    assert_eq!(bench.writes(since), [CREATE]);
    for _ in 0..10 {
        assert_eq!(bench.read(Some("www.example.com")), []);
    }
    assert_eq!(bench.apply(vec![create(again)]), [Ok(Outcome::Applied)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn creation_waits_until_the_replaced_set_is_deleted() {
    let bench = bench().await;
    let alias = HuaweiSet::new("www.example.com", "CNAME", &["www.example.net."]);
    bench.vendor.insert(alias);
    let alias = bench.only("www.example.com");
    let wanted = address("www.example.com", "192.0.2.1");
    bench.vendor.changes_take(5);
    let since = bench.now();
    let results = bench.apply(vec![create(wanted.clone()), delete(alias)]);
    assert_eq!(results, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert_eq!(bench.writes(since), [DELETE, CREATE, CREATE]);
    assert!(same(&bench.only("www.example.com"), &wanted));
}

#[tokio::test(flavor = "multi_thread")]
async fn cname_is_replaced_by_an_address_in_one_apply() {
    let bench = bench().await;
    let alias = HuaweiSet::new("www.example.com", "CNAME", &["www.example.net."]);
    bench.vendor.insert(alias);
    let alias = bench.only("www.example.com");
    let wanted = address("www.example.com", "192.0.2.1");
    let since = bench.now();
    let results = bench.apply(vec![create(wanted.clone()), delete(alias)]);
    assert_eq!(results, [Ok(Outcome::Applied), Ok(Outcome::Applied)]);
    assert_eq!(bench.writes(since), [DELETE, CREATE]);
    assert!(same(&bench.only("www.example.com"), &wanted));
}

#[tokio::test(flavor = "multi_thread")]
async fn same_values_under_another_id_make_the_change_stale() {
    let bench = bench().await;
    bench.apply(vec![create(address("www.example.com", "192.0.2.1"))]);
    let before = bench.only("www.example.com");
    bench.vendor.remove(&before.handle);
    bench.apply(vec![create(address("www.example.com", "192.0.2.1"))]);
    assert_eq!(
        bench.apply(vec![update(before, address("www.example.com", "192.0.2.2"))]),
        [Ok(Outcome::Stale)]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_exact_name_is_read() {
    let bench = bench().await;
    for name in ["www.example.com", "a.www.example.com", "awww.example.com"] {
        bench.vendor.insert(HuaweiSet::new(name, "A", &["192.0.2.1"]));
    }
    bench.vendor.insert(HuaweiSet {
        zone: "example.net".to_owned(),
        ..HuaweiSet::new("www.example.net", "A", &["192.0.2.1"])
    });
    assert_eq!(bench.only("www.example.com").key.name, "www.example.com");
    let names: Vec<String> = bench.read(None).into_iter().map(|s| s.key.name).collect();
    assert_eq!(names, ["a.www.example.com", "awww.example.com", ZONE, "www.example.com"]);
}
