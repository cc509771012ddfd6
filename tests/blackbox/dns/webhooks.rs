//! Webhooks, as operators copy them, and in a storm of alarms.

use portolan_stub::{Answer, Stub};
use portolan_tests::{Cluster, Port, Setup, eventually, on_virtual_time};
use serde_json::json;

#[on_virtual_time]
async fn a_webhook_that_is_copied_to_a_new_name_needs_its_real_url() {
    let cluster = Cluster::start_with(Setup { members: Some(1), ..Setup::default() }).await;
    let (client, port) = (cluster.client(0), Port::reserve());
    let (ops, copy) = ("/api/v1/webhooks/ops", "/api/v1/webhooks/copy");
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

#[on_virtual_time]
async fn a_storm_of_alarms_reaches_dingtalk_in_few_messages() {
    const SITES: usize = 30;
    let cluster = Cluster::start_with(Setup { members: Some(1), ..Setup::default() }).await;
    let (client, closed) = (cluster.client(0), Port::reserve());
    let check = json!({"type": "tcp", "port": closed.number(), "interval_ms": 200, "timeout_ms": 200, "down_after": 1});
    for number in 0..SITES {
        let site =
            json!({"lines": ["default"], "addresses": {"ipv4": ["127.0.0.1"]}, "check": check});
        let reply = client.put(&format!("/api/v1/dns/sites/s{number:02}"), &site).await;
        assert_eq!(reply.status, 200, "{}", reply.complaint());
    }
    // The first answer is that of a robot that was busy before. Its text is a guess.
    let too_fast = Answer::ok(r#"{"errcode":660026,"errmsg":"too many messages"}"#);
    let robot = Stub::new([too_fast, Answer::ok(r#"{"errcode":0}"#)]).await;
    let webhook = json!({"url": robot.url(), "format": "dingtalk", "allow_private": true});
    assert_eq!(client.put("/api/v1/webhooks/ops", &webhook).await.status, 200);

    eventually("each site is named", async || {
        let taken = robot.asked().into_iter().skip(1);
        let text: String = taken.map(|asked| asked.json().to_string()).collect();
        let named = (0..SITES).all(|number| text.contains(&format!("s{number:02}")));
        named.then_some(()).ok_or(text)
    })
    .await;
    assert!(robot.asked().len() < 10, "{}", robot.asked().len());
}
