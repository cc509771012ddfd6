//! A deployment of CocoaSyncer is taken over from the command line.

use std::fs;

use portolan_tests::{AliRecord, CocoaStub, eventually};
use serde_json::{Value, json};

use super::dns::Scene;

const COCOA_SECRET: &str = "the-secret-of-cocoa";
const ACCESS_SECRET: &str = "the-secret-of-her-account";

/// Two nodes and two services, as such a node returns them.
fn deployment() -> Value {
    let service = |name: &str, record: &str| {
        json!({"serviceName": name, "domain": "luckykeeper.site", "record": record,
               "platformProvider": "Ali"})
    };
    let both = json!([service("测试", "test"), service("测试2", "test2")]);
    let node = |code: &str, address: &str, mode: &str, lines: &[&str]| {
        json!({"nodeName": format!("node {code}"), "nodeCode": code, "nodeAddress": address,
               "workMode": mode, "cocoaSecret": COCOA_SECRET, "ISPs": lines,
               "networkType": "IPV4", "statusCode": 200, "cocoaManagedService": both})
    };
    json!({
        "apiPort": 44443, "nodeName": "node sh", "nodeCode": "sh",
        "nodeAddress": "http://8.8.4.4:44443", "workMode": "leader",
        "cocoaSecret": COCOA_SECRET, "reverseProxy": true,
        "otherCocoaSyncer": [
            node("sh", "http://8.8.4.4:44443", "leader", &["default", "CT"]),
            node("bj", "http://8.8.8.8:44444", "follower", &["CU", "CMCC"]),
        ],
        "cocoaManagedService": both,
        "cloudPlatformInfo": [
            {"platformProvider": "Ali", "accessKey": "her-key", "accessSecret": ACCESS_SECRET}
        ],
        "DataBaseType": "mysql", "Dsn": format!("root:{COCOA_SECRET}@tcp(127.0.0.1:3306)/cocoa"),
    })
}

#[tokio::test]
async fn a_deployment_is_shown_taken_over_and_not_taken_over_twice() {
    let cocoa = CocoaStub::start(COCOA_SECRET, deployment()).await;
    // The account exists already, so that nothing calls the real service.
    let scene = Scene::new(&["first.example", "luckykeeper.site"]).await;
    let secret = scene.home.path().join("cocoa-secret");
    fs::write(&secret, format!("{COCOA_SECRET}\n")).unwrap();
    let import = format!("dns import --from {} --secret-file {}", cocoa.url(), secret.display());
    let told = async |line: &str| {
        let told = scene.portolan(line).await;
        let all = format!("{}{}", told.stdout, told.stderr);
        for hidden in [COCOA_SECRET, ACCESS_SECRET, "her-key"] {
            assert!(!all.contains(hidden), "{line} tells {hidden}: {all}");
        }
        told.done()
    };

    let shown = told(&format!("{import} --dry-run")).await;
    let begins = [
        "~ provider ali: zones [\"first.example\"] -> [\"first.example\",\"luckykeeper.site\"]",
        "+ site bj: ",
        "+ site sh: ",
        "+ service 测试: ",
        "+ service 测试2: ",
        "nothing was changed",
    ];
    assert_eq!(shown.lines().count(), begins.len(), "{shown}");
    for (line, begin) in shown.lines().zip(begins) {
        assert!(line.starts_with(begin), "{line:?} does not begin with {begin:?}");
    }
    let sites = scene.portolan("site list --json").await.json();
    assert_eq!(sites, json!({"sites": []}));

    let nothing = told(&format!("{import} --zone elsewhere.example --dry-run")).await;
    assert!(!nothing.contains("service"), "{nothing}");

    let taken = told(&import).await;
    assert!(taken.ends_with("5 resources created or changed\n"), "{taken}");
    let sh = scene.portolan("site show sh --json").await.json()["dns"].take();
    assert_eq!(sh["addresses"], json!({"ipv4": ["8.8.4.4"]}));
    assert_eq!(sh["lines"][1]["line"], "CT");
    let service = scene.portolan("dns service show 测试2 --json").await.json();
    let found = json!([service["domain"], service["types"], service["adopt"], service["provider"]]);
    assert_eq!(found, json!(["test2.luckykeeper.site", ["A"], false, "ali"]));

    // What an operator changed since stays changed.
    scene.portolan("site set sh --line default --line CT:10").await.done();
    scene.portolan("dns service set 测试2 --ttl 900").await.done();
    let again = told(&import).await;
    assert_eq!(again.matches(": stays as it is\n").count(), 5, "{again}");
    assert!(again.ends_with("0 resources created or changed\n"), "{again}");
    let service = scene.portolan("dns service show 测试2 --json").await.json();
    assert_eq!(service["ttl"], 900);
}

