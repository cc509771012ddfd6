//! A master answers probes and reads, and refuses writes.

use std::fs;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use portolan_tests::{Disk, Flavour, RedisOptions, RedisServer, eventually, needs_kvrocks};

use crate::scene::{Scene, brisk};
use crate::stage::{config_set, kvrocks, save_until};

/// RocksDB resumes writes by itself only with much free space.
const DISK_BYTES: u64 = 256 << 20;

/// One shard with some keys. The master has options of its own.
async fn shard(master: RedisOptions, replicas: usize) -> Scene {
    let usual = RedisOptions::new(master.flavour);
    let mut nodes = vec![RedisServer::start(master).await];
    nodes.extend(RedisServer::start_many(replicas, &usual).await);
    let mut scene = Scene::of(brisk(), nodes, 1 + replicas).await;
    scene.write(300).await;
    scene
}

/// Writes to the master until it refuses with these words.
async fn write_until_refused(scene: &mut Scene, words: &str) {
    let value = "x".repeat(100_000);
    for n in 0..1_000 {
        if let Err(refusal) = scene.offer(0, &format!("large:{n}"), &value).await {
            assert!(refusal.contains(words), "{refusal}");
            return;
        }
    }
    panic!("the master takes every write");
}

async fn is_replaced(mut scene: Scene) {
    scene.is_master(0, 1).await;
    scene.write(100).await;
    scene.has_lost_nothing().await;
}

async fn is_trouble(scene: &Scene) {
    scene.trouble("shard-unwritable").await;
    let status = scene.shown(0).await["status"].take();
    assert_eq!(status["state"], "refusing", "{status}");
}

async fn has_recovered(mut scene: Scene) {
    eventually("the master takes writes", async || scene.offer(0, "again", "value").await).await;
    scene.is_calm().await;
    scene.has_lost_nothing().await;
}

/// A directory stands where the snapshot belongs.
async fn fail_snapshot(scene: &Scene) {
    let master = &scene.nodes[0];
    let snapshot = master.data().join("blocked.rdb");
    fs::create_dir(snapshot).unwrap();
    save_until(master, "err").await;
}

fn with_snapshots(flavour: Flavour) -> RedisOptions {
    let options = RedisOptions::new(flavour).with("save", "3600 1");
    options.with("dbfilename", "blocked.rdb")
}

#[tokio::test]
async fn redis_that_cannot_save_its_snapshot_is_replaced() {
    let scene = shard(with_snapshots(Flavour::Redis7), 1).await;
    fail_snapshot(&scene).await;
    is_replaced(scene).await;
}

#[tokio::test]
async fn valkey_that_cannot_save_its_snapshot_is_trouble_until_it_can() {
    let mut scene = shard(with_snapshots(Flavour::Valkey9), 0).await;
    fail_snapshot(&scene).await;
    write_until_refused(&mut scene, "MISCONF").await;
    is_trouble(&scene).await;
    fs::remove_dir(scene.nodes[0].data().join("blocked.rdb")).unwrap();
    eventually("a snapshot is saved", async || {
        let reply = scene.nodes[0].call(&["SAVE"]).await;
        reply.error().map_or(Ok(()), |error| Err(error.to_owned()))
    })
    .await;
    has_recovered(scene).await;
}

/// A shard whose master gets an error for each write beyond the first 500 kB of a file.
async fn with_small_files(flavour: Flavour) -> Scene {
    // Children inherit this. The signal would end the server before it sees the error.
    SigSet::from(Signal::SIGXFSZ).thread_block().unwrap();
    let scene = shard(RedisOptions::new(flavour), 1).await;
    let pid = scene.nodes[0].pid().to_string();
    let mut limit = Command::new("prlimit");
    limit.args(["--fsize=500000", "--pid", &pid]);
    assert!(limit.status().unwrap().success());
    scene
}

#[tokio::test]
async fn valkey_that_cannot_append_to_its_file_is_replaced() {
    let mut scene = with_small_files(Flavour::Valkey9).await;
    write_until_refused(&mut scene, "MISCONF").await;
    is_replaced(scene).await;
}

/// `INFO` counts no background error for this.
#[tokio::test]
async fn kvrocks_that_cannot_append_to_its_log_is_replaced() {
    needs_kvrocks!();
    let mut scene = with_small_files(Flavour::Kvrocks).await;
    let load = scene.load(Duration::from_millis(20)).await;
    write_until_refused(&mut scene, "File too large").await;
    scene.is_master(0, 1).await;
    scene.has_served(load).await;
}

async fn on_a_full_disk(disk: &Disk, replicas: usize) -> Scene {
    let master = kvrocks().with("dir", disk.path().to_str().unwrap());
    let mut scene = shard(master, replicas).await;
    disk.fill();
    write_until_refused(&mut scene, "No space left").await;
    scene
}

#[tokio::test]
async fn kvrocks_on_a_full_disk_is_replaced() {
    needs_kvrocks!();
    let disk = Disk::new(DISK_BYTES).unwrap();
    is_replaced(on_a_full_disk(&disk, 1).await).await;
}

/// `INFO` goes on counting the background error afterwards.
#[tokio::test]
async fn kvrocks_on_a_full_disk_is_trouble_until_there_is_room() {
    needs_kvrocks!();
    let disk = Disk::new(DISK_BYTES).unwrap();
    let scene = on_a_full_disk(&disk, 0).await;
    is_trouble(&scene).await;
    disk.make_room();
    has_recovered(scene).await;
}

/// A replica has the same limit, so a failover would not help.
#[tokio::test]
async fn valkey_at_its_memory_limit_is_trouble_and_stays() {
    let mut scene = shard(RedisOptions::new(Flavour::Valkey9), 1).await;
    config_set(&scene.nodes[0], "maxmemory", "1").await;
    write_until_refused(&mut scene, "OOM").await;
    is_trouble(&scene).await;
    scene.event("failover-refused").await;
    config_set(&scene.nodes[0], "maxmemory", "0").await;
    scene.has_no_event("failover").await;
    has_recovered(scene).await;
}
