//! A group of three that is older than the previous release. Members in the test's process play the old program.

use portolan_consensus::{Consistency, Key, Record, Space, StartMode, Txn, Versions};
use portolan_tests::{Daemon, InProcess, eventually};
use serde_json::json;
use tempfile::TempDir;

use super::have_level;
use crate::plugin_trust::ask;

/// The versions of release 0.4.0, which reports another name.
fn old_versions() -> Versions {
    Versions { release: "0.1.0".into(), commit: None, protocols: (1, 2), features: 4 }
}

fn this_release() -> &'static str {
    portolan_consensus::FEATURES.last().unwrap()
}

/// Starts the old program at a daemon's address and in its directory.
async fn start_old(daemon: &Daemon, start: StartMode) -> InProcess {
    let started = InProcess::start(daemon.port(), None, daemon.data(), start, old_versions());
    started.await.unwrap()
}

/// Three daemons that have not started, and the old members that run in their places. The group has the key `old`.
async fn old_group(home: &TempDir) -> ([Daemon; 3], [InProcess; 3]) {
    let daemons = [1, 2, 3].map(|id| Daemon::new(home.path(), id));
    let join = || StartMode::Join(vec![daemons[0].address()]);
    let old = [
        start_old(&daemons[0], StartMode::Bootstrap).await,
        start_old(&daemons[1], join()).await,
        start_old(&daemons[2], join()).await,
    ];
    write(&old[0], "old").await;
    eventually("all vote", async || {
        let voters = old.each_ref().map(|it| it.member.voters());
        (voters == [[1, 2, 3]; 3]).then_some(()).ok_or(format!("{voters:?}"))
    })
    .await;
    have_level(old.each_ref(), old_versions().features).await;
    (daemons, old)
}

async fn write(old: &InProcess, key: &str) {
    let txn = || Txn::new().put(Space::User, key, "kept");
    eventually("the old group takes a write", async || old.member.txn(txn()).await).await;
}

/// All rows but those that a member writes about itself when it starts.
async fn rows(old: &InProcess) -> Vec<(Space, Key, Record)> {
    let contents = eventually("the old group is read", async || old.member.contents().await).await;
    let rows = contents.rows_after(None);
    rows.filter(|(_, key, _)| !super::OWN_ROWS.iter().any(|own| key.starts_with(own))).collect()
}

/// Checks that `/readyz`, the log, the status and a refused write all give this reason, and both ways on.
async fn tells(daemon: &Daemon, reason: &str) {
    let (client, release) = (daemon.client(), this_release());
    let is_told = |text: &str| {
        let forward = format!("Start every member with portolan {release}");
        let parts = ["upgrade from portolan 0.4.0 is unfinished", reason, &forward, "To go back"];
        parts.iter().all(|it| text.contains(it)).then_some(()).ok_or_else(|| text.to_owned())
    };
    eventually("/readyz tells", async || {
        let reply = client.send("GET", "/readyz", &[], "").await?;
        assert_eq!(reply.status, 503, "{}", reply.body);
        is_told(&reply.body)
    })
    .await;
    eventually("the log tells", async || is_told(&daemon.log())).await;
    eventually("the status tells", async || is_told(&ask(daemon, "status --json").await.stdout))
        .await;
    for path in ["/api/v1/kv/refused", "/api/v1/dns/sites/refused"] {
        let refused = client.put(path, &json!({})).await;
        assert_eq!(refused.status, 503, "{path}: {}", refused.body);
        assert_eq!(refused.json()["error"]["code"], "upgrade_unfinished");
        eventually("the refusal tells", async || is_told(&client.put(path, &json!({})).await.body))
            .await;
    }
}

fn is_too_old(daemon: &Daemon) -> String {
    let (id, address, release) = (daemon.id(), daemon.address(), this_release());
    format!(
        "member {id} at {address}: it runs portolan 0.4.0, which is too old for a group with portolan {release}"
    )
}

