//! What the owner of a name with two servers is told.

use portolan_stub::{Answer, Stub};
use portolan_tests::{Cluster, Port, Setup, compiled_plugins, eventually};
use portolan_vendors::{AliStub, Binding, Vendor as _};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::{put, until};
use crate::plugin_trust::ask;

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

    drop((web1, web2));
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