/// The service's addresses by the provider's own codes of the lines.
fn www(scene: &Scene) -> Vec<(String, String)> {
    let records = scene.ali.records().into_iter().filter(|it| it.rr == "test");
    let mut lines: Vec<_> = records.map(|it| (it.line, it.value)).collect();
    lines.sort();
    lines
}

#[tokio::test]
async fn an_import_keeps_served_records_until_sites_have_addresses_and_it_is_confirmed() {
    let mut basic = deployment();
    for (index, lines) in [["default", "CT", "OverSea"], ["CU", "CMCC", "CNEdu"]].iter().enumerate()
    {
        let node = &mut basic["otherCocoaSyncer"][index];
        node["ISPs"] = json!(lines);
        node["nodeAddress"] = json!(format!("https://node{index}.example:44443"));
    }
    basic["nodeAddress"] = basic["otherCocoaSyncer"][0]["nodeAddress"].clone();
    let cocoa = CocoaStub::start(COCOA_SECRET, basic).await;
    let scene = Scene::new(&["luckykeeper.site"]).await;
    // What the reference serves now.
    let served = [
        ("default", "198.51.100.1"),
        ("telecom", "198.51.100.1"),
        ("oversea", "198.51.100.1"),
        ("unicom", "198.51.100.2"),
        ("mobile", "198.51.100.2"),
        ("edu", "198.51.100.2"),
    ];
    for (line, address) in served {
        let mut record = AliRecord::new("test", "A", address);
        record.line = line.to_owned();
        scene.ali.insert(record);
    }
    let before = www(&scene);
    let secret = scene.home.path().join("cocoa-secret");
    fs::write(&secret, COCOA_SECRET).unwrap();
    let import = format!("dns import --from {} --secret-file {}", cocoa.url(), secret.display());
    let taken = scene.portolan(&import).await.done();
    assert!(taken.contains("the site bj has no address yet"), "{taken}");
    let address = "site set sh --ipv4 192.0.2.1";
    scene.portolan(address).await.done();

    // Nothing changes before an operator allows it, and the plan shows what would be replaced.
    let plan = eventually("the plan refuses to take over", async || {
        let plan = scene.portolan("dns preview").await;
        match plan.stdout.contains("198.51.100.1") && plan.stdout.contains("adopt") {
            true => Ok(plan.stdout),
            false => Err(plan.stdout + &plan.stderr),
        }
    })
    .await;
    assert!(!plan.contains("198.51.100.2"), "bj's lines wait: {plan}");
    assert_eq!(www(&scene), before);

    let again = scene.portolan(&format!("{import} --adopt")).await.done();
    assert!(again.contains("adopt false -> true"), "{again}");
    eventually("sh has its own lines and no others", async || {
        let now = www(&scene);
        let of = |address: &str| now.iter().filter(|(_, it)| it == address).count();
        match (of("192.0.2.1"), of("198.51.100.2")) {
            (3, 3) => Ok(()),
            _ => Err(format!("{now:?}")),
        }
    })
    .await;
    let address = "site set bj --ipv4 192.0.2.2";
    scene.portolan(address).await.done();
    eventually("and bj has its own", async || {
        let now = www(&scene);
        let theirs = now.iter().filter(|(_, address)| address == "192.0.2.2");
        match theirs.count() {
            3 => Ok(()),
            _ => Err(format!("{now:?}")),
        }
    })
    .await;
}

#[tokio::test]
async fn a_deployment_that_does_not_answer_is_told_apart_from_one_that_refuses() {
    let cocoa = CocoaStub::start(COCOA_SECRET, deployment()).await;
    let scene = Scene::new(&["first.example"]).await;
    let secret = scene.home.path().join("cocoa-secret");
    fs::write(&secret, "a-wrong-secret").unwrap();
    let file = secret.display().to_string();
    let line = format!("dns import --from {} --secret-file {file}", cocoa.url());
    let refused = scene.portolan(&line).await.failed(1);
    assert!(refused.contains("refuses the secret (401)"), "{refused}");
    assert!(!refused.contains("a-wrong-secret"), "{refused}");

    let line = format!("dns import --from {} --secret-file /nowhere", cocoa.url());
    let unread = scene.portolan(&line).await.failed(2);
    assert!(unread.contains("/nowhere"), "{unread}");
    let url = cocoa.url();
    drop(cocoa);
    let line = format!("dns import --from {url} --secret-file {file}");
    let gone = scene.portolan(&line).await.failed(5);
    assert!(gone.contains(&url), "{gone}");
}
