//! Files get the checks of the command line, and previews show attributes.

use super::*;

fn file(records: &Value) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::with_suffix(".json").unwrap();
    std::fs::write(&file, json!({"zones": {ZONE: {"records": records}}}).to_string()).unwrap();
    file
}

fn www(attributes: Value) -> Value {
    json!([{"name": "www", "type": "A", "ttl": 300, "values": ["192.0.2.1"], "attributes": attributes}])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misspelt_proxy_switch_in_a_file_publishes_no_origin() {
    let account = cloudflare(&[]).await;
    for (attributes, reason) in [
        (json!({"proxied": "true"}), "true or false"),
        (json!({"proxied": 1}), "true"),
        (json!({"proxy": true}), "no attribute `proxy`"),
    ] {
        let records = www(attributes);
        let state = file(&records);
        let refusal = account.run(&format!("apply {} --yes", state.path().display())).await;
        assert!(refusal.code == Some(2) && refusal.stderr.contains(reason), "{}", refusal.stderr);
        let path = format!("/api/v1/dns/zones/{ZONE}/records");
        let reply = account.group.client(0).put(&path, &json!({"records": records})).await;
        assert_eq!(reply.status, 422, "{}", reply.complaint());
    }
    assert_eq!(account.vendor.records().len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_diff_and_a_plan_show_the_proxy_switch() {
    let (account, state) = (cloudflare(&[]).await, file(&www(json!({"proxied": true}))));
    let diff = account.run(&format!("diff {}", state.path().display())).await.stdout;
    assert!(diff.contains("{proxied: true}"), "{diff}");
    account.run(&format!("apply {} --yes", state.path().display())).await.done();
    account.has(&["192.0.2.1 true"]).await;

    account.run(&format!("dns zone set {ZONE} --mode watch")).await.done();
    account.run(&format!("dns record set {ZONE} www A --attribute proxied=false")).await.done();
    let plan = account.run(&format!("dns preview {ZONE}")).await.stdout;
    assert!(plan.contains("192.0.2.1 (proxied=true) -> "), "{plan}");
}
