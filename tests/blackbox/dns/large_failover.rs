//! A failover of more names than a round works on together.

use std::time::Duration;

use portolan_tests::{Daemon, Load, Port, eventually_within, resolve};
use serde_json::json;
use tokio::net::TcpListener;

use super::bind;

const SERVICES: usize = 1_100;
const SITES: [(&str, &str); 3] =
    [("dies", "127.72.0.1"), ("near", "127.72.0.2"), ("far", "127.72.0.3")];
const WITHIN: Duration = Duration::from_secs(120);

/// Alike neighbours share one decision, so a few services among them have another site.
fn standby(service: usize) -> usize {
    1 + usize::from(service % 100 == 7)
}

async fn all_answer(member: &Daemon, site_of: fn(usize) -> usize) {
    eventually_within(WITHIN, "each name has its site", async || {
        for service in (0..SERVICES).rev() {
            let name = format!("s{service:04}.example.com.");
            let address = resolve(member.dns_address(), &name).await?.to_string();
            if address != SITES[site_of(service)].1 {
                return Err(format!("{name} is at {address}"));
            }
        }
        let status = member.client().get("/api/v1/dns/status").await;
        (status.json()["zones"][0]["state"] == "in-sync").then_some(()).ok_or(status.body)
    })
    .await;
}

#[tokio::test]
async fn every_name_moves_to_its_own_standby_and_each_change_is_noted() {
    let (home, port) = (tempfile::tempdir().unwrap(), Port::reserve());
    let mut servers = Vec::new();
    for (_, address) in SITES {
        let listener = TcpListener::bind((address, port.number())).await.unwrap();
        servers.push(tokio::spawn(async move { while listener.accept().await.is_ok() {} }));
    }
    let config = "[dns.rate]\nanswers_per_second = 0\n[log]\nlevel = \"warn\"\n";
    let mut member = Daemon::new(home.path(), 1).config(config).with_dns();
    member.start_ready().await;
    let (client, endpoint) = (member.client(), member.endpoint());
    bind(&client, "here", &json!({"plugin": "local", "zones": ["example.com"]})).await;
    for (code, address) in SITES {
        let site = json!({
            "lines": Vec::from_iter((code == "dies").then_some("default")), "fallback": 1,
            "addresses": {"ipv4": [address]}, "check": {"type": "tcp", "port": port.number()},
        });
        let reply = client.put(&format!("/api/v1/dns/sites/{code}"), &site).await;
        assert_eq!(reply.status, 200, "{}", reply.complaint());
    }
    let put = |it| {
        let (name, sites) = (format!("s{it:04}"), ["dies", SITES[standby(it)].0]);
        let service = json!({"zone": "example.com", "record": name, "types": ["A"], "ttl": 5, "target": {"sites": sites}});
        endpoint.request("PUT", &format!("/api/v1/dns/services/{name}"), &service.to_string())
    };
    Load::send_all(&endpoint, 4, Vec::from_iter((0..SERVICES).map(put)).into_iter()).await;
    all_answer(&member, |_| 0).await;
    // The first round after a start reads the whole zone, and finds it large.
    assert!(member.stop().await.success());
    member.start_ready().await;
    eventually_within(WITHIN, "the zone is read", async || {
        let good = member.sum("portolan_dns_last_good_reconcile_timestamp_seconds", "").await;
        (good > 0.0).then_some(()).ok_or("not yet")
    })
    .await;

    servers[0].abort();
    all_answer(&member, standby).await;
    eventually_within(WITHIN, "all results are noted", async || {
        let counted = member.sum("portolan_dns_changes_total", "").await;
        let history = client.get("/api/v1/dns/history?limit=1").await.body;
        let is_noted = counted as usize >= SERVICES && history.contains("update");
        is_noted.then_some(()).ok_or(format!("{counted}: {history}"))
    })
    .await;
}
