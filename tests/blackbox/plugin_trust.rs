//! The group trusts components, not names: what a new file under the name of a plugin gets, how operators accept,
//! install, roll back and remove versions, and whose signatures these need.

use std::fs;
use std::path::{Path, PathBuf};

use portolan_tests::{AliStub, Client, Cluster, Daemon, Setup, built_plugins, eventually};
use portolan_types::TroubleKind::PluginHeld;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::{Ran, ran};
use crate::dns::{CONFIG, bind, want_accepted};
use crate::plugins::in_state;
use crate::remedies::Remedy;

pub(crate) const ZONE: &str = "example.com";
pub(crate) const KEY_ID: &str = "LTAI-of-a-test";
pub(crate) const SECRET: &str = "the-secret-of-a-test-account";
/// The exit code for a conflict.
const CONFLICT: Option<i32> = Some(4);

/// The plugin `alidns` in this version, with another manifest.
pub(crate) fn alidns(version: &str, change: impl FnOnce(&mut Value)) -> Vec<u8> {
    changed("alidns", version, change)
}

/// The same for any included plugin.
pub(crate) fn changed(plugin: &str, version: &str, change: impl FnOnce(&mut Value)) -> Vec<u8> {
    const BEGINNING: &[u8] = b"portolan:manifest{";
    let mut component = fs::read(built_plugins().join(format!("{plugin}.wasm"))).unwrap();
    let mut windows = component.windows(BEGINNING.len());
    let at = windows.position(|window| window == BEGINNING).unwrap();
    let at = at + BEGINNING.len() - 1;
    let (mut manifest, length) = {
        let texts = serde_json::Deserializer::from_slice(&component[at..]);
        let mut texts = texts.into_iter::<Value>();
        let manifest = texts.next().unwrap().unwrap();
        (manifest, texts.byte_offset())
    };
    manifest["version"] = json!(version);
    change(&mut manifest);
    // The old one has line breaks and spaces, so there is some room.
    let mut manifest = manifest.to_string().into_bytes();
    assert!(manifest.len() <= length, "the manifest is too long");
    manifest.resize(length, b' ');
    component[at..at + length].copy_from_slice(&manifest);
    component
}

/// A version that needs another setting.
fn demanding(version: &str) -> Vec<u8> {
    alidns(version, |manifest| {
        manifest["settings"]["properties"]["region"] = json!({"type": "string"});
        manifest["settings"]["required"] = json!(["region"]);
    })
}

pub(crate) fn binding(endpoint: &str) -> Value {
    json!({
        "plugin": "alidns",
        "settings": {"endpoint": endpoint},
        "credentials": {"access-key-id": KEY_ID, "access-key-secret": SECRET},
        "hosts": [endpoint],
        "zones": [ZONE],
    })
}

/// Replaces a file in one step.
pub(crate) fn put(directory: &Path, file: &str, component: &[u8]) {
    let part = directory.join(".part");
    fs::write(&part, component).unwrap();
    fs::rename(part, directory.join(file)).unwrap();
}

/// Waits until a member runs this version, and returns its entry.
pub(crate) async fn runs(client: &Client, version: &str) -> Value {
    eventually(&format!("version {version} runs"), async || {
        let path = "/api/v1/plugins/alidns";
        let reply = client.send("GET", path, &[], "").await?;
        let shown = reply.json();
        let is_it = shown["state"] == "ready" && shown["version"] == version;
        is_it.then_some(shown).ok_or(reply.body)
    })
    .await
}

/// Runs a command that asks a member.
pub(crate) async fn ask(member: &Daemon, line: &str) -> Ran {
    ran(line, &[("PORTOLAN_SERVER", &member.address())]).await
}

/// A member with the plugin `alidns` in its directory, and an account that uses it.
struct Stage {
    member: Daemon,
    directory: PathBuf,
    _home: TempDir,
}

impl Stage {
    async fn start(config: &str, endpoint: &str) -> Self {
        let home = TempDir::new().unwrap();
        let directory = home.path().join("plugins");
        fs::create_dir(&directory).unwrap();
        let built = built_plugins().join("alidns.wasm");
        put(&directory, "alidns.wasm", &fs::read(built).unwrap());
        let member = Daemon::new(home.path(), 1).config(config);
        let mut member = member.plugins(&directory);
        member.start_ready().await;
        let client = member.client();
        in_state(&client, "alidns.wasm", "ready").await;
        bind(&client, "ali", &binding(endpoint)).await;
        Self { member, directory, _home: home }
    }

    async fn restart(&mut self) {
        self.member.stop().await;
        self.member.start_ready().await;
    }
}

