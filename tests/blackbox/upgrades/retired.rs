//! Stored plugins that were built for an interface which this release no longer has. In the data of 0.5.0, the provider
//! `ocean` uses that release's `digitalocean`, which is one.

use std::fs;
use std::path::{Path, PathBuf};

use portolan_consensus::{Space, StartMode, Txn, Versions};
use portolan_tests::{Client, Daemon, InProcess, Port, built_plugins, eventually, files};
use portolan_vendors::{DigitalOcean, Front};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{FIXTURES, unpack};
use crate::access::ran;
use crate::dns_vendors::Steered;

const RECORD: &str = "trusted/digitalocean";

/// A member whose configuration names its data directory, for `config check`.
fn member(home: &Path, more: &str) -> Daemon {
    let member = Daemon::new(home, 1);
    let config =
        format!("data = {}\nverify.resolvers = [\"127.0.0.1:1\"]\n{more}", json!(member.data()));
    member.config(&config)
}

/// A member of 0.5.0, not started.
fn old_member(home: &Path, more: &str) -> Daemon {
    let member = member(home, more);
    unpack(&Path::new(FIXTURES).join("0.5.0"), member.data());
    member
}

/// The file of the old `digitalocean` in such a member's directory.
fn old_component(member: &Daemon) -> PathBuf {
    let is_it = |file: &PathBuf| {
        let manifest = portolan_sandbox::manifest_of(&fs::read(file).unwrap());
        manifest.unwrap().name == "digitalocean"
    };
    files(&member.data().join("plugins")).into_iter().find(is_it).unwrap()
}

/// Marks the old version as chosen by an operator, as `plugin accept --digest` of 0.5.0 does.
async fn pin(member: &Daemon) {
    let versions = Versions { features: 5, ..Versions::default() };
    let (port, start) = (Port::reserve(), StartMode::Bootstrap);
    let old = InProcess::start(&port, None, member.data(), start, versions).await.unwrap();
    let contents = eventually("it has its data", async || old.member.contents().await).await;
    let record = contents.state().get(Space::Plugins, RECORD).unwrap();
    let mut record: Value = serde_json::from_slice(&record.value).unwrap();
    record["document"]["replaces_included"] = json!(true);
    old.member.txn(Txn::new().put(Space::Plugins, RECORD, record.to_string())).await.unwrap();
    old.stop().await;
}

/// The complaint of `config check`, if it fails.
fn complaint(member: &Daemon) -> Option<String> {
    let checked = member.config_command("check");
    (!checked.status.success()).then(|| String::from_utf8(checked.stderr).unwrap())
}

fn assert_named(text: &str, user: &str) {
    for part in ["the plugin digitalocean", user, "@0.2.0", "portolan plugin wit records-provider"]
    {
        assert!(text.contains(part), "{part} in {text}");
    }
}

/// The message of the trouble `plugin-retired`, if there is one.
async fn retirement(client: &Client) -> Option<String> {
    let status = client.get("/api/v1/status").await.json();
    let mut troubles = status["troubles"].as_array().unwrap().iter();
    let trouble = troubles.find(|it| it["kind"] == "plugin-retired")?;
    Some(trouble["message"].as_str().unwrap().to_owned())
}

async fn reported(client: &Client) -> String {
    eventually("the plugin is reported", async || retirement(client).await.ok_or("no trouble"))
        .await
}

async fn level(client: &Client) -> Value {
    client.get("/api/v1/members").await.json()["features"].take()
}

