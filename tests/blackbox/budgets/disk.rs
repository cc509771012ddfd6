//! Disk use follows the data.

use std::fs::{self, File};
use std::io::Write as _;

use portolan_tests::{Client, Cluster, Daemon, Disk, bytes_on_disk, eventually, log_files};
use serde_json::json;
use tempfile::TempDir;

use super::{MIB, member, put};

async fn log_shrinks_to(member: &Daemon, mebibytes: usize) {
    eventually("the log is purged", async || {
        let found = bytes_on_disk(&member.data().join("log")) as usize / MIB;
        (found <= mebibytes).then_some(()).ok_or(format!("it has {found} MiB"))
    })
    .await;
}

async fn reports_its_disk(client: &Client, is_expected: bool) {
    eventually("the status tells of the disk", async || {
        let status = client.get("/api/v1/status").await;
        let is_told = status.body.contains("is nearly full") && status.json()["ok"] == false;
        (is_told == is_expected).then_some(()).ok_or(status.body)
    })
    .await;
}

#[tokio::test]
async fn one_large_key_takes_a_bounded_log_even_while_a_follower_stands_still() {
    let cluster = Cluster::start().await;
    let (leader, silent) = (cluster.leader().await, cluster.follower().await);
    cluster.members[silent].pause();
    for _ in 0..100 {
        assert_eq!(put(&cluster.client(leader), "large", MIB).await.status, 200);
    }
    for other in (0..3).filter(|it| *it != silent) {
        log_shrinks_to(&cluster.members[other], 70).await;
    }
    cluster.members[silent].resume();
    cluster.all_caught_up().await;
}

#[tokio::test]
async fn restarts_do_not_keep_the_log_from_being_purged() {
    let home = TempDir::new().unwrap();
    let config = "[raft]\nsnapshot_after = 100\nlog_keep = 10\nlog_chunk_bytes = 65536\n";
    let mut member = member(&home, config).await;
    let first = log_files(member.data()).remove(0);
    for _ in 0..3 {
        for _ in 0..60 {
            assert_eq!(put(&member.client(), "key", 4_096).await.status, 200);
        }
        member.stop().await;
        member.start_ready().await;
    }
    eventually("the first file is gone", async || {
        (!first.exists()).then_some(()).ok_or("it is there")
    })
    .await;
}

/// Only a follower's disk is small, and the leader does not need that member for a majority.
#[tokio::test]
async fn users_are_refused_before_any_voters_disk_is_full_and_the_daemon_goes_on() {
    let (disk, home) = (Disk::new(96 << 20).unwrap(), TempDir::new().unwrap());
    let cluster = Cluster::start().await;
    let small = Daemon::new(home.path(), 4).data_at(&disk.path().join("data"));
    let mut small = small.join(&cluster.members[0].address());
    small.start_ready().await;
    cluster.voters_are(&[1, 2, 3, 4]).await;
    let client = cluster.client(cluster.leader().await);
    // More than the disk holds, and time for the leader to hear of it.
    for _ in 0..100 {
        assert_eq!(put(&client, "again", MIB).await.status, 200);
    }
    reports_its_disk(&client, false).await;

    let mut stored = 0;
    let refusal = loop {
        let reply = put(&client, &format!("new/{stored}"), MIB).await;
        if reply.status != 200 {
            break reply;
        }
        stored += 1;
        assert!(stored < 40, "the disk cannot hold so much");
    };
    assert!(stored > 8, "only {stored} MiB were taken");
    assert_eq!(refusal.status, 507, "{}", refusal.body);
    assert!(refusal.body.contains("disk of member 4"), "{}", refusal.body);
    reports_its_disk(&client, true).await;
    for _ in 0..50 {
        assert_eq!(put(&client, "again", MIB).await.status, 200);
    }
    assert!(client.put("/api/v1/dns/sites/a", &json!({})).await.status < 300);

    for number in 0..stored {
        let path = format!("/api/v1/kv/new/{number}");
        assert_eq!(client.send("DELETE", &path, &[], "").await.unwrap().status, 200);
    }
    reports_its_disk(&client, false).await;
    assert_eq!(put(&client, "new/0", MIB).await.status, 200);
    assert!(!small.has_ended());
}

#[tokio::test]
async fn a_disk_that_something_else_fills_is_reported_and_keeps_room_for_the_daemon() {
    let (disk, home) = (Disk::new(96 << 20).unwrap(), TempDir::new().unwrap());
    let mut member = Daemon::new(home.path(), 1).data_at(&disk.path().join("data"));
    member.start_ready().await;
    let client = member.client();
    assert_eq!(put(&client, "key", 10).await.status, 200);
    let free = member.sum("portolan_disk_free_bytes", "").await as usize;
    let ballast = disk.path().join("other");
    File::create(&ballast).unwrap().write_all(&vec![1; free.saturating_sub(8 * MIB)]).unwrap();
    // The warning may come from a measurement of half the ballast, when writes still have room.
    eventually("the member has measured the whole ballast", async || {
        let free = member.sum("portolan_disk_free_bytes", "").await as usize;
        (free <= 8 * MIB + MIB / 4).then_some(()).ok_or(format!("{free} bytes are free"))
    })
    .await;

    reports_its_disk(&client, true).await;
    assert_eq!(put(&client, "key", 10).await.status, 507);
    assert!(client.put("/api/v1/dns/sites/a", &json!({})).await.status < 300);
    fs::remove_file(ballast).unwrap();
    reports_its_disk(&client, false).await;
    assert_eq!(put(&client, "key", 10).await.status, 200);
}

#[tokio::test]
async fn a_member_whose_disk_is_full_frees_its_log_and_starts() {
    let (disk, home) = (Disk::new(256 << 20).unwrap(), TempDir::new().unwrap());
    let mut member = Daemon::new(home.path(), 1).data_at(&disk.path().join("data"));
    member.start_ready().await;
    for bytes in MIB..MIB + 20 {
        assert_eq!(put(&member.client(), "large", bytes).await.status, 200);
    }
    member.stop().await;
    disk.exhaust();
    for _ in 0..2 {
        member.start_ready().await;
        assert_eq!(member.client().read("large").await.unwrap().len(), MIB + 19);
        member.kill9();
    }
}