#[tokio::test]
async fn a_file_that_takes_the_name_of_a_plugin_gets_nothing() {
    let server = AliStub::start(KEY_ID, SECRET, &[ZONE]).await;
    let mut stage = Stage::start(CONFIG, &server.url()).await;
    let stranger = alidns("9.0.0", |_| ());
    // One comes first in the directory, and the other one takes the place of the trusted file.
    put(&stage.directory, "a.wasm", &stranger);
    put(&stage.directory, "alidns.wasm", &stranger);
    for is_restarted in [false, true] {
        if is_restarted {
            stage.restart().await;
        }
        let client = stage.member.client();
        in_state(&client, "a.wasm", "held").await;
        in_state(&client, "alidns.wasm", "held").await;
        let running = runs(&client, "0.1.0").await;
        assert_eq!(running["accepted"]["by"], "the provider ali");

        // The account still works.
        let name = format!("restarted-{is_restarted}");
        let record = json!({"name": name, "type": "A", "ttl": 600, "values": ["192.0.2.1"]});
        want_accepted(&client, ZONE, json!([record])).await;
        eventually("the record is there", async || {
            let records = server.records();
            let is_there = records.iter().any(|record| record.rr == name);
            is_there.then_some(()).ok_or("there is none")
        })
        .await;
    }
}

#[tokio::test]
async fn a_new_version_is_held_with_its_changes_until_it_is_accepted() {
    let stage = Stage::start(CONFIG, "http://127.0.0.1:1").await;
    let client = stage.member.client();
    let second = alidns("0.2.0", |manifest| {
        manifest["hosts"] = json!(["alidns.aliyuncs.com", "new.example"]);
    });
    put(&stage.directory, "alidns.wasm", &second);
    let held = in_state(&client, "alidns.wasm", "held").await["held"].take();
    assert_eq!(held["from"], "0.1.0");
    assert_eq!(held["to"], "0.2.0");
    assert_eq!(held["hosts"], json!(["new.example"]));
    assert_eq!(held["breaks"], json!([]));
    runs(&client, "0.1.0").await;

    // That is a notice, and nothing is in trouble.
    let status = eventually("the status tells of it", async || {
        let status = client.send("GET", "/api/v1/status", &[], "").await?.json();
        let is_told = status["troubles"][0]["kind"] == "plugin-held";
        is_told.then(|| status.clone()).ok_or_else(|| status.to_string())
    })
    .await;
    assert_eq!(status["ok"], true, "{status}");
    let told = ask(&stage.member, "status").await.done();
    assert!(told.contains("`portolan plugin accept alidns --"), "{told}");
    let shown = ask(&stage.member, "plugin show alidns").await.done();
    assert!(shown.contains("new hosts: new.example"), "{shown}");

    let accepted = Remedy::of(PluginHeld, &stage.member, "accept").await.works().await;
    assert!(accepted.contains("runs version 0.2.0"), "{accepted}");
    runs(&client, "0.2.0").await;
    let listed = ask(&stage.member, "plugin list").await.done();
    assert!(!listed.contains("held"), "{listed}");

    ask(&stage.member, "plugin rollback alidns").await.done();
    runs(&client, "0.1.0").await;
    in_state(&client, "alidns.wasm", "held").await;
}

#[tokio::test]
async fn a_trusted_version_outlives_its_file() {
    let mut stage = Stage::start(CONFIG, "http://127.0.0.1:1").await;
    let before = runs(&stage.member.client(), "0.1.0").await;
    assert_eq!(before["file"], "alidns.wasm");
    fs::remove_file(stage.directory.join("alidns.wasm")).unwrap();
    stage.restart().await;
    let after = runs(&stage.member.client(), "0.1.0").await;
    assert_eq!(after["file"], "");
    assert_eq!(after["digest"], before["digest"]);
}

#[tokio::test]
async fn a_version_that_would_break_an_account_is_refused_with_its_name() {
    let stage = Stage::start(CONFIG, "http://127.0.0.1:1").await;
    let client = stage.member.client();
    put(&stage.directory, "alidns.wasm", &demanding("0.3.0"));
    let held = in_state(&client, "alidns.wasm", "held").await;
    assert_eq!(held["held"]["breaks"][0]["user"], "the provider ali");

    let refused = ask(&stage.member, "plugin accept alidns").await;
    assert_eq!(refused.code, CONFLICT, "{}", refused.stderr);
    let reason = "would break the provider ali (settings: ";
    assert!(refused.stderr.contains(reason), "{}", refused.stderr);
    runs(&client, "0.1.0").await;

    let forced = ask(&stage.member, "plugin accept alidns --force").await;
    forced.done();
    runs(&client, "0.3.0").await;
}

