//! Plugins go through a real OCI registry.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_tests::{Client, Daemon, Port, Process, built_plugins, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::ran;
use crate::plugin_trust::runs;

/// The user `author` with the password `sesame`.
const HTPASSWD: &str = "author:$2b$04$4elKpOA.H.Ku3AXAo7DTG.R.2b2CWw97E44Ww2V8OXstjfXfRy0Ua";

/// A credential helper, after the protocol in the README of docker/docker-credential-helpers.
const HELPER: &str = r#"#!/bin/sh
read -r server
case "$1 $server" in
  "get 127.0.0.1:"*) echo '{"Username": "author", "Secret": "sesame"}' ;;
  *) echo 'credentials not found in native keychain'; exit 1 ;;
esac
"#;

/// Variables that keep a command from the logins and the helpers of whoever runs the tests.
fn at_home(home: &str) -> [(&str, &str); 7] {
    [
        ("HOME", home),
        ("PATH", home),
        ("OCI_LOGIN", ""),
        ("DOCKER_CONFIG", ""),
        ("REGISTRY_AUTH_FILE", ""),
        ("XDG_RUNTIME_DIR", ""),
        ("XDG_CONFIG_HOME", ""),
    ]
}

async fn stored_logins_are_used(home: &str, registry: &str, tag: &str) {
    for (name, script) in
        [("test", HELPER), ("leaky", "#!/bin/sh\necho sesame; echo sesame >&2; exit 1")]
    {
        let helper = format!("{home}/docker-credential-{name}");
        fs::write(&helper, script).unwrap();
        fs::set_permissions(helper, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let pull = async |file: &str, config: Value, variables: &[(&str, &str)]| {
        let file = std::path::Path::new(home).join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, format!("\u{feff}{config:#}").replace('\n', "\r\n")).unwrap();
        let line = format!("plugin pull {tag} -o {home}/stored.wasm");
        let pulled = ran(&line, &[&at_home(home)[..], variables].concat()).await;
        fs::remove_file(file).unwrap();
        assert!(!pulled.stderr.contains("sesame"), "{}", pulled.stderr);
        pulled
    };
    let auths = |key: &str, login| json!({"auths": {key: {"auth": STANDARD.encode(login)}}});
    let (right, wrong) = (auths(registry, "author:sesame"), auths(registry, "author:old-sesame"));
    let docker = ".docker/config.json";
    let elsewhere = [("DOCKER_CONFIG", home)];
    pull(docker, right.clone(), &[]).await.done();
    pull("config.json", right.clone(), &elsewhere).await.done();
    pull(".config/containers/auth.json", right, &[]).await.done();
    pull(docker, json!({"credsStore": "test", "auths": {registry: {}}}), &[]).await.done();
    pull(docker, json!({"credsStore": "leaky", "credHelpers": {registry: "test"}}), &[])
        .await
        .done();
    pull(docker, wrong.clone(), &[("OCI_LOGIN", "author:sesame")]).await.done();
    for (config, reason) in [
        (wrong, "config.json is not accepted"),
        (auths("127.0.0.1:1", "author:sesame"), "docker login 127.0.0.1:"),
        (json!({"credsStore": "leaky"}), "docker-credential-leaky has failed"),
        (json!({"auths": {registry: {"auth": "author:sesame"}}}), "not USER:PASSWORD in base64"),
    ] {
        let refused = pull(docker, config, &[]).await.refused();
        assert!(refused.contains(reason), "{refused}");
    }
}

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
    let strict = format!("plugins_keys = [{:?}]\nplugins_require_signature = true\n", key.trim());
    let mut member = Daemon::new(folder.path(), 1).config(&strict);
    member.start_ready().await;
    let shell = [("OCI_LOGIN", "author:sesame"), ("PORTOLAN_SERVER", &member.address())];
    let plugin = async |line: String| ran(&format!("plugin {line}"), &shell).await;
    plugin(format!("sign {home}/a.wasm --key {home}/key")).await.done();

    let tag = format!("oci://{address}/dns/alidns:1");
    let folder_name = home.to_string();
    let stranger =
        ran(&format!("plugin push {home}/a.wasm {tag}"), &at_home(&folder_name)).await.refused();
    assert!(stranger.contains("log in with OCI_LOGIN"), "{stranger}");
    let pushed = plugin(format!("push {home}/a.wasm {tag} --json")).await.done();
    let pushed: Value = serde_json::from_str(&pushed).unwrap();
    plugin(format!("pull {tag} -o {home}/b.wasm")).await.done();
    let verified = plugin(format!("verify {home}/b.wasm --public-key {key} --json")).await.done();
    assert!(verified.contains("\"signed_by\""), "{verified}");
    plugin(format!("install {}", pushed["reference"].as_str().unwrap())).await.done();
    assert_eq!(runs(&member.client(), "0.1.0").await["digest"], pushed["digest"]);
    let unknown = plugin(format!("install {tag}0")).await.refused();
    assert!(unknown.contains("manifest unknown"), "{unknown}");

    stored_logins_are_used(&folder_name, &address, &tag).await;

    let digest = pushed["digest"].as_str().unwrap();
    let blob =
        format!("{home}/registry/docker/registry/v2/blobs/sha256/{}/{digest}/data", &digest[..2]);
    component[100_000] ^= 1;
    fs::write(blob, component).unwrap();
    let forged = plugin(format!("pull {tag} -o {home}/c.wasm")).await.refused();
    assert!(forged.contains("digest") && !folder.path().join("c.wasm").exists(), "{forged}");
}
