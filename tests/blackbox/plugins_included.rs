//! The program brings its plugins: they work without a file, cost nothing until they are used, and give way to others.

use std::fs;

use portolan_tests::{
    AliStub, Client, Cluster, Daemon, PATIENCE, PowerDns, Setup, built_plugins, compiled_plugins,
    dig, eventually,
};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::ran;
use crate::dns::{CONFIG, bind, want_accepted};
use crate::plugin_trust::{KEY_ID, SECRET, ZONE, alidns, ask, binding, put, runs};
use crate::plugins::{in_state, listed};

/// The entries of a plugin, as `state version`, with `included` after those of the program.
async fn versions(client: &Client, name: &str) -> Vec<String> {
    let all = listed(client).await.unwrap().into_iter();
    let describe = |it: Value| {
        let word = |field: &str| it[field].as_str().unwrap_or("none").to_owned();
        let origin = if it["included"] == true { " included" } else { "" };
        format!("{} {}{origin}", word("state"), word("version"))
    };
    all.filter(|it| it["name"] == name).map(describe).collect()
}

async fn are_versions(client: &Client, expected: &[&str]) {
    eventually(&format!("alidns is {expected:?}"), async || {
        let found = versions(client, "alidns").await;
        let is_it = found == expected;
        is_it.then_some(()).ok_or(format!("{found:?}"))
    })
    .await;
}

#[tokio::test]
async fn the_bare_program_changes_a_record_and_compiles_only_the_plugin_for_that() {
    let server = PowerDns::start(ZONE).await;
    let home = TempDir::new().unwrap();
    let cache = home.path().join("cache");
    let mut member = Daemon::new(home.path(), 1)
        .config(CONFIG)
        .variable("PORTOLAN_SANDBOX_CACHE_DIR", cache.to_str().unwrap());
    member.start_ready().await;
    let client = member.client().waiting(PATIENCE);
    let loaded = async || -> Vec<Value> {
        let all = listed(&client).await.unwrap().into_iter();
        let loaded = all.filter(|it| it["loaded_at"].is_number());
        loaded.map(|it| it["name"].clone()).collect()
    };
    for name in ["alidns", "powerdns", "even-slots"] {
        assert_eq!(versions(&client, name).await, ["ready 0.1.0 included"]);
    }
    assert_eq!(loaded().await, [""; 0]);

    let url = format!("http://{}", server.api_address());
    let account = json!({"plugin": "powerdns", "settings": {"url": url}, "hosts": [url], "zones": [ZONE],
        "credentials": {"api-key": server.key()}});
    // On a busy machine, the compiler takes longer than the first request waits.
    eventually("the account is set", async || {
        let reply = client.put("/api/v1/dns/providers/home", &account).await;
        let is_set = (200..300).contains(&reply.status);
        assert!(is_set || reply.body.contains("being compiled"), "{}", reply.body);
        is_set.then_some(()).ok_or(reply.body)
    })
    .await;
    for address in ["192.0.2.1", "192.0.2.2"] {
        let record = json!({"name": "www", "type": "A", "ttl": 60, "values": [address]});
        want_accepted(&client, ZONE, json!([record])).await;
        eventually("the server answers with it", async || {
            let answer = dig(server.dns_address(), "www.example.com", "A");
            let is_it = answer == [address];
            is_it.then_some(()).ok_or(format!("{answer:?}"))
        })
        .await;
    }
    assert_eq!(loaded().await, ["powerdns"]);
    let shown = client.get("/api/v1/plugins/powerdns").await.json();
    assert_eq!(shown["accepted"]["by"], "the provider home");
}

#[tokio::test]
async fn an_included_plugin_is_ready_on_every_member_and_an_install_replaces_it() {
    compiled_plugins();
    let server = AliStub::start(KEY_ID, SECRET, &[ZONE]).await;
    let mut group = Cluster::start_with(Setup::default()).await;
    group.all_ready().await;
    let client = group.client(group.follower().await);
    bind(&client, "ali", &binding(&server.url())).await;
    for member in group.running() {
        // Before it leads: a failover must not wait for the compiler.
        eventually("the member has loaded it", async || {
            let shown = runs(&group.client(member), "0.1.0").await;
            let is_loaded = shown["loaded_at"].is_number() && shown["accepted"].is_object();
            is_loaded.then_some(()).ok_or(shown.to_string())
        })
        .await;
    }

    let home = TempDir::new().unwrap();
    let folder = home.path().display();
    put(home.path(), "own.wasm", &alidns("0.2.0", |_| ()));
    let member = &group.members[0];
    let install = format!("plugin install {folder}/own.wasm");
    ask(member, &install).await.done();
    are_versions(&client, &["ready 0.2.0"]).await;

    // The way back, also after other versions.
    let extract = format!("plugin extract {folder} alidns");
    ran(&extract, &[]).await.done();
    let install = format!("plugin install {folder}/alidns.wasm");
    ask(member, &install).await.done();
    are_versions(&client, &["ready 0.1.0 included"]).await;
}