#[tokio::test]
async fn a_plugin_is_installed_on_all_members_also_on_one_that_was_down() {
    let mut group = Cluster::start_with(Setup::default()).await;
    let down = group.follower().await;
    group.members[down].kill9();
    let up = group.leader().await;

    let home = TempDir::new().unwrap();
    let file = home.path().join("any-name.wasm");
    fs::write(&file, alidns("0.2.0", |_| ())).unwrap();
    let install = format!("plugin install {}", file.display());
    let installed = ask(&group.members[up], &install).await.done();
    let later = format!("member {} gets it later: ", down + 1);
    assert!(installed.contains(&later), "{installed}");
    for member in group.running() {
        runs(&group.client(member), "0.2.0").await;
    }
    group.members[down].start_ready().await;
    runs(&group.client(down), "0.2.0").await;

    // It can be removed once nobody uses it.
    let client = group.client(down);
    bind(&client, "ali", &binding("http://127.0.0.1:1")).await;
    let member = &group.members[down];
    let refused = ask(member, "plugin delete alidns").await;
    assert_eq!(refused.code, CONFLICT, "{}", refused.stderr);
    let reason = "is used by the provider ali";
    assert!(refused.stderr.contains(reason), "{}", refused.stderr);
    ask(member, "dns provider delete ali").await.done();
    ask(member, "plugin delete alidns").await.done();
    eventually("nobody runs it any more", async || {
        let list = crate::plugins::plugins(&client).await?;
        list.is_empty().then_some(()).ok_or(format!("{list:?}"))
    })
    .await;
}

#[tokio::test]
async fn a_plugin_that_must_be_signed_is_installed_with_its_signature_alone() {
    let home = TempDir::new().unwrap();
    let (file, key) = (home.path().join("alidns.wasm"), home.path().join("key"));
    let (path, key) = (file.display(), key.display());
    let public = ran(&format!("plugin keygen {key}"), &[]).await.done();
    let public = public.trim();
    let group = Cluster::start_with(Setup {
        config: format!("plugins_keys = [\"{public}\"]\nplugins_require_signature = true\n"),
        ..Setup::default()
    })
    .await;
    let member = &group.members[group.follower().await];

    fs::write(&file, alidns("0.2.0", |_| ())).unwrap();
    let install = format!("plugin install {path}");
    let unsigned = ask(member, &install).await.refused();
    let remedy = "sign it with `portolan plugin sign FILE";
    assert!(unsigned.contains(remedy), "{unsigned}");

    let sign = format!("plugin sign {path} --key {key}");
    ran(&sign, &[]).await.done();
    let verify = format!("plugin verify {path} --public-key {public}");
    let verified = ran(&verify, &[]).await.done();
    ask(member, &install).await.done();
    for member in group.running() {
        let running = runs(&group.client(member), "0.2.0").await;
        let signer = running["signed_by"].as_str().unwrap();
        assert!(verified.contains(signer), "{signer}: {verified}");
    }

    // The signature is worth nothing for another version.
    fs::write(&file, alidns("0.3.0", |_| ())).unwrap();
    for forged in [ask(member, &install).await, ran(&verify, &[]).await] {
        let reason = forged.refused();
        assert!(reason.contains("it is not what the key"), "{reason}");
    }
}

#[tokio::test]
async fn with_trust_in_the_directory_its_files_run_as_they_are_until_that_changes() {
    let config = "plugins_trust = \"directory\"\n";
    let mut stage = Stage::start(config, "http://127.0.0.1:1").await;
    let client = stage.member.client();
    put(&stage.directory, "alidns.wasm", &alidns("0.2.0", |_| ()));
    runs(&client, "0.2.0").await;
    put(&stage.directory, "alidns.wasm", &demanding("0.3.0"));
    let outdated = in_state(&client, "alidns.wasm", "outdated").await;
    assert_eq!(outdated["version"], "0.2.0");
    let error = outdated["error"].as_str().unwrap();
    assert!(error.contains("the provider ali"), "{error}");
    let refused = ask(&stage.member, "plugin accept alidns").await;
    assert_eq!(refused.code, CONFLICT, "{}", refused.stderr);

    // As after an upgrade from a release that has trusted names: what is in use is trusted from then on.
    put(&stage.directory, "alidns.wasm", &alidns("0.2.0", |_| ()));
    stage.member.stop().await;
    let Stage { member, directory, _home } = stage;
    let mut member = member.config("");
    member.start_ready().await;
    let client = member.client();
    eventually("the leader has settled it", async || {
        let path = "/api/v1/plugins/alidns";
        let shown = client.send("GET", path, &[], "").await?.json();
        let is_settled = shown["accepted"]["by"] == "the provider ali";
        is_settled.then_some(()).ok_or(shown.to_string())
    })
    .await;
    put(&directory, "alidns.wasm", &alidns("0.4.0", |_| ()));
    in_state(&client, "alidns.wasm", "held").await;
    runs(&client, "0.2.0").await;
}
