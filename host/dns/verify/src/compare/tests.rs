use portolan_dns::fixtures::{key, set};

use super::*;
use crate::addresses::AddressSets;
use crate::servers::Endpoint;

const BJ: &str = "192.0.2.1";
const SH: &str = "192.0.2.2";
const DEAD: &str = "192.0.2.9";

fn sets(lines: &[(&str, &[&str])], is_proxied: bool) -> AddressSets {
    let mut sets = AddressSets::default();
    for (line, addresses) in lines {
        let set = set(&format!("www A {line}"), addresses);
        sets.add(&set.key, &set.data.values, is_proxied);
    }
    sets
}

/// Builds the expected answers for `www`: the ISP line `default` points to the site `bj`, and `CT` to `sh`. The desired
/// records and the provider's records agree.
fn in_sync() -> Expected {
    let desired = sets(&[("default", &[BJ]), ("CT", &[SH])], false);
    Expected {
        name: key("www A").name,
        services: vec![],
        at_provider: Some(desired.clone()),
        desired,
        provider_fails: false,
    }
}

/// Builds the report for a client of the line CT that gets these addresses.
fn ct_gets(expected: &Expected, got: &[&str], is_certain: bool, echoes_subnet: bool) -> NameReport {
    let server = Server {
        name: "ns1".into(),
        endpoint: Endpoint::Member(1),
        is_delegated: true,
        clients: [].into(),
    };
    let asked = Exchange {
        server: &server,
        family: Family::Ipv4,
        line: LineCode::parse("CT").unwrap(),
        client: Client { subnet: "203.0.113.0/24".parse().ok(), is_certain },
        reply: Ok(Reply::Addresses {
            addresses: got.iter().map(|it| it.parse().unwrap()).collect(),
            echoes_subnet,
        }),
    };
    compare(expected, &Servers::default(), &[asked])
}

#[test]
fn another_lines_answer_is_wrong_only_if_the_server_must_know_the_line() {
    for (got, is_certain, echoes, verdict) in [
        (&[SH][..], true, true, Verdict::Right),
        (&[BJ], true, true, Verdict::Wrong),
        (&[BJ], true, false, Verdict::NotVerified),
        (&[BJ], false, true, Verdict::Right),
        (&[DEAD], false, false, Verdict::Wrong),
        (&[SH, DEAD], false, true, Verdict::Wrong),
        (&[], false, true, Verdict::Wrong),
    ] {
        let report = ct_gets(&in_sync(), got, is_certain, echoes);
        assert_eq!(report.verdict, verdict, "{got:?} {is_certain} {echoes}");
    }
}

#[test]
fn line_without_records_must_get_those_of_its_enclosing_line() {
    let mut expected = in_sync();
    expected.desired = sets(&[("default", &[BJ]), ("internal", &[SH])], false);
    expected.at_provider = Some(expected.desired.clone());
    let [own, nested] = ["internal", "country-CN"].map(|it| LineCode::parse(it).unwrap());
    expected.rename_lines(&[(own, nested)].into());
    let comparison = Comparison { expected: &expected, notes: Vec::new() };
    for (line, address) in [("CT-gd", SH), ("country-JP", BJ)] {
        let target = comparison.target(Family::Ipv4, &LineCode::parse(line).unwrap());
        assert_eq!(first_addresses(&target.unwrap().addresses), address);
    }
}

#[test]
fn the_reason_says_who_gets_what_and_where_to_look() {
    let reason = |expected: &Expected| ct_gets(expected, &[DEAD], true, true).reason.unwrap();
    let mut expected = in_sync();
    let what = "A queries on the line CT get 192.0.2.9 instead of 192.0.2.2: ";
    assert!(reason(&expected).starts_with(what));
    assert!(reason(&expected).contains("registrar"));
    expected.at_provider = Some(sets(&[("default", &[BJ]), ("CT", &[DEAD])], false));
    assert_eq!(reason(&expected), format!("{what}{}", not_stored()));
}