/// Checks that these daemons serve the old data and take writes, at this release's level.
async fn are_upgraded(daemons: &mut [Daemon]) {
    for daemon in daemons {
        daemon.ready().await;
        let client = daemon.client();
        eventually("a write is taken", async || client.write("new", "v").await).await;
        assert_eq!(eventually("it is read", async || client.read("old").await).await, "kept");
        eventually("the level has risen", async || {
            let level = client.get("/api/v1/members").await.json()["features"].take();
            (level == Versions::default().features).then_some(()).ok_or(level)
        })
        .await;
    }
}

/// An old group whose members were all stopped, and of which two have started with this release.
async fn upgraded_but_for_the_third(home: &TempDir) -> [Daemon; 3] {
    let (mut daemons, old) = old_group(home).await;
    for member in old {
        member.stop().await;
    }
    daemons[..2].iter_mut().for_each(Daemon::start);
    let missing = format!("run it: member 3 at {} does not answer.", daemons[2].address());
    for daemon in &daemons[..2] {
        tells(daemon, &missing).await;
    }
    daemons
}

#[tokio::test(flavor = "multi_thread")]
async fn the_level_of_a_stopped_group_rises_once_all_members_run_this_release() {
    let home = TempDir::new().unwrap();
    let mut daemons = upgraded_but_for_the_third(&home).await;
    daemons[2].start();
    are_upgraded(&mut daemons).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_gone_for_good_can_be_removed_to_finish_the_upgrade() {
    let home = TempDir::new().unwrap();
    let mut daemons = upgraded_but_for_the_third(&home).await;
    ask(&daemons[1], "member delete 3").await.done();
    are_upgraded(&mut daemons[..2]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_upgrades_one_member_at_a_time_is_told_and_can_go_back() {
    let home = TempDir::new().unwrap();
    let (mut daemons, [first, second, third]) = old_group(&home).await;

    // The old members refuse nobody, so the upgraded one refuses them, whichever side calls.
    first.stop().await;
    daemons[0].start();
    tells(&daemons[0], &format!("{}; {}", is_too_old(&daemons[1]), is_too_old(&daemons[2]))).await;
    write(&third, "meanwhile").await;
    let before = rows(&third).await;

    // Two upgraded members elect a leader, which stores nothing.
    second.stop().await;
    daemons[1].start();
    for daemon in &daemons[..2] {
        eventually("it has applied the old group's last write", async || {
            let all = daemon.client().read_all_stale().await?;
            all.contains_key("meanwhile").then_some(()).ok_or(format!("{all:?}"))
        })
        .await;
        tells(daemon, &format!("run it: {}.", is_too_old(&daemons[2]))).await;
    }
    eventually("the old member is told", async || {
        let conflicts = format!("{:?}", third.member.lifecycle().conflicts());
        let told = format!("runs portolan {}, and portolan 0.4.0 is too old", this_release());
        conflicts.contains(&told).then_some(()).ok_or(conflicts)
    })
    .await;

    for daemon in &mut daemons[..2] {
        assert!(daemon.stop().await.success(), "{}", daemon.log());
    }
    let first = start_old(&daemons[0], StartMode::Standby).await;
    let second = start_old(&daemons[1], StartMode::Standby).await;
    for member in [&first, &second, &third] {
        assert_eq!(rows(member).await, before);
    }
    write(&first, "back").await;
    let read = async || third.member.get(Space::User, "back", Consistency::Linearizable).await;
    assert!(eventually("it is read", read).await.is_some());
    for member in [first, second, third] {
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_does_not_join_an_old_group() {
    let home = TempDir::new().unwrap();
    let place = Daemon::new(home.path(), 1);
    let old = start_old(&place, StartMode::Bootstrap).await;
    let (_, log) = Daemon::new(home.path(), 2).join(&place.address()).start_and_fail().await;
    let told =
        format!("portolan 0.4.0, which is too old for a group with portolan {}", this_release());
    assert!(log.contains(&told), "{log}");
    old.stop().await;
}
