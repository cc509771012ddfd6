//! The first hour with a large zone, on the command line and against a real PowerDNS.

use std::fs;
use std::net::TcpListener;

use portolan_tests::{Cluster, Port, PowerDns, Setup, built_plugins, dig_from, eventually};
use serde_json::json;
use tempfile::TempDir;

use super::ran::{command, ran};
use crate::dns::zone_status;

const ZONE: &str = "example.com";
const CT: &str = "198.51.100.0/24";
const CU: &str = "203.0.113.0/24";

async fn answers(server: &PowerDns, subnet: &str, label: &str, address: &str) {
    eventually(&format!("{label} has {address} for {subnet}"), async || {
        let found = dig_from(server.dns_address(), subnet, &format!("{label}.{ZONE}"), "A");
        (found == [address]).then_some(()).ok_or(format!("{found:?}"))
    })
    .await;
}

#[tokio::test]
async fn a_large_zone_is_adopted_changed_reverted_and_steered() {
    let server = PowerDns::start(ZONE).await;
    server.sql(include_str!("../../support/harness/large_zone.sql"));
    let written = || server.sql("SELECT DISTINCT name FROM written ORDER BY name;");
    let setup = Setup { members: Some(1), plugins: Some(built_plugins()), ..Setup::default() };
    let mut group = Cluster::start_with(setup).await;
    group.all_ready().await;
    let portolan = async |line: &str| ran(&mut command(&group, line)).await;

    let (home, url) = (TempDir::new().unwrap(), format!("http://{}", server.api_address()));
    let key = home.path().join("key");
    fs::write(&key, server.key()).unwrap();
    let (key, lines) = (key.display(), json!({"CT": [CT], "CU": [CU]}));
    let bind = format!(
        "dns provider set office --plugin powerdns --setting url={url} --setting lines={lines} --host {url} \
         --credential-file api-key={key} --verify false"
    );
    portolan(&bind).await.done();
    assert!(portolan("dns zone discover office").await.done().contains(ZONE));

    let report = portolan("dns adopt example.com").await.done();
    for words in [
        "example.com added to the provider office",
        "20001 record sets adopted, 0 managed already, 1 left unmanaged",
        "could keep healthy: 6667",
    ] {
        assert!(report.contains(words), "{report}");
    }
    eventually("a round has seen all of them", async || {
        let status = zone_status(&group.client(0), ZONE).await?;
        let is_settled = status["state"] == "in-sync" && status["unmanaged"] == 1;
        is_settled.then_some(()).ok_or(status.to_string())
    })
    .await;
    assert_eq!(written(), "");

    let found = portolan("dns record list example.com --find 10.1.16.146 --json").await.json();
    assert_eq!(
        (&found["total"], &found["sets"][0]["name"]),
        (&json!(1), &json!("h4242.example.com"))
    );
    portolan("dns record set example.com h4242 A 10.9.9.9 --line CT").await.done();
    answers(&server, CT, "h4242", "10.9.9.9").await;
    portolan("dns zone revert example.com --last --yes").await.done();
    answers(&server, CT, "h4242", "10.1.16.146").await;

    let port = Port::reserve();
    let listen = |host| TcpListener::bind((host, port.number())).unwrap();
    let [telecom, _unicom, _others] = ["127.0.0.2", "127.0.0.3", "127.0.0.4"].map(listen);
    let accept = format!(
        "dns propose example.com www --accept --service web --site ip-127-0-0-2=sh --check-tcp {}",
        port.number()
    );
    let accepted = portolan(&accept).await.done();
    assert!(accepted.contains("no record changes at the provider"), "{accepted}");
    eventually("the first verdicts", async || {
        let health = portolan("dns service show web --json").await.json()["health"].to_string();
        (health.matches("\"up\"").count() == 3).then_some(()).ok_or(health)
    })
    .await;
    answers(&server, CT, "www", "127.0.0.2").await;
    assert_eq!(written(), "h4242.example.com\n");

    drop(telecom);
    answers(&server, CT, "www", "127.0.0.3").await;
    answers(&server, CU, "www", "127.0.0.3").await;
    assert_eq!(written(), "h4242.example.com\nwww.example.com\n");
}
