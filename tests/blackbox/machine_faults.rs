//! An error of the machine is not taken for damaged data: a member ends and says why, and starts again once
//! the machine allows it.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use portolan_tests::{Client, Cluster, Daemon, Disk, Process, Setup, Workload, eventually};
use tempfile::TempDir;

use crate::plugin_group::prints;

const DISK_BYTES: u64 = 96 << 20;
/// A member has allocated the newest file of its log ahead, and ends only when that is full.
const SHORT_FILES: &str = "[raft]\nlog_chunk_bytes = 65536\n";

/// Everything below the directory that was put aside as damaged.
fn put_aside(directory: &Path) -> String {
    let found = Command::new("find").arg(directory).args(["-name", "damaged*"]).output();
    String::from_utf8(found.unwrap().stdout).unwrap()
}

/// Whether a change that is never refused for want of room has succeeded. Puts are, before the disk fails them.
async fn delete(client: &Client) -> bool {
    let path = format!("/api/v1/kv/{}", "k".repeat(4_000));
    let reply = client.send("DELETE", &path, &[], "").await;
    reply.is_ok_and(|reply| reply.status == 200)
}

#[tokio::test]
async fn a_full_disk_ends_members_and_costs_nothing() {
    let disk = Disk::new(DISK_BYTES).unwrap();
    let setup = Setup {
        config: SHORT_FILES.into(),
        below: Some(disk.path().to_owned()),
        ..Setup::default()
    };
    let mut cluster = Cluster::start_with(setup).await;
    let workload = Workload::start("client", 4, &cluster.addresses());
    workload.goes_on_for(300).await;

    // The members fail while they run, and at each start. Their last log lines are lost, since the log is
    // on the same disk.
    eventually("a majority has ended", async || {
        // Members free the old files of their logs, and one may take the room of the others' reserves.
        disk.exhaust();
        for index in 0..3 {
            let _ = delete(&cluster.client(index).waiting(Duration::from_secs(1))).await;
        }
        let members = cluster.members.iter_mut();
        match members.filter_map(|it| it.has_ended().then_some(())).count() {
            0 | 1 => Err("most of them still run"),
            _ => Ok(()),
        }
    })
    .await;
    for member in &mut cluster.members {
        // Without a majority the last one may have nothing left to write.
        if member.has_ended() {
            let (status, _) = member.fails().await;
            assert_eq!(status.code(), Some(1), "{status}");
        } else {
            member.kill9();
        }
    }
    let history = workload.stop().await;
    for _ in 0..2 {
        for member in &mut cluster.members {
            disk.exhaust();
            let (status, _) = member.start_and_fail().await;
            assert_eq!(status.code(), Some(1), "{status}");
        }
    }
    assert_eq!(put_aside(disk.path()), "");

    disk.make_room();
    cluster.restart_all().await;
    cluster.all_caught_up().await;
    for index in 0..3 {
        let contents = cluster.client(index).read_all().await.unwrap();
        history.check(&format!("member {}", index + 1), &contents);
    }
}

#[tokio::test]
async fn a_disk_that_is_full_or_fails_or_is_read_only_ends_a_member_and_costs_nothing() {
    let disk = Disk::new(DISK_BYTES).unwrap();
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).data_at(&disk.path().join("data"));
    member.start_ready().await;
    member.client().write("first", "kept").await.unwrap();
    member.client().write("second", "kept").await.unwrap();

    disk.exhaust();
    let client = member.client();
    while delete(&client).await {}
    for refusal in ["No space left", "make room"] {
        let (status, said) = match member.is_running() {
            true => member.fails().await,
            false => member.start_and_fail().await,
        };
        assert_eq!(status.code(), Some(1), "{said}");
        assert!(said.contains(refusal) && !said.contains("damaged"), "{said}");
    }
    disk.make_room();
    member.start_ready().await;

    // Every access is an I/O error from now on, and the disk is released once the member has ended.
    let client = member.client();
    let writes = tokio::spawn(async move { while client.write("last", "lost").await.is_ok() {} });
    disk.cut_power().await;
    let (status, said) = member.fails().await;
    assert_eq!(status.code(), Some(1), "{said}");
    writes.await.unwrap();

    let remount = |how: &str| {
        let mut mount = Command::new("mount");
        mount.args(["-o", how]).arg(disk.path());
        assert!(mount.status().unwrap().success());
    };
    remount("remount,ro");
    let (status, said) = member.start_and_fail().await;
    assert_eq!(status.code(), Some(1), "{said}");
    assert!(said.contains("for writing") && !said.contains("damaged"), "{said}");
    remount("remount,rw");

    member.start_ready().await;
    assert_eq!(member.client().read("first").await.unwrap(), "kept");
    assert_eq!(put_aside(disk.path()), "");
}

