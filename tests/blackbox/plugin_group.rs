//! The life of a plugin in a group of three: installed, used, upgraded while the leader dies.

use std::fs;
use std::process::Command;

use portolan_stub::{Answer, Stub};
use portolan_tests::{AliStub, Client, Cluster, Daemon, Process, Setup, binary, eventually};
use serde_json::json;
use tempfile::TempDir;

use crate::dns::{CONFIG, bind, want_accepted};
use crate::plugin_trust::{KEY_ID, SECRET, ZONE, alidns, ask, binding, put, runs};
use crate::plugins::in_state;

/// Waits until a process has printed this.
pub(crate) async fn prints(process: &Process, text: &str) {
    eventually(text, async || process.log().contains(text).then_some(()).ok_or(process.log()))
        .await;
}

async fn writes(client: &Client, service: &AliStub, name: &str) {
    let record = json!({"name": name, "type": "A", "ttl": 600, "values": ["192.0.2.1"]});
    want_accepted(client, ZONE, json!([record])).await;
    eventually("the record is there", async || {
        service.records().into_iter().find(|record| record.rr == name).ok_or("there is none")
    })
    .await;
}

/// Restarts a member with changes.
pub(crate) async fn restart(
    group: &mut Cluster,
    index: usize,
    change: impl FnOnce(Daemon) -> Daemon,
) {
    let mut member = group.members.remove(index);
    if member.is_running() {
        member.stop().await;
    }
    group.members.insert(index, change(member));
    group.members[index].start_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_upgrades_a_plugin_although_its_leader_dies_and_notices_other_bytes() {
    let service = AliStub::start(KEY_ID, SECRET, &[ZONE, "spare.example"]).await;
    let [home, directory, other_directory] = [(); 3].map(|()| TempDir::new().unwrap());
    let mut group = Cluster::start_with(Setup { config: CONFIG.into(), ..Setup::default() }).await;
    let asked = group.follower().await;
    restart(&mut group, asked, |member| member.plugins(directory.path())).await;
    let client = group.client(asked);

    // Installed through one member, and run by another one.
    let file = home.path().join("first.wasm");
    fs::write(&file, alidns("0.2.0", |_| ())).unwrap();
    ask(&group.members[asked], &format!("plugin install {}", file.display())).await.done();
    runs(&client, "0.2.0").await;
    bind(&client, "ali", &binding(&service.url())).await;
    let mut logs = Command::new(binary());
    logs.args(["plugin", "log", "alidns", "-f", "--server", client.address()]);
    let logs = Process::start("logs", logs, &home.path().join("logs"));
    writes(&client, &service, "before").await;
    prints(&logs, "ali, apply: changing a record name=before.example.com").await;

    // One member has a version that asks for more.
    let second = alidns("0.3.0", |manifest| {
        manifest["hosts"] = json!(["new.example"]);
        manifest["credentials"][1]["uses"] = json!(["hmac", "body"]);
    });
    put(directory.path(), "alidns.wasm", &second);
    let held = in_state(&client, "alidns.wasm", "held").await;
    let shown = ask(&group.members[asked], "plugin show alidns").await.done();
    assert!(
        shown.contains("new hosts: new.example\n  new credentials: access-key-secret (body, hmac)"),
        "{shown}"
    );

    // The leader stands still while it is accepted, and dies. The operator repeats the command if it fails.
    let leader = group.leader().await;
    assert_ne!(leader, asked);
    let path = format!("/api/v1/plugins/alidns/accept?digest={}", held["digest"].as_str().unwrap());
    group.members[leader].pause();
    let accepted = eventually("it is accepted", async || {
        let reply = client.send("POST", &path, &[], "").await?;
        (reply.status == 200).then_some(()).ok_or(reply.body)
    });
    tokio::join!(accepted, async {
        prints(&logs, &format!("member {} does not answer", leader + 1)).await;
        group.members[leader].kill9();
    });
    for member in group.running() {
        runs(&group.client(member), "0.3.0").await;
    }
    writes(&client, &service, "after").await;
    prints(&logs, "name=after.example.com").await;
    assert_eq!(logs.log().matches("name=after.example.com").count(), 1);

    // It comes back with other bytes, and with trust in them.
    let webhook = Stub::new([Answer::ok("")]).await;
    let set = client
        .put("/api/v1/webhooks/ops", &json!({"url": webhook.url(), "allow_private": true}))
        .await;
    assert_eq!(set.status / 100, 2, "{}", set.body);
    put(other_directory.path(), "alidns.wasm", &alidns("9.0.0", |_| ()));
    restart(&mut group, leader, |member| {
        member.plugins(other_directory.path()).variable("PORTOLAN_PLUGINS_TRUST", "directory")
    })
    .await;
    eventually("status and webhook tell of it", async || {
        let status = client.send("GET", "/api/v1/status", &[], "").await?;
        let is_told = status.json()["ok"] == false && status.body.contains("9.0.0");
        let is_alarmed = webhook.asked().iter().any(|it| it.body.contains("9.0.0"));
        (is_told && is_alarmed).then_some(()).ok_or(status.body)
    })
    .await;
    restart(&mut group, leader, |member| member.variable("PORTOLAN_PLUGINS_TRUST", "accepted"))
        .await;
    runs(&group.client(leader), "0.3.0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_is_checked_against_the_zones_of_its_credentials() {
    let service = AliStub::start(KEY_ID, SECRET, &[ZONE, "spare.example"]).await;
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).plugins(&portolan_tests::built_plugins());
    member.start_ready().await;
    let mut account = binding(&service.url());
    let check = async |account: &serde_json::Value| {
        bind(&member.client(), "ali", account).await;
        ask(&member, "dns provider check ali").await
    };
    let table = check(&account).await.done();
    let words: Vec<&str> = table.split_whitespace().collect();
    assert_eq!(words.join(" "), "ZONE STATE example.com served spare.example not used");

    account["zones"] = json!([ZONE, "typo.example"]);
    assert!(check(&account).await.refused().contains("does not have typo.example"));
    account["credentials"]["access-key-secret"] = json!("another-secret");
    let wrong = check(&account).await.stderr;
    assert!(wrong.contains("refuses the credential"), "{wrong}");
}

/// A client that has waited too long for a compiler sends its request again.
#[tokio::test(flavor = "multi_thread")]
async fn an_installation_that_is_sent_twice_succeeds_twice_and_raises_no_trouble() {
    let home = TempDir::new().unwrap();
    let group = Cluster::start().await;
    let (member, client) = (&group.members[0], group.client(group.leader().await));
    let file = home.path().join("plugin.wasm");
    let line = format!("plugin install {}", file.display());
    for version in ["0.2.0", "0.3.0"] {
        fs::write(&file, alidns(version, |_| ())).unwrap();
        let install = async {
            let (first, second) = tokio::join!(ask(member, &line), ask(member, &line));
            let _ = (first.done(), second.done());
            for index in 0..3 {
                runs(&group.client(index), version).await;
            }
        };
        let watch = async {
            loop {
                let status = client.get("/api/v1/status").await.body;
                assert!(!status.contains("plugins-differ"), "{status}");
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            }
        };
        tokio::select! {
            () = install => {}
            () = watch => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_follow_an_installation_at_once_are_shown() {
    let service = AliStub::start(KEY_ID, SECRET, &[ZONE]).await;
    let [home, directory] = [(); 2].map(|()| TempDir::new().unwrap());
    let mut member = Daemon::new(home.path(), 1).plugins(directory.path());
    member.start_ready().await;
    let (client, file) = (member.client(), home.path().join("plugin.wasm"));
    for round in 0..4 {
        fs::write(&file, alidns(&format!("0.2.{round}"), |_| ())).unwrap();
        ask(&member, &format!("plugin install {}", file.display())).await.done();
        bind(&client, "ali", &binding(&service.url())).await;
        writes(&client, &service, &format!("host{round}")).await;
        let shown = ask(&member, "plugin show alidns").await.done();
        assert!(shown.contains("calls on this member: "), "{shown}");
        assert!(!shown.contains("calls on this member: 0,"), "round {round}: {shown}");
    }
}
