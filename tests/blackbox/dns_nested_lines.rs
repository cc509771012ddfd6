//! A service with a nested line moves between providers unchanged.

use portolan_tests::{Client, Cluster, Setup, built_plugins, dig_from, eventually};
use portolan_vendors::{AliStub, DnspodStub, Front, Huawei, Vendor};
use serde_json::{Value, json};

use crate::dns::{CONFIG, bind, in_sync, planned, want, want_accepted};

const ZONE: &str = "example.com";
const WWW: &str = "www.example.com";

async fn one_member(more: &str) -> Cluster {
    let mut cluster = Cluster::start_with(Setup {
        config: format!("{CONFIG}\n{more}"),
        plugins: Some(built_plugins()),
        dns: true,
        members: Some(1),
        ..Setup::default()
    })
    .await;
    cluster.all_ready().await;
    cluster
}

async fn serve_at(client: &Client, vendor: &dyn Vendor) {
    let it = vendor.binding();
    let binding = json!({
        "plugin": it.plugin, "settings": it.settings, "credentials": it.credentials, "hosts": it.hosts,
        "zones": [ZONE], "verify": {"enabled": false},
    });
    bind(client, "vendor", &binding).await;
}

async fn put(client: &Client, path: &str, body: &Value) {
    let reply = client.put(&format!("/api/v1/dns/{path}"), body).await;
    assert!(reply.status < 300, "{path}: {}", reply.body);
}

async fn holds(vendor: &dyn Vendor, line: &str, address: &str) {
    eventually(&format!("{line} has {address}"), async || {
        let found = vendor.addresses(WWW, line).await;
        (found == [address]).then_some(()).ok_or(found.join(" "))
    })
    .await;
}

#[tokio::test]
async fn a_service_keeps_its_lines_at_each_provider() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("lines.txt");
    let networks = "CT 198.51.100.0/24\nCT-hi 198.51.100.0/26\nCT-gd 198.51.100.64/26\n";
    std::fs::write(&file, networks).unwrap();
    let cluster = one_member(&format!("[dns]\nlines = {:?}\n", file.display().to_string())).await;
    let (client, server) = (cluster.client(0), cluster.members[0].dns_address());
    let dnspod = DnspodStub::start("id", "secret", &[ZONE]).await;
    let huawei = Front::start(Huawei::new()).await;
    let ali = AliStub::start("id", "secret", &[ZONE]).await;
    // DNSPod comes first: after a write anywhere, a missing record is awaited there for 30 s.
    serve_at(&client, &dnspod).await;
    for (number, line) in (1..).zip(["default", "CT", "CT-hi"]) {
        let address = format!("203.0.113.{number}");
        let site = json!({"lines": [line], "addresses": {"ipv4": [address]}});
        put(&client, &format!("sites/s{number}"), &site).await;
    }
    let service = json!({"zone": ZONE, "record": "www", "types": ["A"], "ttl": 600});
    put(&client, "services/www", &service).await;
    holds(&dnspod, "海南电信", "203.0.113.3").await;
    serve_at(&client, &huawei).await;
    holds(&huawei, "Dianxin_Hainan", "203.0.113.3").await;
    serve_at(&client, &ali).await;
    holds(&ali, "cn_telecom_hainan", "203.0.113.3").await;

    let local = json!({"plugin": "local", "zones": [ZONE], "credentials": {}});
    bind(&client, "vendor", &local).await;
    for (subnet, address) in [
        ("198.51.100.0/26", "203.0.113.3"),
        ("198.51.100.64/26", "203.0.113.2"),
        ("192.0.2.0/24", "203.0.113.1"),
    ] {
        eventually(&format!("{subnet} gets {address}"), async || {
            let got = dig_from(server, subnet, WWW, "A");
            (got == [address]).then_some(()).ok_or(got.join(" "))
        })
        .await;
    }
}

#[tokio::test]
async fn a_record_is_kept_when_its_vendor_line_code_is_replaced_by_the_nested_code() {
    let cluster = one_member("").await;
    let (client, ali) = (cluster.client(0), AliStub::start("id", "secret", &[ZONE]).await);
    serve_at(&client, &ali).await;
    let www = |line| json!([{"name": "www", "type": "A", "ttl": 600, "line": line, "values": ["192.0.2.2"]}]);
    want_accepted(&client, ZONE, www("cn_unicom_hainan")).await;
    holds(&ali, "cn_unicom_hainan", "192.0.2.2").await;
    let ids = || ali.records().into_iter().map(|it| it.id).collect::<Vec<_>>();
    let before = ids();

    want_accepted(&client, ZONE, www("CU-hi")).await;
    assert_eq!(planned(&client, ZONE).await, [""; 0]);
    in_sync(&client, ZONE).await;
    assert_eq!(ids(), before);

    // The edition of this zone lacks the line.
    let refused = want(&client, ZONE, www("country-JP")).await;
    assert_eq!(refused.status, 422, "{}", refused.body);
    assert!(refused.body.contains("country-JP"), "{}", refused.body);
}
