//! Tests that clients get the records of the most specific ISP line that contains them.

use hickory_proto::rr::{Name, RecordType};
use portolan_dns::LineCode;

use super::fixtures::add_zone;
use crate::catalog::Catalog;
use crate::zone::Found;

/// The contents that a client on an ISP line sees at `www`, of all types.
fn seen(sets: &[&str], line: &str) -> String {
    let mut catalog = Catalog::default();
    add_zone(&mut catalog, "example.com", sets);
    let name = Name::from_ascii("www.example.com.").unwrap();
    let (lower, line) = (name.clone().into(), LineCode::parse(line).unwrap());
    let (zone, apex) = catalog.authority(&lower, RecordType::A).unwrap();
    let Found::Node(node) = zone.find(apex, &lower, RecordType::A) else {
        panic!("www has no records");
    };
    let types = node.types(&line).into_iter();
    let records = types.flat_map(|rtype| node.get(&line, rtype).unwrap().all(&name));
    let contents: Vec<String> = records.map(|record| record.data.to_string()).collect();
    contents.join(" ")
}

#[test]
fn line_without_records_gets_those_of_its_nearest_parent_line() {
    let sets = [
        "www A 192.0.2.1",
        "www A@CT 192.0.2.2",
        "www A@CT-zj 192.0.2.3",
        "www A@联通 192.0.2.4",
        "www A@OverSea 192.0.2.5",
        "www A@continent-AS 192.0.2.6",
        "www A@country-JP 192.0.2.7",
    ];
    for (line, address) in [
        ("CT-zj", "192.0.2.3"),
        ("CT-gd", "192.0.2.2"),
        ("CU-gd", "192.0.2.4"),
        ("CMCC-gd", "192.0.2.1"),
        ("country-CN", "192.0.2.1"),
        ("country-JP", "192.0.2.7"),
        ("country-KR", "192.0.2.6"),
        ("country-CU", "192.0.2.5"),
        ("CT-office", "192.0.2.1"),
    ] {
        assert_eq!(seen(&sets, line), address, "{line}");
    }
}

#[test]
fn each_type_falls_back_by_itself_and_a_cname_stays_alone() {
    let sets = [
        "www A 192.0.2.1",
        "www AAAA@CT 2001:db8::2",
        "www A@CT-gd 192.0.2.3",
        "www CNAME@OverSea cdn.example.net",
        "www AAAA@country-JP 2001:db8::7",
    ];
    assert_eq!(seen(&sets, "CT-gd"), "192.0.2.3 2001:db8::2");
    assert_eq!(seen(&sets, "country-DE"), "cdn.example.net.");
    assert_eq!(seen(&sets, "country-JP"), "192.0.2.1 2001:db8::7");
}
