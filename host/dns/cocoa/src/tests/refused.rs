//! Tests of CocoaSyncer configurations that are applied only in part, and of the errors reported for the rest.

use serde_json::{Value, json};

use super::{Rig, keys, node_of, nodes, pushed, rig, service};

#[tokio::test]
async fn invalid_parts_of_a_push_are_reported_and_the_rest_is_applied() {
    let change = |field: &str, value: Value| {
        let mut nodes = nodes();
        nodes[0][field] = value;
        pushed(nodes, json!([service()]), keys())
    };
    let with_service = |field: &str, value: &str| {
        let mut other = service();
        other["serviceName"] = json!("other");
        other["record"] = json!("other");
        other[field] = json!(value);
        pushed(nodes(), json!([service(), other]), keys())
    };
    let platform = |platform: Value| pushed(nodes(), json!([service()]), json!([platform]));
    let cases = [
        (change("ISPs", json!(["CT", "telecom"])), "otherCocoaSyncer[0].ISPs[1]", "telecom"),
        (change("ISPs", json!(["None", "CT"])), "otherCocoaSyncer[0].ISPs[0]", "has others"),
        (change("networkType", json!("ipv4")), "otherCocoaSyncer[0].networkType", "IPV4, IPV6"),
        (change("nodeCode", json!("a b")), "otherCocoaSyncer[0].nodeCode", "cannot be a site's"),
        (change("nodeCode", json!("sh")), "otherCocoaSyncer[0].nodeCode", "more than their case"),
        (change("nodeCode", json!("BJ")), "otherCocoaSyncer[2].nodeCode", "two nodes"),
        (change("workMode", json!("master")), "otherCocoaSyncer[0].workMode", "follower"),
        (with_service("serviceName", "a/b"), "cocoaManagedService[1].serviceName", "cannot name"),
        (with_service("serviceName", "测试"), "cocoaManagedService[1].serviceName", "one record"),
        (with_service("record", "www"), "cocoaManagedService[1].record", "the service 测试"),
        (with_service("domain", ""), "cocoaManagedService[1].domain", "empty"),
        (
            platform(json!({"platformProvider": "Tencent", "accessKey": "a", "accessSecret": "b"})),
            "cloudPlatformInfo[0].platformProvider",
            "Tencent",
        ),
    ];
    for (basic, field, words) in cases {
        let rig = rig().await;
        let left_out = rig.push(basic).await.unwrap();
        let [left_out] = &left_out[..] else {
            panic!("{field}: {left_out:?}");
        };
        assert!(left_out.contains(&format!("cocoaBasic.{field}")), "{left_out}");
        assert!(left_out.contains(words), "{left_out}");
        let answer = rig.answer().await;
        assert_eq!(node_of(&answer, "SH")["ISPs"], json!(["CT"]), "{field}");
        assert_eq!(answer["cocoaManagedService"][0], service(), "{field}");
        let events = rig.steering.store.events().list().await.unwrap();
        let answer = events.iter().filter(|event| event.text.contains(words));
        assert_eq!(answer.count(), 1, "{events:?}");
    }
}

#[tokio::test]
async fn node_codes_may_contain_chinese_characters_and_underscores() {
    let rig = rig().await;
    let mut nodes = nodes();
    nodes[0]["nodeCode"] = json!("上海");
    nodes[2]["nodeCode"] = json!("sh_1");
    let push = pushed(nodes, json!([service()]), keys());
    assert_eq!(rig.push(push).await.unwrap(), Vec::<String>::new());
    let answer = rig.answer().await;
    for code in ["上海", "sh_1", "SH"] {
        assert_eq!(node_of(&answer, code)["nodeCode"], code);
    }
}

#[tokio::test]
async fn a_zone_that_another_provider_serves_is_not_taken_from_it() {
    let rig = Rig::bound().await;
    let push = pushed(nodes(), json!([service()]), Value::Null);
    let left_out = rig.push(push).await.unwrap().join("\n");
    let expected = "cocoaBasic.cocoaManagedService[0].platformProvider";
    assert!(left_out.contains(expected), "{left_out}");
    assert!(left_out.contains("served by the provider main"), "{left_out}");
}
