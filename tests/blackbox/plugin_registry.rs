//! Plugins go through a real OCI registry.

use std::fs;
use std::process::Command;

use portolan_tests::{Client, Daemon, Port, Process, built_plugins, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::ran;
use crate::plugin_trust::runs;

/// The user `author` with the password `sesame`.
const HTPASSWD: &str = "author:$2b$04$4elKpOA.H.Ku3AXAo7DTG.R.2b2CWw97E44Ww2V8OXstjfXfRy0Ua";

#[tokio::test]
async fn a_signed_plugin_is_pushed_pulled_and_installed_and_a_forged_one_is_not() {
    let (folder, port) = (TempDir::new().unwrap(), Port::reserve());
    let (home, address) = (folder.path().display(), port.address());
    let config = json!({
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": format!("{home}/registry")}},
        "http": {"addr": address},
        "auth": {"htpasswd": {"realm": "test", "path": format!("{home}/users")}},
    });
    fs::write(format!("{home}/users"), HTPASSWD).unwrap();
    fs::write(format!("{home}/registry.yml"), format!("{config:#}")).unwrap();
    let mut serve = Command::new("docker-registry");
    serve.args(["serve", &format!("{home}/registry.yml")]);
    let _registry = Process::start("registry", serve, &folder.path().join("registry.log"));
    eventually("the registry listens", async || {
        Client::new(&address).send("GET", "/", &[], "").await
    })
    .await;

    let mut component = fs::read(built_plugins().join("alidns.wasm")).unwrap();
    fs::write(format!("{home}/a.wasm"), &component).unwrap();
    let key = ran(&format!("plugin keygen {home}/key"), &[]).await.done();
    let strict = format!(
        "plugins_keys = [{:?}]\nplugins_require_signature = true\n",
        key.trim()
    );
    let mut member = Daemon::new(folder.path(), 1).config(&strict);
    member.start_ready().await;
    let shell = [
        ("OCI_LOGIN", "author:sesame"),
        ("PORTOLAN_SERVER", &member.address()),
    ];
    let plugin = async |line: String| ran(&format!("plugin {line}"), &shell).await;
    plugin(format!("sign {home}/a.wasm --key {home}/key"))
        .await
        .done();

    let tag = format!("oci://{address}/dns/alidns:1");
    let stranger = ran(&format!("plugin push {home}/a.wasm {tag}"), &[])
        .await
        .refused();
    assert!(stranger.contains("log in with OCI_LOGIN"), "{stranger}");
    let pushed = plugin(format!("push {home}/a.wasm {tag} --json"))
        .await
        .done();
    let pushed: Value = serde_json::from_str(&pushed).unwrap();
    plugin(format!("pull {tag} -o {home}/b.wasm")).await.done();
    let verified = plugin(format!("verify {home}/b.wasm --public-key {key} --json"))
        .await
        .done();
    assert!(verified.contains("\"signed_by\""), "{verified}");
    plugin(format!("install {}", pushed["reference"].as_str().unwrap()))
        .await
        .done();
    assert_eq!(
        runs(&member.client(), "0.1.0").await["digest"],
        pushed["digest"]
    );
    let unknown = plugin(format!("install {tag}0")).await.refused();
    assert!(unknown.contains("manifest unknown"), "{unknown}");

    let digest = pushed["digest"].as_str().unwrap();
    let blob = format!(
        "{home}/registry/docker/registry/v2/blobs/sha256/{}/{digest}/data",
        &digest[..2]
    );
    component[100_000] ^= 1;
    fs::write(blob, component).unwrap();
    let forged = plugin(format!("pull {tag} -o {home}/c.wasm"))
        .await
        .refused();
    assert!(
        forged.contains("digest") && !folder.path().join("c.wasm").exists(),
        "{forged}"
    );
}
