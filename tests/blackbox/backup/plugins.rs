//! A backup is enough to steer again, with the plugins that its group has used.

use std::process::Command;

use portolan_tests::{
    AliStub, Client, Cluster, Daemon, Setup, compiled_plugins, eventually, files,
};
use serde_json::json;
use tempfile::TempDir;

use super::{KEY_ID, SECRET, ZONE, bind_to, bound, staging_copy};
use crate::access::ran;
use crate::plugin_trust::{alidns, runs};

async fn steers(client: &Client, vendor: &AliStub) {
    let reply = client
        .put(
            &format!("/api/v1/dns/zones/{ZONE}/record-sets/restored/A"),
            &json!({"ttl": 600, "values": ["192.0.2.77"]}),
        )
        .await;
    assert_eq!(reply.status, 200, "{}", reply.body);
    eventually("the record is at the vendor", async || {
        match vendor.records().iter().any(|it| it.value == "192.0.2.77") {
            true => Ok(()),
            false => Err(client.get("/api/v1/status").await.body),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_the_plugins_that_an_operator_has_installed() {
    let setup = || Setup { members: Some(1), ..Setup::default() };
    let mut group = Cluster::start_with(setup()).await;
    let client = group.client(0).waiting(portolan_tests::PATIENCE);
    eventually("the plugin is installed", async || {
        let reply =
            client.send("PUT", "/api/v1/plugins/alidns", &[], alidns("0.2.0", |_| ())).await?;
        (reply.status == 200).then_some(()).ok_or(reply.body)
    })
    .await;
    let vendor = bound(&client).await;
    let copy = staging_copy(&group, setup(), "manage").await;
    group.kill9_all();
    runs(&copy.client(0), "0.2.0").await;
    steers(&copy.client(0), &vendor).await;
}

/// The fixtures have no components. Those from 0.3.0 on have a backup by their release; of 0.2.0, the directory is taken.
#[tokio::test(flavor = "multi_thread")]
async fn the_included_plugins_take_the_place_of_those_of_an_earlier_release() {
    compiled_plugins();
    for release in ["0.2.0", "0.3.0"] {
        let (home, old) = (TempDir::new().unwrap(), TempDir::new().unwrap());
        let archive = format!("{}/fixtures/{release}/member.tar.gz", env!("CARGO_MANIFEST_DIR"));
        assert!(
            Command::new("tar")
                .args(["xzf", &archive, "-C"])
                .arg(old.path())
                .status()
                .unwrap()
                .success()
        );
        let mut member =
            Daemon::new(home.path(), 1).config("[verify]\nresolvers = [\"127.0.0.1:1\"]\n");
        if let Some(backup) =
            files(old.path()).iter().find(|it| it.extension().is_some_and(|it| it == "backup"))
        {
            let line = format!(
                "restore {} --data {} --advertise {}",
                backup.display(),
                member.data().display(),
                member.address()
            );
            let said = ran(&line, &[]).await.done();
            assert!(
                said.contains("get the version in this program when the member starts: alidns, "),
                "{said}"
            );
        } else {
            member = member.data_at(old.path());
        }
        member.start_ready().await;
        let client = member.client();
        eventually("all plugins run", async || {
            let listed = client.get("/api/v1/plugins").await.json();
            let states = Vec::from_iter(
                listed["plugins"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .filter(|it| it["state"] != "ready")
                    .map(|it| [&it["name"], &it["state"]]),
            );
            states.is_empty().then_some(()).ok_or(json!([release, states]))
        })
        .await;
        // Nobody listens at the fixture's endpoint.
        let vendor = AliStub::start(KEY_ID, SECRET, &[ZONE]).await;
        bind_to(&client, &vendor).await;
        steers(&client, &vendor).await;
    }
}