#[tokio::test]
async fn a_file_takes_the_place_of_an_included_plugin_which_is_held_if_it_asks_for_more() {
    let home = TempDir::new().unwrap();
    let directory = home.path().join("plugins");
    fs::create_dir(&directory).unwrap();
    put(&directory, "alidns.wasm", b"cut short");
    let mut member = Daemon::new(home.path(), 1).plugins(&directory);
    member.start_ready().await;
    let client = member.client();
    let with_less = alidns("0.0.9", |it| it["hosts"] = json!([]));
    // The operator wants the file, so nothing else gets the credentials.
    are_versions(&client, &["failed none"]).await;

    put(&directory, "alidns.wasm", &with_less);
    in_state(&client, "alidns.wasm", "ready").await;
    bind(&client, "ali", &binding("http://127.0.0.1:1")).await;
    are_versions(&client, &["ready 0.0.9"]).await;

    // As after an upgrade from a release whose plugins were files.
    fs::remove_file(directory.join("alidns.wasm")).unwrap();
    are_versions(&client, &["ready 0.0.9", "held 0.1.0 included"]).await;
    let running = runs(&client, "0.0.9").await["digest"].take();
    let decline = format!("plugin accept alidns --digest {:.12}", running.as_str().unwrap());
    ask(&member, &decline).await.done();
    are_versions(&client, &["ready 0.0.9"]).await;

    // Without a record of that choice, it is offered again.
    ask(&member, "dns provider delete ali").await.done();
    ask(&member, "plugin delete alidns").await.done();
    put(&directory, "alidns.wasm", &with_less);
    in_state(&client, "alidns.wasm", "ready").await;
    bind(&client, "ali", &binding("http://127.0.0.1:1")).await;
    fs::remove_file(directory.join("alidns.wasm")).unwrap();
    are_versions(&client, &["ready 0.0.9", "held 0.1.0 included"]).await;
    ask(&member, "plugin accept alidns").await.done();
    are_versions(&client, &["ready 0.1.0 included"]).await;
    ask(&member, "plugin rollback alidns").await.done();
    are_versions(&client, &["ready 0.0.9"]).await;
}

#[tokio::test]
async fn an_included_version_takes_over_unless_the_old_one_is_pinned() {
    let home = TempDir::new().unwrap();
    let directory = home.path().join("plugins");
    fs::create_dir(&directory).unwrap();
    put(&directory, "alidns.wasm", &alidns("0.0.9", |_| ()));
    let mut member = Daemon::new(home.path(), 1).plugins(&directory);
    member.start_ready().await;
    let client = member.client();
    in_state(&client, "alidns.wasm", "ready").await;
    bind(&client, "ali", &binding("http://127.0.0.1:1")).await;
    // The group now trusts a version that no program or file has, as after an upgrade.
    fs::remove_file(directory.join("alidns.wasm")).unwrap();
    are_versions(&client, &["ready 0.1.0 included"]).await;
    ask(&member, "plugin rollback alidns").await.done();
    are_versions(&client, &["ready 0.0.9"]).await;
    // The leader looks every five seconds.
    tokio::time::sleep(std::time::Duration::from_secs(7)).await;
    assert_eq!(versions(&client, "alidns").await, ["ready 0.0.9"]);
}

#[tokio::test]
async fn where_signatures_are_required_an_included_plugin_must_be_signed_too() {
    compiled_plugins();
    let home = TempDir::new().unwrap();
    let folder = home.path().display();
    let public = ran(&format!("plugin keygen {folder}/key"), &[]).await.done();
    let public = public.trim();
    let config = format!("plugins_keys = [\"{public}\"]\nplugins_require_signature = true\n");
    let mut member = Daemon::new(home.path(), 1).config(&config);
    member.start_ready().await;
    let client = member.client();
    let account = binding("http://127.0.0.1:1");
    let refused = client.put("/api/v1/dns/providers/ali", &account).await;
    assert!(refused.body.contains("there is no plugin alidns"), "{}", refused.body);

    for line in [
        format!("plugin extract {folder} alidns"),
        format!("plugin sign {folder}/alidns.wasm --key {folder}/key"),
    ] {
        ran(&line, &[]).await.done();
    }
    let install = format!("plugin install {folder}/alidns.wasm");
    ask(&member, &install).await.done();
    bind(&client, "ali", &account).await;
}

#[tokio::test]
async fn the_included_plugins_are_those_of_the_sources_and_overwrite_no_other_file() {
    let home = TempDir::new().unwrap();
    let extract = format!("plugin extract {}", home.path().display());
    put(home.path(), "drain.wasm", b"somebody's work");
    let refused = ran(&extract, &[]).await.refused();
    assert!(refused.contains("--force"), "{refused}");
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1);
    let unknown = ran(&format!("{extract} ali"), &[]).await.refused();
    assert!(unknown.contains("only alidns, "), "{unknown}");

    let written = ran(&format!("{extract} --force"), &[]).await.done();
    assert!(written.lines().count() >= 12, "{written}");
    for file in written.lines() {
        let built = built_plugins().join(file.rsplit('/').next().unwrap());
        assert!(fs::read(file).unwrap() == fs::read(built).unwrap(), "{file}");
    }
}
