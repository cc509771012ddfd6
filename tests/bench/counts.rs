//! The instructions and allocations of a write, a read and a health check, which callgrind counts in all members. Unlike
//! rates, they do not depend on the machine or on its other work, except for the background work beside the checks, which
//! runs by the clock. The kernel's instructions are not included.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use portolan_stub::{Answer, Stub};
use portolan_tests::{Cluster, Load, Process, Setup, binary};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::progress;
use crate::system::{Operation, System};
use crate::verdict::{Verdict, figure};

/// Clients, and how many requests they send together.
const WORKLOADS: [(usize, u64); 2] = [(1, 1_000), (64, KEYS)];
const KEYS: u64 = 10_000;
/// How many sites are checked once a second, and for how long the checks are counted.
const SITES: u32 = 100;
const CHECKED_FOR: Duration = Duration::from_secs(40);
/// Members run some fifty times slower under callgrind. So their timers are slowed down too, or they would call
/// elections, and count far more background work for each request than a real member does.
const CONFIG: &str =
    "[raft]\nheartbeat_ms = 2000\nelection_ms = [8000, 9000]\ncheckpoint_ms = 30000\n";
/// The functions of mimalloc that the daemon calls for a new or a larger block.
const ALLOCATING: [&str; 5] =
    ["mi_malloc", "mi_malloc_aligned", "mi_zalloc_aligned", "mi_realloc", "mi_realloc_aligned"];

#[derive(Debug, Default, PartialEq, Eq)]
struct Counts {
    instructions: u64,
    allocations: u64,
}

impl Counts {
    /// Adds a profile that callgrind has written with `--compress-strings=no`.
    fn add(&mut self, profile: &str) {
        let number = |text: &str| text.split(' ').next().and_then(|it| it.parse::<u64>().ok());
        let (mut caller, mut called) = ("", "");
        for line in profile.lines() {
            if let Some(total) = line.strip_prefix("totals: ") {
                self.instructions += number(total).expect("a number of instructions");
            } else if let Some(name) = line.strip_prefix("fn=") {
                caller = name;
            } else if let Some(name) = line.strip_prefix("cfn=") {
                called = name;
            } else if let Some(calls) = line.strip_prefix("calls=")
                && ALLOCATING.contains(&called)
                && !caller.trim_start_matches('_').starts_with("mi_")
            {
                self.allocations += number(calls).expect("a number of calls");
            }
        }
    }

    /// The counts for one of so many `requests`.
    fn each(&self, request: &str, requests: u64) -> [Verdict; 2] {
        assert!(self.allocations > 0, "the program has no symbols");
        [("instructions", self.instructions), ("allocations", self.allocations)].map(
            |(what, count)| figure(format!("{request}: {what}"), count as f64 / requests as f64),
        )
    }
}

/// The profiles stay in `counts` below `directory`, for `callgrind_annotate`.
pub(crate) async fn measure(directory: &Path) -> Vec<Verdict> {
    progress("counting instructions");
    let (home, kept) = (TempDir::new_in(directory).expect("a directory"), directory.join("counts"));
    fs::create_dir_all(&kept).expect("create the directory of the profiles");
    let group = Cluster::start_with(under_callgrind(home.path())).await;
    let (system, mut verdicts) = (System::Portolan(group), Vec::new());
    system.load(0..KEYS).await;
    control(&system, "--instr=on");
    for operation in [Operation::Write, Operation::Read] {
        for (clients, requests) in WORKLOADS {
            send(&system, operation, clients, 0..requests / 10).await;
            control(&system, "--zero");
            send(&system, operation, clients, 0..requests).await;
            control(&system, "--dump");
            let (mut counts, leader) = (Counts::default(), system.leader().await);
            for (index, process) in system.processes().into_iter().enumerate() {
                let profile = take_profile(home.path(), process);
                counts.add(&profile);
                let role = if index == leader { "leader" } else { "follower" };
                let file = kept.join(format!("{operation}-{clients}-{role}"));
                fs::write(file, profile).expect("keep the profile");
            }
            verdicts.extend(counts.each(&format!("{operation} × {clients}"), requests));
        }
    }
    drop(system);
    verdicts.extend(of_checks(home.path(), &kept).await);
    verdicts
}

