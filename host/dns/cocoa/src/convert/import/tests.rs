//! Tests of the import, with CocoaSyncer's own example and with unusual deployments.

use serde_json::from_value;

use super::*;

/// CocoaSyncer's example deployment, with codes and addresses filled in.
fn example() -> Value {
    let service = |name: &str, record: &str| {
        json!({"serviceName": name, "domain": "luckykeeper.site", "record": record,
               "platformProvider": "Ali"})
    };
    let both = json!([service("测试", "test"), service("测试2", "test2")]);
    let node = |code: &str, address: &str, lines: &[&str], services: &Value| {
        json!({"nodeName": format!("node {code}"), "nodeCode": code, "nodeAddress": address,
               "cocoaSecret": "s3cret", "ISPs": lines, "networkType": "IPV4",
               "cocoaManagedService": services})
    };
    let only_one = json!([service("测试", "test")]);
    json!({
        "nodeName": "node sh", "nodeCode": "sh", "nodeAddress": "http://8.8.4.4:44443",
        "otherCocoaSyncer": [
            node("sh", "http://8.8.4.4:44443", &["default", "CT", "OverSea"], &both),
            node("bj", "http://127.0.0.1:44444", &["CU", "CMCC", "CNEdu"], &only_one),
        ],
        "cocoaManagedService": both,
        "cloudPlatformInfo": [
            {"platformProvider": "Ali", "accessKey": "the-key", "accessSecret": "the-secret"}
        ]
    })
}

fn converted(deployment: Value, only: &[&str]) -> Conversion {
    let only: Vec<ZoneName> = only.iter().map(|zone| ZoneName::parse(zone).unwrap()).collect();
    import(from_value(deployment).unwrap(), &only, false)
}

fn names(conversion: &Conversion) -> Vec<String> {
    let resources = conversion.resources.iter();
    resources.map(|resource| format!("{} {}", resource.kind.word(), resource.name)).collect()
}

#[test]
fn the_contracts_example_becomes_an_account_sites_and_services() {
    let conversion = converted(example(), &[]);
    let expected = ["provider ali", "site bj", "site sh", "service 测试", "service 测试2"];
    assert_eq!(names(&conversion), expected);
    let [ali, bj, sh, one, two] = &conversion.resources[..] else {
        panic!("{conversion:?}");
    };
    assert_eq!(ali.fields["zones"], json!(["luckykeeper.site"]));
    assert_eq!(ali.initial["plugin"], "alidns");
    let secrets = json!({"access-key-id": "the-key", "access-key-secret": "the-secret"});
    assert_eq!(Value::from(ali.secrets.clone()), secrets);
    let lines = json!({"name": "node bj", "lines": ["CU", "CMCC", "CNEdu"]});
    assert_eq!(Value::from(bj.fields.clone()), lines);
    assert!(bj.initial.is_empty(), "a loopback address is nobody's record");
    assert_eq!(sh.initial["addresses"], json!({"ipv4": ["8.8.4.4"]}));
    let everywhere = json!({"zone": "luckykeeper.site", "record": "test",
                            "target": {"sites": "all"}});
    assert_eq!(Value::from(one.fields.clone()), everywhere);
    assert_eq!(two.fields["target"], json!({"sites": ["sh"]}));
    let first = json!({"types": ["A"], "ttl": 600});
    assert_eq!(Value::from(two.initial.clone()), first);
    assert!(conversion.notes.is_empty(), "{:?}", conversion.notes);
    let note = bj.without_address.as_ref().unwrap();
    assert!(note.contains("site set bj --ipv4"), "{note}");
}

#[test]
fn import_is_limited_to_the_named_zones() {
    let mut deployment = example();
    let services = deployment["cocoaManagedService"].as_array_mut().unwrap();
    services.push(json!({"serviceName": "other", "domain": "other.example", "record": "@",
                         "platformProvider": "Ali"}));
    let conversion = converted(deployment, &["other.example"]);
    let expected = ["provider ali", "site bj", "site sh", "service other"];
    assert_eq!(names(&conversion), expected);
    assert_eq!(conversion.resources[0].fields["zones"], json!(["other.example"]));
    assert_eq!(
        conversion.resources[3].fields["target"],
        json!({"sites": "all"}),
        "a service that no node names is everywhere"
    );
}

#[test]
fn import_notes_name_skipped_parts_without_secrets() {
    let mut deployment = example();
    deployment["cloudPlatformInfo"][0]["platformProvider"] = json!("Huawei");
    deployment["otherCocoaSyncer"][1]["nodeCode"] = json!("bei jing");
    for path in [
        "/cocoaManagedService/0",
        "/otherCocoaSyncer/0/cocoaManagedService/0",
        "/otherCocoaSyncer/1/cocoaManagedService/0",
    ] {
        deployment.pointer_mut(path).unwrap()["platformProvider"] = json!("Huawei");
    }
    let conversion = converted(deployment, &[]);
    assert_eq!(names(&conversion), ["site sh", "service 测试2"]);
    let notes = conversion.notes.join("\n");
    for part in ["account at Huawei", "service 测试 is left out", "node bj is left out"] {
        assert!(notes.contains(part), "no {part:?} in {notes}");
    }
    assert!(!notes.contains("the-secret") && !notes.contains("s3cret"));
}

#[test]
fn network_type_decides_the_record_types() {
    let node = |network_type: &str| NodeInfo {
        network_type: network_type.to_owned(),
        ..NodeInfo::default()
    };
    let (four, six, odd) = (node("IPV4"), node("IPV6"), node(""));
    assert_eq!(types(&[&four]), ["A"]);
    assert_eq!(types(&[&four, &six]), ["A", "AAAA"]);
    assert_eq!(types(&[&odd]), ["A", "AAAA"]);
}

#[test]
fn a_node_without_lines_never_takes_one_over() {
    let mut deployment = example();
    deployment["otherCocoaSyncer"][1]["ISPs"] = json!(["None"]);
    let conversion = converted(deployment, &[]);
    let bj = &conversion.resources[1].fields;
    assert_eq!((&bj["lines"], &bj["fallback"]), (&json!([]), &Value::Null));
    assert!(!conversion.resources[2].fields.contains_key("fallback"));
    let notes = conversion.notes.join("\n");
    assert!(notes.contains("bj serves no line of its own"), "{notes}");
}