#[test]
fn a_server_may_pick_among_weights_and_a_proxy_has_its_own_addresses() {
    let verdict = |expected: &Expected, got: &[&str]| ct_gets(expected, got, true, true).verdict;
    let mut expected = in_sync();
    expected.desired = sets(&[("CT", &[BJ, SH])], false);
    expected.at_provider = Some(expected.desired.clone());
    assert_eq!(verdict(&expected, &[SH]), Verdict::Wrong);

    let mut weighted = set("www A CT", &[BJ, SH]);
    weighted.data.values[0].weight = Some(3);
    expected.desired = AddressSets::default();
    expected.desired.add(&weighted.key, &weighted.data.values, false);
    assert_eq!(verdict(&expected, &[SH]), Verdict::Right);
    assert_eq!(verdict(&expected, &[DEAD]), Verdict::Wrong);

    expected.at_provider = Some(sets(&[("CT", &[BJ, SH])], true));
    assert_eq!(verdict(&expected, &[DEAD]), Verdict::Right);
    assert_eq!(verdict(&expected, &[]), Verdict::Wrong);
}

#[test]
fn unmanaged_set_on_another_line_is_reported_as_not_verified() {
    let mut expected = in_sync();
    expected.desired = sets(&[("default", &[BJ])], false);
    let report = ct_gets(&expected, &[SH], true, true);
    assert_eq!(report.verdict, Verdict::NotVerified);
    assert!(report.reason.unwrap().contains("no check watches it"));
}

#[test]
fn an_own_set_that_could_not_be_deleted_is_a_wrong_answer() {
    let mut expected = in_sync();
    expected.desired = sets(&[("default", &[BJ])], false);
    expected.at_provider.as_mut().unwrap().mark_leftover(&key("www A CT"));
    let report = ct_gets(&expected, &[SH], true, true);
    assert_eq!(report.verdict, Verdict::Wrong);
    assert!(report.reason.unwrap().contains("CT get 192.0.2.2: the provider does not have"));
}

#[test]
fn unmanaged_set_of_the_other_family_is_reported() {
    let (mut expected, old) = (in_sync(), set("www AAAA", &["2001:db8::dead"]));
    let stored = expected.at_provider.as_mut().unwrap();
    stored.add(&old.key, &old.data.values, false);
    let reason = ct_gets(&expected, &[SH], true, true).reason.unwrap();
    assert!(reason.starts_with("AAAA queries on the line default get 2001:db8::dead"));
}

#[test]
fn a_view_without_the_name_is_wrong() {
    let views = |lines: &[&str]| Servers {
        views: lines.iter().map(|it| LineCode::parse(it).unwrap()).collect(),
        ..Servers::default()
    };
    let verdict = compare(&in_sync(), &views(&["CT"]), &[]).verdict;
    assert_eq!(verdict, Verdict::Right);
    let reason = compare(&in_sync(), &views(&["CT", "CU"]), &[]).reason;
    assert!(reason.unwrap().contains("on the line CU get no address"));

    let (mut expected, alias) = (in_sync(), set("www CNAME CU", &["cdn.example.net"]));
    let stored = expected.at_provider.as_mut().unwrap();
    stored.add(&alias.key, &alias.data.values, false);
    let verdict = compare(&expected, &views(&["CU"]), &[]).verdict;
    assert_eq!(verdict, Verdict::NotVerified);
}

#[test]
fn a_line_with_a_desired_cname_must_not_get_addresses() {
    let mut expected = in_sync();
    let cname = set("www CNAME CT", &["edge.cdn.test"]);
    expected.desired = sets(&[("default", &[BJ])], false);
    expected.desired.add(&cname.key, &cname.data.values, false);
    let what = "A queries on the line CT get 192.0.2.2 instead of a CNAME to edge.cdn.test";
    let reason = ct_gets(&expected, &[SH], true, true).reason;
    assert_eq!(reason.unwrap(), format!("{what}: {}", not_stored()));
    assert_eq!(ct_gets(&expected, &[], true, true).verdict, Verdict::Wrong);
}

#[test]
fn a_family_is_still_asked_after_its_records_are_deleted() {
    let (mut before, mut after, mut later) = (in_sync(), in_sync(), in_sync());
    let gone = set("www AAAA CT", &["2001:db8::9"]);
    let stored = before.at_provider.as_mut().unwrap();
    stored.add(&gone.key, &gone.data.values, false);
    let question = (Family::Ipv6, gone.key.line);
    assert!(!lines(&later, &Servers::default()).contains(&question));
    after.remember_deleted(&before);
    later.remember_deleted(&after);
    assert!(lines(&later, &Servers::default()).contains(&question));
}
