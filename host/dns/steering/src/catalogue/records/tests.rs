//! Tests which record sets in a request are accepted, and the errors for the others.

use serde_json::json;

use super::*;

fn checked(records: Value) -> Result<Vec<Desired>, SteeringError> {
    let zone = ZoneName::parse("example.com").unwrap();
    let spec: RecordsSpec = input::parse(json!({ "records": records }))?;
    check_zone(&zone, spec.records)
}

#[test]
fn accepted_record_sets_can_be_sent_back_unchanged() {
    let zone = ZoneName::parse("example.com").unwrap();
    let accept = |rtype: &str, value: &str| {
        let record = json!({"name": "a", "type": rtype, "ttl": 60, "values": [value]});
        check_zone(&zone, vec![input::parse(record).unwrap()])
    };
    for (rtype, value) in [("MX", "0 localhost."), ("MX", "0 ."), ("CNAME", "www"), ("TXT", "é")] {
        let desired = accept(rtype, value).unwrap();
        assert_eq!(check_zone(&zone, vec![desired[0].clone().into()]).unwrap(), desired);
    }
    assert!(accept("TXT", &"é".repeat(1_500)).is_err());
}

#[test]
fn records_are_read_in_both_spellings_of_values() {
    let desired = checked(json!([
        {"name": "www", "type": "a", "ttl": 300, "values": ["192.0.2.2", "192.0.2.1"]},
        {"name": "@", "type": "MX", "ttl": 60, "values": ["10 Mail.example.com."]},
        {"name": "w.example.com.", "type": "AAAA", "line": "CT", "set_id": "x", "ttl": 1,
         "values": [{"content": "2001:DB8::1", "weight": 7},
                    {"content": "2001:db8::2", "enabled": false}], "adopt": true},
    ]))
    .unwrap();
    let keys: Vec<String> = desired.iter().map(|desired| desired.key.to_string()).collect();
    assert_eq!(keys, ["example.com MX", "w.example.com AAAA line CT set x", "www.example.com A"]);
    assert_eq!(desired[0].values[0].content, "10 mail.example.com");
    assert_eq!(desired[1].values[0].weight, Some(7));
    assert!(!desired[1].values[1].enabled && desired[1].adopt);
    assert_eq!(desired[2].values[0].content, "192.0.2.1", "values are sorted");
}

#[test]
fn invalid_record_field_is_reported_with_its_path() {
    let www = json!({"name": "www", "type": "A", "ttl": 300, "values": ["192.0.2.1"]});
    let with = |field: &str, value: Value| {
        let mut record = www.clone();
        record[field] = value;
        json!([www, record])
    };
    let cname = |name: &str, values: Value| json!({"name": name, "type": "CNAME", "ttl": 1, "values": values});
    let cases = [
        (with("ttl", json!(-1)), "records[1].ttl", "0 to 2147483647"),
        (with("ttl", json!("x")), "records[1].ttl", "invalid type"),
        (with("name", json!("a..b")), "records[1].name", "empty"),
        (with("name", json!("www.example.org.")), "records[1].name", "not within"),
        (with("type", json!("A B")), "records[1].type", "not a record type"),
        (with("line", json!("")), "records[1].line", "line code"),
        (with("values", json!([])), "records[1].values", "empty"),
        (with("values", json!(["1.2.3"])), "records[1].values[0]", "IPv4"),
        (with("values", json!([7])), "records[1].values[0]", "a text, or an object"),
        (
            with(
                "values",
                json!(["192.0.2.2", "192.0.2.1", {"content": "192.0.2.1", "weight": 1}]),
            ),
            "records[1].values[2]",
            "values[1] too",
        ),
        (
            with("values", json!([{"content": "192.0.2.1", "wight": 1}])),
            "records[1].values[0]",
            "wight",
        ),
        (with("tll", json!(1)), "records[1]", "tll"),
        (with("ttl", json!(600)), "records[1]", "records[0]"),
        (
            json!([www, cname("www", json!(["a.example.net"]))]),
            "records[1]",
            "records[0] is www.example.com A",
        ),
        (json!([cname("@", json!(["a.example.net"]))]), "records[0].type", "SOA"),
        (
            json!([cname("a", json!(["a.example.net", "b.example.net"]))]),
            "records[0].values",
            "a CNAME has one",
        ),
        (json!({}), "records", "invalid type"),
    ];
    for (records, path, words) in cases {
        let error = checked(records.clone()).unwrap_err();
        assert!(error.at().unwrap_or_default().starts_with(path), "{records}: {error}");
        assert!(error.message().contains(words), "{records}: {error}");
    }
}

#[test]
fn single_label_host_is_relative_to_the_zone() {
    for (rtype, written, meant) in [
        ("MX", "5 mx", "5 mx.example.com"),
        ("MX", "5 mx.", "5 mx"),
        ("CNAME", "@", "example.com"),
        ("CNAME", "shop.example.net", "shop.example.net"),
        ("SRV", "0 0 443 www", "0 0 443 www.example.com"),
        ("SRV", "0 0 0 .", "0 0 0 ."),
        ("TXT", "word", "\"word\""),
    ] {
        let record = json!([{"name": "a", "type": rtype, "ttl": 1, "values": [written]}]);
        let desired = checked(record).unwrap();
        assert_eq!(desired[0].values[0].content, meant, "{rtype} {written}");
    }
}

#[test]
fn a_value_that_is_given_twice_is_one_value() {
    let desired = checked(json!([
        {"name": "www", "type": "AAAA", "ttl": 0, "values": ["2001:db8::1", "2001:DB8:0::1"]},
    ]));
    let desired = desired.unwrap();
    assert_eq!((desired[0].values.len(), desired[0].ttl.seconds()), (1, 0));
}

#[test]
fn a_cname_may_stand_beside_others_on_another_line() {
    let desired = checked(json!([
        {"name": "www", "type": "A", "ttl": 300, "values": ["192.0.2.1"]},
        {"name": "www", "type": "CNAME", "line": "CT", "ttl": 300, "values": ["a.example.net"]},
    ]));
    assert_eq!(desired.unwrap().len(), 2);
}

#[test]
fn records_response_can_be_sent_back_as_a_request() {
    let records = json!([
        {"name": "w.example.com", "type": "A", "line": "CT", "set_id": "", "ttl": 5,
         "values": ["192.0.2.1", {"content": "192.0.2.2", "weight": 3, "enabled": true}],
         "adopt": false},
    ]);
    let zone = ZoneName::parse("example.com").unwrap();
    let desired = checked(records.clone()).unwrap();
    let shown = serde_json::to_value(view(zone, None, desired.clone(), Revision(7))).unwrap();
    assert_eq!(shown["records"], records);
    assert_eq!(checked(shown["records"].clone()).unwrap(), desired);
}
