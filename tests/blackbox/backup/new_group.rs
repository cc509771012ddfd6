//! What clients of an old group find in the one that `recover` or `restore` has made of it.

use portolan_tests::{Client, Daemon, KeyWatch, Reply, on_virtual_time};
use tempfile::TempDir;

use crate::access::ran;
use crate::lost_files::{copy, put_back};

async fn put(client: &Client, headers: &[(&str, &str)]) -> Reply {
    let reply = client.send("PUT", "/api/v1/kv/key", headers, "value");
    reply.await.unwrap()
}

fn revision(reply: &Reply) -> u64 {
    reply.header("etag").trim_matches('"').parse().unwrap()
}

#[on_virtual_time]
async fn a_recovered_group_gives_no_revision_out_again() {
    let home = TempDir::new().unwrap();
    // The keys are in the log alone.
    let mut member = Daemon::new(home.path(), 1).config("[raft]\ncheckpoint_ms = 3600000\n");
    member.start_ready().await;
    let client = member.client();
    client.write("kept", "yes").await.unwrap();
    member.kill9();
    // The directory of a member that lags.
    let lagging = home.path().join("lagging");
    copy(member.data(), &lagging);
    member.start_ready().await;
    let mut lost = Vec::new();
    for _ in 0..30 {
        lost.push(revision(&put(&client, &[]).await));
    }
    member.kill9();
    put_back(&lagging, member.data());
    // Twice, as after a crash.
    for _ in 0..2 {
        assert!(member.recover(&["--yes"]).status.success());
    }

    for _ in 0..2 {
        member.start_ready().await;
        assert_eq!(client.read("kept").await.unwrap(), "yes");
        let given = revision(&put(&client, &[]).await);
        assert!(lost.iter().all(|old| given > *old), "{given} after {lost:?}");
        for old in &lost {
            let stale = put(&client, &[("if-match", &format!("\"{old}\""))]).await;
            assert_eq!(stale.status, 412, "{}", stale.complaint());
        }
        let resumed = KeyWatch::open(&member.address(), "", &lost[20].to_string()).await;
        assert_eq!(resumed.unwrap().status, 410);
        member.kill9();
    }
}

#[tokio::test]
async fn clients_reach_a_new_group_with_the_authority_that_was_printed() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).secure();
    let mut shell = member.found();
    let run = async |shell: &[(String, String)], line: &str| {
        let shell = Vec::from_iter(shell.iter().map(|(name, value)| (&**name, &**value)));
        let ran = ran(line, &shell).await;
        let said = ran.stderr.clone();
        ran.done() + &said
    };
    member.start_ready().await;
    member.client().write("kept", "in the backup").await.unwrap();
    let backup = home.path().join("all.backup").display().to_string();
    run(&shell, &format!("backup {backup}")).await;

    let (data, address) = (member.data().display().to_string(), member.address());
    let recover = format!("recover --data {data} --yes");
    let restore = format!("restore {backup} --data {data} --advertise {address}");
    for line in [&recover, &restore] {
        assert!(member.stop().await.success());
        if *line == restore {
            std::fs::remove_dir_all(&data).unwrap();
        }
        let said = run(&[], line).await;
        let printed = said.lines().find_map(|it| it.split_once("PORTOLAN_CA="));
        let (_, authority) = printed.unwrap_or_else(|| panic!("no authority in: {said}"));
        shell.retain(|(name, _)| name != "PORTOLAN_CA");
        shell.push(("PORTOLAN_CA".to_owned(), authority.to_owned()));
        member.start_ready().await;
        assert!(run(&shell, "kv get kept").await.contains("in the backup"));
    }
}