/// Counts in a group of one that checks many sites over HTTP, with all its background work.
async fn of_checks(home: &Path, kept: &Path) -> [Verdict; 2] {
    let (server, setup) = (Stub::at("127.0.0.1:0", Answer::ok("")).await, under_callgrind(home));
    let group = Cluster::start_with(Setup { members: Some(1), ..setup }).await;
    for site in 0..SITES {
        let check =
            json!({"type": "http", "port": server.address.port(), "path": format!("/{site}")});
        let body =
            json!({"lines": ["default"], "addresses": {"ipv4": ["127.0.0.1"]}, "check": check});
        let reply = group.client(0).put(&format!("/api/v1/dns/sites/s{site}"), &body).await;
        assert_eq!(reply.status / 100, 2, "{}", reply.body);
    }
    let system = System::Portolan(group);
    control(&system, "--instr=on");
    sleep(CHECKED_FOR / 4).await;
    control(&system, "--zero");
    let before = server.asked().len();
    sleep(CHECKED_FOR).await;
    control(&system, "--dump");
    let checks = server.asked().len() - before;
    let (mut counts, profile) = (Counts::default(), take_profile(home, system.processes()[0]));
    counts.add(&profile);
    fs::write(kept.join("check"), profile).expect("keep the profile");
    counts.each("an HTTP check", checks as u64)
}

/// Runs the members under callgrind, which counts nothing yet.
fn under_callgrind(home: &Path) -> Setup {
    let program = home.join("under-callgrind");
    let script = format!(
        "#!/bin/sh\nexec valgrind --tool=callgrind --instr-atstart=no --compress-strings=no --fair-sched=yes \
         --callgrind-out-file='{}/%p' '{}' \"$@\"\n",
        home.display(),
        binary().display()
    );
    fs::write(&program, script).expect("write the script");
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("make it executable");
    let (config, program, below) = (CONFIG.to_owned(), Some(program), Some(home.to_owned()));
    Setup { config, program, below, ..Setup::default() }
}

/// Sends one request for each key over HTTP/1.1, with a connection for each client.
async fn send(system: &System, operation: Operation, clients: usize, keys: Range<u64>) {
    let leader = system.endpoint(system.leader().await);
    Load::send_all(&leader, clients, keys.map(system.requests(operation, &leader))).await;
}

fn control(system: &System, order: &str) {
    let members = system.processes().into_iter().map(|it| it.id().to_string());
    let output = Command::new("callgrind_control").arg(order).args(members).output();
    let output = output.expect("run callgrind_control (package valgrind)");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Reads and removes the profile that a member has just written, whose name is its process id and a serial number.
fn take_profile(home: &Path, member: &Process) -> String {
    let files = fs::read_dir(home).expect("list the profiles").map(|it| it.unwrap().path());
    let mut dumps = files.filter(|it| it.extension().is_some());
    let file = dumps.find(|it| it.file_stem() == Some(member.id().to_string().as_ref()));
    let file = file.expect("callgrind has written a profile");
    let profile = fs::read_to_string(&file).expect("read the profile");
    fs::remove_file(file).expect("remove the profile");
    profile
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_allocation_counts_once_even_if_mimalloc_calls_itself() {
        let profile = "fn=write\n0 10\ncfn=mi_realloc\ncalls=3 0\n0 90\ncfn=encode\ncalls=7 0\n0 70\n\
                       fn=mi_realloc\n0 30\ncfn=mi_malloc\ncalls=2 0\n0 60\ntotals: 170\n";
        let mut counts = Counts::default();
        counts.add(profile);
        assert_eq!(counts, Counts { instructions: 170, allocations: 3 });
    }
}
