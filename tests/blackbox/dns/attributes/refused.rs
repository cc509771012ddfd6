//! An attribute that a vendor or a plugin refuses keeps no name from moving.

use portolan_vendors::{Front, Hetzner};

use super::*;
use crate::dns::status_says;

#[tokio::test(flavor = "multi_thread")]
async fn a_name_moves_behind_its_proxy_although_the_plan_has_no_tags() {
    let cname =
        CloudflareRecord { tags: vec![], ..proxied(WWW, "CNAME", "cdn.example.net", "shop") };
    let account = cloudflare(&[cname]).await;
    account.vendor.set_plan(ZONE, "free");
    account
        .run(&format!("dns failover {WWW} {SERVERS} --replace --attribute tags=team:web"))
        .await
        .done();
    account.has(&["192.0.2.1 true shop"]).await;
    status_says(&account.group.client(0), ZONE, &["exceeding the quota"]).await;
    let check = account.run("site check home").await;
    assert!(
        check.stdout.contains("home") && !check.stdout.contains("would not move"),
        "{}{}",
        check.stdout,
        check.stderr
    );
    account.run("site drain home").await.done();
    account.has(&["192.0.2.2 true shop"]).await;
    status_says(&account.group.client(0), ZONE, &["exceeding the quota"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_label_that_the_plugin_rejects_is_refused_in_a_request_and_left_out_in_a_round() {
    const REASON: &str = "each name once";
    let account = Account::at(Front::start(Hetzner::new()).await).await;
    let record = json!({"name": "ftp", "type": "A", "ttl": 300, "values": ["192.0.2.7"], "attributes": {"labels": ["team="]}});
    want_accepted(&account.group.client(0), ZONE, json!([record])).await;
    status_says(&account.group.client(0), ZONE, &[REASON]).await;
    eventually("the address is written", async || {
        account.vendor.rrset("ftp", "A").ok_or("not yet")
    })
    .await;

    for (line, code) in [
        (format!("dns failover {WWW} {SERVERS}"), 4),
        (format!("dns record set {ZONE} mail A 192.0.2.8"), 1),
    ] {
        for _ in ["a new name", "one that exists"] {
            let refusal = account.run(&format!("{line} --attribute labels=team=")).await;
            assert_eq!(
                (refusal.code, refusal.stderr.contains(REASON)),
                (Some(code), true),
                "{line}: {}",
                refusal.stderr
            );
            account.run(&line).await.done();
        }
    }
    let (client, path) = (account.group.client(0), format!("/api/v1/dns/services/{WWW}"));
    let mut service = account.run("export --json").await.json()["services"][WWW].take();
    service["attributes"] = json!({"labels": ["team="]});
    let reply = client.put(&path, &service).await;
    assert!(reply.status == 422 && reply.body.contains(REASON), "{}", reply.complaint());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_label_does_not_cost_a_record_its_comment() {
    let account = Account::at(Front::start(Hetzner::new()).await).await;
    account.vendor.insert_with_extras(WWW, "192.0.2.1").await;
    let client = account.group.client(0);
    let mut record = json!({"name": "www", "type": "A", "ttl": 300, "values": ["192.0.2.1"], "adopt": true, "attributes": {"labels": ["team="]}});
    want_accepted(&client, ZONE, json!([record])).await;
    status_says(&client, ZONE, &["each name once"]).await;
    let comment = account.vendor.rrset("www", "A").unwrap().records[0].comment.clone();
    assert!(comment.is_some());

    (record["type"], record["values"]) = ("CNAME".into(), json!(["cdn.example.net"]));
    want_accepted(&client, ZONE, json!([record])).await;
    let cname = eventually("the CNAME is written", async || {
        account.vendor.rrset("www", "CNAME").ok_or("not yet")
    })
    .await;
    assert_eq!(cname.records[0].comment, comment);
}
