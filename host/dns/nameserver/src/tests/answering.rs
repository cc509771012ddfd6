use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{Name, RecordType};
use portolan_dns::LineCode;

use super::fixtures::{add_zone, shown};
use crate::answer::{Answer, Kind, Question, answer};
use crate::catalog::Catalog;

fn catalog() -> Catalog {
    let mut catalog = Catalog::default();
    let sets = [
        "@ A 192.0.2.1",
        "@ MX 10 mail",
        "mail A 192.0.2.25",
        "ns A 192.0.2.54",
        "www A 192.0.2.80",
        "www A@CT 192.0.2.81",
        "www TXT all",
        "ct A@CT 192.0.2.82",
        "alias CNAME www.example.com",
        "out CNAME www.example.net",
        "chain CNAME alias.example.com",
        "lost CNAME nowhere.example.com",
        "loop CNAME pool.example.com",
        "pool CNAME loop.example.com",
        "below CNAME www.sub.example.com",
        "tochild CNAME www.child.example.com",
        "a.b.c TXT deep",
        "*.wild A 192.0.2.7",
        "x.wild TXT x",
        "deep.ent.wild TXT y",
        "sub NS ns.sub.example.com ns.example.net",
        "ns.sub A 192.0.2.53",
        "ns.sub AAAA 2001:db8::53",
        "hidden.sub A 192.0.2.99",
        "w A 1*192.0.2.1 3*192.0.2.2",
        "zero A 0*192.0.2.1 0*192.0.2.2",
        "off A !192.0.2.1",
        "half A !192.0.2.1 192.0.2.2",
        "mixed A 192.0.2.10",
        "mixed CNAME@CT www.example.com",
        "mixed2 CNAME www.example.com",
        "mixed2 A@CT 192.0.2.11",
    ];
    add_zone(&mut catalog, "example.com", &sets);
    add_zone(&mut catalog, "child.example.com", &["www A 192.0.2.120"]);
    catalog
}

#[test]
fn a_record_on_the_chinese_name_of_a_line_answers_that_line() {
    let mut catalog = Catalog::default();
    add_zone(&mut catalog, "example.com", &["www A 192.0.2.1", "www A@联通 192.0.2.2"]);
    for (line, address) in [("CU", "192.0.2.2"), ("CT", "192.0.2.1")] {
        let answer = ask(&catalog, "www.example.com.", RecordType::A, line, 0);
        assert_eq!(answer.answers[0].data.to_string(), address);
    }
}

fn ask(catalog: &Catalog, name: &str, rtype: RecordType, line: &str, dice: u64) -> Answer {
    let name = Name::from_ascii(name).unwrap();
    let line = LineCode::parse(line).unwrap();
    let question = Question { name: &name, rtype, line: &line, dice };
    answer(catalog, &question)
}

const SOA: &str =
    "example.com. 60 SOA ns.example.com. hostmaster.example.com. 7 3600 600 1209600 60";

/// Asks a question such as `www.example.com A`, or `www.example.com A@CT` for a line, and checks the answer.
fn check(catalog: &Catalog, question: &str, rcode: ResponseCode, answers: &[&str], soa: bool) {
    let (name, rtype) = question.split_once(' ').unwrap();
    let (rtype, line) = rtype.split_once('@').unwrap_or((rtype, "default"));
    let got = ask(catalog, name, rtype.parse().unwrap(), line, 0);
    assert_eq!(got.rcode, rcode, "{question}");
    assert_eq!(shown(&got.answers), answers, "{question}");
    let authorities: &[&str] = if soa { &[SOA] } else { &[] };
    assert_eq!(shown(&got.authorities), authorities, "{question}");
    assert!(got.authoritative && got.additionals.is_empty(), "{question}");
}

