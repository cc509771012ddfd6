//! Neither a member's own files nor those of another program keep it from its work.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use portolan_stub::{Answer, Stub};
use portolan_tests::{Client, Cluster, Daemon, Disk, Setup, dig, eventually};
use serde_json::json;
use tempfile::TempDir;
use tokio::net::TcpListener;

use super::{MIB, put};
use crate::dns::bind;
use crate::plugin_trust::ask;

async fn status_says(client: &Client, words: &str, is_expected: bool) {
    eventually(words, async || {
        let status = client.get("/api/v1/status").await.body;
        (status.contains(words) == is_expected).then_some(()).ok_or(status)
    })
    .await;
}

#[tokio::test]
async fn backups_give_way_to_keys_and_the_last_good_one_stays() {
    let (disk, home) = (Disk::new(96 << 20).unwrap(), TempDir::new().unwrap());
    let directory = disk.path().join("backups");
    let config = format!("[backup]\ndirectory = {directory:?}\nevery_ms = 1000\nkeep = 30\n");
    let mut member = Daemon::new(home.path(), 1).data_at(&disk.path().join("data")).config(&config);
    member.start_ready().await;
    let (client, mut seen) = (member.client(), BTreeSet::new());
    let backups = || {
        let files = fs::read_dir(&directory).into_iter().flatten().map(|it| it.unwrap().path());
        BTreeSet::from_iter(files.filter(|it| it.extension().unwrap() == "backup"))
    };
    for number in 0..8 {
        assert_eq!(put(&client, &format!("k{number}"), MIB).await.status, 200);
    }
    let mut number = 0;
    eventually("more backups were written than the disk can hold", async || {
        number += 1;
        assert_eq!(put(&client, &format!("small{number}"), 1).await.status, 200);
        seen.extend(backups());
        (seen.len() > 12).then_some(()).ok_or(seen.len())
    })
    .await;
    assert!(backups().len() > 1, "there is room for several");

    while put(&client, &format!("more{number}"), MIB / 4).await.status == 200 {
        number += 1;
    }
    status_says(&client, "it was skipped", true).await;
    let last = eventually("one backup is left", async || {
        Some(backups()).filter(|it| it.len() == 1).ok_or("others")
    })
    .await;
    ask(&member, &format!("backup --verify {}", last.first().unwrap().display())).await.done();
    ask(&member, "kv delete --prefix more ").await.done();
    status_says(&client, "backup-failed", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_fails_over_and_an_alert_gets_out_while_another_program_keeps_all_disks_full() {
    let disk = Disk::new(128 << 20).unwrap();
    // Each member begins several files of its log meanwhile.
    let config = "[raft]\nlog_chunk_bytes = 16384\n[steering]\nalarm_hold_ms = 1000\n".into();
    let mut group = Cluster::start_with(Setup {
        below: Some(disk.path().to_owned()),
        dns: true,
        config,
        ..Setup::default()
    })
    .await;
    let (client, chat) = (group.client(0), Stub::new([Answer::ok("")]).await);
    let first = TcpListener::bind("127.0.0.2:0").await.unwrap();
    let port = first.local_addr().unwrap().port();
    let second = TcpListener::bind(("127.0.0.3", port)).await.unwrap();
    let [first, _second] =
        [first, second].map(|it| tokio::spawn(async move { while it.accept().await.is_ok() {} }));
    bind(&client, "here", &json!({"plugin": "local", "zones": ["example.test"]})).await;
    ask(
        &group.members[0],
        &format!("dns failover www.example.test 127.0.0.2 127.0.0.3 --check-tcp {port}"),
    )
    .await
    .done();
    assert_eq!(
        client
            .put("/api/v1/webhooks/ops", &json!({"url": chat.url(), "allow_private": true}))
            .await
            .status,
        200
    );

    disk.fill();
    status_says(&client, "works from its reserve", true).await;
    for number in 0..20 {
        let reply =
            client.send("DELETE", &format!("/api/v1/kv/{number:04000}"), &[], "").await.unwrap();
        assert_eq!(reply.status, 200, "{}", reply.body);
        group.all_caught_up().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        disk.fill();
    }
    assert_eq!(put(&client, "key", 1).await.status, 507);
    let leader = group.leader().await;
    group.members[leader].kill9();
    first.abort();
    group.members[leader].start_ready().await;
    eventually("the name has moved, and the alert has arrived", async || {
        let answers = Vec::from_iter(
            group.members.iter().map(|it| dig(it.dns_address(), "www.example.test", "A")),
        );
        let is_told = chat.asked().iter().any(|it| it.json()["kind"] == "disk");
        (is_told && answers.iter().all(|it| *it == ["127.0.0.3"]))
            .then_some(())
            .ok_or(format!("{is_told} {answers:?}"))
    })
    .await;

    disk.make_room();
    eventually("keys are taken again", async || client.write("key", "value").await).await;
    for member in &mut group.members {
        let reserve = member.data().join("portolan.reserve");
        eventually("the reserve is whole", async || {
            (fs::metadata(&reserve).unwrap().len() == 8 << 20).then_some(()).ok_or("less")
        })
        .await;
        assert!(member.stop().await.success());
    }
}