async fn level_rises(client: &Client) {
    eventually("the feature level rises", async || match level(client).await {
        level if level == Versions::default().features => Ok(()),
        level => Err(level),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_included_plugin_is_replaced_and_an_installed_one_goes_on() {
    let home = TempDir::new().unwrap();
    let mut member = old_member(home.path(), "");
    let stored = files(&member.data().join("plugins"));
    assert_eq!(complaint(&member), None);
    member.start_ready().await;
    let client = member.client();
    level_rises(&client).await;

    let pager = client.get("/api/v1/plugins/pager").await.json();
    assert_eq!(pager["state"], "ready", "{pager}");
    assert!(stored.iter().any(|it| it.file_stem().unwrap().to_str() == pager["digest"].as_str()));
    eventually("the group trusts the new build", async || {
        let shown = client.get("/api/v1/plugins/digitalocean").await.json();
        let is_new = shown["included"] == true && shown["accepted"]["previous"].is_string();
        is_new.then_some(()).ok_or(shown)
    })
    .await;
    assert_eq!(retirement(&client).await, None);
    assert_eq!(complaint(&member), None, "the old version is only kept for a rollback");
    let compile = format!("plugin compile --data {}", member.data().display());
    assert!(ran(&compile, &[]).await.done().contains("pager 1.0.0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_plugin_is_named_and_holds_the_level_until_it_is_rebuilt() {
    let home = TempDir::new().unwrap();
    let mut member = old_member(home.path(), "");
    pin(&member).await;
    let component = old_component(&member);
    assert_named(&complaint(&member).unwrap(), "the provider ocean");

    member.start_ready().await;
    let client = member.client();
    assert_named(&reported(&client).await, "the provider ocean");
    assert_named(&complaint(&member).unwrap(), "the provider ocean");
    eventually("all other plugins run", async || {
        let listed = client.get("/api/v1/plugins").await.json();
        let mut others = listed["plugins"].as_array().unwrap().iter();
        let run = others.all(|it| it["name"] == "digitalocean" || it["state"] == "ready");
        run.then_some(()).ok_or(listed)
    })
    .await;
    member.logs("the plugin digitalocean is in use, and does not run on member 1").await;
    assert_eq!(level(&client).await, 5);
    assert!(component.exists());
    assert_eq!(client.get("/api/v1/dns/providers/ocean").await.json()["plugin"], "digitalocean");

    let rebuilt = built_plugins().join("digitalocean.wasm");
    let install = format!("plugin install {} --server {}", rebuilt.display(), member.address());
    ran(&install, &[]).await.done();
    assert_eq!(complaint(&member), None);
    level_rises(&client).await;
    assert_eq!(retirement(&client).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_required_signature_nor_a_file_is_overruled() {
    let (homes, directory) = ([(); 2].map(|()| TempDir::new().unwrap()), TempDir::new().unwrap());
    let keygen = format!("plugin keygen {} --json", homes[0].path().join("key").display());
    let key = ran(&keygen, &[]).await.json()["public_key"].take();
    let signed = format!("plugins_keys = [{key}]\nplugins_require_signature = true");
    assert_named(&complaint(&old_member(homes[0].path(), &signed)).unwrap(), "ocean");

    let files = format!("plugins = {}", json!(directory.path()));
    let mut member = old_member(homes[1].path(), &files);
    fs::copy(old_component(&member), directory.path().join("our-fork.wasm")).unwrap();
    assert_named(&complaint(&member).unwrap(), "ocean");
    member.start_ready().await;
    assert_named(&reported(&member.client()).await, "ocean");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_is_not_called_safe_without_the_plugin_of_its_names() {
    let [home, old, directory] = [(); 3].map(|()| TempDir::new().unwrap());
    let file = directory.path().join("ours.wasm");
    fs::copy(built_plugins().join("digitalocean.wasm"), &file).unwrap();
    let config = format!("plugins = {}\nplugins_trust = \"directory\"", json!(directory.path()));
    let mut member = member(home.path(), &config);
    member.start_ready().await;
    let (client, vendor) = (member.client(), Front::start(DigitalOcean::new()).await);
    let _steered = Steered::start(&client, &vendor).await;
    let check = format!("site check home --server {}", member.address());
    eventually("the site is safe to lose", async || {
        let checked = ran(&check, &[]).await;
        (checked.code == Some(0)).then_some(()).ok_or(checked.stdout + &checked.stderr)
    })
    .await;

    member.stop().await;
    fs::copy(old_component(&old_member(old.path(), "")), &file).unwrap();
    assert_named(&complaint(&member).unwrap(), "the provider vendor");
    member.start_ready().await;
    assert_named(&reported(&client).await, "the provider vendor");
    let checked = ran(&check, &[]).await;
    assert_ne!(checked.code, Some(0), "{}", checked.stdout);
    assert!(checked.stdout.contains("portolan plugin wit"), "{}{}", checked.stdout, checked.stderr);
}