#[test]
fn existing_records_are_answered() {
    let catalog = catalog();
    let soa = SOA.replacen(" 60 ", " 3600 ", 1);
    let cases: [(&str, &[&str]); 17] = [
        ("example.com. A", &["example.com. 300 A 192.0.2.1"]),
        ("example.com. SOA", &[&soa]),
        ("example.com. NS", &["example.com. 3600 NS ns.example.com."]),
        ("example.com. MX", &["example.com. 300 MX 10 mail."]),
        ("www.example.com. A", &["www.example.com. 300 A 192.0.2.80"]),
        // The answer repeats the name in the client's spelling.
        ("WwW.eXample.com. A", &["WwW.eXample.com. 300 A 192.0.2.80"]),
        // A wildcard record answers for subdomains at any depth, and for a query of the literal name with `*`.
        ("q.wild.example.com. A", &["q.wild.example.com. 300 A 192.0.2.7"]),
        ("q.r.wild.example.com. A", &["q.r.wild.example.com. 300 A 192.0.2.7"]),
        ("*.wild.example.com. A", &["*.wild.example.com. 300 A 192.0.2.7"]),
        // CNAMEs are followed within the zone, but not in a loop.
        (
            "chain.example.com. A",
            &[
                "chain.example.com. 300 CNAME alias.example.com.",
                "alias.example.com. 300 CNAME www.example.com.",
                "www.example.com. 300 A 192.0.2.80",
            ],
        ),
        ("chain.example.com. CNAME", &["chain.example.com. 300 CNAME alias.example.com."]),
        ("out.example.com. A", &["out.example.com. 300 CNAME www.example.net."]),
        ("half.example.com. A", &["half.example.com. 300 A 192.0.2.2"]),
        // A query of type ANY is answered with only one of the name's record sets.
        ("example.com. ANY", &[&soa]),
        ("www.example.com. ANY", &["www.example.com. 300 A 192.0.2.80"]),
        ("alias.example.com. ANY", &["alias.example.com. 300 CNAME www.example.com."]),
        // The child zone is served here too, so it answers for its own names.
        ("www.child.example.com. A", &["www.child.example.com. 300 A 192.0.2.120"]),
    ];
    for (question, answers) in cases {
        check(&catalog, question, ResponseCode::NoError, answers, false);
    }
}

#[test]
fn missing_name_or_type_is_denied_with_the_soa() {
    let catalog = catalog();
    let none: [(&str, ResponseCode); 12] = [
        ("example.com. TXT", ResponseCode::NoError),
        ("www.example.com. AAAA", ResponseCode::NoError),
        ("no.example.com. A", ResponseCode::NXDomain),
        ("no.www.example.com. A", ResponseCode::NXDomain),
        // A name without records still exists if a name below it has records (an empty non-terminal). So it gets no
        // NXDOMAIN.
        ("c.example.com. A", ResponseCode::NoError),
        ("b.c.example.com. A", ResponseCode::NoError),
        ("x.c.example.com. A", ResponseCode::NXDomain),
        // A wildcard matches only names that do not exist, and only for its own types.
        ("x.wild.example.com. A", ResponseCode::NoError),
        ("ent.wild.example.com. A", ResponseCode::NoError),
        ("q.ent.wild.example.com. A", ResponseCode::NXDomain),
        ("q.wild.example.com. TXT", ResponseCode::NoError),
        // A name whose values are all disabled does not exist.
        ("off.example.com. A", ResponseCode::NXDomain),
    ];
    for (question, rcode) in none {
        check(&catalog, question, rcode, &[], true);
    }
    // The last name of a CNAME chain determines the response code (RFC 6604).
    check(
        &catalog,
        "lost.example.com. A",
        ResponseCode::NXDomain,
        &["lost.example.com. 300 CNAME nowhere.example.com."],
        true,
    );
}

#[test]
fn clients_own_line_takes_precedence_over_default() {
    let catalog = catalog();
    let cases: [(&str, &[&str], bool); 12] = [
        ("www.example.com. A@CT", &["www.example.com. 300 A 192.0.2.81"], false),
        ("www.example.com. A@CU", &["www.example.com. 300 A 192.0.2.80"], false),
        ("www.example.com. TXT@CT", &["www.example.com. 300 TXT all"], false),
        (
            "alias.example.com. A@CT",
            &["alias.example.com. 300 CNAME www.example.com.", "www.example.com. 300 A 192.0.2.81"],
            false,
        ),
        ("ct.example.com. A@CT", &["ct.example.com. 300 A 192.0.2.82"], false),
        // The name exists, but has no records for clients on ISP lines other than CT.
        ("ct.example.com. A", &[], true),
        ("ct.example.com. A@CU", &[], true),
        // If a name has a CNAME on one ISP line and other records on another, a client gets either the CNAME or the
        // other records, never both.
        ("mixed.example.com. A", &["mixed.example.com. 300 A 192.0.2.10"], false),
        (
            "mixed.example.com. A@CT",
            &["mixed.example.com. 300 CNAME www.example.com.", "www.example.com. 300 A 192.0.2.81"],
            false,
        ),
        ("mixed2.example.com. A@CT", &["mixed2.example.com. 300 A 192.0.2.11"], false),
        ("mixed2.example.com. TXT@CT", &[], true),
        (
            "mixed2.example.com. TXT@CU",
            &["mixed2.example.com. 300 CNAME www.example.com.", "www.example.com. 300 TXT all"],
            false,
        ),
    ];
    for (question, answers, soa) in cases {
        check(&catalog, question, ResponseCode::NoError, answers, soa);
    }
    let differs = |name: &str| ask(&catalog, name, RecordType::A, "CU", 0).differs_by_line;
    assert!(differs("www.example.com.") && differs("ct.example.com."));
    assert!(differs("alias.example.com."), "what it leads to does");
    assert!(!differs("mail.example.com.") && !differs("no.example.com."));
}

