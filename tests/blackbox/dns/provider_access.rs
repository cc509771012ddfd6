//! A provider behind a proxy, with temporary credentials in a file, set up by the command line.

use std::fs;

use portolan_stub::Authority;
use portolan_tests::{
    AliStub, Cluster, ForwardProxy, Setup, built_plugins, eventually, files_containing,
};
use serde_json::json;

use super::{CONFIG, in_sync, want_accepted};
use crate::backup::{QUICK_ROTATION, rotated};
use crate::command_line::portolan;

const ZONE: &str = "example.com";
const LOGIN: &str = "portolan:s3cret-of-the-proxy";

/// Has the vendor accept only new temporary credentials, and returns them as AssumeRole does.
fn assume_role(vendor: &AliStub, age: &str) -> String {
    let [id, secret, token] =
        ["STS.id", "s3cret-key", "s3cret+token/"].map(|it| format!("{it}{age}"));
    vendor.accept_only(&id, &secret, &token);
    let credentials = json!({"AccessKeyId": id, "AccessKeySecret": secret, "SecurityToken": token});
    json!({"RequestId": "R-1", "Credentials": credentials}).to_string()
}

async fn run(group: &Cluster, line: &str) -> String {
    let (said, code) = portolan(group, line).await;
    assert_eq!(code, Some(0), "{line}: {said}");
    assert!(!said.contains("s3cret") && !said.contains("PRIVATE KEY"), "{said}");
    said
}

async fn is_written(group: &Cluster, vendor: &AliStub, address: &str) {
    let www = json!([{"name": "www", "type": "A", "ttl": 600, "values": [address]}]);
    want_accepted(&group.client(0), ZONE, www).await;
    eventually("the record is written", async || {
        let records = vendor.records();
        let is_there = records.iter().any(|record| record.value == address);
        is_there.then_some(()).ok_or(format!("{records:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_is_written_through_a_proxy_after_the_file_of_credentials_was_replaced() {
    let vendor = AliStub::start("none", "none", &[ZONE]).await;
    let proxy = ForwardProxy::start(Some(LOGIN), None).await;
    let (home, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let dir = home.path().display();
    let write = |name: &str, text: &str| fs::write(home.path().join(name), text).unwrap();
    let (certificate, key) = authority.client();
    write("client.pem", &format!("{key}{certificate}"));
    write("ca.pem", &authority.pem());
    write("proxy.json", &json!({"login": LOGIN}).to_string());
    write("sts.json", &assume_role(&vendor, "first"));
    let group = Cluster::start_with(Setup {
        config: format!("{CONFIG}\n{QUICK_ROTATION}[sandbox]\ncredentials_dir = \"{dir}\"\n"),
        plugins: Some(built_plugins()),
        members: Some(1),
        ..Setup::default()
    })
    .await;
    let (url, client) = (vendor.url(), group.client(0));
    let set = format!(
        "dns provider set ali --plugin alidns --zone {ZONE} --setting endpoint={url} --host {url} \
         --proxy {} --proxy-login-file {dir}/proxy.json#login --call-limit requests=900 \
         --host-ca-file {dir}/ca.pem --client-certificate-file {dir}/client.pem \
         --rotating-credential access-key-id=sts.json#/Credentials/AccessKeyId \
         --rotating-credential access-key-secret=sts.json#/Credentials/AccessKeySecret \
         --rotating-credential session-token=sts.json#/Credentials/SecurityToken",
        proxy.url("http")
    );
    run(&group, &set).await;
    is_written(&group, &vendor, "192.0.2.1").await;
    assert_eq!(format!("http://{}", proxy.take_targets()[0]), url);

    // Half a file is trouble, and the work goes on.
    write("sts.json", r#"{"Credentials": {"AccessKeyId": "STS.idsecond", "#);
    let status = client.get("/api/v1/status").await.body;
    let trouble = "the provider ali gets no new credentials on member 1: cannot use the file sts.json: its JSON \
                   is incomplete";
    assert!(status.contains(trouble) && status.contains("credentials-file"), "{status}");
    run(&group, "dns provider set ali --call-limit deadline_ms=60000").await;
    is_written(&group, &vendor, "192.0.2.2").await;
    in_sync(&client, ZONE).await;

    write("sts.json", &assume_role(&vendor, "second"));
    is_written(&group, &vendor, "192.0.2.3").await;
    assert!(!client.get("/api/v1/status").await.body.contains("credentials-file"));

    // The secrets outlast a new key of the group. An export has everything, and a file can give the login again.
    run(&group, "key rotate").await;
    rotated(&client).await;
    let shown = run(&group, "dns provider show ali --json").await;
    let exported = run(&group, "export").await;
    for field in ["proxy:", "ca:", "client_key:", "deadline_ms: 60000", "requests: 900", "sts.json"]
    {
        assert!(exported.contains(field), "{field} in {exported}");
    }
    let reference = "{env: PROVIDER_ALI_PROXY_LOGIN, keep_if_missing: true}";
    let state = exported.replace(reference, "{file: 'proxy.json#login'}");
    assert_ne!(state, exported);
    write("state.yaml", &state);
    run(&group, &format!("diff {dir}/state.yaml")).await;
    run(&group, "dns provider set ali --proxy= --host-ca-file=").await;
    run(&group, &format!("apply {dir}/state.yaml")).await;
    assert_eq!(run(&group, "dns provider show ali --json").await, shown);
    is_written(&group, &vendor, "192.0.2.4").await;

    let member = &group.members[0];
    for secret in ["s3cret", key.lines().nth(2).unwrap()] {
        assert!(files_containing(member.data(), secret).is_empty());
        assert!(!member.log().contains(secret));
    }
}
