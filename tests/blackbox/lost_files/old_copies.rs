//! A and B acknowledge writes while C is down, and then B's directory is replaced with a copy from before them.

use std::path::PathBuf;

use portolan_tests::{Cluster, Daemon, Setup, eventually, files_containing};
use serde_json::Value;
use tempfile::TempDir;

use super::{copy, put_back};

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

/// No checkpoint is written by the clock: a copy of a half-written one is damaged.
const CONFIG: &str = "[raft]\ncheckpoint_ms = 3600000\n";
/// It never stands for election by itself.
const PATIENT: &str = "election_ms = [600000, 600001]\n";
/// It lets another member stand first. A restarted member gives no vote for one election timeout, since the lease of its
/// former leader may still run, and stands itself after two.
const UNHURRIED: &str = "election_ms = [5000, 5001]\n";

struct Story {
    cluster: Cluster,
    old: PathBuf,
    _home: TempDir,
}

impl Story {
    async fn begin() -> Self {
        let setup = Setup { config: CONFIG.to_owned(), ..Setup::default() };
        let cluster = Cluster::start_with(setup).await;
        cluster.client(A).write("before", "all").await.unwrap();
        cluster.all_caught_up().await;
        let home = TempDir::new().unwrap();
        Self { cluster, old: home.path().join("old"), _home: home }
    }

    fn member(&mut self, index: usize) -> &mut Daemon {
        &mut self.cluster.members[index]
    }

    /// Starts a member with more options of the section `[raft]`.
    fn start(&mut self, index: usize, options: &str) {
        let member = self.cluster.members.remove(index);
        let mut member = member.config(&format!("{CONFIG}{options}"));
        member.start();
        self.cluster.members.insert(index, member);
    }

    /// Copies the directory of a running member at one moment, as a snapshot of its disk does.
    fn copy(&self, index: usize) {
        let member = &self.cluster.members[index];
        member.pause();
        copy(member.data(), &self.old);
        member.resume();
    }

    fn put_b_back(&self) {
        put_back(&self.old, self.cluster.members[B].data());
    }

    async fn write(&self, index: usize, name: &str, count: usize) {
        let client = self.cluster.client(index);
        for key in 0..count {
            let key = format!("{name}-{key}");
            eventually("a write", async || client.write(&key, "yes").await).await;
        }
    }

    /// B is copied while it runs, and put back after so many writes. All members are down then.
    async fn forget(&mut self, writes: usize) {
        self.member(C).kill9();
        self.copy(B);
        self.write(A, "forgotten", writes).await;
        self.cluster.all_caught_up().await;
        self.cluster.kill9_all();
        self.put_b_back();
    }

    /// B and C go on without A, which then returns.
    async fn diverge(&mut self, writes: usize, of_b: &str, of_c: &str) {
        self.start(B, of_b);
        self.start(C, of_c);
        self.cluster.all_ready().await;
        self.write(B, "since", writes).await;
        self.start(A, "");
    }

    /// Nobody serves, everybody names A's directory, and A has kept its writes.
    async fn has_stopped(&self, forgotten: usize) {
        let advice = format!("recover --data {}", self.cluster.members[A].data().display());
        for member in &self.cluster.members {
            let client = member.client();
            eventually("the member names A's directory", async || {
                let ready = client.send("GET", "/readyz", &[], "").await?;
                let is_told = ready.status == 503 && ready.body.contains(&advice);
                is_told.then_some(()).ok_or(ready.body)
            })
            .await;
            let read = client.read("forgotten-0").await.unwrap_err();
            assert!(read.contains("two histories"), "{read}");
            client.write("refused", "yes").await.unwrap_err();
        }
        // C may repeat what its leader says for a moment, before A tells it too.
        eventually("C has stopped by itself", async || {
            let status = self.cluster.client(C).get("/api/v1/status").await.json();
            (status["troubles"][0]["kind"] == "diverged").then_some(()).ok_or(status)
        })
        .await;
        let kept = self.cluster.client(A).read_all_stale().await.unwrap();
        assert_eq!(kept.len(), 1 + forgotten, "{kept:?}");
    }

    /// The advice of `recover` leads to a group with the forgotten writes.
    async fn recovers(&mut self, forgotten: usize) {
        self.cluster.kill9_all();
        for (index, advice) in [(A, ". TAKE THIS"), (B, "DO NOT TAKE"), (C, "DO NOT TAKE")] {
            let said = String::from_utf8(self.member(index).recover(&[]).stderr).unwrap();
            assert!(said.contains(advice), "{said}");
        }
        assert!(self.member(A).recover(&["--yes"]).status.success());
        self.member(A).start_ready().await;
        let all = self.cluster.client(A).read_all().await.unwrap();
        assert_eq!(all.len(), 1 + forgotten, "{all:?}");
    }
}

#[tokio::test]
async fn the_member_with_fifty_forgotten_writes_stops_the_group_and_is_recovered() {
    let mut story = Story::begin().await;
    story.forget(50).await;
    story.diverge(1, "", "").await;
    story.has_stopped(50).await;
    // Not even a restart without A lets the others serve again.
    story.cluster.kill9_all();
    for index in [B, C] {
        story.member(index).start();
        story.member(index).listening().await;
    }
    let read = story.cluster.client(C).read("forgotten-0").await;
    assert!(read.unwrap_err().contains("two histories"));
    story.recovers(50).await;
}