#[test]
fn delegation_gets_a_referral_with_glue() {
    let catalog = catalog();
    for name in ["sub", "www.sub", "hidden.sub", "ns.sub"] {
        let got = ask(&catalog, &format!("{name}.example.com."), RecordType::A, "default", 0);
        assert_eq!((got.rcode, got.kind), (ResponseCode::NoError, Kind::Referral), "{name}");
        assert!(!got.authoritative && got.answers.is_empty());
        assert_eq!(
            shown(&got.authorities),
            [
                "sub.example.com. 300 NS ns.sub.example.com.",
                "sub.example.com. 300 NS ns.example.net."
            ]
        );
        assert_eq!(
            shown(&got.additionals),
            ["ns.sub.example.com. 300 A 192.0.2.53", "ns.sub.example.com. 300 AAAA 2001:db8::53"]
        );
    }
    // The DS record, which says whether the child zone is signed, belongs to the parent.
    check(&catalog, "sub.example.com. DS", ResponseCode::NoError, &[], true);
    check(&catalog, "child.example.com. DS", ResponseCode::NXDomain, &[], true);
    let alias = ask(&catalog, "below.example.com.", RecordType::A, "default", 0);
    assert!(alias.authoritative, "the alias itself is ours");
    assert_eq!((alias.answers.len(), alias.authorities.len()), (1, 2));
}

#[test]
fn foreign_zone_is_refused_and_cname_loops_end() {
    let catalog = catalog();
    for name in ["example.net.", "com.", ".", "aexample.com."] {
        let got = ask(&catalog, name, RecordType::A, "default", 0);
        assert_eq!(got, Answer::error(ResponseCode::Refused), "{name}");
    }
    let got = ask(&catalog, "loop.example.com.", RecordType::A, "default", 0);
    assert_eq!(got.rcode, ResponseCode::NoError);
    assert_eq!(got.answers.len(), 2, "once around");
}

#[test]
fn cname_into_another_zone_is_not_followed_even_if_it_is_served_here() {
    let catalog = catalog();
    let got = ask(&catalog, "tochild.example.com.", RecordType::A, "default", 0);
    let expected = ["tochild.example.com. 300 CNAME www.child.example.com."];
    assert_eq!(shown(&got.answers), expected);
    assert!(got.authorities.is_empty(), "{got:?}");
    check(&catalog, "alias.example.com. NSEC", ResponseCode::NoError, &[], true);
}

#[test]
fn wildcard_referral_and_nxdomain_answers_share_a_rate_limit_name() {
    let catalog = catalog();
    let cases = [
        ("www.example.com.", None),
        ("z.wild.example.com.", Some("*.wild.example.com.")),
        ("deep.www.sub.example.com.", Some("sub.example.com.")),
        ("nothing.example.com.", Some("example.com.")),
    ];
    for (name, source) in cases {
        let got = ask(&catalog, name, RecordType::A, "default", 0).source;
        let got = got.map(|source| source.to_string());
        assert_eq!(got.as_deref(), source, "{name}");
    }
}

#[test]
fn weighted_values_are_answered_by_their_share() {
    let catalog = catalog();
    let mut counts = [0; 2];
    for dice in 0..400 {
        let got = ask(&catalog, "w.example.com.", RecordType::A, "default", dice);
        match shown(&got.answers).as_slice() {
            [one] if one.ends_with(" 192.0.2.1") => counts[0] += 1,
            [one] if one.ends_with(" 192.0.2.2") => counts[1] += 1,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(counts, [100, 300]);
    let zero = ask(&catalog, "zero.example.com.", RecordType::A, "default", 1);
    assert_eq!(zero.answers.len(), 2, "without shares all are answered");
}