#[tokio::test]
async fn a_disk_returns_from_a_power_cut_though_another_namespace_has_it_mounted() {
    let disk = Disk::new(DISK_BYTES).unwrap();
    let file = disk.path().join("file");
    fs::write(&file, "kept").unwrap();
    disk.sync();

    let home = TempDir::new().unwrap();
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "sh", "-c", "echo ready && exec sleep 600"]);
    let bystander = Process::start("bystander", unshare, &home.path().join("log"));
    prints(&bystander, "ready").await;

    disk.cut_power().await;
    assert_eq!(fs::read_to_string(&file).unwrap(), "kept");
    fs::write(&file, "written again").unwrap();
}

#[tokio::test]
async fn too_few_open_files_never_look_like_damage() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).config("[raft]\ncheckpoint_ms = 50\n");
    member.start_ready().await;
    member.client().write("key", "kept").await.unwrap();
    assert!(member.stop().await.success());

    // Some starts fail, at different points; some limits leave a daemon without a descriptor for
    // connections.
    let mut refused = 0;
    for files in (10..40).step_by(2) {
        let said_before = member.log().len();
        member.limit_open_files(Some(files));
        member.start();
        for _ in 0..100 {
            if member.has_ended() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        if member.has_ended() {
            refused += 1;
        }
        member.kill9();
        let said = &member.log()[said_before..];
        assert!(!said.contains("damaged") && !said.contains("put aside"), "{files} files: {said}");
    }
    assert!(refused > 3, "only {refused} starts were refused");
    assert_eq!(put_aside(member.data()), "");
    member.limit_open_files(None);
    member.start_ready().await;
    assert_eq!(member.client().read("key").await.unwrap(), "kept");
}

#[tokio::test]
async fn a_member_raises_its_open_file_limit_to_the_hard_limit() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).open_files_at_first(256);
    member.start_ready().await;
    let limits = fs::read_to_string(format!("/proc/{}/limits", member.running().id())).unwrap();
    let limits = limits.lines().find(|line| line.starts_with("Max open files"));
    let words: Vec<&str> = limits.unwrap().split_whitespace().collect();
    let (soft, hard) = (words[3], words[4]);
    assert!(soft == hard && soft != "256", "{words:?}");
}

#[tokio::test]
async fn a_member_whose_directory_is_gone_is_not_ready() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let data = member.data().to_path_buf();
    let elsewhere = home.path().join("elsewhere");
    fs::rename(&data, &elsewhere).unwrap();
    let client = member.client();
    eventually("it says that its directory is gone", async || {
        let ready = client.send("GET", "/readyz", &[], "").await?;
        let says_so = ready.status == 503 && ready.body.contains("data directory");
        says_so.then_some(()).ok_or(ready.body)
    })
    .await;
    fs::rename(&elsewhere, &data).unwrap();
    member.ready().await;
}

#[tokio::test]
async fn a_member_answers_while_it_waits_for_its_data() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).variable("PORTOLAN_STORE_THREADS", "1");
    member.start_ready().await;
    member.stop().await;
    // Reading a pipe takes until its writer closes it.
    let slow = member.data().join("log.json");
    let content = fs::read(&slow).unwrap();
    fs::remove_file(&slow).unwrap();
    assert!(Command::new("mkfifo").arg(&slow).status().unwrap().success());

    member.start();
    // It opens when the member has begun to read.
    let mut pipe = File::options().write(true).open(&slow).unwrap();
    assert_eq!(member.client().get("/healthz").await.status, 200);
    let reply = member.client().get("/api/v1/status").await;
    assert_eq!(reply.json()["error"]["code"], "starting");

    pipe.write_all(&content).unwrap();
    drop(pipe);
    member.ready().await;
}
