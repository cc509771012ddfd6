//! What the owner of a name with two servers is told.

use std::time::Duration;

use portolan_stub::{Answer, Stub};
use portolan_tests::{Cluster, Port, Setup, compiled_plugins, eventually};
use portolan_vendors::{AliStub, Binding, Vendor as _};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::{put, until};
use crate::plugin_trust::ask;
use crate::scene::throughout;

async fn serve(address: &str, port: &Port) -> AbortOnDropHandle<()> {
    let listener = TcpListener::bind((address, port.number())).await.unwrap();
    AbortOnDropHandle::new(tokio::spawn(async move {
        loop {
            drop(listener.accept().await);
        }
    }))
}

/// Waits for so many alerts, apart from those of readiness, and returns the state, the severity and the headline of each.
async fn told(chat: &Stub, count: usize) -> Vec<String> {
    eventually("the alerts arrive", async || {
        let alerts =
            chat.asked().into_iter().map(|it| it.json()).filter(|it| it["kind"] != "site-at-risk");
        let all = Vec::from_iter(alerts.map(|it| {
            ["state", "severity", "headline"].map(|field| it[field].as_str().unwrap()).join(" ")
        }));
        if all.len() >= count { Ok(all) } else { Err(json!(all)) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_is_two_warnings_and_a_total_outage_is_critical_at_a_vendor_that_raises_the_ttl()
{
    compiled_plugins();
    let group = Cluster::start_with(Setup { members: Some(1), ..Setup::default() }).await;
    let (client, port) = (group.client(0), Port::reserve());
    let vendor = AliStub::start("key", "a-secret-of-the-account", &["example.com"]).await;
    let Binding { plugin, settings, credentials, hosts } = vendor.binding();
    let binding = json!({"plugin": plugin, "settings": settings, "credentials": credentials, "hosts": hosts,
        "zones": ["example.com"], "verify": {"enabled": false}});
    put(&client, "dns/providers/vendor", binding).await;
    let request = json!({"name": "www.example.com", "only_if_healthy": true,
        "servers": [{"site": "web1", "address": "127.0.0.2"}, {"site": "web2", "address": "127.0.0.3"}],
        "check": {"type": "tcp", "port": port.number(), "interval_ms": 200, "stable_ms": 8_000}});
    let web1 = serve("127.0.0.2", &port).await;
    let refused = client.post("/api/v1/dns/failover", &request).await;
    assert!(
        refused.status == 422 && refused.body.contains("servers[1].address"),
        "{}",
        refused.body
    );
    assert_eq!(client.get("/api/v1/dns/sites").await.json()["sites"], json!([]));
    let web2 = serve("127.0.0.3", &port).await;
    assert_eq!(client.post("/api/v1/dns/failover", &request).await.status, 200);
    let are = async |state: &str| {
        let has_it = |it: &Value| {
            it["subjects"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|it| it["state"] == state && it["kind"] != "line")
                .count()
                == 3
        };
        until(&client, "availability", has_it).await
    };
    are("up").await;
    let (chat, pager) = (Stub::new([Answer::ok("")]).await, Stub::new([Answer::ok("")]).await);
    put(&client, "webhooks/chat", json!({"url": chat.url(), "allow_private": true})).await;
    put(&client, "webhooks/pager", json!({"url": pager.url(), "allow_private": true, "min_severity": "critical", "language": "zh"})).await;

    drop(web1);
    let incident = until(&client, "incidents/1", |it| it["expired_ms"].is_u64()).await;
    assert!(
        incident["expired_ms"].as_u64().unwrap() - incident["detected_ms"].as_u64().unwrap()
            >= 600_000,
        "{incident}"
    );
    assert!(incident["answered_ms"].is_null(), "{incident}");
    assert!(
        ask(&group.members[0], "incident show 1")
            .await
            .done()
            .contains("its name servers were not asked")
    );
    told(&chat, 1).await;
    let web1 = serve("127.0.0.2", &port).await;
    let failover = told(&chat, 2).await;
    assert_eq!(
        failover[0].replace("began to move", "moved"),
        "firing warning www.example.com moved to web2: web1 refuses connections"
    );
    assert_eq!(failover[1..], ["resolved warning back to normal: www.example.com"]);
    assert_eq!(vendor.records()[0].value, "127.0.0.2");

    drop(web2);
    told(&chat, 3).await;
    drop(web1);
    assert_eq!(told(&pager, 1).await, ["firing critical www.example.com 不可用：没有健康的服务器"]);
    assert!(
        told(&chat, 4)
            .await
            .contains(&"firing critical www.example.com is DOWN: no healthy server".to_owned())
    );
    are("down").await;
    let sites = client.get("/api/v1/status").await.json()["sites"].take();
    assert_eq!([&sites[0]["state"], &sites[1]["state"]], ["down", "down"]);
    assert_eq!(client.get("/api/v1/incidents?service=other").await.json()["incidents"], json!([]));
    assert_eq!(
        client.get("/api/v1/incidents?service=www.example.com").await.json()["incidents"]
            .as_array()
            .unwrap()
            .len(),
        3
    );
    // One incident ends when its server is taken out, and the other still has the name down.
    assert_eq!(
        client
            .put("/api/v1/dns/services/www.example.com", &{
                let mut service = client.get("/api/v1/dns/services/www.example.com").await.json();
                (service["target"], service["spares"], service["overrides"]) =
                    (json!({"sites": ["web1"]}), json!([]), json!({}));
                service
            })
            .await
            .status,
        200
    );
    let last = told(&chat, 5).await.pop().unwrap();
    assert!(last.starts_with("resolved") && !last.contains("back to normal"), "{last}");
}

/// One member whose alerts go to a chat, with `www.example.com` at the provider `local`.
async fn group_with_chat() -> (Cluster, Stub) {
    let group =
        Cluster::start_with(Setup { members: Some(1), dns: true, ..Setup::default() }).await;
    let (client, chat) = (group.client(0), Stub::new([Answer::ok("")]).await);
    put(&client, "dns/providers/here", json!({"plugin": "local", "zones": ["example.com"]})).await;
    put(&client, "webhooks/chat", json!({"url": chat.url(), "allow_private": true})).await;
    (group, chat)
}

async fn add_sites(group: &Cluster, port: &Port, sites: [(&str, &[&str]); 2]) {
    let client = group.client(0);
    for (priority, (code, addresses)) in sites.into_iter().enumerate() {
        let check =
            json!({"type": "tcp", "port": port.number(), "interval_ms": 200, "stable_ms": 0});
        let lines = json!([{"line": "default", "priority": priority}]);
        let site = json!({"lines": lines, "addresses": {"ipv4": addresses}, "check": check});
        put(&client, &format!("dns/sites/{code}"), site).await;
    }
    let service = json!({"zone": "example.com", "record": "www", "types": ["A"], "ttl": 1});
    put(&client, "dns/services/www", service).await;
    until(&client, "availability?kind=service", |it| it["subjects"][0]["state"] == "up").await;
}

async fn incidents(group: &Cluster) -> Vec<Value> {
    group.client(0).get("/api/v1/incidents").await.json()["incidents"].as_array().unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_death_of_a_sites_last_address_continues_the_incident_of_its_first() {
    let ((group, chat), port) = (group_with_chat().await, Port::reserve());
    let (first, second) = (serve("127.0.0.2", &port).await, serve("127.0.0.3", &port).await);
    let _spare = serve("127.0.0.4", &port).await;
    add_sites(&group, &port, [("one", &["127.0.0.2", "127.0.0.3"]), ("two", &["127.0.0.4"])]).await;
    drop(first);
    told(&chat, 1).await;
    // Failures within half a minute are one incident anyway.
    sleep(Duration::from_secs(30)).await;
    drop(second);
    assert!(told(&chat, 2).await[1].contains("moved to two"));
    throughout(Duration::from_secs(6), async || {
        let all = told(&chat, 2).await;
        assert!(all.iter().all(|it| !it.contains("back to normal")), "{all:?}");
    })
    .await;
    let all = incidents(&group).await;
    assert!(all.len() == 1 && !all[0]["steps"].to_string().contains("recovery"), "{all:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn two_servers_that_die_together_are_one_incident() {
    let ((group, chat), port) = (group_with_chat().await, Port::reserve());
    let servers = (serve("127.0.0.2", &port).await, serve("127.0.0.3", &port).await);
    add_sites(&group, &port, [("one", &["127.0.0.2"]), ("two", &["127.0.0.3"])]).await;
    drop(servers);
    assert_eq!(
        told(&chat, 1).await,
        ["firing critical www.example.com is DOWN: no healthy server"]
    );
    let _servers = (serve("127.0.0.2", &port).await, serve("127.0.0.3", &port).await);
    assert_eq!(told(&chat, 2).await[1..], ["resolved critical back to normal: www.example.com"]);
    assert_eq!(incidents(&group).await.len(), 1);
}
