//! The documents of whole sites.

use portolan_tests::{Client, eventually};
use serde_json::{Value, json};

use super::{clusters, done, shows};

#[rustfmt::skip]
fn documents() -> [(&'static str, Value); 4] {
    [
        ("dns/services/cache", json!({
            "zone": "example.test", "record": "cache", "types": ["A"], "ttl": 1,
            "follow": {"namespace": "ns", "cluster": "set"},
        })),
        ("site-credentials/db", json!({"origin": "https://127.0.0.1:1", "value": "Bearer a-token"})),
        ("site-hooks/demote", json!({
            "on": "return", "phase": "data", "when": "before",
            "call": {"url": "https://127.0.0.1:1/demote", "credential": "db", "allow_private": true},
        })),
        ("site-windows/far", json!({
            "site": "west", "action": "drill", "cron": "0 2 29 2 *", "time_zone": "Asia/Shanghai",
        })),
    ]
}

/// Leaves the site `east` evacuated. A replica set has failed over, and a service has followed it.
pub(super) async fn evacuate(client: &Client) {
    for (site, address) in [("east", "127.99.0.3"), ("west", "127.99.0.4")] {
        let body = json!({"lines": ["EDU"], "addresses": {"ipv4": [address]}});
        done(client, "PUT", &format!("dns/sites/{site}"), body).await;
    }
    let _nodes = clusters::make_replica_set(client).await;
    for (path, document) in documents() {
        done(client, "PUT", path, document).await;
    }
    eventually("the readiness of the sites is stored", async || {
        let metrics = client.get("/metrics").await.body;
        let is_stored = metrics.contains("portolan_site_risks{");
        is_stored.then_some(()).ok_or("the leader shows none")
    })
    .await;
    let plan = eventually("a plan has no risk", async || {
        let plan = done(client, "POST", "sites/east/evacuate", json!({"to": "west"})).await;
        let risks = &plan["forecast"]["risks"];
        let id = plan["id"].as_u64().filter(|_| *risks == json!([]));
        id.ok_or(risks.to_string())
    })
    .await;
    let plan = format!("site-plans/{plan}");
    done(client, "POST", &format!("{plan}/apply"), Value::Null).await;
    eventually("the plan is done", async || {
        let plan = done(client, "GET", &plan, Value::Null).await;
        (plan["state"] == "done").then_some(()).ok_or(plan)
    })
    .await;
    shows(client, "dns/services/cache", "west").await;
    clusters::stop_probing(client, "set").await;
}

/// Adds a resource whose instances do not answer, and a hook that is called for a site that is down.
pub(super) async fn add_a_resource_and_a_loss(client: &Client) {
    let urls = ["http://127.99.0.3:1", "http://127.99.0.4:1"];
    let resource = json!({
        "plugin": "http", "hosts": urls, "credentials": {"authorization": "Bearer a-token"},
        "settings": {"instances": urls, "lossless": true, "fences": true},
    });
    done(client, "PUT", "site-resources/queue", resource).await;
    let hook = json!({
        "on": "loss", "phase": "traffic", "when": "after",
        "call": {"url": "https://127.0.0.1:1/lost", "allow_private": true},
    });
    done(client, "PUT", "site-hooks/lost", hook).await;
    // A hook is not called for a site that was down before.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    let site = json!({"addresses": {"ipv4": ["127.0.0.3"]}, "check": {"type": "tcp", "port": 9}});
    done(client, "PUT", "dns/sites/north", site).await;
    shows(client, "timeline", "the hook lost has failed").await;
}
