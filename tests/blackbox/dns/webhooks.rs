//! Webhooks, as operators copy them.

use portolan_tests::{Cluster, Port, Setup};
use serde_json::json;

#[tokio::test]
async fn a_webhook_that_is_copied_to_a_new_name_needs_its_real_url() {
    let cluster = Cluster::start_with(Setup {
        members: Some(1),
        ..Setup::default()
    })
    .await;
    let (client, port) = (cluster.client(0), Port::reserve());
    let (ops, copy) = ("/api/v1/dns/webhooks/ops", "/api/v1/dns/webhooks/copy");
    let url = format!("http://{}/hook?token=t0ken", port.address());
    let webhook = json!({"url": url, "allow_private": true});
    assert_eq!(client.put(ops, &webhook).await.status, 200);

    let mut shown = client.get(ops).await.json();
    assert_eq!(client.put(ops, &shown).await.status, 200);
    shown["name"] = json!("copy");
    let refused = client.put(copy, &shown).await;
    assert_eq!(refused.status, 422, "{}", refused.body);
    assert!(refused.body.contains("is masked"), "{}", refused.body);
    assert_eq!(client.get(copy).await.status, 404);
}
