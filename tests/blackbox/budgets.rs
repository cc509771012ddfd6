//! No client and no workload can use up a member's memory, disk or heartbeat.

use std::fs;

use portolan_tests::{Client, Daemon, Reply};
use tempfile::TempDir;

mod answers;
mod disk;
mod free_form;
mod full_disk;
mod inputs;
mod readers;
mod soak;

const MIB: usize = 1 << 20;

async fn member(home: &TempDir, config: &str) -> Daemon {
    let mut member = Daemon::new(home.path(), 1).config(config).with_dns();
    member.start_ready().await;
    member
}

async fn put(client: &Client, key: &str, bytes: usize) -> Reply {
    let path = format!("/api/v1/kv/{key}");
    client.send("PUT", &path, &[], vec![b'v'; bytes]).await.unwrap()
}

/// The most resident memory that a process has had, in MiB; 0 once it has ended.
fn peak_mib(process: u32) -> usize {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.map_or(0, |it| it.trim_end_matches("kB").trim().parse::<usize>().unwrap() >> 10)
}

/// By how many MiB a member's memory has grown at most while `work` ran.
async fn growth_mib(member: &Daemon, work: impl Future<Output = ()>) -> usize {
    let process = member.running().id();
    // This begins the peak anew.
    fs::write(format!("/proc/{process}/clear_refs"), "5").unwrap();
    let before = peak_mib(process);
    work.await;
    peak_mib(process).saturating_sub(before)
}