#[tokio::test]
async fn ten_forgotten_writes_are_noticed_although_the_others_have_gone_further() {
    let mut story = Story::begin().await;
    story.forget(10).await;
    story.diverge(30, "", "").await;
    story.has_stopped(10).await;
    story.recovers(10).await;
}

#[tokio::test]
async fn forgotten_writes_are_noticed_although_the_others_have_purged_their_logs() {
    let short = "snapshot_after = 10\nlog_keep = 1\n";
    let mut story = Story::begin().await;
    story.forget(10).await;
    story.diverge(60, short, short).await;
    story.has_stopped(10).await;
}

#[tokio::test]
async fn a_member_that_was_only_out_of_reach_keeps_the_forgotten_writes() {
    let mut story = Story::begin().await;
    story.member(C).kill9();
    story.copy(B);
    story.write(A, "forgotten", 10).await;
    story.member(A).pause();
    story.member(B).kill9();
    story.put_b_back();
    for index in [B, C] {
        story.start(index, "");
    }
    story.write(B, "since", 3).await;
    story.member(A).resume();
    story.has_stopped(10).await;
}

#[tokio::test]
async fn an_old_copy_that_leads_the_same_term_again_is_noticed() {
    let mut story = Story::begin().await;
    // As the leader, B has the longest log, so both others can elect it.
    let client = story.cluster.client(A);
    eventually("B leads", async || {
        let reply = client.send("POST", "/api/v1/members/2/transfer", &[], "").await?;
        let leads = story.cluster.leader().await == B;
        leads.then_some(()).ok_or(reply.body)
    })
    .await;
    story.cluster.all_caught_up().await;
    for index in [A, C, B] {
        story.member(index).kill9();
    }
    copy(story.cluster.members[B].data(), &story.old);
    story.start(B, "");
    story.member(B).listening().await;
    story.start(A, UNHURRIED);
    story.cluster.all_ready().await;
    story.write(A, "forgotten", 10).await;
    story.cluster.all_caught_up().await;
    story.cluster.kill9_all();
    story.put_b_back();
    story.diverge(30, "", UNHURRIED).await;
    story.has_stopped(10).await;
}

#[tokio::test]
async fn nobody_is_elected_without_the_writes_that_a_living_member_has() {
    let mut story = Story::begin().await;
    story.forget(10).await;
    // A has restarted, so it no longer knows what B had confirmed.
    story.start(A, PATIENT);
    story.member(A).listening().await;
    story.start(B, "");
    let client = story.cluster.client(B);
    eventually("B says what it waits for", async || {
        let ready = client.send("GET", "/readyz", &[], "").await?.body;
        let waits = ready.contains("waits for a leader that has it");
        waits.then_some(()).ok_or(ready)
    })
    .await;
    story.start(C, "");
    story.member(C).listening().await;
    // It waits for longer than an election takes.
    let read = story.cluster.client(C).read("forgotten-0").await;
    assert!(read.is_err(), "{read:?}");

    story.member(A).kill9();
    story.start(A, "");
    story.cluster.all_ready().await;
    for index in [A, B, C] {
        let all = story.cluster.client(index).read_all().await.unwrap();
        assert_eq!(all.len(), 11, "{all:?}");
    }
}

#[tokio::test]
async fn a_copy_that_lacks_two_writes_is_refused_by_the_leader() {
    let mut story = Story::begin().await;
    let leader = story.cluster.leader().await;
    let index = story.cluster.follower().await;
    story.copy(index);
    story.write(leader, "forgotten", 1).await;
    // The leader has heard the answer to that write once the member has the next one.
    story.cluster.all_caught_up().await;
    story.write(leader, "next", 1).await;
    story.cluster.all_caught_up().await;
    story.member(index).kill9();
    put_back(&story.old, story.cluster.members[index].data());
    let (_, said) = story.member(index).start_and_fail().await;
    assert!(said.contains("old copy"), "{said}");
}

#[tokio::test]
async fn a_member_that_knows_a_later_run_refuses_the_copy_without_a_leader_at_every_start() {
    let mut story = Story::begin().await;
    story.member(B).kill9();
    copy(story.cluster.members[B].data(), &story.old);
    story.member(B).start_ready().await;
    let file = std::fs::read(story.member(B).data().join("member.json")).unwrap();
    let token = serde_json::from_slice::<Value>(&file).unwrap()["run"]["token"].to_string();
    eventually("C has the new run of B", async || {
        let files = files_containing(story.cluster.members[C].data(), &token);
        files.first().map(drop).ok_or("not in its log")
    })
    .await;
    // So that C knows it to be committed.
    story.write(C, "before", 2).await;
    story.cluster.all_caught_up().await;
    story.member(C).kill9();
    story.write(A, "forgotten", 10).await;
    story.cluster.kill9_all();
    story.put_b_back();

    story.member(C).start();
    story.member(C).listening().await;
    for _ in 0..3 {
        let (_, said) = story.member(B).start_and_fail().await;
        assert!(said.contains("old copy"), "{said}");
    }
    story.member(A).start_ready().await;
    let read = story.cluster.client(C).read("forgotten-9").await;
    assert_eq!(read.unwrap(), "yes");
}
