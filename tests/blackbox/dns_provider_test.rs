//! `portolan dns provider test`, through an account whose zone is in use.

use std::fs;
use std::process::{Output, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use portolan_tests::{AliRecord, AliStub, Cluster, binary, built_plugins, eventually};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::access::ran;
use crate::dns::{bind, cluster_with_plugins};
use crate::plugin_trust::{KEY_ID, SECRET, ZONE, binding};

struct Account {
    group: Cluster,
    service: AliStub,
    /// The user's own.
    records: Vec<AliRecord>,
    home: TempDir,
}

impl Account {
    async fn new() -> Self {
        let service = AliStub::start(KEY_ID, SECRET, &[ZONE]).await;
        for (name, rtype, value) in [
            ("@", "TXT", "v=spf1 -all"),
            ("*", "A", "198.51.100.1"),
            ("suite-a", "A", "198.51.100.2"),
        ] {
            service.insert(AliRecord::new(name, rtype, value));
        }
        let group = cluster_with_plugins(&built_plugins()).await;
        bind(&group.client(0), "ali", &binding(&service.url())).await;
        Self { group, records: service.records(), service, home: TempDir::new().unwrap() }
    }

    /// Starts the command at a follower, and waits until the zone has a record of the test.
    async fn begin(&self) -> Child {
        let follower = &self.group.members[self.group.follower().await];
        let mut command = Command::new(binary());
        command.args(["dns", "provider", "test", "ali"]);
        command.env("PORTOLAN_SERVER", follower.address());
        command.current_dir(self.home.path()).kill_on_drop(true);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.spawn().unwrap();
        eventually("the test writes", async || {
            let has_more = self.service.records().len() > self.records.len();
            has_more.then_some(()).ok_or("not yet")
        })
        .await;
        child
    }

    /// Waits for the end of the command. All along, the zone has the user's records, and others only in one place.
    async fn end(&self, child: Child) -> (Option<i32>, String) {
        let watch = async {
            loop {
                let mut records = self.service.records();
                records.retain(|it| !it.rr.ends_with(".portolan-test"));
                assert_eq!(records, self.records);
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
        };
        let Output { status, stdout, stderr } = tokio::select! {
            output = child.wait_with_output() => output.unwrap(),
            () = watch => unreachable!(),
        };
        let said = String::from_utf8([stdout, stderr].concat()).unwrap();
        assert_eq!(self.service.records(), self.records, "{said}");
        (status.code(), said)
    }

    /// Replays the report, and returns the exit code and what was said.
    async fn replay(&self) -> (Option<i32>, String) {
        let report = self.home.path().join("portolan-test-ali.json");
        let text = fs::read_to_string(&report).unwrap();
        assert!(!text.contains(SECRET) && !text.contains(KEY_ID), "{text}");
        let plugin = built_plugins().join("alidns.wasm");
        let line = format!("plugin test {} --replay {}", plugin.display(), report.display());
        let cache = self.home.path().to_str().unwrap();
        let ran = ran(&line, &[("XDG_CACHE_HOME", cache)]).await;
        (ran.code, ran.stdout + &ran.stderr)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_passes_although_the_leader_dies_and_its_report_replays() {
    let mut account = Account::new().await;
    let child = account.begin().await;
    let leader = account.group.leader().await;
    account.group.members[leader].kill9();
    let (code, said) = account.end(child).await;
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("the test begins again") && said.contains("ali passes"), "{said}");

    account.service.fail_next("AddDomainRecord", 403, "Forbidden.RAM");
    let (code, said) = account.replay().await;
    assert_eq!(code, Some(0), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_and_failures_leave_no_test_records_and_a_failure_can_be_replayed() {
    let account = Account::new().await;
    let child = account.begin().await;
    let id = child.id().unwrap().try_into().unwrap();
    kill(Pid::from_raw(id), Signal::SIGINT).unwrap();
    let (code, said) = account.end(child).await;
    assert!(code == Some(1) && said.contains("it was stopped"), "{said}");

    account.service.fail_next("UpdateDomainRecord", 403, "Forbidden.RAM");
    let child = account.begin().await;
    for (code, said) in [account.end(child).await, account.replay().await] {
        assert!(code == Some(1) && said.contains("Forbidden.RAM"), "{said}");
        assert!(said.contains("updates in place"), "{said}");
    }
}
